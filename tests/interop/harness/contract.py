"""Runs stomp-tokio's contract suite, its crash tests and its recipes against real servers."""

import copy
import os
import re
import signal
import time
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import partial
from pathlib import Path

from harness import place
from harness.ports import Ports
from harness.process import ProcessError, output_of, running
from harness.shortest import orders_across_restart
from peers.activemq import ActiveMq, activemq, activemq_websocket
from peers.artemis import artemis
from peers.broker import broker
from peers.rabbitmq import RabbitMq, rabbitmq
from peers.spring import spring

# With `--workspace`, cargo reuses the build of `cargo test --workspace`.
CARGO_TEST = ("cargo", "test", "--locked", "--workspace", "--manifest-path", str(place.REPOSITORY / "Cargo.toml"))
SUITE = (*CARGO_TEST, "--test", "contract", "--", "--include-ignored")
TIMEOUT = 900
KILL_REQUEST = "kill the broker"
# Single tests read these variables, and fail without them.
AUXILIARY = (
    "SSL_CERT_FILE", "STOMP_ACTIVEMQ_WS_TCP", "STOMP_ARTEMIS_JMS", "STOMP_ARTEMIS_MULTICAST", "STOMP_RABBITMQCTL",
    "STOMP_SPRING_UNSAFE_ORDER",
)
LONG_WAITS = "keeps_session"


def stomp_url(port: int) -> str:
    return f"stomp://guest:guest@127.0.0.1:{port}/%2F"


def websocket_url(port: int) -> str:
    return f"ws://guest:guest@127.0.0.1:{port}/ws"


@contextmanager
def servers(folder: Path, ports: Ports, rabbit: RabbitMq, classic: ActiveMq, gateway: int) -> Iterator[dict[str, str]]:
    """Starts Spring, Artemis and ActiveMQ's WebSocket. Yields the environment variables that name all servers."""
    with (
        activemq_websocket(folder, ports) as older,
        artemis(folder, ports) as acceptors,
        # Boot then supplies an executor, which must not replace the one that keeps the order.
        spring(folder, ports.take(), **{"spring.task.execution.mode": "force"}) as simple,
        spring(folder, ports.take(), **{"unsafe-order": "true"}) as unsafe_order,
        spring(folder, ports.take(), relay=rabbit.tcp) as relay,
    ):
        yield {
            "SSL_CERT_FILE": str(rabbit.certificates.authority),
            "STOMP_ACTIVEMQ": stomp_url(classic.tcp),
            "STOMP_ACTIVEMQ_WS": websocket_url(older.ws),
            "STOMP_ACTIVEMQ_WS_TCP": stomp_url(older.tcp),
            "STOMP_ARTEMIS": stomp_url(acceptors.prefixed),
            "STOMP_ARTEMIS_JMS": stomp_url(acceptors.jms),
            "STOMP_ARTEMIS_MULTICAST": stomp_url(acceptors.stock),
            # The suite thus covers both acceptors and both transports with two runs of each check.
            "STOMP_ARTEMIS_WS": websocket_url(acceptors.stock),
            "STOMP_GATEWAY": stomp_url(gateway),
            "STOMP_RABBITMQ": stomp_url(rabbit.tcp),
            "STOMP_RABBITMQCTL": rabbit.control,
            "STOMP_RABBITMQ_TLS": f"stomps://guest:guest@127.0.0.1:{rabbit.tls}/%2F",
            "STOMP_RABBITMQ_WS": websocket_url(rabbit.ws),
            "STOMP_SPRING": simple,
            "STOMP_SPRING_RELAY": relay,
            "STOMP_SPRING_UNSAFE_ORDER": unsafe_order,
        }


def check_guarantees(urls: dict[str, str], is_quick: bool) -> None:
    """Runs the contract suite, and checks that it used every server."""
    skipped = ("cluster::", "crashes::", "full_disk::", "quiet::", "restarts::", LONG_WAITS)
    out = run_suite(urls, *(f"--skip={name}" for name in skipped))
    if not is_quick:
        # Separately, because a 20 MB backlog can delay the heart-beats of Spring's other sessions.
        out += run_suite(urls, LONG_WAITS)
    for variable, url in urls.items():
        # The suite silently leaves out a server whose variable it does not know.
        parts = urllib.parse.urlsplit(url)
        count = out.count(f" at {parts.scheme}://127.0.0.1:{parts.port}: ")
        if not count and variable not in AUXILIARY:
            raise ProcessError(f"the contract suite did not use {variable}")
        if count:
            print(f"ok    contract suite  {variable}  {count} checks", flush=True)


