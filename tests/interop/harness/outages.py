"""Runs the worker of stomp-tokio's README through refusals, an alarm and a crash of its own RabbitMQ node."""

import shlex
import time
from pathlib import Path

from harness.example_worker import JOBS, example_worker, expect_outcomes, numbered
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError, output_of
from harness.queues import fill
from harness.restarts import Restartable
from peers.rabbitmq import RabbitMq, rabbitmq

COUNT = 300
DONE_BEFORE_FAULT = 50
REFUSED = 16
# In seconds. It is longer than five attempts of 30 s.
ALARM = 180


def check_outages(folder: Path, ports: Ports) -> None:
    log = folder / "worker.log"
    with Restartable(rabbitmq, folder, ports) as node:
        print(f"ok    outages  refused replies  {_refused_replies(node.server, log)}", flush=True)
        print(f"ok    outages  an alarm of {ALARM} s  {_alarm(node.server, log)}", flush=True)
        print(f"ok    outages  SIGTERM after a crash  {_stop_after_crash(node, log)}", flush=True)


def _refused_replies(rabbit: RabbitMq, log: Path) -> str:
    healthy, refused = numbered(b"healthy", COUNT), numbered(b"refused", REFUSED)
    # Each refused job runs beside healthy ones, and the last of those follow it.
    for index, job in enumerate(refused):
        fill(rabbit.tcp, JOBS, [job], b"reply-to:/exchange/missing/key\n")
        fill(rabbit.tcp, JOBS, healthy[index::REFUSED])
    with example_worker(rabbit.tcp, log) as worker:
        worker.wait_until_done(healthy)
        # A refusal that cannot be attributed is retried, so the last letter can follow the last healthy job.
        worker.wait_for(lambda _: _queue_length(rabbit, "jobs") == 0)
        worker.stop()
    return expect_outcomes(rabbit.tcp, healthy, refused)


def _alarm(rabbit: RabbitMq, log: Path) -> str:
    jobs = numbered(b"alarm", COUNT)
    fill(rabbit.tcp, JOBS, jobs)
    _control(rabbit, "set_vm_memory_high_watermark 0")
    with example_worker(rabbit.tcp, log) as worker:
        worker.wait_for(lambda output: b"job failed" in output)
        # The first attempt has taken 30 s.
        time.sleep(ALARM - 30)
        _control(rabbit, "set_vm_memory_high_watermark 0.6")
        worker.wait_until_done(jobs)
        worker.stop()
    return expect_outcomes(rabbit.tcp, jobs, [])


def _stop_after_crash(node: Restartable, log: Path) -> str:
    jobs = numbered(b"crash", COUNT)
    fill(node.server.tcp, JOBS, jobs)
    with example_worker(node.server.tcp, log) as worker:
        worker.wait_for(lambda output: output.count(b"crash") >= DONE_BEFORE_FAULT)
        # The next jobs are then in the middle of their work, so their results wait for the broker.
        time.sleep(0.05)
        node.kill()
        worker.wait_for(lambda output: b"cannot connect" in output)
        start = time.monotonic()
        worker.stop()
        seconds = time.monotonic() - start
    node.start()
    return f"stopped in {seconds:.0f} s; {expect_outcomes(node.server.tcp, jobs, [], may_be_left=True)}"


def _control(rabbit: RabbitMq, arguments: str) -> str:
    status, out, err = output_of(shlex.split(f"{rabbit.control} --silent {arguments}"), {}, HANG_TIMEOUT)
    if status != 0:
        raise ProcessError(f"rabbitmqctl {arguments} failed:\n{out}{err}")
    return str(out)


def _queue_length(rabbit: RabbitMq, name: str) -> int:
    """Counts the unacknowledged messages too."""
    lengths = dict(line.split() for line in _control(rabbit, "list_queues name messages").splitlines())
    return int(lengths[name])
