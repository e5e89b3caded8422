"""A scripted stand-in for ActiveMQ Artemis 2.44 and 2.56, which Debian and conda-forge do not package.

Usage: artemis.py DEFAULT_PORT PREFIX_PORT

It speaks STOMP 1.2 over TCP and follows the specification, except for these traits of Artemis:

* A subscription's window counts bytes, and in `auto` mode no credit comes back. A message is
  delivered while any byte of the window is left.
* An ACK takes effect at once, even in a transaction, and a second one ends the session. NACK deletes
  the message.
* Each transaction id takes a server session until the connection ends. A finished id can be used
  again. Here the heap is full after 100 sessions.
* It keeps reading after it has refused a SEND or a SUBSCRIBE, as it does here for `/queue/secret`.
  The ERROR for a SEND repeats the headers, and the one for a SUBSCRIBE has no `receipt-id`.
* A missing permission and an invalid selector each have their own text. Here `/queue/denied-address`
  and `/queue/denied-queue` lack a permission, and a selector is invalid if its parentheses do not match.
* It can deliver after the receipt of UNSUBSCRIBE, and refuses an ACK of that message. Here it does so
  before it answers the next frame, if the queue has a message and the mode was not `auto`.
* The text of a refused login has no final full stop. Here the passcode `revoked` is refused.
* A connection without heart-beats is closed after 60 idle seconds.
* A destination is multicast unless a header asks for ANYCAST. On the second port `/queue/` is
  anycast too, as on an acceptor with `anycastPrefix=/queue/`.
"""

import asyncio
import itertools
import math
import sys
from collections import defaultdict, deque
from dataclasses import dataclass, field, replace
from functools import partial

SERVER = "ActiveMQ-Artemis/2.56.0 (scripted)"
IDLE_SECONDS = 60
DEFAULT_WINDOW = 10_240
# Roughly what a message takes of the window in addition to its body, in bytes.
OVERHEAD = 220
MAX_TRANSACTION_IDS = 100
FORBIDDEN = "/queue/secret"
DENIED = {
    "/queue/denied-address":
        "AMQ229032 User guest does not have permission='CREATE_ADDRESS' on address denied-address",
    "/queue/denied-queue":
        "AMQ229213 User guest does not have permission='CONSUME' for queue denied-queue on address denied-queue",
}
REVOKED_PASSCODE = "revoked"

# Header values are never unescaped: they are only compared and passed on.
Headers = dict[str, str]


@dataclass(frozen=True)
class Frame:
    command: str
    headers: Headers
    body: bytes = b""

    def encode(self) -> bytes:
        lines = "".join(f"{name}:{value}\n" for name, value in self.headers.items())
        return f"{self.command}\n{lines}\n".encode() + self.body + b"\0"


@dataclass(eq=False)
class Consumer:
    writer: asyncio.StreamWriter
    id: str
    mode: str
    credit: float
    queue: deque[Frame]
    multicast_address: str | None
    unacknowledged: dict[str, Frame] = field(default_factory=dict)


class UnknownAckError(Exception):
    """An ACK or NACK names no unacknowledged message."""


class Broker:
    def __init__(self) -> None:
        self.queues: defaultdict[str, deque[Frame]] = defaultdict(deque)
        self.consumers: list[Consumer] = []
        self.ids = itertools.count(1)

    def dispatch(self) -> None:
        while consumer := next((it for it in self.consumers if it.queue and it.credit > 0), None):
            message, number = consumer.queue.popleft(), str(next(self.ids))
            headers = {**message.headers, "subscription": consumer.id, "message-id": number}
            if consumer.mode != "auto":
                headers["ack"] = number
                consumer.unacknowledged[number] = message
            consumer.credit -= OVERHEAD + len(message.body)
            consumer.writer.write(Frame("MESSAGE", headers, message.body).encode())
            self.consumers.remove(consumer)
            self.consumers.append(consumer)

    def cancel(self, consumer: Consumer) -> None:
        self.consumers.remove(consumer)
        for message in reversed(consumer.unacknowledged.values()):
            headers = {**message.headers, "redelivered": "true"}
            consumer.queue.appendleft(replace(message, headers=headers))


