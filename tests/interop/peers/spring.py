"""Spring on Tomcat, built in the cache from Debian's packages without installing them.

Debian's jars lack spring-websocket and the STOMP classes, so those come from the source package.
"""

import os
import platform
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import place
from harness.process import running
from peers import install

HOME = place.CACHE / "spring"
CLASS_PATH = os.pathsep.join(str(HOME / it) for it in ("application", "framework", "jars/*"))
JAVA = ("java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", CLASS_PATH)
SOURCES = Path(__file__).parent / "spring_app"

MODULES = ("aop", "beans", "context", "core", "expression", "messaging", "web", "web-servlet")
PACKAGES = (
    *(f"libspring-{module}-java" for module in MODULES),
    *(f"libjackson2-{module}-java" for module in ("annotations", "core", "databind")),
    "libcommons-logging-java",
    "libtomcat9-java",
)
MISSING_CLASSES = ("*/spring-websocket/src/main", "*/main/*/simp/config", "*/main/*/simp/stomp")
# Adapters for libraries that are not downloaded.
UNUSED_CLASSES = re.compile("GlassFish|Jetty|Reactor2|Tyrus|Undertow|WebLogic")


def build_spring() -> None:
    """Builds the framework once, and the applications on every call."""
    shims = list((SOURCES / "shims").glob("*.java"))
    if not (HOME / "built").exists():
        shutil.rmtree(HOME, ignore_errors=True)
        downloads = HOME / "downloads"
        _download(downloads)
        _compile([*_unpack(downloads), *shims], "framework")
        shutil.rmtree(downloads)
        (HOME / "built").touch()
    _compile([*SOURCES.glob("*.java"), *shims], "application")


@contextmanager
def spring(
    folder: Path, port: int, relay: int | None = None, main: str = "Application", **properties: str
) -> Iterator[str]:
    """Starts the class `main` with system properties, and yields its URL. `relay` is the STOMP port of a broker."""
    base = folder / f"spring-{port}"
    base.mkdir()
    log = base / "out.log"
    command = [*JAVA, "--add-opens=java.base/java.lang=ALL-UNNAMED"]
    command += [f"-Djava.io.tmpdir={base}", f"-Dport={port}"]
    command += [f"-D{name}={value}" for name, value in properties.items()]
    if relay:
        command.append(f"-Drelay={relay}")

    def is_ready() -> bool:
        output = log.read_text(errors="replace")
        return "server started" in output and "broker available: true" in output

    with running([*command, main], log, is_ready, timeout=180):
        yield f"ws://127.0.0.1:{port}/ws"


def _download(folder: Path) -> None:
    """Uses package lists of its own, so it needs neither root nor a `deb-src` entry."""
    system = platform.freedesktop_os_release()
    release = system.get("VERSION_CODENAME")
    query = ["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)"]
    mirrors = subprocess.check_output([*query, f"Release: {release}"], text=True).split()
    if system["ID"] != "debian" or not mirrors:
        raise install.InstallError("building Spring needs Debian, with a mirror in apt's sources")
    (folder / "lists" / "partial").mkdir(parents=True)
    key = "/usr/share/keyrings/debian-archive-keyring.gpg"
    entry = f"[signed-by={key}] {mirrors[0]} {release} main"
    (folder / "sources.list").write_text(f"deb {entry}\ndeb-src {entry}\n")
    (folder / "status").touch()
    settings = {
        "Dir::Cache": folder,
        "Dir::Etc::SourceList": folder / "sources.list",
        "Dir::Etc::SourceParts": "-",
        "Dir::State::Lists": folder / "lists",
        "Dir::State::Status": folder / "status",
    }
    apt = ["env", f"--chdir={folder}", "apt-get"]
    apt += [f"--option={name}={value}" for name, value in settings.items()]
    steps = ["update"], ["download", *PACKAGES], ["source", "--download-only", "libspring-java"]
    install.retry([[*apt, *step] for step in steps])


def _unpack(folder: Path) -> list[Path]:
    """Collects the jars, and returns the source files that they lack."""
    (archive,) = folder.glob("*.orig.tar.*")
    commands = [["dpkg-deb", "--extract", str(it), str(folder)] for it in folder.glob("*.deb")]
    commands.append(["tar", "-xf", str(archive), "-C", str(folder), "--wildcards", *MISSING_CLASSES])
    install.retry(commands)
    (HOME / "jars").mkdir()
    for jar in (folder / "usr").rglob("*.jar"):
        if not jar.is_symlink():
            shutil.copy(jar, HOME / "jars")
    return [file for file in folder.rglob("*.java") if not UNUSED_CLASSES.search(file.name)]


def _compile(sources: list[Path], target: str) -> None:
    # Spring 4.3 cannot read newer class files.
    javac = ["javac", "-J-XX:TieredStopAtLevel=1", "-source", "8", "-target", "8", "-nowarn"]
    javac += ["-encoding", "UTF-8", "-cp", CLASS_PATH, "-d", str(HOME / target)]
    install.retry([[*javac, *map(str, sources)]])
