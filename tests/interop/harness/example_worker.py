"""Runs the worker of stomp-tokio's README as a process, and counts what became of its jobs."""

import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import place
from harness.contract import stomp_url
from harness.process import HANG_TIMEOUT, ProcessError
from harness.queues import drain

JOBS, RESULTS, FAILED = b"/queue/jobs", b"/queue/results", b"/queue/jobs.failed"


def numbered(name: bytes, count: int) -> list[bytes]:
    return [b"%b %d" % (name, number) for number in range(count)]


@dataclass
class Worker:
    process: subprocess.Popen[bytes]
    log: Path

    def wait_for(self, is_reached: Callable[[bytes], bool]) -> None:
        """Waits until the output, which has the log and the finished jobs, meets a condition."""
        deadline = time.monotonic() + HANG_TIMEOUT
        while not is_reached(output := self.log.read_bytes()):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise ProcessError(f"the worker has ended or is stuck:\n{output[-3000:].decode()}")
            time.sleep(0.01)

    def wait_until_done(self, jobs: list[bytes]) -> None:
        self.wait_for(lambda output: set(jobs) <= set(output.splitlines()))

    def stop(self) -> None:
        """Sends SIGTERM, and checks that the worker exits by itself and reports success."""
        self.process.send_signal(signal.SIGTERM)
        try:
            status = self.process.wait(HANG_TIMEOUT)
        except subprocess.TimeoutExpired:
            status = None
        if status != 0:
            raise ProcessError(f"the worker's status after SIGTERM is {status}:\n{self.log.read_text()[-3000:]}")


@contextmanager
def example_worker(port: int, log: Path) -> Iterator[Worker]:
    command = [str(place.TARGET / "debug" / "examples" / "worker"), stomp_url(port)]
    with log.open("wb") as out, subprocess.Popen(command, stdout=out, stderr=out, env={"NO_COLOR": "1"}) as process:
        try:
            yield Worker(process, log)
        finally:
            process.kill()


def expect_outcomes(port: int, healthy: list[bytes], dead: list[bytes], may_be_left: bool = False) -> str:
    """Empties the queues, and returns a summary. Each healthy job needs a result, and only `dead` have letters."""
    left, letters = set(drain(port, JOBS)), set(drain(port, FAILED))
    results = Counter(body.lower() for body in drain(port, RESULTS))
    missing = [job for job in healthy if not results[job] and not (may_be_left and job in left)]
    repeated = sum(results[job] - 1 for job in healthy if results[job])
    summary = f"{len(healthy)} healthy jobs: {len(left)} left, {repeated} repeated results; {len(letters)} dead letters"
    if missing or letters != set(dead) or (left and not may_be_left):
        raise ProcessError(f"{summary}\nwithout a result: {missing}\nwrongly dead or not: {letters ^ set(dead)}")
    return summary
