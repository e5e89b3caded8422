"""Runs the two commands with which CONTRIBUTING.md repeats a contract test on Artemis."""

import os
import re
import signal
import time
from contextlib import chdir
from pathlib import Path

from harness import place
from harness.contract import TIMEOUT
from harness.process import HANG_TIMEOUT, PAUSE, ProcessError, accepts, output_of, running
from harness.serve import READY

# The file through which the commands pass the variables.
VARIABLES = "/tmp/stomp-servers.env"


def check_serve(folder: Path) -> None:
    """Checks that the test reaches Artemis, and that Ctrl-C stops the server."""
    lines = (place.REPOSITORY / "CONTRIBUTING.md").read_text().splitlines()
    serve, test = (line.replace(VARIABLES, '"$VARIABLES"') for line in lines if VARIABLES in line)
    env, log = {"VARIABLES": str(folder / "servers.env")}, folder / "serve.log"
    with (
        chdir(place.REPOSITORY),
        running(["sh", "-c", f"exec {serve}"], log, lambda: READY in log.read_text(), env, TIMEOUT) as pid,
    ):
        status, out, err = output_of(["sh", "-c", test], env, TIMEOUT)
        checked = re.search(r"checked Artemis at stomp://127\.0\.0\.1:(\d+): Ok", out)
        if status != 0 or not checked:
            raise ProcessError(f"`{test}` did not pass on Artemis:\n{out}{err}")
        os.kill(pid, signal.SIGINT)
        if not _exits_with_success(pid) or accepts(int(checked[1])):
            raise ProcessError(f"Ctrl-C did not stop `{serve}` and its server cleanly:\n{log.read_text()}")
    print("ok    serve  one contract test on Artemis, as in CONTRIBUTING.md", flush=True)


def _exits_with_success(pid: int) -> bool:
    deadline = time.monotonic() + HANG_TIMEOUT
    while time.monotonic() < deadline:
        # `running` reaps the process.
        if end := os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            return end.si_status == 0
        time.sleep(PAUSE)
    return False
