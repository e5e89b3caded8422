"""Runs the guide's service through a kill and a restart of its broker, and counts what is left."""

import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from harness import place
from harness.process import HANG_TIMEOUT, ProcessError
from harness.queues import drain, fill

ORDERS, RESULTS, COPIES = b"/queue/orders", b"/queue/results", b"/topic/audit"
COUNT = 200
HANDLED_BEFORE_KILL = 50


@contextmanager
def service_across_restart(name: str, port: int) -> Iterator[Callable[[], None]]:
    """Yields a function that starts the service on a backlog. The block must call it, and then restart the broker."""
    orders = [b"%b order %d" % (name.lower().encode(), number) for number in range(COUNT)]
    # This creates the topic's durable subscription.
    drain(port, COPIES)
    fill(port, ORDERS, orders[:-1])
    # `timeout` ends a service that hangs, which ends the reads below.
    limit = ["timeout", "--signal=KILL", str(5 * HANG_TIMEOUT)]
    command = [*limit, place.TARGET / "debug" / "service", f"127.0.0.1:{port}"]
    services: list[subprocess.Popen[bytes]] = []

    def begin() -> None:
        pipe = subprocess.PIPE
        services.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe))
        _read_until(services[0], orders[HANDLED_BEFORE_KILL])

    try:
        yield begin
        # Only a service that has reconnected can take this order.
        fill(port, ORDERS, orders[-1:])
        _read_until(services[0], orders[-1])
        _, err = services[0].communicate(b"\n")
        if services[0].returncode != 0:
            raise ProcessError(f"the service failed on {name}:\n{err.decode()}")
    finally:
        for service in services:
            service.terminate()
            service.wait()

    copies = Counter(drain(port, COPIES))
    results = Counter(body.lower() for body in drain(port, RESULTS))
    unfinished = [order for order in orders if not (copies[order] and results[order])]
    left = set(drain(port, ORDERS, unfinished)) & set(orders)
    lost = [order for order in unfinished if order not in left]
    repeated = sum(results[order] > 1 for order in orders)
    counts = f"{COUNT} orders: {len(left)} left, {len(lost)} without a copy or a result, {repeated} repeated"
    # Repeats are allowed, because a killed broker can forget its last ACKs.
    if lost or len(left) > HANDLED_BEFORE_KILL:
        raise ProcessError(f"the service failed on {name}: {counts}\n{lost}\n{err.decode()}")
    print(f"ok    service  {name}  {counts}", flush=True)


def _read_until(service: subprocess.Popen[bytes], order: bytes) -> None:
    if b'b"%b"\n' % order not in service.stdout:
        raise ProcessError(f"the service ended before it took {order!r}:\n{service.stderr.read().decode()}")
