"""Checks that the broker loses no job of a stomp.py worker that acknowledges across a reconnect."""

import itertools

from clients.catalogue import PYTHON
from harness import place
from harness.process import HANG_TIMEOUT, ProcessError, output_of
from peers.broker import Broker

# The worker stops among the jobs of its first connection, or handles all of them.
JOB_COUNTS = (7, 30)


def check_worker(broker: Broker) -> None:
    """Runs the worker in each STOMP version."""
    worker = [PYTHON / "bin" / "python", place.CLIENTS / "python" / "stomp_py_worker.py"]
    for version, count in itertools.product(("1.0", "1.1", "1.2"), JOB_COUNTS):
        queue = f"/queue/worker-{version}-{count}"
        status, out, err = output_of([*worker, broker.tcp, version, queue, count], {}, HANG_TIMEOUT)
        if status != 0:
            raise ProcessError(f"the {version} worker failed to handle {count} jobs on {broker.name}:\n{out}{err}")
    print(f"ok    worker  stomp.py acknowledges across a reconnect  {broker.name}", flush=True)
