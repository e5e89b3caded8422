"""Checks the manual's advice for Spring's broker relay, on both backends of stomp-broker."""

from functools import partial
from pathlib import Path

from clients.catalogue import PYTHON
from harness import place
from harness.ports import Ports
from harness.process import ProcessError, accepts, output_of, running
from peers.rabbitmq import RELAY_LOGINS, RabbitMq
from peers.spring import spring

BROKER = place.TARGET / "debug" / "stomp-broker"
VISITORS = (PYTHON / "bin" / "python", place.CLIENTS / "python" / "relay_visitors.py")
TIMEOUT = 180
MAX_SESSION_QUEUES = 8


def check_relay(folder: Path, ports: Ports, rabbit: RabbitMq) -> None:
    """Notifies more visitors than the `--max-session-queues` names that the system session remembers."""
    backends = {
        "memory": [f"--user={name}:{passcode}" for name, passcode in RELAY_LOGINS],
        "AMQP": ["--amqp", f"amqp://guest:guest@127.0.0.1:{rabbit.amqp}/%2f"],
    }
    messages = [f"hello {number}" for number in range(5 * MAX_SESSION_QUEUES)]
    for backend, options in backends.items():
        for destination in "/exchange/amq.direct/notifications", "/queue/notifications":
            port = ports.take()
            log = folder / f"relay-{backend}-{port}.log"
            command = [BROKER, "--tcp", port, "--max-session-queues", MAX_SESSION_QUEUES, *options]
            with (
                running(command, log, partial(accepts, port)),
                spring(folder, ports.take(), port, main="notifier.Notifier", destination=destination) as url,
            ):
                status, out, err = output_of([*VISITORS, url, destination, len(messages)], {}, TIMEOUT)
            if status != 0 or out.splitlines() != messages:
                raise ProcessError(f"expected {messages} from {destination} with {backend}, got:\n{out}{err}")
        print(f"ok    relay  Spring notifies more visitors than --max-session-queues  {backend}", flush=True)