def run_suite(urls: dict[str, str], *filters: str) -> str:
    """Runs the tests of the contract suite that the filters select, and returns their output."""
    # The tests mostly wait, so they can outnumber the cores.
    status, out, err = output_of([*SUITE, "--show-output", "--test-threads=6", *filters], urls, TIMEOUT)
    if status != 0:
        failures = out.partition("\nfailures:\n")[2] or out + err
        raise ProcessError(f"the contract suite failed:\n{failures}")
    return str(out)


def check_recipes(urls: dict[str, str]) -> None:
    """Runs the programs of the guide. The Artemis recipe must work on the stock acceptor."""
    env = {**urls, "STOMP_ARTEMIS": urls["STOMP_ARTEMIS_MULTICAST"]}
    suites = ("--test", "readme", "--test", "programs")
    status, out, err = output_of([*CARGO_TEST, *suites, "--", "--ignored"], env, TIMEOUT)
    passed = re.findall(r"^test (\S+) \.\.\. ok$", out, re.MULTILINE)
    if status != 0 or not passed:
        raise ProcessError(f"the recipes failed:\n{out}{err}")
    print("ok    recipes ", *passed, flush=True)


def check_restarts(folder: Path, ports: Ports, rabbit: RabbitMq) -> None:
    """Counts the messages and jobs after a SIGKILL, on a new instance of each server."""
    with ExitStack() as fronts:

        def routes_to_rabbitmq(server: RabbitMq) -> dict[str, str]:
            """The gateway and the relay keep running while their broker is down."""
            gateway = fronts.enter_context(broker("restarts", folder, ports, server.amqp))
            relay = fronts.enter_context(spring(folder, ports.take(), relay=server.tcp))
            return {"RabbitMQ": stomp_url(server.tcp), "stomp-broker": stomp_url(gateway.tcp), "Spring relay": relay}

        _check_restart("RabbitMQ", folder, ports, rabbitmq, routes_to_rabbitmq)
    _check_restart("ActiveMQ", folder, ports, activemq, lambda server: {"ActiveMQ": stomp_url(server.tcp)})
    _check_restart("Artemis", folder, ports, artemis, lambda server: {"Artemis": stomp_url(server.stock)})
    start = partial(broker, "AMQP", amqp=rabbit.amqp)
    _check_restart("stomp-broker", folder, ports, start, lambda server: {"stomp-broker": stomp_url(server.tcp)})


def _check_restart(name: str, folder: Path, ports: Ports, start: Callable, routes: Callable) -> None:
    def orders(urls: dict[str, str]) -> AbstractContextManager[None]:
        return orders_across_restart(name, urllib.parse.urlsplit(urls[name]).port)

    summary = _run_with_kills("restarts::", folder / f"restarts-{name}", ports, start, routes, orders)
    print(f"ok    restart  {name}  {summary}", flush=True)


def check_crashes(folder: Path, ports: Ports) -> None:
    """Runs the transactional worker on a RabbitMQ node of its own."""
    summary = _run_with_kills(
        "crashes::", folder / "crashes", ports, rabbitmq, lambda server: {"RabbitMQ": stomp_url(server.tcp)}
    )
    print(f"ok    crashes  RabbitMQ  {summary}", flush=True)


def _run_with_kills(
    test: str, base: Path, ports: Ports, start: Callable, routes: Callable, around: Callable = nullcontext
) -> str:
    """Runs a test, and kills and restarts its server whenever the test asks. Returns the test's summary.

    `routes` returns the URLs that lead to the server, by the title of what the client connects to. `around`
    takes those, and returns a context manager for another check that shares the restarts.
    """
    base.mkdir()
    log = base / "test.log"
    # Each copy hands out the same ports, so the server comes back with its name and its data.
    own_ports = copy.copy(ports)
    with ExitStack() as instance:
        server = instance.enter_context(start(base, copy.copy(own_ports)))
        urls = routes(server)
        env = {"STOMP_CRASHING": "\n".join(f"{title},{url}" for title, url in urls.items())}
        command = [*SUITE, "--nocapture", test]
        with around(urls), running(command, log, lambda: "running 1 test" in log.read_text(), env, TIMEOUT):
            kills, deadline = 0, time.monotonic() + TIMEOUT
            while "test result:" not in (output := log.read_text()) and time.monotonic() < deadline:
                if output.count(KILL_REQUEST) > kills:
                    os.kill(server.pid, signal.SIGKILL)
                    instance.close()
                    server = instance.enter_context(start(base, copy.copy(own_ports)))
                    kills, deadline = kills + 1, time.monotonic() + TIMEOUT
                time.sleep(0.05)
            summary = re.search("summary: (.*)", output)
            if "test result: ok" not in output or not summary:
                raise ProcessError(f"{test} failed in {base.name} after {kills} kills:\n{output}")
    return summary[1]
