"""Runs `tokio/tests/contract/quiet.rs` on each server and transport, and through a proxy."""

import re
from contextlib import ExitStack
from pathlib import Path

from harness.contract import SUITE, TIMEOUT, stomp_url, websocket_url
from harness.ports import Ports
from harness.process import ProcessError, output_of
from peers.activemq import ActiveMq, activemq_websocket
from peers.artemis import artemis
from peers.broker import Broker
from peers.haproxy import haproxy
from peers.rabbitmq import RabbitMq
from peers.spring import spring


def check_quiet(folder: Path, ports: Ports, rabbit: RabbitMq, classic: ActiveMq, broker: Broker) -> None:
    """Starts Artemis, Spring, ActiveMQ's WebSocket and the proxies, and checks that no idle session ends."""
    simple, relay = ports.take(), ports.take()
    # The names are those of `Server::title` in the contract suite.
    tcp = {"RabbitMQ": rabbit.tcp, "ActiveMQ": classic.tcp, "stomp-broker": broker.tcp}
    websocket = {"RabbitMQ": rabbit.ws, "Spring": simple, "Spring relay": relay, "stomp-broker": broker.ws}
    with ExitStack() as servers:
        websocket["ActiveMQ"] = servers.enter_context(activemq_websocket(folder, ports)).ws
        tcp["Artemis"] = websocket["Artemis"] = servers.enter_context(artemis(folder, ports)).prefixed
        routes = [f"{server},TCP,{stomp_url(port)}" for server, port in tcp.items()]
        servers.enter_context(spring(folder, simple))
        servers.enter_context(spring(folder, relay, relay=rabbit.tcp))
        for server, port in websocket.items():
            proxy = servers.enter_context(haproxy(folder, ports.take(), port))
            routes.append(f"{server},WebSocket,{websocket_url(port)}")
            routes.append(f"{server},HAProxy,{websocket_url(proxy)}")
        env = {"STOMP_QUIET_ROUTES": "\n".join(routes)}
        status, out, err = output_of([*SUITE, "--show-output", "quiet::"], env, TIMEOUT)
    summary = re.search("summary: (.*)", out)
    if status != 0 or not summary:
        raise ProcessError(f"the quiet sessions failed:\n{out}{err}")
    print(f"ok    quiet  {rabbit.name}  {summary[1]}", flush=True)
