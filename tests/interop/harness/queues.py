"""Fills and empties queues without this project's code."""

import socket
import time
import uuid
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from harness import probe
from harness.process import HANG_TIMEOUT, ProcessError

CONNECT = b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\nclient-id:service-audit\n\n\0"
# Each broker reads its own headers of a durable subscription, and ignores the others.
DURABLE = b"durable:true\nauto-delete:false\nactivemq.subscriptionName:audit\ndurable-subscription-name:audit\n"


def fill(port: int, queue: bytes, bodies: Iterable[bytes], headers: bytes = b"") -> None:
    """Sends persistent messages, and waits for their receipts. `headers` are whole lines."""
    with _session(port) as (wire, frames):
        for body in bodies:
            wire.sendall(_send(queue, body, headers + b"receipt:sent\n"))
            _expect(frames, b"RECEIPT")


def drain(port: int, destination: bytes, expected: Iterable[bytes] = ()) -> list[bytes]:
    """Empties a queue, or the durable subscription of a topic, and returns the bodies.

    A marker shows where the queue ends. Brokers requeue the messages of a closed session asynchronously, so those can
    follow the marker. This therefore reads on until it has the `expected` bodies, or for `HANG_TIMEOUT`.
    """
    headers = DURABLE if destination.startswith(b"/topic/") else b"subscription-type:ANYCAST\n"
    # A broker can bring back the marker of an earlier call after a kill.
    marker = uuid.uuid4().hex.encode()
    wanted, deadline = Counter(expected), time.monotonic() + HANG_TIMEOUT
    bodies: list[bytes] = []
    with _session(port) as (wire, frames):
        wire.sendall(b"SUBSCRIBE\nid:audit\ndestination:%b\n%b\n\0" % (destination, headers))
        while True:
            wire.sendall(_send(destination, marker))
            bodies += iter(lambda: _expect(frames, b"MESSAGE"), marker)
            if wanted <= Counter(bodies) or time.monotonic() > deadline:
                return bodies
            time.sleep(0.1)


@contextmanager
def _session(port: int) -> Iterator[tuple[socket.socket, Iterator]]:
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
    if not destination.startswith(b"/topic/"):
        headers += b"destination-type:ANYCAST\n"
    return b"SEND\ndestination:%b\npersistent:true\n%b\n%b\0" % (destination, headers, body)
