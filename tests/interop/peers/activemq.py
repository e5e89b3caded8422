"""ActiveMQ Classic with its STOMP and WebSocket transports."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import place
from harness.ports import Ports
from harness.process import running
from peers import maven

JARS = maven.Jars(("activemq",), ("activemq", "slf4j"))
# An older version, which is used only for its WebSocket.
WEBSOCKET_JARS = maven.Jars(("activemq", "activemq-websocket"), ("activemq-websocket", "jetty", "slf4j"))
SOURCE = Path(__file__).parent / "activemq_app" / "ActiveMq.java"


@dataclass(frozen=True)
class ActiveMq:
    """A broker that is ready."""

    name: str
    tcp: int
    pid: int
    kind: str = "activemq"

    def port(self, _):
        return self.tcp


@dataclass(frozen=True)
class ActiveMqWebSocket:
    """The ports of a broker with a WebSocket that is ready."""

    tcp: int
    ws: int


def install_activemq() -> None:
    """Builds the broker, and the story of its client."""
    JARS.compile_java(SOURCE, place.CLIENTS / "java" / "Story.java")


def install_activemq_websocket() -> None:
    WEBSOCKET_JARS.compile_java(SOURCE)


@contextmanager
def activemq(folder: Path, ports: Ports, heap: str = "256m", in_memory: bool = False) -> Iterator[ActiveMq]:
    """Starts a broker with its data in `folder`. With `in_memory`, it has no store or topic policy."""
    base, tcp = folder / "activemq", ports.take()
    if in_memory:
        # The benchmark measures this one, so it keeps the optimising compiler.
        java = ["java", f"-Xmx{heap}", "-XX:+UseSerialGC", "-cp", JARS.class_path]
        connector = f"stomp://127.0.0.1:{tcp}?transport.closeAsync=false"
    else:
        java = [*JARS.java(heap), f"-Ddata={base}"]
        connector = f"stomp://127.0.0.1:{tcp}"
    with _serving(java, base, connector) as pid:
        yield ActiveMq(f"ActiveMQ {maven.version('activemq')}", tcp, pid)


@contextmanager
def activemq_websocket(folder: Path, ports: Ports) -> Iterator[ActiveMqWebSocket]:
    """Starts a broker of the version that has the WebSocket transport, with its data in `folder`."""
    tcp, ws = ports.take(), ports.take()
    # A full run has two of these brokers at once, and each locks its data.
    base = folder / f"activemq-websocket-{tcp}"
    java = [*WEBSOCKET_JARS.java(), f"-Ddata={base}"]
    with _serving(java, base, f"stomp://127.0.0.1:{tcp}", f"ws://127.0.0.1:{ws}"):
        yield ActiveMqWebSocket(tcp, ws)


@contextmanager
def _serving(java: list[str], base: Path, *connectors: str) -> Iterator[int]:
    base.mkdir(exist_ok=True)
    log = base / "out.log"
    command = [*java, f"-Djava.io.tmpdir={base}", "ActiveMq", *connectors]
    with running(command, log, lambda: "server started" in log.read_text(errors="replace"), timeout=180) as pid:
        yield pid
