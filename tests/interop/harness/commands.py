"""Runs the `cargo run` commands of the README and the broker's manual, on the ports of this run."""

import re
import shlex
from contextlib import ExitStack, chdir
from functools import partial
from pathlib import Path

from harness import place
from harness.ports import Ports
from harness.process import HANG_TIMEOUT, ProcessError, accepts, output_of, running

PAGES = ("README.md", "broker/README.md", "docs/broker-amqp.md")


def check_commands(folder: Path, ports: Ports, amqp: int) -> None:
    """Runs the commands of each page in order. Clients connect to the broker that was started last."""
    for page in PAGES:
        replacements: dict[str, int] = {}
        received = []
        with chdir(place.REPOSITORY), ExitStack() as brokers:
            for line in re.findall(r"^cargo run .*", Path(page).read_text(), re.MULTILINE):
                if "-p stomp-broker" in line:
                    tcp = ports.take()
                    replacements = {"61613": tcp, "15674": ports.take(), "5672": amqp}
                    listen = [] if "--tcp" in line else ["--tcp", f"127.0.0.1:{tcp}"]
                    command = _command(line, replacements) + listen
                    brokers.enter_context(running(command, folder / f"commands-{tcp}.log", partial(accepts, tcp)))
                    continue
                status, out, err = output_of(_command(line, replacements), {}, HANG_TIMEOUT)
                if status != 0:
                    raise ProcessError(f"{page}: `{line}` failed:\n{out}{err}")
                if " subscribe " in line:
                    received.append(out)
        if not received or not all("hello" in out for out in received):
            raise ProcessError(f"{page}: expected each subscriber to print the message, but got {received}")
        print(f"ok    commands  {page}", flush=True)


def _command(line: str, ports: dict[str, int]) -> list[str]:
    """Replaces the ports, and `cargo run` with the program that `cargo test` has built."""
    line = re.sub(r"(?<=:)\d+", lambda port: str(ports.get(port[0], port[0])), line)
    match [word for word in shlex.split(line, comments=True) if word not in ("--release", "--")]:
        case ["cargo", "run", "-p", name, *arguments]:
            return [str(place.TARGET / "debug" / name), *arguments]
        case ["cargo", "run", "--example", name, *arguments]:
            return [str(place.TARGET / "debug" / "examples" / name), *arguments]
    raise ProcessError(f"cannot tell which program `{line}` runs")
