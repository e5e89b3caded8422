#!/usr/bin/env python3
"""Measures every contestant on every corpus, and prints one table as Markdown.

Usage: benches/peers/measure.py [--plot FILE] [JOB-PREFIX ...]     (all jobs, about 15 minutes)

Per frame: nanoseconds (the best of many runs, minutes apart), instructions (callgrind runs a job with N and with
2N batches; the difference over N) and allocations. With prefixes only those jobs are measured. Nothing is
asserted: a contestant that fails, or whose frames are not the ones that were sent, gets a dash and a reason.
"""

import argparse
import json
import os
import pathlib
import platform
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
sys.path.append(str(HERE.parent))
import callgrind  # noqa: E402

# The length of a round: long enough for the clock, and so short that some rounds are not interrupted.
TIMED_SECONDS = 0.001
ROUNDS = 400
# The length of a run under valgrind.
COUNTED_SECONDS = 0.003
# The instructions of a job whose batch takes longer are not counted.
SLOW_SECONDS = 0.1
TIMEOUT_SECONDS = 180
# The machine can be slow for seconds: short jobs are timed again at the end.
MORE_TIMES = 2


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--plot", type=os.path.abspath, metavar="FILE", help="needs matplotlib")
    parser.add_argument("prefixes", nargs="*", metavar="JOB-PREFIX", default=[""])
    options = parser.parse_args()
    if options.plot:
        import plots  # Now, so that a missing package does not waste a run.
    binary = build()
    listed = run(binary)[0].split()
    wanted = [j for j in listed if j.startswith(tuple(options.prefixes))]
    if not wanted:
        sys.exit("no job has such a prefix")
    measured = {}
    for job in wanted:
        measured[job] = measure(binary, job)
        print(f"{job:42} {line(measured[job])}", file=sys.stderr, flush=True)
    for _ in range(MORE_TIMES):
        for job in wanted:
            time_again(binary, job, measured[job])
    print(machine(), table(measured), sep="\n\n")
    if options.plot:
        plots.peers(measured, options.plot)


def build():
    subprocess.run(["cargo", "build", "--release", "--locked"], cwd=HERE, check=True)
    target = os.environ.get("CARGO_TARGET_DIR", HERE / "target")
    return str(pathlib.Path(target) / "release" / "stomp-peers")


def machine():
    cpu = "unknown"
    for described in pathlib.Path("/proc/cpuinfo").read_text().splitlines():
        if described.startswith("model name"):
            cpu = described.split(":", 1)[1].strip()
            break
    rustc = subprocess.run(["rustc", "--version"], check=True, stdout=subprocess.PIPE, text=True)
    system = " ".join([platform.system(), platform.machine(), *platform.libc_ver()])
    return f"{cpu}; {system}; {rustc.stdout.strip()}"


def run(binary, *arguments):
    """The output of a run, or why it failed."""
    try:
        done = subprocess.run(
            [binary, *arguments], capture_output=True, text=True, timeout=TIMEOUT_SECONDS
        )
    except subprocess.TimeoutExpired:
        return None, f"a batch takes more than {TIMEOUT_SECONDS} seconds"
    if done.returncode == 0:
        return done.stdout, None
    reason = (done.stderr.strip().splitlines() or ["it crashed"])[-1]
    # stomp-rs writes headers in hash order.
    return None, re.sub(r" at byte \d+", "", reason)


def measure(binary, job):
    output, reason = run(binary, job, "1")
    if reason:
        return {"reason": reason}
    first = json.loads(output)
    batch = first["nanoseconds"] / 1e9
    result = {
        "bytes": first["bytes"] / first["frames"],
        "nanoseconds": first["nanoseconds"] / first["frames"],
        "allocations": first["allocations"] / first["frames"],
        "instructions": None,
    }
    if batch > SLOW_SECONDS:
        if batch < TIMEOUT_SECONDS / 60:
            again = json.loads(run(binary, job, "1", "7")[0])
            result["nanoseconds"] = again["nanoseconds"] / again["frames"]
        return result
    again = timed(binary, job, batch)
    result["nanoseconds"] = again["nanoseconds"] / again["frames"]
    result["allocations"] = again["allocations"] / again["frames"]
    batch = result["nanoseconds"] * first["frames"] / 1e9
    count = max(1, min(32, round(COUNTED_SECONDS / batch)))
    once, twice = (callgrind.instructions(binary, job, n * count) for n in (1, 2))
    result["instructions"] = (twice - once) / (count * first["frames"])
    return result


def timed(binary, job, batch):
    """The fastest of many rounds, when a batch takes so many seconds."""
    count = max(1, round(TIMED_SECONDS / batch))
    rounds = min(ROUNDS, max(5, round(ROUNDS * TIMED_SECONDS / (count * batch))))
    return json.loads(run(binary, job, str(count), str(rounds))[0])


def time_again(binary, job, result):
    if result.get("instructions") is None:
        return
    once = json.loads(run(binary, job, "1")[0])
    again = timed(binary, job, once["nanoseconds"] / 1e9)
    result["nanoseconds"] = min(result["nanoseconds"], again["nanoseconds"] / again["frames"])


def line(result):
    if "reason" in result:
        return f"- {result['reason']}"
    counted = result["instructions"]
    counted = "-" if counted is None else f"{counted:,.0f}"
    return f"{result['nanoseconds']:14,.1f} ns {counted:>14} {result['allocations']:12,.2f}"


def table(jobs):
    """The table; ratios are to this crate."""
    head = "| job | contestant | instructions | ÷ ours | ns | ÷ ours | allocations |"
    lines = [head, "|---|---|--:|--:|--:|--:|--:|"]
    reasons = {}
    for job, result in jobs.items():
        setting, contestant = job.rsplit("/", 1)
        if "reason" in result:
            note = reasons.setdefault(result["reason"], len(reasons) + 1)
            cells = [f"— ({note})"] + 4 * ["—"]
        else:
            cells = []
            for unit in ("instructions", "nanoseconds"):
                value = result[unit]
                cells += [number(value), ratio(value, ours(jobs, setting, unit))]
            cells.append(number(result["allocations"]))
        lines.append(f"| `{setting}` | {contestant} | {' | '.join(cells)} |")
    lines += [""] + [f"({note}) {reason}  " for reason, note in reasons.items()]
    return "\n".join(lines)


def ours(jobs, setting, unit):
    """This crate: decoding to an owned frame, encoding an existing frame."""
    name = "ours-borrowed" if setting.startswith("encode/") else "ours-owned"
    return jobs.get(f"{setting}/{name}", {}).get(unit)


def number(value):
    if value is None:
        return "—"
    if value >= 100 or value == round(value):
        return f"{value:,.0f}"
    return f"{value:.3g}"


def ratio(value, other):
    return "—" if value is None or not other else number(float(f"{value / other:.3g}"))


if __name__ == "__main__":
    main()
