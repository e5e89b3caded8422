"""RabbitMQ with STOMP, TLS and WebSocket, as an ordinary process that knows nothing of the system's own."""

import json
import os
import re
import shlex
import shutil
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import place
from harness.process import accepts, running
from peers import install
from peers.certificates import Certificates, certificates

# The wrappers in /usr/sbin would change the user, and insist on the folders of the system.
DEBIAN = Path("/usr/lib/rabbitmq")

# What the stories of the broker need, with and without access to it for guest; and what a client
# names that takes the machine for its virtual host.
OPEN_HOSTS = ("stories/50% & more", "127.0.0.1")
CLOSED_HOST = "stories-closed"
# A login that is only found by a broker that removes the escapes of CONNECT.
ESCAPED_LOGIN = ("es:caped", r"pa:ss\c")
# The system login and the client login of spring_app/notifier/Notifier.java.
RELAY_LOGINS = (("app", "app-secret"), ("web", "web-secret"))
# The contract suite selects one of these by the end of a queue's name, because STOMP cannot declare it.
DELIVERY_LIMITS = (1, 2, 3, 5, 20)
# For the recipes: in this virtual host, the worker's output queues refuse a second message.
FULL_HOST = "full-queues"
# For the recipes: in this virtual host, a queue is a quorum queue by default.
QUORUM_HOST = "quorum-queues"
# An exchange that can replace `amq.topic` as the plugin's default.
TOPIC_EXCHANGE = "plugin-topics"

# On a busy machine, schedulers that spin make every start many times slower.
NO_SPINNING = "+sbwt none +sbwtdcpu none +sbwtdio none"

CONFIG = """\
load_definitions = {definitions}
listeners.tcp.1 = 127.0.0.1:{amqp}
listeners.ssl.1 = 127.0.0.1:{amqps}
# A busy machine can exceed the default of 5 s.
ssl_handshake_timeout = 60000
ssl_options.cacertfile = {files.authority}
ssl_options.certfile = {files.server}
ssl_options.keyfile = {files.server_key}
ssl_options.verify = verify_none
ssl_options.fail_if_no_peer_cert = false
stomp.listeners.tcp.1 = 127.0.0.1:{stomp}
stomp.listeners.ssl.1 = 127.0.0.1:{stomps}
stomp.default_user = guest
stomp.default_pass = guest
web_stomp.tcp.ip = 127.0.0.1
web_stomp.tcp.port = {ws}
web_stomp.ws_frame = binary
log.console = false
disk_free_limit.absolute = 50MB
"""
# RabbitMQ's default since 4.3, which Debian's package overrides.
DENY_TRANSIENT_QUEUES = "deprecated_features.permit.transient_nonexcl_queues = false\n"


@dataclass(frozen=True)
class RabbitMq:
    """A node that is ready."""

    name: str
    amqp: int
    amqps: int
    # STOMP, on each transport.
    tcp: int
    tls: int
    ws: int
    certificates: Certificates
    # Its rabbitmqctl, for a shell.
    control: str
    pid: int
    kind: str = "rabbitmq"

    def port(self, _):
        return self.tcp


def rabbitmq_packages():
    """The Debian packages that `install_rabbitmq` needs."""
    has_other_source = "INTEROP_RABBITMQ" in os.environ or shutil.which("micromamba")
    return [] if has_other_source else ["rabbitmq-server"]


def install_rabbitmq():
    """The folder with `bin/rabbitmq-server`: RabbitMQ 4.2 of conda-forge, or without micromamba Debian's."""
    if "INTEROP_RABBITMQ" in os.environ:
        return Path(os.environ["INTEROP_RABBITMQ"]).resolve()
    if shutil.which("micromamba"):
        # This matches only 4.2.x. A newer release runs through INTEROP_RABBITMQ.
        return install.conda("rabbitmq-server=4.2", place.CACHE / "rabbitmq")
    install.apt(rabbitmq_packages())
    return DEBIAN


def version_config() -> str:
    """Returns the lines of `rabbitmq.conf` that depend on the installed version."""
    # The script is in the release's `sbin`. `rabbitmqctl version` would need a running port mapper.
    plugins = (install_rabbitmq() / "bin" / "rabbitmq-server").resolve().parent.parent / "plugins"
    for plugin in plugins.glob("rabbitmq_stomp-*"):
        if version := re.match(r"rabbitmq_stomp-(\d+)\.(\d+)", plugin.name):
            return DENY_TRANSIENT_QUEUES if (int(version[1]), int(version[2])) >= (4, 3) else ""
    raise install.InstallError(f"cannot find RabbitMQ's version: {plugins} has no rabbitmq_stomp-VERSION")


