#!/usr/bin/env python3
"""Lists the files and functions of src/ that a frame passes.

Usage: benches/journey.py [--functions] [JOB ...]
       benches/journey.py --cost [JOB ...]

A JOB is one of benches/jobs. Without one: a MESSAGE that becomes an event of a client, a SEND
that a server relays, and an ACK with the delivery that takes its place.

Callgrind runs a job with N and with 2N frames. What runs at least once more for each further frame is on
the way. The build is not optimised, so that nothing is inlined. Closures count as their function.

--cost shows instead where the instructions of the optimised build go. Inlined code counts for the
function of src/ that it was written in or called from. It needs addr2line of binutils.
"""

import argparse
import collections
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import callgrind

JOURNEYS = ["client/small/poll-event/one-a-read", "server/relay", "server/settle-one-of-1000"]
UNOPTIMISED = ["--profile", "dev", "--config", "profile.dev.package.stomp-proto.debug=1"]
# The share of a job from which --cost shows a function.
SHOWN = 0.01

Place = collections.namedtuple("Place", "object address symbol file line")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    what = parser.add_mutually_exclusive_group()
    what.add_argument("--functions", action="store_true", help="name the functions of each file")
    what.add_argument("--cost", action="store_true", help="instructions by function")
    parser.add_argument("jobs", nargs="*", metavar="JOB", default=JOURNEYS)
    options = parser.parse_args()
    callgrind.go_home()
    binary = callgrind.build("instructions", [] if options.cost else UNOPTIMISED)
    if unknown := set(options.jobs) - set(callgrind.jobs(binary, simd=False)):
        parser.error(f"no such job: {', '.join(sorted(unknown))}")
    for job in options.jobs:
        frames = callgrind.frames(job)
        more = profile(binary, job, 2 * frames)
        more.subtract(profile(binary, job, frames))
        costs = {place: count / frames for place, count in more.items() if count}
        if options.cost:
            print_cost(job, costs, binary)
        else:
            print_journey(job, costs, options.functions)


def profile(binary, job, frames):
    """How often each instruction ran."""
    with tempfile.NamedTemporaryFile("r") as out:
        command = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={out.name}"]
        command += ["--dump-instr=yes", "--compress-strings=no", "--compress-pos=no"]
        subprocess.run([*command, binary, job, str(frames)], check=True)
        lines = iter(out.read().splitlines())
    counts, at = collections.Counter(), {}
    for line in lines:
        key, _, value = line.partition("=")
        if key == "calls":
            next(lines)  # The cost of the callee, which has lines of its own.
        elif line.startswith("0x"):
            address, number, count = line.split()
            counts[Place(at["ob"], address, at["fn"], at["fl"], int(number))] += int(count)
        else:
            at["fl" if key in ("fi", "fe") else key] = value
    return counts


@functools.cache
def function(file, line):
    """File, name and first line of the function of src/ that has this line, or None."""
    file = os.path.relpath(file)
    if not file.startswith("src/") or not os.path.exists(file):
        return None
    lines = pathlib.Path(file).read_text(encoding="utf-8").splitlines()[:line]
    for number, text in reversed(list(enumerate(lines))):
        if found := re.match(r"\s*(?:pub\S* |pub\(in \S+ )?(?:const )?fn (\w+)", text):
            return file, found[1], number
        if text.startswith("#[derive"):
            break
    return None


def print_journey(job, costs, with_functions):
    passed = {function(place.file, place.line) for place, count in costs.items() if count >= 1}
    files = collections.defaultdict(list)
    for file, name, _ in sorted(passed - {None}):
        files[file].append(name)
    if not files:
        sys.exit("no line of src/ was found: the build has no debug information")
    print(f"{job}: {len(files)} files, {sum(map(len, files.values()))} functions")
    for file, names in files.items():
        print(f"  {file:40} {len(names):3}", *(names if with_functions else []))


def print_cost(job, costs, binary):
    addresses = "\n".join(place.address for place in costs if place.object == binary)
    command = ["addr2line", "--addresses", "--inlines", "-e", binary]
    found = subprocess.run(command, input=addresses, check=True, capture_output=True, text=True)
    # For each address its source lines, the innermost first.
    inlined = {}
    for line in found.stdout.splitlines():
        if line.startswith("0x"):
            address = hex(int(line, 16))
        elif (at := re.match(r"(.*):(\d+)", line)) and (own := function(at[1], int(at[2]))):
            inlined.setdefault((binary, address), f"{own[0]} {own[1]}")
    by_function = collections.Counter()
    for place, count in costs.items():
        by_function[inlined.get((place.object, place.address), place.symbol)] += count
    total = sum(costs.values())
    shown = [(name, count) for name, count in by_function.most_common() if count >= SHOWN * total]
    print(f"{job}: {total:,.0f} instructions")
    for name, count in [*shown, ("all others", total - sum(count for _, count in shown))]:
        print(f"  {count:12,.0f}  {name}")


if __name__ == "__main__":
    main()
