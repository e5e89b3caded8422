"""Fills and empties queues without this project's code."""

import time
import uuid
from collections import Counter
from collections.abc import Iterable

from harness.process import HANG_TIMEOUT
from harness.wire import expect, session

CLIENT_ID = b"client-id:service-audit\n"
# Each broker reads its own headers of a durable subscription, and ignores the others.
DURABLE = b"durable:true\nauto-delete:false\nactivemq.subscriptionName:audit\ndurable-subscription-name:audit\n"


def fill(port: int, queue: bytes, bodies: Iterable[bytes], headers: bytes = b"") -> None:
    """Sends persistent messages, and waits for their receipts. `headers` are whole lines."""
    with session(port) as (wire, frames):
        for body in bodies:
            wire.sendall(_send(queue, body, headers + b"receipt:sent\n"))
            expect(frames, b"RECEIPT")


def try_send(port: int, queue: bytes) -> bytes:
    """Sends an empty persistent message. Returns `RECEIPT`, or the `message` of the ERROR."""
    with session(port) as (wire, frames):
        wire.sendall(_send(queue, b"", b"receipt:sent\n"))
        command, headers, _ = next(frames)
        return headers.get(b"message", command)


def drain(
    port: int, destination: bytes, expected: Iterable[bytes] = (), host: bytes = b"/", grace_period: float = 0
) -> list[bytes]:
    """Empties a queue, or the durable subscription of a topic, and returns the bodies.

    A marker shows where the queue ends. Brokers requeue the messages of a closed session asynchronously, so those can
    follow the marker. This therefore reads on until it has the `expected` bodies, or for `HANG_TIMEOUT`. It sends the
    last marker at least `grace_period` seconds after it has subscribed.
    """
    is_topic = destination.startswith(b"/topic/")
    headers = DURABLE if is_topic else b"subscription-type:ANYCAST\n"
    # A broker can bring back the marker of an earlier call after a kill.
    marker = uuid.uuid4().hex.encode()
    wanted, deadline = Counter(expected), time.monotonic() + HANG_TIMEOUT
    bodies: list[bytes] = []
    # Queues are read concurrently, and ActiveMQ refuses a second session with the same `client-id`.
    with session(port, host, CLIENT_ID if is_topic else b"") as (wire, frames):
        wire.sendall(b"SUBSCRIBE\nid:audit\ndestination:%b\n%b\n\0" % (destination, headers))
        time.sleep(grace_period)
        while True:
            wire.sendall(_send(destination, marker))
            bodies += iter(lambda: expect(frames, b"MESSAGE"), marker)
            if wanted <= Counter(bodies) or time.monotonic() > deadline:
                return bodies
            time.sleep(0.1)


def _send(destination: bytes, body: bytes, headers: bytes = b"") -> bytes:
    if not destination.startswith(b"/topic/"):
        headers += b"destination-type:ANYCAST\n"
    return b"SEND\ndestination:%b\npersistent:true\n%b\n%b\0" % (destination, headers, body)