@contextmanager
def rabbitmq(folder, ports, extra_config=""):
    """Starts a node with its data in `folder`, and its port mapper. `extra_config` is added to `rabbitmq.conf`."""
    programs = install_rabbitmq() / "bin"
    base = folder / "rabbitmq"
    for name in ("home", "mnesia", "log"):
        (base / name).mkdir(parents=True, exist_ok=True)
    amqp, stomp, mapper, distribution = (ports.take() for _ in range(4))
    amqps, stomps, ws = (ports.take() for _ in range(3))
    (base / "enabled_plugins").write_text("[rabbitmq_stomp,rabbitmq_web_stomp].\n")
    definitions = base / "definitions.json"
    definitions.write_text(json.dumps(_definitions()))
    files = certificates(base)
    config = CONFIG.format(
        amqp=amqp, amqps=amqps, stomp=stomp, stomps=stomps, ws=ws, definitions=definitions, files=files
    )
    (base / "rabbitmq.conf").write_text(config + version_config() + extra_config)
    env = node_env(base, amqp, mapper, distribution)
    env["PATH"] = f"{programs}{os.pathsep}{os.environ['PATH']}"
    # A node starts a port mapper of its own if it finds none, and leaves it behind when it ends.
    epmd = ["epmd", "-port", mapper, "-address", "127.0.0.1"]
    with running(epmd, base / "epmd.log", lambda: accepts(mapper), env):

        def is_ready():
            """Plugins listen before or after the core, as the version has it."""
            return all(accepts(port) for port in (amqp, amqps, stomp, stomps, ws))

        with running([programs / "rabbitmq-server"], base / "out.log", is_ready, env, timeout=180):
            name = re.search(r"RabbitMQ \d[\d.]+", (base / "out.log").read_text())[0]
            settings = [f"{variable}={value}" for variable, value in env.items()]
            control = shlex.join(["env", *settings, str(programs / "rabbitmqctl")])
            pid = int((base / "pid").read_text())
            yield RabbitMq(name, amqp, amqps, stomp, stomps, ws, files, control, pid)


def _definitions():
    """The users, virtual hosts, queues and policies that a node starts with."""
    users = ("guest", "guest"), ESCAPED_LOGIN, ("asker", "asker"), ("operator", "operator"), *RELAY_LOGINS
    permissions = [
        *(("guest", host, ".*") for host in ("/", *OPEN_HOSTS, FULL_HOST, QUORUM_HOST)),
        (ESCAPED_LOGIN[0], "/", ".*"),
        ("asker", "/", r"^amq\.gen-"),
        *((name, "/", ".*") for name, _ in RELAY_LOGINS),
    ]
    one_message = {
        "vhost": FULL_HOST,
        "name": "one-message",
        "pattern": r"^(results|jobs\.failed)$",
        "apply-to": "queues",
        "priority": 0,
        "definition": {"max-length": 1, "overflow": "reject-publish"},
    }
    always_full = {
        **one_message,
        "vhost": "/",
        "name": "always-full",
        "pattern": "^always-full$",
        "definition": {"max-length": 0, "overflow": "reject-publish"},
    }
    contract_one_message = {**one_message, "vhost": "/", "pattern": "^contract-.*-one-message$"}
    dead_letters = {"dead-letter-exchange": "", "dead-letter-routing-key": "jobs.dead"}
    slow_jobs = {"consumer-timeout": 7_200_000}
    # The first one matches the queues of the others too, and has the lowest priority.
    dead_letter_policies = [
        {
            "vhost": "/",
            "name": name,
            "pattern": f"^contract-.*-{name}",
            "apply-to": "queues",
            "priority": priority,
            "definition": definition,
        }
        for name, priority, definition in (
            ("dead-letters", 0, dead_letters),
            ("dead-letters-no-exchange", 1, {"dead-letter-exchange": "missing"}),
            ("dead-letters-no-queue", 1, {**dead_letters, "dead-letter-routing-key": "missing"}),
            ("dead-letters-timeout-alone", 1, slow_jobs),
            ("dead-letters-timeout-with-keys", 1, {**dead_letters, **slow_jobs}),
        )
    ]
    return {
        "vhosts": [
            *({"name": host} for host in ("/", *OPEN_HOSTS, FULL_HOST, CLOSED_HOST)),
            {"name": QUORUM_HOST, "metadata": {"default_queue_type": "quorum"}},
        ],
        "users": [{"name": name, "password": password, "tags": []} for name, password in users],
        "permissions": [
            {"user": user, "vhost": host, "configure": names, "read": names, "write": ".*"}
            for user, host, names in permissions
        ] + [{"user": "operator", "vhost": "/", "configure": "", "read": ".*", "write": ".*"}],
        "policies": [
            {
                "vhost": "/",
                "name": f"delivery-limit-{limit}",
                "pattern": f"^contract-.*-delivery-limit-{limit}$",
                "apply-to": "queues",
                "priority": 0,
                "definition": {"delivery-limit": limit},
            }
            for limit in DELIVERY_LIMITS
        ] + [one_message, always_full, contract_one_message, *dead_letter_policies],
        "exchanges": [
            {"vhost": "/", "name": TOPIC_EXCHANGE, "type": "topic", "durable": True, "auto_delete": False},
        ],
        # Neither STOMP nor a policy can give a queue a single active consumer.
        "queues": [
            {
                "vhost": "/",
                "name": f"single-active-{kind}",
                "durable": True,
                "auto_delete": False,
                "arguments": {"x-queue-type": kind, "x-single-active-consumer": True},
            }
            for kind in ("classic", "quorum")
        ],
    }


def node_env(base, amqp, mapper, distribution):
    """The environment of a node with its files in `base`, and of its command-line tools."""
    return {
        "HOME": str(base / "home"),
        "LANG": "C.UTF-8",
        "LC_ALL": "C.UTF-8",
        "ERL_EPMD_PORT": str(mapper),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODENAME": f"interop{amqp}@localhost",
        "RABBITMQ_CONF_ENV_FILE": str(base / "none.conf"),
        "RABBITMQ_CONFIG_FILE": str(base / "rabbitmq.conf"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(base / "none.config"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(base / "enabled_plugins"),
        "RABBITMQ_MNESIA_BASE": str(base / "mnesia"),
        "RABBITMQ_LOG_BASE": str(base / "log"),
        "RABBITMQ_PID_FILE": str(base / "pid"),
        "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODE_PORT": str(amqp),
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS":
            "-kernel inet_dist_use_interface {127,0,0,1} +S 2:2 " + NO_SPINNING,
        "RABBITMQ_CTL_ERL_ARGS": "+S 1:1 " + NO_SPINNING,
    }
