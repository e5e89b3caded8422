"""Successive visitors of `Notifier.java`. Each asks for a notification, and prints the message that it gets.

Arguments: the application's URL, its user destination, and the number of visitors.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect

TIMEOUT = 120
ATTEMPTS = 20
# Spring keeps the cause of an interceptor's refusal in its log.
REFUSAL = "Failed to send message to ExecutorSubscribableChannel[clientInboundChannel]"


def expect(visitor: ClientConnection, command: str) -> str:
    """Returns the next frame, which must have this command."""
    # Spring forwards the line ending after a frame as a heart-beat.
    while (frame := visitor.recv(TIMEOUT, decode=True)) == "\n":
        pass
    if not frame.startswith(f"{command}\n"):
        sys.exit(f"expected {command}, got {frame!r}")
    return frame.removesuffix("\0")


@contextmanager
def visit(url: str) -> Iterator[ClientConnection]:
    """Connects without a login, and with a web host that RabbitMQ does not have as a virtual host."""
    with connect(url, proxy=None, open_timeout=TIMEOUT) as visitor:
        visitor.send("CONNECT\naccept-version:1.2\nhost:shop.example\n\n\0")
        expect(visitor, "CONNECTED")
        yield visitor


def refusal_of(url: str, headers: str) -> str:
    """Returns the ERROR for a SUBSCRIBE with these headers."""
    # If it refuses a frame while it is still writing another one, Spring can close without the ERROR.
    for _ in range(ATTEMPTS):
        with visit(url) as visitor, suppress(ConnectionClosed):
            visitor.send(f"SUBSCRIBE\nid:0\n{headers}\nreceipt:0\n\n\0")
            return expect(visitor, "ERROR")
    sys.exit(f"{ATTEMPTS} sessions ended without an ERROR for {headers!r}")


def check_access(url: str, destination: str) -> None:
    """Checks that the application refuses other destinations and headers than those that it lists."""
    inbox = f"destination:/user{destination}"
    # The broker's name for another visitor's destination ends with Spring's session id.
    other_inbox = f"{destination}-user1"
    other_key = other_inbox.rpartition("/")[2]
    refused = [
        f"destination:{other_inbox}",
        f"{inbox}\nx-queue-name:jobs",
        f"{inbox}\nx-message-ttl:0\nx-dead-letter-exchange:amq.direct\nx-dead-letter-routing-key:{other_key}",
        "destination:/topic/news\ndurable:true\nauto-delete:false",
        "destination:/topic/news\nprefetch-count:1",
    ]
    for headers in refused:
        if REFUSAL not in (error := refusal_of(url, headers)):
            sys.exit(f"expected the application to refuse {headers!r}, got {error!r}")

    # The topic itself is allowed, and so are all four headers.
    with visit(url) as visitor:
        visitor.send("SUBSCRIBE\nid:0\ndestination:/topic/news\nack:client\nreceipt:0\n\n\0")
        expect(visitor, "RECEIPT")


def main(url: str, destination: str, count: str) -> None:
    check_access(url, destination)
    for number in range(int(count)):
        with visit(url) as visitor:
            visitor.send("SUBSCRIBE\nid:0\ndestination:/app/outage\n\n\0")
            visitor.send(f"SUBSCRIBE\nid:1\ndestination:/user{destination}\nreceipt:1\n\n\0")
            # An exchange drops a message that precedes the subscription.
            expect(visitor, "RECEIPT")
            visitor.send(f"SEND\ndestination:/app/notify\n\nhello {number}\0")
            _, _, body = expect(visitor, "MESSAGE").partition("\n\n")
            print(body, flush=True)


main(*sys.argv[1:])
