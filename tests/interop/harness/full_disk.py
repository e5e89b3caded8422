"""Checks that the worker of stomp-tokio's README waits while Artemis's disk is full."""

import copy
import time
from contextlib import ExitStack
from pathlib import Path

from harness.contract import run_suite, stomp_url
from harness.example_worker import JOBS, example_worker, expect_outcomes, numbered
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError
from harness.queues import fill, try_send
from peers.artemis import artemis

# The disk stays full until a job has failed this often.
FAILED_ATTEMPTS = 6


def check_full_disk(folder: Path, ports: Ports) -> None:
    """Restarts one Artemis with a limit that every disk exceeds, and then without it."""
    jobs = numbered(b"job", 200)
    # Each copy hands out the same ports, so Artemis comes back with its data.
    with artemis(folder, copy.copy(ports)) as server:
        port = server.prefixed
        fill(port, JOBS, jobs)
    with ExitStack() as stack:
        with artemis(folder, copy.copy(ports), max_disk_usage=0):
            # Artemis checks its disk every 5 s.
            _wait_for_refusal(port, b"/queue/probe", b"AMQ229119")
            # If this client made dead letters of the jobs, their results would be missing below.
            if " 1 passed" not in run_suite({"STOMP_FULL_ARTEMIS": stomp_url(port)}, "full_disk::resending"):
                raise ProcessError("the contract suite has no test for a full disk")
            worker = stack.enter_context(example_worker(port, folder / "full-disk-worker.log"))
            worker.wait_for(lambda output: b"attempt=%d " % FAILED_ATTEMPTS in output)
        with artemis(folder, ports):
            worker.wait_until_done(jobs)
            # The guide says that a full queue, unlike a full disk, makes a dead letter at once.
            _wait_for_refusal(port, b"/queue/limited", b"AMQ339011")
            fill(port, JOBS, [b"refused"], b"reply-to:/queue/limited\n")
            worker.wait_for(lambda output: b"attempt=1 error=\"broker refused" in output)
            worker.stop()
            summary = expect_outcomes(port, jobs, [b"refused"])
    print(f"ok    full-disk  the README's worker waits  {summary}", flush=True)


def _wait_for_refusal(port: int, queue: bytes, text: bytes) -> None:
    deadline = time.monotonic() + HANG_TIMEOUT
    while text not in (answer := try_send(port, queue)):
        if time.monotonic() > deadline:
            raise ProcessError(f"expected Artemis to report {text!r}, got {answer!r}")
        time.sleep(0.5)
