"""ActiveMQ Artemis, embedded, with security and the journal."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.ports import Ports
from harness.process import running
from peers import maven

JARS = maven.Jars(("artemis",), ("artemis", "slf4j"))
SOURCES = Path(__file__).parent / "artemis_app"


@dataclass(frozen=True)
class Artemis:
    """A broker that is ready. Each port accepts both TCP and WebSocket."""

    # Without prefixes, as in a new instance.
    stock: int
    # With `anycastPrefix=/queue/` and `multicastPrefix=/topic/`.
    prefixed: int
    # Also with the schemes of JMS as prefixes.
    jms: int
    pid: int


def install_artemis() -> None:
    JARS.compile_java(SOURCES / "Artemis.java")


@contextmanager
def artemis(folder: Path, ports: Ports, max_disk_usage: int = 100) -> Iterator[Artemis]:
    """Starts a broker with its data in `folder`. With the same ports again, it finds that data."""
    stock, prefixed, jms = ports.take(), ports.take(), ports.take()
    base = folder / f"artemis-{stock}"
    base.mkdir(exist_ok=True)
    log = base / "out.log"
    properties = {
        "artemis.instance": base,
        "java.io.tmpdir": base,
        "max.disk.usage": max_disk_usage,
        "org.slf4j.simpleLogger.log.org.apache.activemq.audit": "off",
        "port.stock": stock,
        "port.prefixed": prefixed,
        "port.jms": jms,
    }
    # The contract suite's backlogs do not fit into a smaller heap.
    command = [*JARS.java("1g"), *(f"-D{name}={value}" for name, value in properties.items())]
    command += ["Artemis", (SOURCES / "broker.xml").as_uri()]
    with running(command, log, lambda: "server started" in log.read_text(errors="replace"), timeout=180) as pid:
        yield Artemis(stock, prefixed, jms, pid)
