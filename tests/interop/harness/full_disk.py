"""Checks that a worker with a second client for its results waits while Artemis's disk is full."""

import copy
import socket
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from harness import probe
from harness.contract import SUITE, run_suite, stomp_url
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError, ensure_servers_run, running
from peers.artemis import artemis

WORKER = (*SUITE, "full_disk::worker_with_a_second_client")
CONNECT = b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0"
JOBS = {b"job %d" % number for number in range(200)}
# Long enough for five refusals with the default back-off. A worker that gives up does so at the second.
OUTAGE = 5


def check_full_disk(folder: Path, ports: Ports) -> None:
    """Restarts one Artemis with a limit that every disk exceeds, and then without it."""
    # Each copy hands out the same ports, so Artemis comes back with its data.
    with artemis(folder, copy.copy(ports)) as server:
        for job in JOBS:
            if (answer := _send(server.prefixed, b"/queue/jobs", job)) != b"RECEIPT":
                raise ProcessError(f"Artemis refused a job: {answer!r}")
    env = {"STOMP_FULL_ARTEMIS": stomp_url(server.prefixed)}
    log = folder / "full-disk-worker.log"
    with ExitStack() as worker:
        with artemis(folder, copy.copy(ports), max_disk_usage=0):
            _wait_for_refusal(server.prefixed)
            # If this client made dead letters of the jobs, their results would be missing below.
            if " 1 passed" not in run_suite(env, "full_disk::resending"):
                raise ProcessError("the contract suite has no test for a full disk")
            worker.enter_context(running(WORKER, log, lambda: "running 1 test" in log.read_text(), env))
            time.sleep(OUTAGE)
            ensure_servers_run()
        with artemis(folder, ports):
            _expect_results(server.prefixed)
    print(f"ok    full-disk  the worker waits, and then finishes all {len(JOBS)} jobs", flush=True)


def _send(port: int, destination: bytes, body: bytes) -> bytes:
    """Returns `RECEIPT`, or the message of the ERROR."""
    with socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT) as wire:
        frames = probe.frames(wire.makefile("rb"))
        wire.sendall(CONNECT)
        next(frames)
        wire.sendall(b"SEND\ndestination:%b\npersistent:true\nreceipt:1\n\n%b\0" % (destination, body))
        command, headers, _ = next(frames)
        return headers.get(b"message", command)


def _wait_for_refusal(port: int) -> None:
    """Artemis checks its disk every 5 s."""
    deadline = time.monotonic() + HANG_TIMEOUT
    while b"AMQ229119" not in (answer := _send(port, b"/queue/probe", b"")):
        if time.monotonic() > deadline:
            raise ProcessError(f"expected Artemis to report a full disk, got {answer!r}")
        time.sleep(0.5)


def _expect_results(port: int) -> None:
    missing = {job.upper() for job in JOBS}
    with socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT) as wire, suppress(TimeoutError):
        wire.sendall(CONNECT + b"SUBSCRIBE\nid:0\ndestination:/queue/results\n\n\0")
        for _, _, body in probe.frames(wire.makefile("rb")):
            missing.discard(body)
            if not missing:
                return
    raise ProcessError(f"{len(missing)} of {len(JOBS)} jobs have no result after Artemis's disk was full")
