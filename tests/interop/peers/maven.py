"""Installs the jars that `pom.xml` lists, and compiles Java and Kotlin programs against them."""

import hashlib
import os
import shutil
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from harness import place
from peers import install

POM = place.INTEROP / "pom.xml"
REPOSITORY = place.CACHE / "maven"
# The optimising compiler and the parallel collector would take the processor from the tests.
LIGHT_JVM = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")


def pinned_version(name: str) -> str:
    """Returns the property `NAME.version` of `pom.xml`."""
    return ElementTree.parse(POM).findtext(f"{{*}}properties/{{*}}{name}.version", "")


def version(name: str) -> str:
    """Returns the version to use, such as that of `INTEROP_SPRING_BOOT` for `spring-boot`."""
    return os.environ.get("INTEROP_" + name.upper().replace("-", "_")) or pinned_version(name)


def maven_packages() -> list[str]:
    """Returns Debian's package of Maven if it is missing. Debian 12 has no JDK 25."""
    return [] if shutil.which("mvn") else ["maven"]


@dataclass(frozen=True)
class Jars:
    """The jars of some profiles of `pom.xml`. `names` are the versions that they use, the main one first."""

    profiles: tuple[str, ...]
    names: tuple[str, ...]

    @property
    def folder(self) -> Path:
        return place.CACHE / "jvm" / f"{self.names[0]}-{version(self.names[0])}"

    @property
    def class_path(self) -> str:
        return os.pathsep.join([str(self.folder / "classes"), str(self.folder / "jars" / "*")])

    def java(self, heap: str = "256m") -> tuple[str, ...]:
        """Returns the start of a command that runs a compiled class."""
        # With a full heap, a server would stay up and answer nobody.
        return ("java", f"-Xmx{heap}", *LIGHT_JVM, "-XX:+ExitOnOutOfMemoryError", "-cp", self.class_path)

    def install(self) -> None:
        """Copies the jars into the cache, unless they are there."""
        command = ["mvn", "--batch-mode", "--quiet", "--file", str(POM), "-P", ",".join(self.profiles)]
        command += [f"-Dmaven.repo.local={REPOSITORY}", f"-DoutputDirectory={self.folder / 'jars'}"]
        command += [f"-D{name}.version={version(name)}" for name in self.names]
        self._build("jars", [*command, "dependency:copy-dependencies"], [POM])

    def compile_java(self, *sources: Path) -> None:
        """Installs the jars, and compiles the sources with warnings as errors."""
        self.install()
        command = ["javac", *(f"-J{option}" for option in LIGHT_JVM), "-encoding", "UTF-8", "-proc:none", "-parameters"]
        # These two concern the jars: manifests name absent jars, and classes use absent annotations.
        command += ["-Werror", "-Xlint:all,-path,-classfile"]
        command += ["-cp", self.class_path, "-d", str(self.folder / "classes")]
        self._build("classes", [*command, *map(str, sources)], [POM, *sources])

    def compile_kotlin(self, *sources: Path) -> None:
        """Installs the jars and the compiler, and compiles the sources with warnings as errors."""
        self.install()
        KOTLIN.install()
        # This compiler does not expand a wildcard.
        jars = os.pathsep.join(sorted(str(jar) for jar in (self.folder / "jars").iterdir()))
        command = [*KOTLIN.java("512m"), "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler", "-no-stdlib", "-no-reflect"]
        command += ["-Werror", "-jvm-target", "25", "-cp", jars, "-d", str(self.folder / "classes")]
        self._build("classes", [*command, *map(str, sources)], [POM, *sources])

    def _build(self, output: str, command: list[str], inputs: list[Path]) -> None:
        """Fills the folder `output`, unless the same command has done so from the same inputs."""
        digest = hashlib.sha256(b"\0".join([*map(os.fsencode, command), *map(Path.read_bytes, inputs)])).hexdigest()
        mark = self.folder / f"{output}.sha256"
        if mark.exists() and mark.read_text() == digest:
            return
        mark.unlink(missing_ok=True)
        shutil.rmtree(self.folder / output, ignore_errors=True)
        install.retry([command])
        mark.write_text(digest)


KOTLIN = Jars(("kotlin",), ("kotlin",))
