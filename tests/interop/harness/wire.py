"""A STOMP session of raw frames, so that no count depends on this project's code."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from harness.process import HANG_TIMEOUT, ProcessError

CONNECT = b"CONNECT\naccept-version:1.2\nhost:%b\nlogin:guest\npasscode:guest\n%b\n\0"


@contextmanager
def session(port: int, host: bytes = b"/", headers: bytes = b"") -> Iterator[tuple[socket.socket, Iterator]]:
    """Yields a connected socket, and the frames that arrive on it. `headers` are whole lines of CONNECT."""
    with socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT) as wire:
        incoming = frames(wire.makefile("rb"))
        wire.sendall(CONNECT % (host, headers))
        expect(incoming, b"CONNECTED")
        yield wire, incoming
        # A broker closes the connection after an ERROR, and a busy Artemis can do so without the receipt.
        with suppress(ConnectionError):
            # The broker must have released a `client-id` before the next session.
            wire.sendall(b"DISCONNECT\nreceipt:end\n\n\0")
            next(incoming, None)


def expect(incoming: Iterator, expected: bytes) -> bytes:
    """Returns the body of the next frame, which must have this command."""
    frame = next(incoming, None)
    if frame is None:
        raise ProcessError(f"expected {expected!r}, but the broker closed the connection")
    command, headers, body = frame
    if command != expected:
        raise ProcessError(f"expected {expected!r}, got {command!r}: {headers} {body!r}")
    return bytes(body)


def frames(stream):
    """The frames up to the end of the stream, unescaped as little as this needs."""
    while line := stream.readline():
        command = line.strip()
        if not command:
            continue
        headers = {}
        while header := stream.readline().strip():
            name, _, value = header.partition(b":")
            headers.setdefault(name, value)
        yield command, headers, _body(stream, headers)


def _body(stream, headers):
    if b"content-length" in headers:
        return stream.read(int(headers[b"content-length"]) + 1)[:-1]
    body = bytearray()
    while (byte := stream.read(1)) not in (b"", b"\0"):
        body += byte
    return bytes(body)
