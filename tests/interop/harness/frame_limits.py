"""Checks the manual's advice for raising RabbitMQ's limits on the size of a SEND."""

from pathlib import Path

from harness.contract import run_suite, stomp_url, websocket_url
from harness.ports import Ports
from harness.process import ProcessError
from peers.rabbitmq import rabbitmq

# The test in tokio/tests/contract/frame_limits.rs expects this many bytes.
LIMIT = 20 * 2**20


def check_frame_limits(folder: Path, ports: Ports) -> None:
    """Runs the contract suite's tests of the limits, on a node with the defaults and on one with the settings."""
    raised = f"stomp.max_frame_size = {LIMIT}\nmax_message_size = {LIMIT}\n"
    for test, settings in ("default_limit", ""), ("raised_limit", raised):
        base = folder / test
        base.mkdir()
        with rabbitmq(base, ports, settings) as rabbit:
            urls = {"STOMP_RABBITMQ": stomp_url(rabbit.tcp), "STOMP_RABBITMQ_WS": websocket_url(rabbit.ws)}
            if " 1 passed" not in run_suite(urls, f"frame_limits::{test}"):
                raise ProcessError(f"the contract suite has no test frame_limits::{test}")
    print(f"ok    frame-limits  the settings raise the limits of TCP and WebSocket  {rabbit.name}", flush=True)
