"""What a run consists of: what is installed, which servers start, who plays against whom."""

import itertools
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from clients.catalogue import CLIENTS, NODE, OWN, PYTHON, build_krossbow
from harness import contract, place, probe
from harness.check import FEATURES, OWN_FEATURES, Subject, play
from harness.cluster import check_cluster
from harness.commands import check_commands
from harness.frame_limits import check_frame_limits
from harness.full_disk import check_full_disk
from harness.outages import check_outages
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError, allow_many_files, ensure_servers_run, output_of
from harness.quiet import check_quiet
from harness.relay import check_relay
from harness.restarts import check_crashes, check_restarts
from harness.serve_check import check_serve
from harness.servers import CONTRACT_SERVERS, Servers, install_servers
from harness.stories import attack, tell_stories, variables
from harness.table import table
from harness.tls import check_tls
from harness.topic_exchange import check_topic_exchange
from harness.worker import check_worker
from peers import install
from peers.broker import broker, build
from peers.rabbitmq import install_rabbitmq, rabbitmq

# How long our own client hears nothing but heart-beats: a real minute, or several beats.
MINUTE = 60
BEATS = 4
# Checks at a time. Each has its own queue, and mostly waits for heart-beats.
PLAYERS = 3

# What a run checks in addition to the clients.
QUICK_PARTS = ("broker", "outages", "serve", "tls", "commands", "worker", "contract", "recipes", "full-disk", "timed")
PARTS = (*QUICK_PARTS, "relay", "chat", "quiet", "topic-exchange", "frame-limits", "crashes", "cluster")
# Programs that may come from anywhere, and the Debian package of each.
TOOLS = {"npm": "npm", "xz": "xz-utils"}


class CheckError(Exception):
    """Not all went as it should."""


