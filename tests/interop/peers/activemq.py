"""ActiveMQ Classic with its STOMP and WebSocket transports."""

from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import place
from harness.process import running
from peers import maven

VERSION = maven.version("activemq")
# The Jetty of `pom.xml` fits only that file's ActiveMQ, so another version runs without WebSocket.
HAS_WEBSOCKET = VERSION == maven.pinned_version("activemq")
JARS = maven.Jars(
    ("activemq", "activemq-websocket") if HAS_WEBSOCKET else ("activemq",), ("activemq", "jetty", "slf4j")
)


@dataclass(frozen=True)
class ActiveMq:
    """A broker that is ready."""

    name: str
    tcp: int
    ws: int | None
    pid: int
    kind: str = "activemq"

    def port(self, _):
        return self.tcp


def install_activemq():
    """Builds the broker, and the story of its client."""
    JARS.compile_java(Path(__file__).parent / "activemq_app" / "ActiveMq.java", place.CLIENTS / "java" / "Story.java")


@contextmanager
def activemq(folder, ports, heap="256m", in_memory=False):
    """Starts a broker with its data in `folder`. With `in_memory`, it has no store, topic policy or WebSocket."""
    base = folder / "activemq"
    base.mkdir(exist_ok=True)
    log = base / "out.log"
    tcp, ws = ports.take(), None
    if in_memory:
        # The benchmark measures this one, so it keeps the optimising compiler.
        java = ["java", f"-Xmx{heap}", "-XX:+UseSerialGC", f"-Djava.io.tmpdir={base}", "-cp", JARS.class_path]
        command = [*java, "ActiveMq", f"stomp://127.0.0.1:{tcp}?transport.closeAsync=false"]
    else:
        command = [*JARS.java(heap), f"-Djava.io.tmpdir={base}", f"-Ddata={base}", "ActiveMq", f"stomp://127.0.0.1:{tcp}"]
        if HAS_WEBSOCKET:
            ws = ports.take()
            command.append(f"ws://127.0.0.1:{ws}")
    with running(command, log, lambda: "server started" in log.read_text(errors="replace"), timeout=180) as pid:
        yield ActiveMq(f"ActiveMQ {VERSION}", tcp, ws, pid)
