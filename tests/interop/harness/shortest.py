"""Runs the core's shortest publishers and worker through a kill of the worker and a restart of the broker."""

import os
import signal
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from harness import place
from harness.process import HANG_TIMEOUT, ProcessError, output_of
from harness.queues import drain

PROGRAMS = place.TARGET / "debug"
# The guide's programs have no other.
QUEUE = "/queue/a"
LOGIN = ("--host", "/", "--login", "guest", "--passcode", "guest")
# The worker blocks in the middle of these, because they do not fit into its pipe.
LARGE_ORDERS = [f"{number:020000}" for number in range(40)]
# The guide's publisher always sends the same body.
SMALL_ORDERS = ["hello"] * 40
HANDLED_BEFORE_KILL = 10


@contextmanager
def orders_across_restart(name: str, port: int) -> Iterator[None]:
    """Leaves orders in a queue, and counts them after the block, which must restart the broker."""
    address = f"127.0.0.1:{port}"
    for order in LARGE_ORDERS:
        _run(PROGRAMS / "examples" / "client", address, "send", QUEUE, order, *LOGIN)
    for _ in SMALL_ORDERS:
        _run(PROGRAMS / "publisher", address)
    handled = _work_until_killed(address)
    yield
    handled += _run(PROGRAMS / "examples" / "client", address, "subscribe", QUEUE, "--count", 1, *LOGIN).split()[-1:]
    sent = Counter(LARGE_ORDERS + SMALL_ORDERS)
    unhandled = [order.encode() for order in (sent - Counter(handled)).elements()]
    left = [body.decode() for body in drain(port, QUEUE.encode(), unhandled)]

    found = Counter(handled + left)
    lost, repeated = (sent - found).total(), (found - sent).total()
    counts = f"{sent.total()} orders: {len(handled)} handled, {len(left)} left, {lost} lost, {repeated} repeated"
    # Repeats are allowed, because a killed broker can forget its last ACKs.
    if lost or len(handled) <= HANDLED_BEFORE_KILL or len(left) < len(SMALL_ORDERS):
        raise ProcessError(f"the shortest programs failed on {name}: {counts}")
    print(f"ok    shortest programs  {name}  {counts}", flush=True)


def _run(*command: object) -> str:
    status, out, err = output_of(command, {}, HANG_TIMEOUT)
    if status != 0:
        raise ProcessError(f"{command[0]} ended with status {status}:\n{err}")
    return str(out)


def _work_until_killed(address: str) -> list[str]:
    """Returns the orders that the guide's worker has printed in full."""
    # `timeout` ends a worker that gets too few orders, which ends the reads below.
    command = ["timeout", "--signal=KILL", str(HANG_TIMEOUT), PROGRAMS / "consumer", address]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, process_group=0) as worker:
        lines = [worker.stdout.readline() for _ in range(HANDLED_BEFORE_KILL)]
        os.killpg(worker.pid, signal.SIGKILL)
        lines += worker.stdout.readlines()
    return [line.strip('b"\n') for line in lines if line.endswith("\n")]
