"""ActiveMQ Classic with nothing but its STOMP transport."""

from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.process import accepts, running
from peers import install

JAR = "/usr/share/activemq/bin/activemq.jar"
HOME = "/usr/share/activemq"
CONFIGURATION = Path(__file__).with_name("activemq.xml")

# Debian's build logs through log4j 1.2.
LOGGING = """\
log4j.rootLogger = INFO, out
log4j.appender.out = org.apache.log4j.ConsoleAppender
log4j.appender.out.layout = org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern = %d %-5p %m%n
"""


@dataclass(frozen=True)
class ActiveMq:
    """A broker that is ready."""

    name: str
    tcp: int
    pid: int
    kind: str = "activemq"

    def port(self, _):
        return self.tcp


def install_activemq():
    install.apt(["activemq"])


@contextmanager
def activemq(folder, ports, heap="256m", in_memory=False):
    """Starts a broker with its data in `folder`. With `in_memory`, it has no store and no topic policy."""
    base = folder / "activemq"
    base.mkdir()
    port = ports.take()
    logging = base / "log4j.properties"
    logging.write_text(LOGGING)
    if in_memory:
        uri = (
            f"broker:(stomp://127.0.0.1:{port}?transport.closeAsync=false)"
            "?brokerName=interop&persistent=false&useJmx=false&schedulerSupport=false"
        )
    else:
        configuration = base / "activemq.xml"
        configuration.write_text(CONFIGURATION.read_text().format(data=base, port=port))
        uri = f"xbean:{configuration.as_uri()}"
    java = [
        "java", f"-Xmx{heap}", "-XX:+UseSerialGC", "-Djava.awt.headless=true",
        f"-Dactivemq.home={HOME}", f"-Dactivemq.base={base}", f"-Dactivemq.conf={base}",
        f"-Dactivemq.data={base}", f"-Dactivemq.classpath={base}",
        f"-Dlog4j.configuration=file:{logging}", f"-Djava.io.tmpdir={base}",
        "-jar", JAR, "start", uri,
    ]
    with running(java, base / "out.log", lambda: accepts(port)) as pid:
        version = install.apt_version("activemq").partition("+")[0]
        yield ActiveMq(f"ActiveMQ {version}", port, pid)
