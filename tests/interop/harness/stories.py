"""The tests of the broker that need a RabbitMQ."""

import os

from harness import place
from harness.contract import TIMED, TIMEOUT
from harness.process import output_of
from peers.rabbitmq import RabbitMq

TAIL = 3000


def tell_stories(rabbit, is_quick):
    """Runs the tests of the broker on a RabbitMQ. What went wrong, or `None`.

    In a full run the load is that of a release build: 200 connections and 100,000 messages, through
    two brokers, one of which is killed half way.
    """
    build = ["--workspace"] if is_quick else ["-p", "stomp-broker", "--release"]
    lines = (place.REPOSITORY / "broker" / "tests" / "stories" / "without_rabbitmq.txt").read_text().splitlines()
    without_rabbitmq = [f"--skip={line}" for line in lines if line and not line.startswith("#")]
    return (
        _test("stories", rabbit, build, ["--test-threads=1", *without_rabbitmq])
        # Those filters would also match ignored stories, which all use RabbitMQ.
        or _test("stories", rabbit, build, ["--test-threads=1", "--ignored", f"--skip={TIMED}"])
        or _test("heap", rabbit, build, ["--ignored"])
    )


def attack(rabbit):
    """Runs the hostile peers of the broker that need a RabbitMQ. What went wrong, or `None`."""
    # Unoptimised, each AMQP connection's thread uses more stack than the memory ceiling allows.
    if os.environ.get("CARGO_PROFILE_DEV_OPT_LEVEL", "0") != "0":
        return _test("hostile", rabbit, ["--workspace"], ["amqp"])
    build = ["--workspace", "--config", "profile.dev.package.stomp-broker.opt-level=1"]
    # This shares the compiled dependencies, but does not replace the broker that other tests are using.
    folders = {"CARGO_BUILD_BUILD_DIR": str(place.TARGET), "CARGO_TARGET_DIR": str(place.TARGET / "optimised-broker")}
    return _test("hostile", rabbit, build, ["amqp"], folders)


def variables(rabbit: RabbitMq) -> dict[str, str]:
    """Returns the environment that makes the broker's tests use this node."""
    return {
        "STOMP_BROKER_AMQP": f"amqp://guest:guest@127.0.0.1:{rabbit.amqp}/%2f",
        "STOMP_BROKER_RABBITMQCTL": rabbit.control,
    }


def _test(target, rabbit, build, options, folders=None):
    command = [
        "cargo", "test", "--locked", "--manifest-path", place.REPOSITORY / "Cargo.toml",
        "--test", target, *build,
    ]
    env = {**variables(rabbit), **(folders or {})}
    # A build that takes long is not to leave a test that hangs all the more time.
    status, _, err = output_of([*command, "--no-run"], env, TIMEOUT)
    if status != 0:
        return _failure(status, err)
    status, out, err = output_of([*command, "--", *options], env, TIMEOUT)
    for line in err.splitlines():
        if line.startswith("note: repeating"):
            print(line, flush=True)
    return None if status == 0 else _failure(status, out)


def _failure(status, output):
    late = f"\nnot done after {TIMEOUT} s" if status is None else ""
    # With a backtrace, the tail would not include the panic's message.
    failures = output.partition("\nfailures:\n")[2]
    return (failures or output[-TAIL:]) + late
