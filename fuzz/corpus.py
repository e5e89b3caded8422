#!/usr/bin/env python3
"""Moves fuzz inputs between the repository and the working corpus. `fuzz/run` calls it.

    fuzz/corpus.py seed TARGET ...       fills fuzz/corpus from fuzz/inputs, test vectors, captures and scenarios
    fuzz/corpus.py save TARGET FOLDER    replaces the target's file in fuzz/inputs with the inputs in FOLDER
"""

import hashlib
import json
import random
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import scenarios

ROOT = Path(__file__).resolve().parent.parent
# The start of an input that selects the settings, read sizes and application calls.
SCRIPT_LEN = 32
PLAIN = set(range(ord("!"), ord("~") + 1)) - {ord("\\")}


def main() -> None:
    arguments = sys.argv[1:]
    if arguments[:1] == ["seed"]:
        for target in arguments[1:]:
            seed(target)
    elif arguments[:1] == ["save"] and len(arguments) == 3:
        _, target, folder = arguments
        inputs = sorted(escaped(file.read_bytes()) for file in Path(folder).iterdir())
        (ROOT / f"fuzz/inputs/{target}.txt").write_text("".join(f"{line}\n" for line in inputs), encoding="ascii")
    else:
        sys.exit(__doc__)


def seed(target: str) -> None:
    if not (ROOT / f"fuzz/fuzz_targets/{target}.rs").exists():
        sys.exit(f"there is no fuzz target {target!r}")
    saved = ROOT / f"fuzz/inputs/{target}.txt"
    inputs = generated(target)
    if saved.exists():
        inputs += map(unescaped, saved.read_text(encoding="ascii").splitlines())
    folder = ROOT / "fuzz/corpus" / target
    folder.mkdir(parents=True, exist_ok=True)
    for data in inputs:
        # libFuzzer names its files in the same way, so an input is stored only once.
        (folder / hashlib.sha1(data).hexdigest()).write_bytes(data)


def generated(target: str) -> list[bytes]:
    """Returns the inputs that fuzzing can start from. They are the same in every run."""
    noise = random.Random(1).randbytes
    streams = {direction: set(codec_vectors()) for direction in ("c2s", "s2c")}
    for capture in (ROOT / "tests/captures").glob("[!.]*.txt"):
        for direction, data in captured_streams(capture.read_text(encoding="utf-8")):
            streams[direction].add(data)
    frames = sorted(streams["c2s"] | streams["s2c"])
    if target in ("pair", "timeouts"):
        # Any bytes are a valid program.
        return [noise(length) for length in range(20, 420, 2)]
    if target in ("decode", "splits"):
        return [bytes([version]).ljust(SCRIPT_LEN, b"\0") + data for data in frames for version in range(4)]
    if target == "round_trip":
        return [bytes([version]) + data for data in frames for version in range(3)]
    if target in ("relay", "forward"):
        return [noise(SCRIPT_LEN) + data for data in frames]
    if target in ("server", "client"):
        incoming = sorted(streams["c2s" if target == "server" else "s2c"])
        scenes = scenarios.CLIENTS + scenarios.TRANSACTIONS if target == "server" else scenarios.brokers()
        # One more byte comes first, whose bits switch rare settings on.
        plain = [bytes(1 + SCRIPT_LEN) + data for data in incoming]
        # A scenario needs the right calls at the right time, so it gets many scripts.
        return plain + [noise(1 + SCRIPT_LEN) + data for data in incoming + scenes * 50]
    if target == "destination":
        texts = [*destination_vectors(), *scenarios.PLANNER_SESSIONS]
        return [bytes([scheme]).ljust(SCRIPT_LEN, b"\0") + text for text in texts for scheme in range(2)]
    if target == "builder":
        return scenarios.BUILDER_EDITS
    if target == "websocket":
        return [bytes([versions]) + text for text in scenarios.SUBPROTOCOLS for versions in range(64)]
    return []


def captured_streams(transcript: str) -> list[tuple[str, bytes]]:
    """Returns the bytes that each connection of a capture carried in each direction."""
    streams: dict[tuple[str | None, str], bytes] = {}
    connection = None
    for line in transcript.splitlines():
        if line.startswith("connection "):
            connection = line
        elif part := re.match(r"\d+ (c2s|s2c) (.*)", line):
            key = (connection, part[1])
            streams[key] = streams.get(key, b"") + unescaped(part[2])
    return [(direction, data) for (_, direction), data in streams.items()]


def unescaped(text: str) -> bytes:
    """Undoes Rust's escape_ascii, whose escapes Python has as well."""
    return text.encode("ascii").decode("unicode_escape").encode("latin-1")


def escaped(data: bytes) -> str:
    """Writes bytes as one line, with only the escapes that tests/conformance/corpus.rs reads."""
    return "".join(chr(byte) if byte in PLAIN else f"\\x{byte:02x}" for byte in data)


def codec_vectors() -> Iterator[bytes]:
    for vector in lines("codec-vectors.jsonl"):
        if vector["op"] == "decode":
            yield vector["in"].encode("latin-1")


def destination_vectors() -> Iterator[bytes]:
    for vector in lines("destination-vectors.jsonl"):
        if vector["op"] == "parse":
            yield vector["in"].encode()
        elif vector["op"] == "plan":
            letter = {"SEND": "S", "SUBSCRIBE": "B"}[vector["frame"]]
            headers = [["destination", vector["destination"] or ""], *vector.get("headers", [])]
            yield "\t".join([letter, *(":".join(header) for header in headers)]).encode()


def lines(name: str) -> list[Any]:
    text = (ROOT / "tests/data" / name).read_text(encoding="utf-8")
    return [json.loads(line) for line in text.splitlines()]


if __name__ == "__main__":
    main()
