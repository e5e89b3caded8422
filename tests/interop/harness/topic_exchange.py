"""Checks what the broker's manual says about a RabbitMQ that sets `stomp.default_topic_exchange`."""

import socket
import uuid
from contextlib import closing
from pathlib import Path

from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError
from harness.wire import frames
from peers.broker import broker
from peers.rabbitmq import TOPIC_EXCHANGE, rabbitmq

TOPIC = "/topic"
EXCHANGE = f"/exchange/{TOPIC_EXCHANGE}"


class Session:
    """A connection that uses raw frames."""

    def __init__(self, port: int) -> None:
        self.wire = socket.create_connection(("127.0.0.1", port), timeout=HANG_TIMEOUT)
        self.frames = frames(self.wire.makefile("rb"))
        self.bodies: list[bytes] = []
        self.request("CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n", b"CONNECTED")

    def request(self, frame: str, reply: bytes = b"RECEIPT") -> None:
        self.wire.sendall(frame.encode() + b"\0")
        while (command := self.read()) != reply:
            if command != b"MESSAGE":
                raise ProcessError(f"{frame!r} got {command!r}")

    def send(self, destination: str, body: str) -> None:
        self.request(f"SEND\ndestination:{destination}\nreceipt:r\n\n{body}")

    def read(self) -> bytes:
        command, _, body = next(self.frames)
        if command == b"MESSAGE":
            self.bodies.append(body)
        return command

    def close(self) -> None:
        self.wire.close()


def check_topic_exchange(folder: Path, ports: Ports) -> None:
    """Sends in both directions between the plugin and the broker, on a node of their own."""
    base = folder / "topic-exchange"
    base.mkdir()
    setting = f"stomp.default_topic_exchange = {TOPIC_EXCHANGE}\n"
    with rabbitmq(base, ports, setting) as rabbit, broker("AMQP", base, ports, rabbit.amqp) as ours:
        for prefix, expected in (TOPIC, False), (EXCHANGE, True):
            sides = (ours.tcp, prefix), (rabbit.tcp, TOPIC)
            for sender, subscriber in sides, sides[::-1]:
                if _arrives(sender, subscriber) != expected:
                    raise ProcessError(f"from {sender} to {subscriber}, a delivery should be {expected}")
    print(f"ok    topic-exchange  only /exchange reaches the plugin's topics  {rabbit.name}", flush=True)


def _arrives(sender: tuple[int, str], subscriber: tuple[int, str]) -> bool:
    """Returns whether a confirmed message arrives. Each side is a port and a destination's prefix."""
    # RabbitMQ can close a sender whose message reaches an earlier subscriber's queue during its deletion.
    key = uuid.uuid4().hex
    with closing(Session(sender[0])) as sending, closing(Session(subscriber[0])) as receiving:
        receiving.request(f"SUBSCRIBE\nid:0\ndestination:{subscriber[1]}/{key}\nreceipt:r\n\n")
        sending.send(f"{sender[1]}/{key}", "first")
        # This one always arrives, and after the first.
        receiving.send(f"{subscriber[1]}/{key}", "last")
        while b"last" not in receiving.bodies:
            receiving.read()
        return b"first" in receiving.bodies
