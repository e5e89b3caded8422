"""A stomp.py worker that loses its connection once, and acknowledges its prefetched jobs on the next one.

Arguments: the port, the STOMP version, a queue, and the number of different jobs after which the worker stops.
It fails if the broker sends an ERROR, or if a job that the worker has not handled is no longer in the queue.
"""

import queue
import sys
import uuid
from typing import Any

import stomp

TIMEOUT = 120
JOBS = {str(number) for number in range(30)}
PREFETCH = 10
HANDLED_BEFORE_CUT = 3


class Session:
    """One connection. Its messages go to `jobs`, which outlives it."""

    def __init__(self, port: str, version: str, jobs: queue.Queue[Any]) -> None:
        kind = {"1.0": stomp.Connection10, "1.1": stomp.Connection11, "1.2": stomp.Connection12}[version]
        # stomp.py would otherwise name the address as the virtual host, except in 1.0.
        options: dict[str, Any] = {} if version == "1.0" else {"vhost": "/"}
        self.connection = kind([("127.0.0.1", int(port))], reconnect_attempts_max=1, **options)
        self.version = version
        self.jobs = jobs
        self.answers: queue.Queue[Any] = queue.Queue()
        self.connection.set_listener("session", self)
        self.connection.connect("guest", "guest", wait=True)

    def on_message(self, frame: Any) -> None:
        self.jobs.put(frame)

    def on_receipt(self, frame: Any) -> None:
        self.answers.put(frame)

    def on_error(self, frame: Any) -> None:
        self.answers.put(frame)

    def request(self, method: str, *arguments: Any, **options: Any) -> None:
        """Calls a method of the connection, and waits for its RECEIPT."""
        getattr(self.connection, method)(*arguments, **options, receipt=str(uuid.uuid4()))
        answer = self.answers.get(timeout=TIMEOUT)
        if answer.cmd != "RECEIPT":
            sys.exit(f"{method} got {answer.cmd}: {answer.body}")

    def subscribe(self, destination: str) -> None:
        headers = {"prefetch-count": PREFETCH}
        self.request("subscribe", destination, id="0", ack="client-individual", headers=headers)

    def ack(self, job: Any) -> None:
        if self.version == "1.1":
            self.request("ack", job.headers["message-id"], "0")
        else:
            self.request("ack", job.headers["ack" if self.version == "1.2" else "message-id"])


def work(port: str, version: str, destination: str, count: int) -> set[str]:
    """Returns the jobs that were handled."""
    jobs: queue.Queue[Any] = queue.Queue()
    session = Session(port, version, jobs)
    session.subscribe(destination)
    held = [jobs.get(timeout=TIMEOUT) for _ in range(PREFETCH)]
    handled = set()
    for job in held[:HANDLED_BEFORE_CUT]:
        handled.add(job.body)
        session.ack(job)
    del held[:HANDLED_BEFORE_CUT]
    held += [jobs.get(timeout=TIMEOUT) for _ in range(HANDLED_BEFORE_CUT)]

    session.connection.transport.disconnect_socket()
    session = Session(port, version, jobs)
    session.subscribe(destination)
    # The late ACKs could do harm only once the new session has messages of its own.
    held += [jobs.get(timeout=TIMEOUT) for _ in range(PREFETCH)]
    while len(handled) < count:
        job = held.pop(0) if held else jobs.get(timeout=TIMEOUT)
        handled.add(job.body)
        session.ack(job)
    session.connection.disconnect()
    return handled


def main(port: str, version: str, destination: str, count: str) -> None:
    left: queue.Queue[Any] = queue.Queue()
    observer = Session(port, "1.2", left)
    for job in sorted(JOBS, key=int):
        observer.request("send", destination, job)
    missing = JOBS - work(port, version, destination, int(count))
    observer.request("subscribe", destination, id="0")
    try:
        while missing:
            missing.discard(left.get(timeout=TIMEOUT).body)
    except queue.Empty:
        sys.exit(f"jobs {sorted(missing, key=int)} were neither handled nor left in the queue")
    observer.connection.disconnect()


main(*sys.argv[1:])
