#!/usr/bin/env python3
"""Replays the committed inputs, and prints their line coverage and the calls of each method of `Client` and `Server`.

Fails if a public method is never called. Needs the llvm-profdata and llvm-cov of the LLVM version that
`rustc -vV` prints. The variables LLVM_PROFDATA and LLVM_COV override their names.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parent.parent
OUTPUT = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "corpus-coverage"
# The modules of the codec and the state machines.
CORE = {"frame", "version", "codec", "session", "client", "server"}
# The inherent methods of a session, and its implementation of `Session`.
IMPL = re.compile(r"impl<.*> (?P<trait>Session for )?(?P<type>Client|Server)<")
METHOD = re.compile(r"    (?P<public>pub )?(const )?fn (?P<name>\w+)")


def main() -> None:
    profdata = llvm_tool("llvm-profdata")
    cov = llvm_tool("llvm-cov")
    OUTPUT.mkdir(parents=True, exist_ok=True)
    profile = OUTPUT / "corpus.profdata"
    with TemporaryDirectory() as folder:
        test = build(Path(folder))
        raw = f"{folder}/corpus.profraw"
        subprocess.run([test, "--quiet", "corpus::"], env={**os.environ, "LLVM_PROFILE_FILE": raw}, check=True)
        run(profdata, "merge", "--sparse", raw, f"--output={profile}")
    sources = [test, f"--instr-profile={profile}", str(ROOT / "src")]
    counts = line_counts(run(cov, "export", "--format=lcov", *sources))
    (OUTPUT / "lines.txt").write_text(run(cov, "show", "--show-instantiations=false", *sources), encoding="utf-8")

    calls = {name: counts.get(location, 0) for name, location in public_methods()}
    for name, count in sorted(calls.items()):
        print(f"{count:>9}  {name}")
    print_coverage(counts)
    print(f"\nThe count for each line is in {OUTPUT / 'lines.txt'}")
    missed = [name for name, count in calls.items() if count == 0]
    if missed:
        sys.exit(f"no input reaches {', '.join(missed)}")


def print_coverage(counts: dict[tuple[Path, int], int]) -> None:
    """Prints the share of the lines that were executed, for each top-level module and in total."""
    modules: dict[str, list[int]] = {}
    for (file, _), count in counts.items():
        modules.setdefault(file.relative_to(ROOT / "src").parts[0].removesuffix(".rs"), []).append(count)
    rows = dict(sorted(modules.items()))
    rows["the codec and the state machines"] = [count for name in CORE for count in modules[name]]
    rows["the whole crate"] = list(counts.values())
    print()
    for name, lines in rows.items():
        reached = sum(count > 0 for count in lines)
        print(f"{100 * reached / len(lines):7.1f} %  {reached:>5} of {len(lines):>5} lines  {name}")


def run(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def llvm_tool(name: str) -> str:
    major = run("rustc", "-vV").partition("LLVM version: ")[2].partition(".")[0]
    variable = name.upper().replace("-", "_")
    tool = os.environ.get(variable) or shutil.which(f"{name}-{major}") or shutil.which(name)
    if not tool:
        sys.exit(f"{name} is missing: install llvm-{major}, or set {variable}")
    return tool


def build(scratch: Path) -> str:
    """Builds the test that replays the inputs, and returns its path."""
    # Unlike RUSTFLAGS, a wrapper leaves the dependencies and the ordinary build as they are.
    wrapper = OUTPUT / "rustc"
    wrapper.write_text('#!/bin/sh\nexec "$@" -Cinstrument-coverage\n')
    wrapper.chmod(0o755)
    settings = [f"RUSTC_WORKSPACE_WRAPPER={wrapper}", f"LLVM_PROFILE_FILE={scratch}/build-%p.profraw"]
    cargo = ["cargo", "test", "--locked", "--workspace", "--test", "conformance", "--no-run"]
    messages = map(json.loads, run("env", *settings, *cargo, "--message-format=json-render-diagnostics").splitlines())
    tests = [message for message in messages if message.get("executable") and message["profile"]["test"]]
    return str(tests[0]["executable"])


def line_counts(lcov: str) -> dict[tuple[Path, int], int]:
    """Returns how often each line of each file was executed."""
    counts = {}
    for line in lcov.splitlines():
        kind, _, value = line.partition(":")
        if kind == "SF":
            file = Path(value)
        elif kind == "DA":
            number, count = value.split(",")
            counts[file, int(number)] = int(count)
    return counts


def public_methods() -> Iterator[tuple[str, tuple[Path, int]]]:
    """Yields the name of each method, and the file and line where it starts."""
    for file in (ROOT / "src").rglob("[!.]*.rs"):
        block = None
        for number, line in enumerate(file.read_text(encoding="utf-8").splitlines(), 1):
            block = None if line == "}" else block or IMPL.match(line)
            method = METHOD.match(line)
            if block and method and (method["public"] or block["trait"]):
                yield f"{block['type']}::{method['name']}", (file, number)


if __name__ == "__main__":
    main()
