"""Runs the guide's service through a kill and a restart of its broker, and counts what is left."""

import socket
import subprocess
import uuid
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from harness import place, probe
from harness.process import HANG_TIMEOUT, ProcessError

ORDERS, RESULTS, COPIES = b"/queue/orders", b"/queue/results", b"/topic/audit"
COUNT = 200
HANDLED_BEFORE_KILL = 50
CONNECT = b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\nclient-id:service-audit\n\n\0"
# Each broker reads its own headers of a durable subscription, and ignores the others.
DURABLE = b"durable:true\nauto-delete:false\nactivemq.subscriptionName:audit\ndurable-subscription-name:audit\n"


@contextmanager
def service_across_restart(name: str, port: int) -> Iterator[Callable[[], None]]:
    """Yields a function that starts the service on a backlog. The block must call it, and then restart the broker."""
    orders = [b"%b order %d" % (name.lower().encode(), number) for number in range(COUNT)]
    # This creates the topic's durable subscription.
    _drain(port, COPIES)
    _fill(port, orders[:-1])
    # `timeout` ends a service that hangs, which ends the reads below.
    limit = ["timeout", "--signal=KILL", str(5 * HANG_TIMEOUT)]
    command = [*limit, place.TARGET / "debug" / "service", f"127.0.0.1:{port}"]
    services: list[subprocess.Popen[bytes]] = []

    def begin() -> None:
        pipe = subprocess.PIPE
        services.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe))
        _read_until(services[0], orders[HANDLED_BEFORE_KILL])

    try:
        yield begin
        # Only a service that has reconnected can take this order.
        _fill(port, orders[-1:])
        _read_until(services[0], orders[-1])
        _, err = services[0].communicate(b"\n")
        if services[0].returncode != 0:
            raise ProcessError(f"the service failed on {name}:\n{err.decode()}")
    finally:
        for service in services:
            service.terminate()
            service.wait()

    left = set(_drain(port, ORDERS)) & set(orders)
    copies = Counter(_drain(port, COPIES))
    results = Counter(body.lower() for body in _drain(port, RESULTS))
    lost = [order for order in orders if order not in left and not (copies[order] and results[order])]
    repeated = sum(results[order] > 1 for order in orders)
    counts = f"{COUNT} orders: {len(left)} left, {len(lost)} without a copy or a result, {repeated} repeated"
    # Repeats are allowed, because a killed broker can forget its last ACKs.
    if lost or len(left) > HANDLED_BEFORE_KILL:
        raise ProcessError(f"the service failed on {name}: {counts}\n{lost}\n{err.decode()}")
    print(f"ok    service  {name}  {counts}", flush=True)


def _read_until(service: subprocess.Popen[bytes], order: bytes) -> None:
    if b'b"%b"\n' % order not in service.stdout:
        raise ProcessError(f"the service ended before it took {order!r}:\n{service.stderr.read().decode()}")


@contextmanager
def _session(port: int) -> Iterator[tuple[socket.socket, Iterator]]:
    """A connection without this project's code."""
    with socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT) as wire:
        frames = probe.frames(wire.makefile("rb"))
        wire.sendall(CONNECT)
        _expect(frames, b"CONNECTED")
        yield wire, frames
        # The broker must have released the `client-id` before the next session.
        wire.sendall(b"DISCONNECT\nreceipt:end\n\n\0")
        # A busy Artemis can close the connection without the receipt.
        next(frames, None)


def _expect(frames: Iterator, expected: bytes) -> bytes:
    command, headers, body = next(frames)
    if command != expected:
        raise ProcessError(f"expected {expected!r}, got {command!r}: {headers} {body!r}")
    return bytes(body)


def _send(destination: bytes, body: bytes, headers: bytes = b"") -> bytes:
    if destination != COPIES:
        headers += b"destination-type:ANYCAST\n"
    return b"SEND\ndestination:%b\npersistent:true\n%b\n%b\0" % (destination, headers, body)


def _fill(port: int, orders: Iterable[bytes]) -> None:
    with _session(port) as (wire, frames):
        for order in orders:
            wire.sendall(_send(ORDERS, order, b"receipt:sent\n"))
            _expect(frames, b"RECEIPT")


def _drain(port: int, destination: bytes) -> list[bytes]:
    """Empties a queue, or the durable subscription of the topic, and returns the bodies."""
    headers = DURABLE if destination == COPIES else b"subscription-type:ANYCAST\n"
    # A broker can bring back the marker of an earlier call after a kill.
    marker = uuid.uuid4().hex.encode()
    with _session(port) as (wire, frames):
        wire.sendall(b"SUBSCRIBE\nid:audit\ndestination:%b\n%b\n\0" % (destination, headers))
        wire.sendall(_send(destination, marker))
        return list(iter(lambda: _expect(frames, b"MESSAGE"), marker))
