#!/usr/bin/env python3
"""Decodes the transcripts beside this script with reference.py, and writes frames.tsv."""

import argparse
import re
import sys
from pathlib import Path

sys.dont_write_bytecode = True  # no __pycache__ among the transcripts

from reference import decode  # noqa: E402

HERE = Path(__file__).parent
COLUMNS = "#file connection direction frames eols commands digest error".split()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing; fail if frames.tsv differs")
    options = parser.parse_args()
    rows = [row for path in sorted(HERE.glob("[!.]*.txt"), key=lambda path: path.stem) for row in rows_of(path)]
    table = "".join("\t".join(map(str, row)) + "\n" for row in [COLUMNS, *rows])
    if not options.check:
        (HERE / "frames.tsv").write_text(table, encoding="ascii", newline="\n")
    elif table != (HERE / "frames.tsv").read_text(encoding="ascii"):
        sys.exit("frames.tsv does not fit the transcripts; run tests/captures/table.py")
    print(f"{len(rows)} streams")


def rows_of(path):
    """A row for each direction of each connection that has bytes."""
    for connection, streams in connections(path).items():
        server = decode(streams["s2c"], "server")
        for direction, it in ("c2s", decode(streams["c2s"], "client", server.version)), ("s2c", server):
            if not may_end_with(it.error, path.stem, connection, direction):
                sys.exit(f"{path.name}: connection {connection}, {direction}: {it.error}")
            if streams[direction]:
                found = len(it.commands), it.eols, " ".join(it.commands), it.digest, it.error or "-"
                yield path.name, connection, direction, *found


def connections(path):
    """By the name of a connection, the bytes of both directions."""
    found, streams = {}, None
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").split("\n"), 1):
        if title := re.match(r"connection (\S+)", line):
            found[title[1]] = streams = {"c2s": b"", "s2c": b""}
        elif streams and (read := re.match(r"\d+ (c2s|s2c) ?(.*)", line)):
            streams[read[1]] += unescape_ascii(read[2])
        elif line.strip() and not line.startswith("#"):
            sys.exit(f"{path.name}:{number}: neither a connection, a read of one, nor a comment")
    return found


def unescape_ascii(escaped):
    named = {b"t": b"\t", b"n": b"\n", b"r": b"\r"}

    def replace(match):
        return bytes.fromhex(match[1].decode()) if match[1] else named.get(match[2], match[2])

    return re.sub(rb"\\(?:x(..)|(.))", replace, escaped.encode())


def may_end_with(error, capture, connection, direction):
    """Whether a stream may end like this: only probes, their echo, and one real client wrote what is no STOMP."""
    if error is None:
        return True
    if capture.startswith("stomper-1.1-"):  # its DISCONNECT has no blank line
        return direction == "c2s" and error == "NulInHead"
    if direction == "s2c":  # this subscriber is handed what the NUL_in_header probes left in the queue
        return capture.startswith("raw-error-") and connection == "body_on_SUBSCRIBE/10" and error == "NulInHead"
    return capture.startswith("raw-")


main()
