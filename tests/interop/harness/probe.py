"""Looks into a queue when a story is over: what it acknowledged must be gone."""

from collections.abc import Iterable

from harness.queues import drain

# How long a broker gets to requeue a message that nobody expects, in seconds. No frame shows that it has finished. On
# a busy machine this can miss such a message, but cannot fail a correct client.
GRACE_PERIOD = 0.3


def leftovers(port: int, queue: bytes, host: bytes, expected: Iterable[bytes] = ()) -> list[bytes]:
    """Empties the queue of a virtual host, and returns the bodies, including those that are requeued late."""
    return drain(port, queue, expected, host, GRACE_PERIOD)
