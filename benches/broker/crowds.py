#!/usr/bin/env python3
"""Measures whether a request to stomp-broker costs more beside a crowd of other clients.

Each job runs beside a small and a large crowd, and reports the broker's CPU time per operation. It needs Linux.
"""

import argparse
import json
import os
import signal
import socket
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent.parent / "tests" / "interop"))
sys.dont_write_bytecode = True

from harness import place  # type: ignore[import-not-found]  # noqa: E402
from harness.ports import Ports  # type: ignore[import-not-found]  # noqa: E402
from harness.process import ProcessError, accepts, allow_many_files, running  # type: ignore[import-not-found]  # noqa: E402
from peers.broker import build  # type: ignore[import-not-found]  # noqa: E402

# Seconds after which a client or the broker counts as stuck.
TIMEOUT = 120
MIB = 1 << 20


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.unread = b""
        self.write("CONNECT\naccept-version:1.2\nhost:/\n\n\0")
        self.expect("CONNECTED")

    def write(self, frames: str) -> None:
        self.socket.sendall(frames.encode())

    def expect(self, command: str) -> None:
        while b"\0" not in self.unread:
            data = self.socket.recv(1 << 14)
            if not data:
                raise ProcessError(f"the broker closed the connection instead of sending {command}")
            self.unread += data
        frame, _, self.unread = self.unread.partition(b"\0")
        if not frame.lstrip().startswith(command.encode()):
            raise ProcessError(f"expected {command}, got {frame[:200]!r}")

    def request(self, frames: str) -> None:
        """Sends frames, and waits until the broker has carried them out."""
        self.write(frames + "SEND\ndestination:/topic/nobody\nreceipt:r\n\n\0")
        self.expect("RECEIPT")


class Broker:
    def __init__(self, pid: int, port: int, admin: int, cleanup: ExitStack) -> None:
        self.pid, self.port, self.admin, self.cleanup = pid, port, admin, cleanup

    def client(self) -> Client:
        client = Client(self.port)
        self.cleanup.enter_context(client.socket)
        return client

    def cpu(self) -> float:
        """Returns the CPU time of all threads so far, in microseconds."""
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(path.read_text().split()[0]) for path in threads) / 1e3

    def wait_until_alone(self) -> None:
        deadline = time.monotonic() + TIMEOUT
        # An offset beyond the end returns only the total.
        url = f"http://127.0.0.1:{self.admin}/connections?from=1000000"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        while json.load(opener.open(url, timeout=TIMEOUT))["total"] > 0:
            if time.monotonic() > deadline:
                raise ProcessError("the broker did not close its connections")
            time.sleep(0.2)


@contextmanager
def start(program: Path) -> Iterator[Broker]:
    ports = Ports()
    port, admin = ports.take(), ports.take()
    command = [program, "--tcp", f"127.0.0.1:{port}", "--admin", admin, "--log", "error", "--memory", 64]
    command += ["--max-queue-size", 8, "--max-queues", 200_000, "--max-connections", 20_000, "--request-timeout", 300]
    with tempfile.TemporaryDirectory() as folder, ExitStack() as cleanup:
        pid = cleanup.enter_context(running(command, Path(folder, "log"), lambda: accepts(admin)))
        yield Broker(pid, port, admin, cleanup)


def send(destination: str, size: int = 1) -> str:
    return f"SEND\ndestination:{destination}\n\n{'x' * size}\0"


def subscribe(number: int, destination: str, headers: str = "") -> str:
    return f"SUBSCRIBE\nid:{number}\ndestination:{destination}\n{headers}\n\0"


def message_cost(broker: Broker, destination: str) -> float:
    sender, receiver = broker.client(), broker.client()
    receiver.request(subscribe(0, destination))
    batches, batch = 200, 100
    before = broker.cpu()
    for _ in range(batches):
        sender.write(send(destination) * batch)
        for _ in range(batch):
            receiver.expect("MESSAGE")
    return (broker.cpu() - before) / (batches * batch)


def senders_wait_for_a_queue(broker: Broker, count: int) -> float:
    broker.client().request(send("/queue/full", 8 * MIB))
    for _ in range(count):
        broker.client().write(send("/queue/full"))
    return message_cost(broker, "/topic/a")


def senders_wait_for_memory(broker: Broker, count: int) -> float:
    broker.client().request("".join(send(f"/queue/full-{number}", 8 * MIB - 700) for number in range(4)))
    for number in range(count):
        broker.client().write(send(f"/queue/{number}", 1000))
    return message_cost(broker, "/topic/a")


def busy_consumers(broker: Broker, count: int) -> float:
    headers = "ack:client-individual\nprefetch-count:1\n"
    for _ in range(count // 100):
        broker.client().request("".join(subscribe(number, "/queue/a", headers) for number in range(100)))
    broker.client().request(send("/queue/a") * count)
    return message_cost(broker, "/queue/a")


def short_connections(broker: Broker, count: int) -> float:
    for client in range(count // 1000):
        broker.client().request("".join(subscribe(number, f"/topic/{client}.{number}") for number in range(1000)))
    rounds = 300
    before = broker.cpu()
    for _ in range(rounds):
        visitor = broker.client()
        visitor.write("DISCONNECT\nreceipt:r\n\n\0")
        visitor.expect("RECEIPT")
        visitor.socket.close()
    return (broker.cpu() - before) / rounds


def subscribers(broker: Broker, count: int) -> list[Client]:
    clients = [broker.client() for _ in range(count)]
    for client in clients:
        client.request("".join(subscribe(number, f"/topic/{number}") for number in range(10)))
    return clients


def all_leave(broker: Broker, count: int) -> float:
    clients = subscribers(broker, count)
    before = broker.cpu()
    for client in clients:
        client.socket.close()
    broker.wait_until_alone()
    return (broker.cpu() - before) / count


def errors_at_shutdown(broker: Broker, count: int) -> int:
    clients = subscribers(broker, count)
    os.kill(broker.pid, signal.SIGTERM)
    errors = 0
    for client in clients:
        try:
            client.expect("ERROR")
            errors += 1
        except (ProcessError, ConnectionError):
            pass
    return errors


JOBS: list[tuple[str, str, Callable[[Broker, int], float], int, int]] = [
    ("a topic message", "senders that wait for one queue", senders_wait_for_a_queue, 10, 900),
    ("a topic message", "senders that wait for memory", senders_wait_for_memory, 10, 900),
    ("a queue message", "busy consumers of that queue", busy_consumers, 100, 5000),
    ("CONNECT and DISCONNECT", "idle subscriptions", short_connections, 2000, 200_000),
    ("leaving ten topics", "clients that leave them too", all_leave, 500, 10_000),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", type=Path, metavar="FILE", help="the program (default: a release build)")
    program = parser.parse_args().broker
    if program is None:
        build(["build", "--release", "-p", "stomp-broker"])
        program = place.TARGET / "release" / "stomp-broker"
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))
    allow_many_files()
    print("| operation | beside | few | CPU µs | many | CPU µs |\n|---|---|--:|--:|--:|--:|")
    for operation, crowd, job, *counts in JOBS:
        cells = [operation, crowd]
        for count in counts:
            with start(program) as broker:
                cells += [f"{count:,}", f"{job(broker, count):.1f}"]
        print("|", " | ".join(cells), "|", flush=True)
    with start(program) as broker:
        errors = errors_at_shutdown(broker, 10_000)
    print(f"\nOn SIGTERM, {errors:,} of 10,000 clients with ten topics each got their ERROR.")


if __name__ == "__main__":
    try:
        main()
    except ProcessError as error:
        sys.exit(f"benches/broker/crowds.py: {error}")
