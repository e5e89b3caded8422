"""Keeps servers running for tests that a person starts."""

import shlex
import sys
import time
from contextlib import suppress

from harness import place
from harness.ports import Ports
from harness.process import Interrupted, allow_many_files, ensure_servers_run
from harness.servers import Servers, install_servers
from peers.broker import build

READY = "The servers are ready"


def serve(names: list[str], may_install: bool) -> None:
    """Prints the servers' variables for a shell to read, and returns after a signal."""
    install_servers(names, may_install)
    if "gateway" in names:
        # With a test among the targets, the dependencies are those that `cargo test --workspace` compiles.
        build(["build", "--workspace", "--bin", "stomp-broker", "--test", "contract"])
    allow_many_files()
    with place.run_folder() as folder, Servers(folder, Ports()) as servers, suppress(Interrupted):
        for variable, value in servers.start(dict.fromkeys(names)).items():
            print(f"export {variable}={shlex.quote(value)}", flush=True)
        print(f"{READY}, with their logs in {folder}. Ctrl-C stops them.", file=sys.stderr, flush=True)
        while True:
            ensure_servers_run()
            time.sleep(1)