@dataclass
class Run:
    """One run: what was asked for, and what came of it."""

    is_quick: bool
    only: str
    skipped: list[str]
    failovers: str = ""
    results: list = field(default_factory=list)
    own_results: list = field(default_factory=list)
    queues: object = field(default_factory=lambda: itertools.count(1))

    def prepare(self, may_install):
        """Installs what the run needs."""
        if self.only == "cluster":
            install_rabbitmq()
            return
        clients = list(self._wanted(CLIENTS))
        if not (clients or any(self._wanted(OWN)) or self.only in PARTS):
            raise CheckError("there is nothing of that name to run")
        packages = {package for tool, package in TOOLS.items() if not shutil.which(tool)}
        packages.update(name for client in clients for name in client.packages)
        if self._includes("chat"):
            packages.add("chromium")
        if self._includes("quiet"):
            packages.add("haproxy")
        install_servers(CONTRACT_SERVERS, may_install, packages)
        if any(client.name == "krossbow" for client in clients):
            build_krossbow()
        install.venv(place.CLIENTS / "python" / "requirements.txt", PYTHON)
        install.node_modules(place.CLIENTS / "node" / "package.json", NODE)

    def play(self):
        """Builds the programs, starts the servers and runs every check."""
        # It builds the broker and the examples too, and nothing after `cargo test --workspace`.
        build(["test", "--workspace", "--no-run"])
        allow_many_files()
        if self._includes("broker"):
            # These tests raise alarms and restart their node, so no other check can share it.
            with place.run_folder() as folder, rabbitmq(folder, Ports()) as rabbit:
                self._tell_stories(rabbit)
        if self._includes("outages"):
            with place.run_folder() as folder:
                check_outages(folder, Ports())
        if self._includes("serve"):
            with place.run_folder() as folder:
                check_serve(folder)
        if self.only not in ("broker", "outages", "serve", "cluster"):
            self._play_on_single_servers()
        if self._includes("cluster"):
            # The other servers have stopped by now, which leaves the machine to the three nodes.
            with place.run_folder() as folder:
                self.failovers = check_cluster(folder, Ports())

    def _play_on_single_servers(self):
        ports = Ports()
        with place.run_folder() as folder, Servers(folder, ports) as servers:
            self.folder = folder
            self.players = ThreadPoolExecutor(PLAYERS)
            # It ends after the servers, so an interrupted run does not wait for a whole story.
            servers.callback(self.players.shutdown, cancel_futures=True)
            rabbit = servers.rabbitmq.server
            if self._includes("tls"):
                check_tls(folder, ports, rabbit)
            if self._includes("commands"):
                check_commands(folder, ports, rabbit.amqp)
            classic = servers.activemq.server
            theirs = [rabbit] if self.is_quick else [rabbit, classic]
            ours = [servers.enter_context(broker("memory", folder, ports)), servers.gateway.server]
            self._play_all(CLIENTS, ours, FEATURES, self.results)
            self._play_all(OWN, theirs, OWN_FEATURES, self.own_results)
            if self._includes("worker"):
                for server in ours:
                    check_worker(server)
            if any(self._includes(part) for part in ("contract", "recipes", "timed")):
                urls = servers.start(CONTRACT_SERVERS)
            if self._includes("contract"):
                contract.check_guarantees(urls, self.is_quick)
            if self._includes("recipes"):
                contract.check_recipes(urls)
            if self._includes("full-disk"):
                check_full_disk(folder, ports)
            if self._includes("relay"):
                check_relay(folder, ports, rabbit)
            if self._includes("chat"):
                self._check_chat()
            if self._includes("quiet"):
                check_quiet(folder, ports, rabbit, classic, ours[0])
            if self._includes("topic-exchange"):
                check_topic_exchange(folder, ports)
            if self._includes("frame-limits"):
                check_frame_limits(folder, ports)
            if self._includes("crashes"):
                check_crashes(folder, ports)
            if self._includes("timed"):
                contract.check_timed(urls | variables(rabbit))
            if self._includes("contract"):
                # Last, because it kills the servers that the other checks share.
                killable = {
                    "RabbitMQ": servers.rabbitmq,
                    "ActiveMQ": servers.activemq,
                    "stomp-broker": servers.gateway,
                    "Artemis": servers.artemis,
                }
                check_restarts(folder, urls, killable)
            if any(result.failed for result in self.results + self.own_results):
                raise CheckError("not all checks passed")

    def _includes(self, part):
        if self.only:
            return self.only == part
        return part not in self.skipped and (part in QUICK_PARTS or not self.is_quick)

    def _check_chat(self):
        script = place.INTEROP / "browser" / "chat.py"
        env = {"NODE_PATH": str(NODE / "node_modules"), "TMPDIR": str(self.folder)}
        command = [sys.executable, script, place.TARGET / "debug" / "chat"]
        status, out, err = output_of(command, env, 3 * HANG_TIMEOUT)
        if status != 0:
            raise CheckError(f"the chat example failed in Chromium:\n{out}{err}")
        print("ok    the chat example  Chromium", flush=True)

    def _tell_stories(self, rabbit):
        fault = tell_stories(rabbit, self.is_quick)
        if fault:
            raise CheckError(f"a story of the broker went wrong on {rabbit.name}:\n{fault}")
        print(f"ok    the stories of the broker  {rabbit.name}", flush=True)
        fault = attack(rabbit)
        if fault:
            raise CheckError(f"a hostile peer did harm on {rabbit.name}:\n{fault}")
        print(f"ok    the hostile peers of the broker  {rabbit.name}", flush=True)

    def tables(self):
        """All results in Markdown."""
        groups = (self.results, FEATURES), (self.own_results, OWN_FEATURES)
        tables = [table(results, features) for results, features in groups if results]
        return "\n\n".join([*tables, self.failovers]).strip()

    def _wanted(self, clients):
        for client in clients:
            if self.only in client.name and (client.is_quick or not self.is_quick):
                yield client

    def _play_all(self, clients, servers, features, results):
        """Every version and transport that each client speaks, against each server."""
        plays = []
        for client, server in itertools.product(self._wanted(clients), servers):
            for transport, versions in client.versions.items():
                for version in versions:
                    subject = Subject(client.name, version, transport, server.name)
                    plays.append(self.players.submit(self._play, client, server, subject, features))
        for played in plays:
            results.append(played.result())
            print(results[-1].line(), flush=True)

    def _play(self, client, server, subject, features):
        queue = f"/queue/interop-{next(self.queues)}"
        silence = BEATS if self.is_quick else MINUTE
        env = {
            "STOMP_BROKER": server.kind,
            "STOMP_PORT": str(server.port(subject.transport)),
            "STOMP_TRANSPORT": subject.transport,
            "STOMP_VERSION": subject.version,
            "STOMP_QUEUE": queue,
            "STOMP_SILENCE": str(silence),
            "NODE_PATH": str(NODE / "node_modules"),
            "PYTHONDONTWRITEBYTECODE": "1",
            # Whatever a story leaves behind when it is killed goes with the run.
            "TMPDIR": str(self.folder),
        }
        result = play(subject, client.command, env, features, HANG_TIMEOUT + silence)
        ensure_servers_run()
        try:
            host = client.virtual_host.encode()
            left = probe.leftovers(server.port("tcp"), queue.encode(), host)
        except (OSError, ProcessError) as error:
            result.failed["queue"] = f"cannot be looked into: {error}"
        else:
            if left:
                result.failed["queue"] = f"{left!r} is left in it"
        return result
