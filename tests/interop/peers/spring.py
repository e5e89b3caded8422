"""The Spring Boot applications of `spring_app`."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import place
from harness.process import running
from peers import maven

JARS = maven.Jars(("spring",), ("spring-boot",))
SOURCES = Path(__file__).parent / "spring_app"


def build_spring() -> None:
    """Builds the applications, and the story of Spring's client."""
    JARS.compile_java(*sorted(SOURCES.rglob("*.java")), place.CLIENTS / "java" / "SpringStory.java")


@contextmanager
def spring(
    folder: Path, port: int, relay: int | None = None, main: str = "application.Application", **properties: str
) -> Iterator[str]:
    """Starts the class `main` with Boot properties, and yields its URL. `relay` is the STOMP port of a broker."""
    base = folder / f"spring-{port}"
    base.mkdir()
    log = base / "out.log"
    command = [*JARS.java(), f"-Djava.io.tmpdir={base}", main, "--server.address=127.0.0.1", f"--server.port={port}"]
    command += [f"--{name}={value}" for name, value in properties.items()]
    if relay:
        command.append(f"--relay={relay}")

    def is_ready() -> bool:
        output = log.read_text(errors="replace")
        return "Tomcat started on port" in output and "broker available: true" in output

    with running(command, log, is_ready, timeout=180):
        yield f"ws://127.0.0.1:{port}/ws"
