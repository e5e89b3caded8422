#!/usr/bin/env python3
"""Counts instructions per frame with callgrind and prints them as a table.

Usage: benches/callgrind.py [--check | --update] [--simd] [JOB ...]

Each job of benches/jobs and benches/instructions runs twice, with N and 2N frames; the difference over N is what
one frame costs, start-up left out. The counts do not depend on how busy the machine is, but on the
compiler: benches/baseline.json names the one that its counts were made with.

--check compares with the baseline. Heart-beats have no budget.
It fails if another job costs 3 % more (under another compiler it only warns), and reports a job that costs 3 %
less, so that the baseline can be lowered. It also fails if the table of docs/performance.md is not the
baseline. --update writes the counts into the baseline and into that table. --simd counts the jobs that decode,
built with the feature `simd`; they have their own baseline.
"""

import argparse
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

BASELINE = pathlib.Path("benches/baseline.json")
PAGE = pathlib.Path("docs/performance.md")
PACKAGE = "stomp-instructions"
TOLERANCE = 0.03
# A heart-beat comes every few seconds: its cost is shown, and has no budget.
NO_BUDGET = ("session/beat-in", "session/beat-out")

# A multiple of the batches of the jobs.
FRAMES = 8000
LARGE_FRAMES = 8


def main():
    options = arguments()
    go_home()
    features = ["--features", "stomp-proto/simd"] if options.simd else []
    binaries = [build("instructions", features, PACKAGE)]
    if not options.simd:
        binaries.append(build("client_instructions", package=PACKAGE))
    known = {job: binary for binary in binaries for job in jobs(binary, options.simd)}
    unknown = set(options.jobs) - set(known)
    if unknown:
        sys.exit(f"no such job: {', '.join(sorted(unknown))}")
    baseline = json.loads(BASELINE.read_text()) if BASELINE.exists() else {}
    counts = {}
    for job, binary in known.items():
        if not options.jobs or job in options.jobs:
            counts[job] = count(binary, job)
            print(f"{job:42} {counts[job]:12,.1f}", flush=True)
    if options.update:
        update(baseline, counts, known, options.simd)
    if options.check:
        check(baseline, counts, options.simd, whole=not options.jobs)


def arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    what = parser.add_mutually_exclusive_group()
    what.add_argument("--check", action="store_true", help="compare with the baseline")
    what.add_argument("--update", action="store_true", help="write the baseline")
    parser.add_argument("--simd", action="store_true", help="count with that feature")
    parser.add_argument("jobs", nargs="*", metavar="JOB")
    return parser.parse_args()


def go_home():
    """Changes to the root of the crate. Ends the program if valgrind is missing."""
    os.chdir(pathlib.Path(__file__).parent.parent)
    if not shutil.which("valgrind"):
        sys.exit("valgrind is not installed: instructions cannot be counted")


def build(bench, options=(), package="stomp-proto"):
    """Builds a bench and returns the path of its binary."""
    command = ["cargo", "bench", "--locked", f"-p={package}", *options, "--bench", bench, "--no-run"]
    command.append("--message-format=json")
    built = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    messages = (json.loads(line) for line in built.splitlines())
    paths = [m["executable"] for m in messages if m.get("executable")]
    return paths[-1]


def jobs(binary, simd):
    """All jobs, or those that decode."""
    found = subprocess.run([binary], check=True, stdout=subprocess.PIPE, text=True).stdout.split()
    return [job for job in found if not simd or job.startswith(("decode/", "client/small/"))]


def section(simd):
    """The section of the baseline."""
    return "simd" if simd else "instructions"


def frames(job):
    """The frames of the shorter run."""
    return LARGE_FRAMES if "large" in job else FRAMES


def count(binary, job):
    """Instructions per frame."""
    once, twice = (instructions(binary, job, n * frames(job)) for n in (1, 2))
    return (twice - once) / frames(job)


def instructions(binary, *arguments):
    """Instructions of one run."""
    command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", binary]
    run = subprocess.run(
        [*command, *map(str, arguments)], check=True, capture_output=True, text=True
    )
    return int(re.search(r"Collected : (\d+)", run.stderr).group(1))


def compiler():
    command = ["rustc", "--version"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def update(baseline, counts, known, simd):
    if baseline.get("rustc") != compiler():
        baseline = {"rustc": compiler()}
    kept = baseline.get(section(simd), {})
    kept.update((job, round(counted, 1)) for job, counted in counts.items())
    missing = [job for job in known if job not in kept]
    if missing:
        sys.exit(f"another compiler: count all jobs at once, {', '.join(missing)} too")
    baseline[section(simd)] = {job: kept[job] for job in known}
    BASELINE.write_text(json.dumps(baseline, indent=2) + "\n")
    PAGE.write_text(page(baseline))
    print(f"{BASELINE} and the table of {PAGE} are written")


def page(baseline):
    """The page with the counts of the baseline in its table: | operation | `job` | count | with simd |."""

    def row(match):
        counts = [baseline.get(section(simd), {}).get(match[2]) for simd in (False, True)]
        cells = ["" if count is None else f"{round(count):,} " for count in counts]
        return f"{match[1]}`{match[2]}` | {cells[0]}| {cells[1]}|"

    pattern = r"^(\|[^|]*\| )`([a-z0-9/-]+)` \| [\d,]* ?\| [\d,]* ?\|$"
    return re.sub(pattern, row, PAGE.read_text(), flags=re.MULTILINE)


def check(baseline, counts, simd, whole):
    known = baseline.get(section(simd), {})
    same_compiler = baseline.get("rustc") == compiler()
    if not same_compiler:
        print(f"note: the baseline was made with {baseline.get('rustc')}, this is {compiler()}")
    faults = [f"{job} is not in the baseline" for job in counts if job not in known]
    if whole:
        faults += [f"{job} is in the baseline and no job" for job in known if job not in counts]
    if PAGE.read_text() != page(baseline):
        faults.append(f"the table of {PAGE} is not {BASELINE}: --update writes it")
    better, worse = [], []
    for job, counted in counts.items():
        if job not in known or job in NO_BUDGET:
            continue
        change = counted - known[job]
        report = f"{job}: {counted:,.1f}, was {known[job]:,.1f} ({change / known[job]:+.1%})"
        if abs(change) <= TOLERANCE * known[job]:
            continue
        (worse if change > 0 else better).append(report)
    if same_compiler:
        faults += worse
    elif worse:
        print("warning: worse than the baseline of another compiler:", *worse, sep="\n  ")
    if better:
        print("better; benches/callgrind.py --update lowers the baseline:", *better, sep="\n  ")
    if faults:
        print("worse than the baseline, or not comparable to it:", *faults, sep="\n  ")
        sys.exit(1)
    print(f"{len(counts) - len(worse)} of {len(counts)} jobs are within their budget")


if __name__ == "__main__":
    main()