@dataclass
class Session:
    broker: Broker
    has_prefix: bool
    writer: asyncio.StreamWriter
    idle_seconds: float = IDLE_SECONDS
    consumers: dict[str, Consumer] = field(default_factory=dict)
    transactions: dict[str, list[Frame]] = field(default_factory=dict)
    transaction_ids: set[str] = field(default_factory=set)
    late_message: Frame | None = None

    def reply(self, command: str, headers: Headers) -> None:
        self.writer.write(Frame(command, headers).encode())

    def handle(self, frame: Frame) -> None:
        """Raises `KeyError` for a missing header, or an unknown command or id. Any exception ends the session."""
        if self.late_message:
            self.writer.write(self.late_message.encode())
            self.late_message = None
        headers = frame.headers
        receipt = headers.pop("receipt", None)
        match frame.command:
            case "CONNECT" | "STOMP" if headers.get("passcode") == REVOKED_PASSCODE:
                text = f"Security Error occurred: User name [{headers['login']}] or password is invalid"
                self.reply("ERROR", {"message": text})
                raise ConnectionAbortedError
            case "CONNECT" | "STOMP":
                beat = int(headers.get("heart-beat", "0,0").split(",")[0])
                self.idle_seconds = 2 * beat / 1000 or IDLE_SECONDS
                self.reply("CONNECTED", {"version": "1.2", "server": SERVER, "heart-beat": f"0,{beat}"})
            case "SEND" if headers["destination"] == FORBIDDEN:
                repeated = ", ".join(f"{name}={value}" for name, value in headers.items())
                named = {} if receipt is None else {"receipt-id": receipt}
                self.reply("ERROR", {"message": f"AMQ339011 Error sending message {repeated}", **named})
                return
            case "SUBSCRIBE" if refusal := subscribe_refusal(headers):
                self.reply("ERROR", {"message": refusal})
                return
            case "SEND" if "transaction" in headers:
                self.transactions[headers.pop("transaction")].append(frame)
            case "SEND":
                self.publish(frame)
            case "SUBSCRIBE":
                self.subscribe(headers)
            case "UNSUBSCRIBE":
                self.unsubscribe(self.consumers.pop(headers["id"]))
            case "ACK" | "NACK":
                self.delete(headers["id"])
            case "BEGIN":
                self.begin(headers["transaction"])
            case "COMMIT":
                for message in self.transactions.pop(headers["transaction"]):
                    self.publish(message)
            case "ABORT":
                del self.transactions[headers["transaction"]]
            case "DISCONNECT":
                self.cancel_all()
            case unknown:
                raise KeyError(unknown)
        if receipt is not None:
            self.reply("RECEIPT", {"receipt-id": receipt})
        self.broker.dispatch()

    def begin(self, transaction: str) -> None:
        if transaction in self.transactions:
            raise KeyError(transaction)
        self.transactions[transaction] = []
        self.transaction_ids.add(transaction)
        if len(self.transaction_ids) > MAX_TRANSACTION_IDS:
            raise MemoryError

    def is_anycast(self, headers: Headers, type_header: str) -> bool:
        by_prefix = self.has_prefix and headers["destination"].startswith("/queue/")
        return by_prefix or headers.get(type_header) == "ANYCAST"

    def publish(self, message: Frame) -> None:
        address = message.headers["destination"]
        if self.is_anycast(message.headers, "destination-type"):
            self.broker.queues[address].append(message)
            return
        for consumer in self.broker.consumers:
            if consumer.multicast_address == address:
                consumer.queue.append(message)

    def subscribe(self, headers: Headers) -> None:
        address, mode = headers["destination"], headers.get("ack", "auto")
        asked = headers.get("consumer-window-size") or headers.get("activemq.prefetchSize")
        window = int(asked or (-1 if mode == "auto" else DEFAULT_WINDOW))
        credit = math.inf if window < 0 else max(window, 1)
        consumer = Consumer(self.writer, headers["id"], mode, credit, deque(), address)
        if self.is_anycast(headers, "subscription-type"):
            consumer.queue, consumer.multicast_address = self.broker.queues[address], None
        self.consumers[consumer.id] = consumer
        self.broker.consumers.append(consumer)

    def unsubscribe(self, consumer: Consumer) -> None:
        self.broker.cancel(consumer)
        if consumer.queue and consumer.mode != "auto":
            # The message also stays in the queue, because it can no longer be acknowledged.
            message, number = consumer.queue[0], str(next(self.broker.ids))
            headers = {**message.headers, "subscription": consumer.id, "message-id": number, "ack": number}
            self.late_message = Frame("MESSAGE", headers, message.body)

    def delete(self, ack: str) -> None:
        for consumer in self.consumers.values():
            if ack in consumer.unacknowledged:
                ids = list(consumer.unacknowledged)
                for covered in ids[: ids.index(ack) + 1] if consumer.mode == "client" else [ack]:
                    consumer.credit += OVERHEAD + len(consumer.unacknowledged.pop(covered).body)
                return
        raise UnknownAckError(ack)

    def cancel_all(self) -> None:
        while self.consumers:
            self.broker.cancel(self.consumers.popitem()[1])


def subscribe_refusal(headers: Headers) -> str | None:
    """Returns the text of the ERROR, if the SUBSCRIBE is refused."""
    if headers["destination"] == FORBIDDEN:
        return f"AMQ339016 Error creating subscription {headers['id']}"
    selector = headers.get("selector", "")
    if selector.count("(") != selector.count(")"):
        return f'Invalid selector "{selector}"'
    return DENIED.get(headers["destination"])


async def read_frame(reader: asyncio.StreamReader) -> Frame | None:
    """Returns `None` for a heart-beat."""
    command = (await reader.readuntil()).decode().strip()
    if not command:
        return None
    headers: Headers = {}
    while line := (await reader.readuntil()).decode().rstrip("\r\n"):
        name, _, value = line.partition(":")
        headers.setdefault(name, value)
    body = await reader.readexactly(int(headers.get("content-length", 0)))
    return Frame(command, headers, body + (await reader.readuntil(b"\0"))[:-1])


async def serve(
    broker: Broker, has_prefix: bool, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    session = Session(broker, has_prefix, writer)
    try:
        while True:
            if frame := await asyncio.wait_for(read_frame(reader), session.idle_seconds):
                session.handle(frame)
    except TimeoutError:
        session.reply("ERROR", {"message": r"AMQ229014\c Did not receive data within the TTL"})
    except KeyError as error:
        session.reply("ERROR", {"message": f"missing or unknown {error}"})
    except UnknownAckError as error:
        session.reply("ERROR", {"message": f"AMQ339018 Error acknowledging message {error}"})
    except MemoryError:
        session.reply("ERROR", {"message": "Java heap space"})
    except (asyncio.IncompleteReadError, ConnectionError):
        pass
    finally:
        session.cancel_all()
        broker.dispatch()
        writer.close()


async def main(default_port: int, prefix_port: int) -> None:
    broker = Broker()
    servers = [
        await asyncio.start_server(partial(serve, broker, port == prefix_port), "127.0.0.1", port)
        for port in (default_port, prefix_port)
    ]
    await asyncio.gather(*(server.serve_forever() for server in servers))


if __name__ == "__main__":
    asyncio.run(main(*map(int, sys.argv[1:])))
