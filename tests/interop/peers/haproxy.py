"""Debian's HAProxy in front of a WebSocket server."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.process import accepts, running

# The timeouts are those of the configuration file in Debian's package.
CONFIG = """\
global
    maxconn 100
listen websocket
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
    bind 127.0.0.1:{port}
    server upstream 127.0.0.1:{upstream}
"""


@contextmanager
def haproxy(folder: Path, port: int, upstream: int) -> Iterator[int]:
    """Starts a proxy from `port` to `upstream`, and yields `port`."""
    config = folder / f"haproxy-{port}.cfg"
    config.write_text(CONFIG.format(port=port, upstream=upstream))
    with running(["/usr/sbin/haproxy", "-db", "-f", config], config.with_suffix(".log"), lambda: accepts(port)):
        yield port
