#!/usr/bin/env python3
"""Shows how the cost of a job of benches/growth.rs or tokio/benches/subscriptions.rs depends on its size.

Usage: benches/growth.py [--plot FILE] [JOB-PREFIX ...]     (all jobs, about 10 minutes)

Prints for each size: nanoseconds (the fastest of some rounds, minutes apart) and instructions (callgrind runs a job
with N and with 2N; the difference over N) for a unit of cost, and the bytes held for a unit of size. Nothing is
asserted.
"""

import argparse
import json
import os
import subprocess
import sys

import callgrind

# Rounds are short, so that some of them are not interrupted.
ROUNDS = 60
# The machine can be slow for seconds: all are timed again at the end.
MORE_TIMES = 2

READS = [16, 64, 256, 1448, 4096, 16 << 10, 64 << 10, 256 << 10, 1 << 20]
OPEN = [10, 100, 1000, 10_000, 100_000, 1_000_000]
SETTLED = [1, 10, 100, 1000, 10_000, 100_000]
PENDING = [10, 100, 1000, 10_000, 60_000]
CONNECTIONS = [10, 100, 1000, 10_000, 100_000]
SUBSCRIPTIONS = [10, 100, 1000]
BODIES = [64, 1 << 10, 4 << 10, 16 << 10, 64 << 10]

# Sizes, how many operations to time in a round, and of how many to count the instructions.
JOBS = {
    "read/small": (READS, 1, 1),
    "read/large-counted": (READS, 1, 1),
    "read/large-to-nul": (READS, 1, 1),
    "ack/1.2": (OPEN, 2000, 5000),
    "ack/1.1": (OPEN, 2000, 5000),
    "ack/1.0": (OPEN, 2000, 5000),
    "settle": (SETTLED, 10, 10),
    "receipts/in-order": (PENDING, 1, 1),
    "receipts/used-scattered": (PENDING, 1, 1),
    "receipts/confirmed-scattered": (PENDING, 1, 1),
    "receipts/one-missing": (PENDING, 1, 1),
    "idle": (CONNECTIONS, 5000, 10_000),
    "relay": (BODIES, 500, 1000),
    "copy": (BODIES, 500, 1000),
    "subscriptions/full": (SUBSCRIPTIONS, 200, 2000),
    "subscriptions/reply": (SUBSCRIPTIONS, 200, 2000),
    "subscriptions/replace": (SUBSCRIPTIONS, 200, 2000),
    "subscriptions/drain": (SUBSCRIPTIONS, 1, 10),
}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--plot", type=os.path.abspath, metavar="FILE", help="needs matplotlib")
    parser.add_argument("prefixes", nargs="*", metavar="JOB-PREFIX", default=[""])
    options = parser.parse_args()
    if options.plot:
        import plots  # Now, so that a missing package does not waste a run.
    callgrind.go_home()
    wanted = [job for job in JOBS if job.startswith(tuple(options.prefixes))]
    if not wanted:
        sys.exit("no job has such a prefix")
    binaries = {job: build(job.startswith("subscriptions/")) for job in wanted}
    results = {}
    for job in wanted:
        sizes, _, _ = JOBS[job]
        results[job] = []
        for size in sizes:
            results[job].append(measure(binaries[job], job, size))
            print(f"{job} {size} is measured", file=sys.stderr, flush=True)
    for job in MORE_TIMES * wanted:
        for result in results[job]:
            units, run = timed(binaries[job], job, result["size"])
            result["nanoseconds"] = min(result["nanoseconds"], run["nanoseconds"] / units)
    for job in wanted:
        print(*(line(job, result) for result in results[job]), sep="\n")
    if options.plot:
        plots.growth(results, options.plot)


def build(is_client: bool) -> str:
    """Builds the bench of the async client or that of the core, and returns its path."""
    if is_client:
        return callgrind.build("subscriptions", package="stomp-tokio")
    return callgrind.build("growth")


def timed(binary, job, size):
    """How many units were timed, and the output of the fastest run."""
    _, count, _ = JOBS[job]
    command = [binary, job, str(size), str(count), str(ROUNDS)]
    run = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    result = json.loads(run.stdout)
    return result["units"], result


def measure(binary, job, size):
    _, count, counted = JOBS[job]
    units, result = timed(binary, job, size)
    once, twice = (callgrind.instructions(binary, job, size, n * counted) for n in (1, 2))
    return {
        "size": size,
        "nanoseconds": result["nanoseconds"] / units,
        "instructions": (twice - once) / (units / count * counted),
        "allocations": result["allocations"] / units,
        "held": result["held"] / size,
    }


def line(job, result):
    return (
        f"{job:20} {result['size']:>9,} {result['nanoseconds']:12,.3f} ns "
        f"{result['instructions']:12,.3f} instructions {result['allocations']:8,.2f} allocations "
        f"{result['held']:10,.1f} bytes held"
    )


if __name__ == "__main__":
    main()
