"""The servers that the Rust tests find through environment variables, each under its name for `--serve`."""

import shutil
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from functools import cached_property, partial
from pathlib import Path

from harness import stories
from harness.contract import stomp_url, websocket_url
from harness.ports import Ports
from harness.restarts import Restartable
from peers import install
from peers.activemq import activemq, activemq_websocket, install_activemq, install_activemq_websocket
from peers.artemis import artemis, install_artemis
from peers.broker import broker
from peers.maven import maven_packages
from peers.rabbitmq import install_rabbitmq, rabbitmq, rabbitmq_packages
from peers.spring import build_spring, spring


class Servers(ExitStack):
    """Starts each server when it is first used, and stops all of them at the end of the block."""

    def __init__(self, folder: Path, ports: Ports) -> None:
        super().__init__()
        self.folder = folder
        self.ports = ports

    @cached_property
    def rabbitmq(self) -> Restartable:
        return self.enter_context(Restartable(rabbitmq, self.folder, self.ports))

    @cached_property
    def activemq(self) -> Restartable:
        return self.enter_context(Restartable(activemq, self.folder, self.ports))

    @cached_property
    def artemis(self) -> Restartable:
        return self.enter_context(Restartable(artemis, self.folder, self.ports))

    @cached_property
    def gateway(self) -> Restartable:
        start = partial(broker, "AMQP", amqp=self.rabbitmq.server.amqp)
        return self.enter_context(Restartable(start, self.folder, self.ports))

    def start(self, names: Iterable[str]) -> dict[str, str]:
        """Starts the servers of these names, and returns their environment variables."""
        variables: dict[str, str] = {}
        for name in names:
            variables |= STARTERS[name](self)
        return variables


def _start_rabbitmq(servers: Servers) -> dict[str, str]:
    rabbit = servers.rabbitmq.server
    return {
        "SSL_CERT_FILE": str(rabbit.certificates.authority),
        "STOMP_RABBITMQ": stomp_url(rabbit.tcp),
        "STOMP_RABBITMQCTL": rabbit.control,
        "STOMP_RABBITMQ_TLS": f"stomps://guest:guest@127.0.0.1:{rabbit.tls}/%2F",
        "STOMP_RABBITMQ_WS": websocket_url(rabbit.ws),
    }


def _start_activemq(servers: Servers) -> dict[str, str]:
    classic = servers.activemq.server
    older = servers.enter_context(activemq_websocket(servers.folder, servers.ports))
    return {
        "STOMP_ACTIVEMQ": stomp_url(classic.tcp),
        "STOMP_ACTIVEMQ_WS": websocket_url(older.ws),
        "STOMP_ACTIVEMQ_WS_TCP": stomp_url(older.tcp),
    }


def _start_artemis(servers: Servers) -> dict[str, str]:
    acceptors = servers.artemis.server
    return {
        "STOMP_ARTEMIS": stomp_url(acceptors.prefixed),
        "STOMP_ARTEMIS_JMS": stomp_url(acceptors.jms),
        "STOMP_ARTEMIS_MULTICAST": stomp_url(acceptors.stock),
        # The suite thus covers both acceptors and both transports with two runs of each check.
        "STOMP_ARTEMIS_WS": websocket_url(acceptors.stock),
    }


def _start_spring(servers: Servers) -> dict[str, str]:
    # Boot then supplies an executor, which must not replace the one that keeps the order.
    simple = spring(servers.folder, servers.ports.take(), **{"spring.task.execution.mode": "force"})
    unsafe_order = spring(servers.folder, servers.ports.take(), **{"unsafe-order": "true"})
    return {
        "STOMP_SPRING": servers.enter_context(simple),
        "STOMP_SPRING_UNSAFE_ORDER": servers.enter_context(unsafe_order),
    }


def _start_relay(servers: Servers) -> dict[str, str]:
    upstream = servers.rabbitmq.server.tcp
    return {"STOMP_SPRING_RELAY": servers.enter_context(spring(servers.folder, servers.ports.take(), relay=upstream))}


def _start_gateway(servers: Servers) -> dict[str, str]:
    return {"STOMP_GATEWAY": stomp_url(servers.gateway.server.tcp)}


def _start_amqp(servers: Servers) -> dict[str, str]:
    return stories.variables(servers.rabbitmq.server)


STARTERS: dict[str, Callable[[Servers], dict[str, str]]] = {
    "rabbitmq": _start_rabbitmq,
    "activemq": _start_activemq,
    "artemis": _start_artemis,
    "spring": _start_spring,
    "relay": _start_relay,
    "gateway": _start_gateway,
    # Not part of `rabbitmq`, because with these variables the broker's tests raise alarms on the node.
    "amqp": _start_amqp,
}
CONTRACT_SERVERS = ("rabbitmq", "activemq", "artemis", "spring", "relay", "gateway")
NEED_RABBITMQ = {"rabbitmq", "relay", "gateway", "amqp"}
NEED_JAVA = {"activemq", "artemis", "spring", "relay"}


def install_servers(names: Iterable[str], may_install: bool, other_packages: Iterable[str] = ()) -> None:
    """Installs what the servers of these names need. `other_packages` share their one call of apt."""
    wanted, packages = set(names), set(other_packages)
    if wanted & NEED_JAVA:
        packages.update(maven_packages())
    if wanted & NEED_RABBITMQ:
        packages.update(rabbitmq_packages())
        if not shutil.which("openssl"):
            packages.add("openssl")
    install.apt(sorted(packages), may_install)
    if wanted & NEED_RABBITMQ:
        install_rabbitmq()
    if "activemq" in wanted:
        install_activemq()
        install_activemq_websocket()
    if "artemis" in wanted:
        install_artemis()
    if wanted & {"spring", "relay"}:
        build_spring()
