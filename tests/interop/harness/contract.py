"""Runs stomp-tokio's contract suite and its recipes against real servers."""

import re
import urllib.parse

from harness import place
from harness.process import ProcessError, output_of

# With `--workspace`, cargo reuses the build of `cargo test --workspace`.
CARGO_TEST = ("cargo", "test", "--locked", "--workspace", "--manifest-path", str(place.REPOSITORY / "Cargo.toml"))
SUITE = (*CARGO_TEST, "--test", "contract", "--", "--include-ignored")
# For a whole suite. This only detects a hang.
TIMEOUT = 1800
# Single tests read these variables, and fail without them.
AUXILIARY = (
    "SSL_CERT_FILE", "STOMP_ACTIVEMQ_WS_TCP", "STOMP_ARTEMIS_JMS", "STOMP_ARTEMIS_MULTICAST", "STOMP_RABBITMQCTL",
    "STOMP_SPRING_UNSAFE_ORDER",
)
# The names of the tests that measure time start with this.
TIMED = "timed_"
LONG_WAITS = "keeps_session"


def stomp_url(port: int) -> str:
    return f"stomp://guest:guest@127.0.0.1:{port}/%2F"


def websocket_url(port: int) -> str:
    return f"ws://guest:guest@127.0.0.1:{port}/ws"


def check_guarantees(urls: dict[str, str], is_quick: bool) -> None:
    """Runs the contract suite, and checks that it used every server."""
    skipped = ("cluster::", "crashes::", "frame_limits::", "full_disk::", "quiet::", "restarts::", LONG_WAITS, TIMED)
    out = run_suite(urls, *(f"--skip={name}" for name in skipped))
    if not is_quick:
        # Separately, because a 20 MB backlog can delay the heart-beats of Spring's other sessions.
        out += run_suite(urls, LONG_WAITS, f"--skip={TIMED}")
    for variable, url in urls.items():
        # The suite silently leaves out a server whose variable it does not know.
        parts = urllib.parse.urlsplit(url)
        count = out.count(f" at {parts.scheme}://127.0.0.1:{parts.port}: ")
        if not count and variable not in AUXILIARY:
            raise ProcessError(f"the contract suite did not use {variable}")
        if count:
            print(f"ok    contract suite  {variable}  {count} checks", flush=True)


def run_suite(urls: dict[str, str], *filters: str) -> str:
    """Runs the tests of the contract suite that the filters select, and returns their output."""
    # The tests mostly wait, so they can outnumber the cores.
    status, out, err = output_of([*SUITE, "--show-output", "--test-threads=6", *filters], urls, TIMEOUT)
    if status != 0:
        failures = out.partition("\nfailures:\n")[2] or out + err
        raise ProcessError(f"the contract suite failed:\n{failures}")
    return str(out)


def check_recipes(urls: dict[str, str]) -> None:
    """Runs the programs of the guide. The Artemis recipe must work on the stock acceptor."""
    env = {**urls, "STOMP_ARTEMIS": urls["STOMP_ARTEMIS_MULTICAST"]}
    suites = ("--test", "readme", "--test", "programs")
    status, out, err = output_of([*CARGO_TEST, *suites, "--", "--ignored", f"--skip={TIMED}"], env, TIMEOUT)
    passed = re.findall(r"^test (\S+) \.\.\. ok$", out, re.MULTILINE)
    if status != 0 or not passed:
        raise ProcessError(f"the recipes failed:\n{out}{err}")
    print("ok    recipes ", *passed, flush=True)


def check_timed(env: dict[str, str]) -> None:
    """Runs the tests of all suites that measure time, one after the other."""
    command = [*CARGO_TEST, "--tests", "--", "--ignored", "--test-threads=1", TIMED]
    status, out, err = output_of(command, env, TIMEOUT)
    passed = re.findall(r"^test (\S+) +\.\.\. ok$", out, re.MULTILINE)
    if status != 0 or not passed:
        raise ProcessError(f"a test that measures time failed:\n{out}{err}")
    print("ok    timed ", *passed, flush=True)
