"""Runs the tests of the contract suite that have their server killed and started again."""

import copy
import os
import re
import signal
import time
import urllib.parse
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Any

from harness.contract import SUITE, TIMEOUT, stomp_url
from harness.ports import Ports
from harness.process import ProcessError, running
from harness.service import service_across_restart
from harness.shortest import orders_across_restart
from peers.rabbitmq import rabbitmq

KILL_REQUEST = "kill the broker"


class Restartable(AbstractContextManager):
    """A server that can be killed, and comes back with its ports and its data."""

    def __init__(self, start: Callable[[Path, Ports], AbstractContextManager[Any]], folder: Path, ports: Ports) -> None:
        self._start = start
        self._folder = folder
        # Each copy hands out the same ports.
        self._ports = copy.copy(ports)
        self._instance = ExitStack()
        self.server = self._instance.enter_context(start(folder, ports))

    def __exit__(self, *_: object) -> None:
        self._instance.close()

    def kill(self) -> None:
        os.kill(self.server.pid, signal.SIGKILL)
        self._instance.close()

    def start(self) -> None:
        self.server = self._instance.enter_context(self._start(self._folder, copy.copy(self._ports)))


def check_restarts(folder: Path, urls: dict[str, str], servers: dict[str, Restartable]) -> None:
    """Counts the messages and jobs after a SIGKILL of each server. `urls` are those of `Servers.start`."""
    # The gateway and the relay keep running while RabbitMQ is down.
    variables = {
        "RabbitMQ": {
            "RabbitMQ": "STOMP_RABBITMQ", "stomp-broker": "STOMP_GATEWAY", "Spring relay": "STOMP_SPRING_RELAY",
        },
        "ActiveMQ": {"ActiveMQ": "STOMP_ACTIVEMQ"},
        "Artemis": {"Artemis": "STOMP_ARTEMIS_MULTICAST"},
        "stomp-broker": {"stomp-broker": "STOMP_GATEWAY"},
    }
    for name, server in servers.items():
        routes = {title: urls[variable] for title, variable in variables[name].items()}
        port = urllib.parse.urlsplit(routes[name]).port
        with orders_across_restart(name, port), service_across_restart(name, port) as start_service:
            summary = _run_with_kills("restarts::", folder / f"restarts-{name}.log", server, routes, start_service)
        print(f"ok    restart  {name}  {summary}", flush=True)


def check_crashes(folder: Path, ports: Ports) -> None:
    """Runs the transactional worker on a RabbitMQ node of its own."""
    with Restartable(rabbitmq, folder / "crashes", ports) as rabbit:
        routes = {"RabbitMQ": stomp_url(rabbit.server.tcp)}
        summary = _run_with_kills("crashes::", folder / "crashes.log", rabbit, routes)
    print(f"ok    crashes  RabbitMQ  {summary}", flush=True)


def _run_with_kills(
    test: str, log: Path, server: Restartable, routes: dict[str, str], before_kill: Callable[[], None] = lambda: None
) -> str:
    """Runs a test, and restarts its server whenever the test asks. Returns the test's summary.

    `routes` has the URLs that lead to the server, by the title of what the client connects to.
    """
    env = {"STOMP_CRASHING": "\n".join(f"{title},{url}" for title, url in routes.items())}
    with running([*SUITE, "--nocapture", test], log, lambda: "running 1 test" in log.read_text(), env, TIMEOUT):
        kills, deadline = 0, time.monotonic() + TIMEOUT
        while "test result:" not in (output := log.read_text()) and time.monotonic() < deadline:
            if output.count(KILL_REQUEST) > kills:
                before_kill()
                server.kill()
                server.start()
                kills, deadline = kills + 1, time.monotonic() + TIMEOUT
            time.sleep(0.05)
    summary = re.search("summary: (.*)", output)
    if "test result: ok" not in output or not summary:
        raise ProcessError(f"{test} failed after {kills} kills, see {log.name}:\n{output}")
    return summary[1]
