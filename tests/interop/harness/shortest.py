"""Runs the core's shortest publishers and worker through a kill of the worker and a restart of the broker."""

import os
import signal
import socket
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from harness import place, probe
from harness.process import HANG_TIMEOUT, ProcessError, output_of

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
    left = _drain(port)

    sent, found = Counter(LARGE_ORDERS + SMALL_ORDERS), Counter(handled + left)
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


def _drain(port: int) -> list[str]:
    """Empties the queue without this project's code, and returns its bodies."""
    queue = QUEUE.encode()
    with socket.create_connection(("127.0.0.1", port), timeout=HANG_TIMEOUT) as wire:
        frames = probe.frames(wire.makefile("rb"))
        wire.sendall(b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0")
        next(frames)
        wire.sendall(
            b"SEND\ndestination:%b\ndestination-type:ANYCAST\npersistent:true\n\n%b\0"
            b"SUBSCRIBE\nid:0\ndestination:%b\nsubscription-type:ANYCAST\n\n\0" % (queue, probe.LAST, queue)
        )
        bodies = []
        for command, headers, body in frames:
            if command != b"MESSAGE":
                raise ProcessError(f"{QUEUE} cannot be read: {headers}")
            if body == probe.LAST:
                break
            bodies.append(body.decode())
        return bodies
