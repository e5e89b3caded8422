"""A RabbitMQ cluster of three nodes with STOMP, whose nodes can be drained, frozen and killed."""

import json
import os
import re
import secrets
import signal
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from harness.ports import Ports
from harness.process import ProcessError, accepts, ensure_servers_run, output_of, running
from peers.rabbitmq import install_rabbitmq, node_env, version_config

SIZE = 3
# These limits only detect a hang. Three nodes that start together on a busy machine take minutes.
START_TIMEOUT = 600
TOOL_TIMEOUT = 180

CONFIG = """\
listeners.tcp.1 = 127.0.0.1:{amqp}
stomp.listeners.tcp.1 = 127.0.0.1:{stomp}
log.console = false
disk_free_limit.absolute = 50MB
cluster_formation.peer_discovery_backend = classic_config
"""


@dataclass
class Node:
    """One node of the cluster."""

    folder: Path
    amqp: int
    stomp: int
    env: dict[str, str]
    is_killed: bool = False

    @property
    def name(self) -> str:
        return self.env["RABBITMQ_NODENAME"]

    def run(self, tool: str, *arguments: str) -> str:
        """Runs one of RabbitMQ's command-line tools against this node, and returns its output."""
        status, out, err = output_of([install_rabbitmq() / "bin" / tool, *arguments], self.env, TOOL_TIMEOUT)
        if status != 0:
            raise ProcessError(f"`{tool} {' '.join(arguments)}` failed on {self.name}:\n{out}{err}")
        return str(out)

    def drain(self) -> None:
        """Starts maintenance: the node closes its connections and hands over the queues that it leads."""
        self.run("rabbitmq-upgrade", "drain")

    def revive(self) -> None:
        self.run("rabbitmq-upgrade", "revive")

    def freeze(self) -> None:
        """Stops the process. Its sockets stay open, and the kernel still accepts connections for it."""
        self._signal(signal.SIGSTOP)

    def thaw(self) -> None:
        self._signal(signal.SIGCONT)

    def kill(self) -> None:
        if not self.is_killed:
            self.is_killed = True
            self._signal(signal.SIGKILL)

    def _signal(self, number: signal.Signals) -> None:
        os.kill(int((self.folder / "pid").read_text()), number)


@dataclass(frozen=True)
class Cluster:
    """A cluster in which every node is running."""

    name: str
    nodes: list[Node]


@contextmanager
def cluster(folder: Path, ports: Ports, virtual_hosts: Sequence[str]) -> Iterator[Cluster]:
    """Starts a cluster with its data in `folder`. The default queue type of `virtual_hosts` is `quorum`."""
    home = folder / "home"
    home.mkdir(parents=True)
    # Nodes that start together would each generate a cookie of their own.
    cookie = home / ".erlang.cookie"
    cookie.touch(mode=0o600)
    cookie.write_text(secrets.token_hex(16))
    mapper = ports.take()
    nodes = [_node(folder / f"node-{index}", home, mapper, ports) for index in range(SIZE)]

    def is_ready() -> bool:
        ensure_servers_run()
        return all(accepts(node.amqp) and accepts(node.stomp) for node in nodes)

    with ExitStack() as servers:
        epmd = ["epmd", "-port", mapper, "-address", "127.0.0.1"]
        servers.enter_context(running(epmd, folder / "epmd.log", lambda: accepts(mapper), nodes[0].env))
        server = [install_rabbitmq() / "bin" / "rabbitmq-server"]
        for node in nodes:
            _configure(node, nodes)
            # The nodes wait for each other, so only the last start can wait for them to be ready.
            condition = is_ready if node is nodes[-1] else lambda: True
            servers.enter_context(running(server, node.folder / "out.log", condition, node.env, START_TIMEOUT))
        # An orderly shutdown would wait for a frozen node, and for a majority that is gone.
        servers.callback(_kill_all, nodes)

        banner = re.search(r"RabbitMQ (\d+)[\d.]+", (nodes[0].folder / "out.log").read_text())
        if not banner or int(banner[1]) < 4:
            raise ProcessError("the cluster needs RabbitMQ 4: install micromamba, or set INTEROP_RABBITMQ")
        nodes[0].run("rabbitmqctl", "await_online_nodes", str(SIZE))
        definitions = folder / "definitions.json"
        definitions.write_text(json.dumps(_definitions(virtual_hosts)))
        nodes[0].run("rabbitmqctl", "import_definitions", str(definitions))
        yield Cluster(banner[0], nodes)


def _node(folder: Path, home: Path, mapper: int, ports: Ports) -> Node:
    amqp, stomp, distribution, tool = (ports.take() for _ in range(4))
    env = node_env(folder, amqp, mapper, distribution)
    env["HOME"] = str(home)
    env["PATH"] = f"{install_rabbitmq() / 'bin'}{os.pathsep}{os.environ['PATH']}"
    # A command-line tool is an Erlang node too, and by default listens on every interface.
    env["RABBITMQ_CTL_ERL_ARGS"] += " -kernel inet_dist_use_interface {127,0,0,1}"
    env["RABBITMQ_CTL_DIST_PORT_MIN"] = env["RABBITMQ_CTL_DIST_PORT_MAX"] = str(tool)
    return Node(folder, amqp, stomp, env)


def _configure(node: Node, members: list[Node]) -> None:
    config = CONFIG.format(amqp=node.amqp, stomp=node.stomp) + version_config()
    for number, member in enumerate(members, 1):
        config += f"cluster_formation.classic_config.nodes.{number} = {member.name}\n"
    node.folder.mkdir()
    (node.folder / "rabbitmq.conf").write_text(config)
    (node.folder / "enabled_plugins").write_text("[rabbitmq_stomp].\n")


def _definitions(virtual_hosts: Sequence[str]) -> dict[str, object]:
    everything = {"configure": ".*", "read": ".*", "write": ".*"}
    return {
        "vhosts": [{"name": host, "metadata": {"default_queue_type": "quorum"}} for host in virtual_hosts],
        "permissions": [{"user": "guest", "vhost": host, **everything} for host in virtual_hosts],
    }


def _kill_all(nodes: list[Node]) -> None:
    for node in nodes:
        # The node may have ended by itself.
        with suppress(FileNotFoundError, ProcessLookupError):
            node.kill()
