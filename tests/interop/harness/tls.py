"""Checks the broker's TLS listeners with stomp.py, and its `amqps://` connection to RabbitMQ."""

from functools import partial
from pathlib import Path

from clients.catalogue import PYTHON
from harness import place, probe
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError, accepts, output_of, running
from peers.certificates import certificates
from peers.rabbitmq import RabbitMq

BROKER = place.TARGET / "debug" / "stomp-broker"


def check_tls(folder: Path, ports: Ports, rabbit: RabbitMq) -> None:
    """Runs every check. The broker's listeners have a CA of their own."""
    base = folder / "tls"
    base.mkdir()
    own = certificates(base)
    uri = f"amqps://guest:guest@localhost:{rabbit.amqps}/%2f"
    (base / "uri").write_text(uri + "\n")
    trusted = str(rabbit.certificates.authority)
    backends: list[tuple[str, list[str | Path], dict[str, str]]] = [
        ("memory", [], {}),
        ("amqps-ca-file", ["--amqp-file", base / "uri", "--amqp-ca", trusted], {}),
        ("amqps-system-roots", [], {"STOMP_BROKER_AMQP_URI": uri, "SSL_CERT_FILE": trusted}),
    ]
    for name, options, env in backends:
        tls, wss, admin = ports.take(), ports.take(), ports.take()
        command = [
            BROKER, "--tls", tls, "--wss", wss, "--admin", admin,
            "--tls-cert", own.server, "--tls-key", own.server_key, *options,
        ]
        with running(command, base / f"{name}.log", partial(accepts, admin), env):
            queue = f"/queue/tls-{name}"
            client = [PYTHON / "bin" / "python", place.CLIENTS / "python" / "stomp_py_tls.py"]
            status, out, err = output_of([*client, own.authority, tls, wss, queue], {}, HANG_TIMEOUT)
            if status != 0:
                raise ProcessError(f"stomp.py failed over TLS with {name}:\n{out}{err}")
        # RabbitMQ's own STOMP port shows what it holds.
        expected = [b"for RabbitMQ"]
        if name != "memory" and (left := probe.leftovers(rabbit.tcp, queue.encode(), b"/", expected)) != expected:
            raise ProcessError(f"with {name}, RabbitMQ holds {[body[:20] for body in left]}")
        print(f"ok    tls  stomp.py over stomps and wss  {name}", flush=True)

    refusals = [
        (uri, own.authority, "invalid peer certificate"),
        (f"amqps://guest:guest@localhost:{rabbit.amqp}/%2f", rabbit.certificates.authority, "TLS port?"),
        (f"amqp://guest:guest@localhost:{rabbit.amqps}/%2f", None, "amqps://"),
    ]
    for wrong_uri, authority, cause in refusals:
        roots = ["--amqp-ca", authority] if authority else []
        status, _, err = output_of([BROKER, "--tcp", "0", "--amqp", wrong_uri, *roots], {}, HANG_TIMEOUT)
        if status != 1 or cause not in err:
            raise ProcessError(f"expected {wrong_uri} to fail with {cause!r}:\n{err}")
    print(f"ok    tls  a foreign CA and the wrong port are refused  {rabbit.name}", flush=True)
