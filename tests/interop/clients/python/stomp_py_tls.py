"""stomp.py over TLS and over wss. Arguments: the CA file, both ports and a queue.

Each transport sends a backlog that the other receives. One last message stays in the queue.
"""

import queue
import sys
import uuid
from typing import Any

import stomp

TIMEOUT = 120
BODIES = [f"{number}:".encode() + b"x" * size for number, size in enumerate([10, 100_000, 2_000_000] * 3)]


class Client:
    """A connection that verifies the broker's certificate."""

    def __init__(self, kind: Any, port: str, authority: str, **options: str) -> None:
        address = [("localhost", int(port))]
        connection = kind(address, auto_decode=False, vhost="/", reconnect_attempts_max=1, **options)
        self.connection = connection
        self.messages: queue.Queue[Any] = queue.Queue()
        self.receipts: queue.Queue[str] = queue.Queue()
        connection.set_ssl(address, ca_certs=authority)
        connection.set_listener("client", self)
        connection.connect("guest", "guest", wait=True)

    def on_message(self, frame: Any) -> None:
        self.messages.put(frame)

    def on_receipt(self, frame: Any) -> None:
        self.receipts.put(frame.headers["receipt-id"])

    def request(self, method: str, *arguments: Any, **options: Any) -> None:
        """Calls a method of the connection, and waits for its RECEIPT."""
        receipt = str(uuid.uuid4())
        getattr(self.connection, method)(*arguments, **options, receipt=receipt)
        if self.receipts.get(timeout=TIMEOUT) != receipt:
            sys.exit(f"{method} got another RECEIPT")


def main(authority: str, tls: str, wss: str, destination: str) -> None:
    tcp = Client(stomp.Connection12, tls, authority)
    websocket = Client(stomp.WSStompConnection, wss, authority, ws_path="/ws")
    for sender, receiver in (tcp, websocket), (websocket, tcp):
        for body in BODIES:
            sender.request("send", destination, body)
        receiver.request("subscribe", destination, "0", ack="client-individual")
        for body in BODIES:
            frame = receiver.messages.get(timeout=TIMEOUT)
            if frame.body != body:
                sys.exit(f"expected {body[:10]!r}, but got {frame.body[:10]!r}")
            receiver.request("ack", frame.headers["ack"])
        receiver.request("unsubscribe", "0")
    tcp.request("send", destination, "for RabbitMQ")
    for client in tcp, websocket:
        client.connection.disconnect()


main(*sys.argv[1:])
