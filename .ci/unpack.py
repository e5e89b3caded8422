"""Extracts a released commit for .ci/released, and makes its packages depend on the libraries of this tree."""

import functools
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DATA = ROOT / "tests/released"
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
BROKER = TARGET / "debug/stomp-broker"

# Texts of the newest release that this tree has reworded: the file, the old text and the new one. A text in an ERROR
# changes all later output, so the differential test gives the release the new text and compares such runs to their end.
REWORDED: list[tuple[str, str, str]] = []

DIFFERENTIAL = """\
[package]
name = "differential"
version = "0.0.0-g{release}"
edition = "2024"

[lib]
name = "released"
path = "../src/lib.rs"
test = false
bench = false

[[test]]
name = "differential"
path = {main}

[dev-dependencies]
fastrand = "2"
stomp-proto = {{ path = {root} }}

{sections}
[lints.rust]
warnings = "allow"
"""


def unpack(commit: str, is_newest: bool) -> Path:
    """Returns the root of a workspace below `target`."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        sys.exit(f".ci/released: this clone lacks commit {commit}; try `git fetch --unshallow`")
    tree = TARGET / "released" / commit[:7]
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    subprocess.run(["tar", "--extract"], cwd=tree, input=archive.stdout, check=True)
    original = (tree / "Cargo.toml").read_text()

    libraries = {tree: ROOT, tree / "tokio": ROOT / "tokio"}
    # The broker is a program of stomp-proto. In a second copy, its binary and tests are programs of stomp-broker.
    if (tree / "broker").exists():
        programs = shutil.copytree(tree / "broker", tree / "broker-programs")
        libraries[programs] = ROOT / "broker"
        for test in (programs / "tests").rglob("*.rs"):
            _edit(test, 'env!("CARGO_BIN_EXE_stomp-broker")', _quoted(BROKER))
        _edit(tree / "Cargo.toml", '"broker", ', '"broker", "broker-programs", ')
    # No suite needs aws-lc, which takes minutes to compile.
    _edit(tree / "tokio/Cargo.toml", '["testing", "tls", "websocket"]', '["testing", "tls-no-provider", "websocket"]')
    _edit(tree / "tokio/Cargo.toml", '["aws_lc_rs", "crypto"]', '["crypto", "ring"]')

    for manifest in tree.rglob("Cargo.toml"):
        package = manifest.parent
        text = manifest.read_text()
        text = re.sub(r'(?<=stomp-proto = \{ path = )"[./]+"', lambda _: _quoted(ROOT), text)
        text = re.sub(r'(?<=stomp-tokio = \{ path = )"[./]+/tokio"', lambda _: _quoted(ROOT / "tokio"), text)
        text = re.sub(r'(?<=stomp-broker = \{ path = )"[./]+/broker"', lambda _: _quoted(ROOT / "broker"), text)
        # Without distinct versions, cargo would reuse the artifacts of one release for another.
        text = re.sub(r'^version = ".*"', f'version = "0.0.0-g{tree.name}"', text, flags=re.M)
        if package in libraries:
            text = _as_user_of(libraries[package], text)
            (package / "tests/docs.rs").write_text(_code_of_docs(package / "src"))
        # Deprecations are allowed.
        manifest.write_text(text.partition("[lints")[0] + '[lints.rust]\nwarnings = "allow"\n')

    if is_newest:
        shutil.copy(DATA / "exhaustive.rs", tree / "tokio/tests")
        _reword(tree)
        _add_member(tree, "differential", _differential_manifest(tree, original))
    # With the same versions, features, profile and build folder, most dependencies are compiled already.
    _add_member(tree, "same-features", _same_features_manifest())
    shutil.copy(ROOT / "Cargo.lock", tree)
    (tree / ".cargo").mkdir(exist_ok=True)
    config = (ROOT / ".cargo/config.toml").read_text()
    (tree / ".cargo/config.toml").write_text(f"{config}\n[profile.dev]\ndebug = false\n")
    return tree


def _as_user_of(library: Path, manifest: str) -> str:
    """Rewrites the manifest of a released library so that its tests and examples use the library of this tree."""
    name = re.findall(r'^name = "(.*)"', manifest, re.M)[0]
    manifest = manifest.replace(f'name = "{name}"', f'name = "released-{name}"\nautolib = false')
    manifest = manifest.replace("[lib]\nbench = false\n", "")
    manifest = manifest.replace(f'{name} = {{ path = "."', f"{name} = {{ path = {_quoted(library)}")
    binary = f'[[bin]]\nname = "released-{name}"\npath = "src/main.rs"\n' if (library / "src/main.rs").exists() else ""
    dependency = f"{name} = {{ path = {_quoted(library)}, default-features = false }}"
    manifest = manifest.replace("[dependencies]", f"{binary}[dependencies]\n{dependency}")
    features = _section("features", manifest)
    forwarded = re.sub(r"^(?!default)([\w-]+) = \[", rf'\1 = ["{name}/\1", ', features, flags=re.M)
    # A package that depends on itself does so to enable features for its tests.
    if for_tests := re.search(rf"^{name} = .*, features = (\[.*\])", manifest, re.M):
        forwarded += f"default = {for_tests[1]}\n\n"
    return manifest.replace(features, forwarded)


def _reword(tree: Path) -> None:
    for name, old, new in REWORDED:
        text = (tree / name).read_text()
        if text.count(f'"{old}"') != 1:
            sys.exit(f".ci/unpack.py: {name} of {tree.name} must have this text of REWORDED exactly once: {old}")
        (tree / name).write_text(text.replace(f'"{old}"', f'"{new}"'))


def _differential_manifest(tree: Path, original: str) -> str:
    """Describes a package whose library is the released stomp-proto, and whose test also uses that of this tree."""
    return DIFFERENTIAL.format(
        release=tree.name,
        main=_quoted(DATA / "differential/main.rs"),
        root=_quoted(ROOT),
        sections=_section("features", original) + _section("dependencies", original),
    )


@functools.cache
def _same_features_manifest() -> str:
    """Describes an empty package that enables the features that dependencies have in `cargo test --workspace`."""
    command = ["cargo", "tree", "--locked", "--workspace", "--edges=normal,dev", "--depth=1", "--no-dedupe"]
    output = subprocess.check_output([*command, "--prefix=none", "--format={p} {f}"], cwd=ROOT, text=True)
    # This leaves out path dependencies, whose path is in parentheses.
    dependencies = sorted(set(re.findall(r"^(\S+) v([\d.]+)\S* (\S*)$", output, re.M)))
    lines = ["[package]", 'name = "same-features"', 'edition = "2024"', "[lib]", 'path = "/dev/null"', "[dependencies]"]
    for number, (name, version, features) in enumerate(dependencies):
        enabled = json.dumps(features.split(",") if features else [])
        source = f'package = "{name}", version = "={version}"'
        lines.append(f"dependency{number} = {{ {source}, default-features = false, features = {enabled} }}")
    lines.append(f"stomp-broker = {{ path = {_quoted(ROOT / 'broker')} }}")
    return "\n".join(lines)


def _add_member(tree: Path, name: str, manifest: str) -> None:
    (tree / name).mkdir()
    (tree / name / "Cargo.toml").write_text(manifest)
    _edit(tree / "Cargo.toml", "\nmembers = [", f'\nmembers = ["{name}", ')


def _code_of_docs(source: Path) -> str:
    """Returns the Rust blocks of the doc comments and of the guide, each as a function."""
    blocks = []
    skipped = _pages_without_doc_tests(source)
    for file in sorted(source.rglob("*.*")):
        text = file.read_text()
        if file.name == "run.rs":
            # A program of the guide is the file beside it, followed by this one.
            blocks.append("".join(part.read_text() for part in sorted(file.parent.glob("*.rs"))))
        elif file not in skipped:
            if file.suffix == ".rs":
                text = "".join(re.findall(r"^ *//[/!] ?(.*\n)", text, re.M))
            fenced = re.findall(r"^```(\S*)\n(.*?)^```$", text, re.M | re.S)
            blocks += [code for language, code in fenced if language in ("", "rust", "no_run", "rust,no_run")]
    shown = (re.sub(r"^ *#( |$)", "", block, flags=re.M) for block in blocks)
    return "".join(f"fn block_{number}() -> impl Sized {{\n{code}}}\n" for number, code in enumerate(shown))


def _pages_without_doc_tests(source: Path) -> set[Path]:
    """Returns the pages that rustdoc does not test. They print code of examples/programs, which is compiled there."""
    pattern = r'not\(doctest\)\)+\]\s*#\[doc = include_str!\("(.*?)"\)\]'
    return {file.parent / page for file in source.rglob("*.rs") for page in re.findall(pattern, file.read_text())}


def _section(name: str, manifest: str) -> str:
    return str(re.findall(rf"^\[{name}\]\n.*?(?=^\[)", manifest, re.M | re.S)[0])


def _edit(file: Path, old: str, new: str) -> None:
    """Replaces text. The file keeps its time, so that cargo does not compile it again in each run."""
    times = file.stat()
    file.write_text(file.read_text().replace(old, new))
    os.utime(file, ns=(times.st_atime_ns, times.st_mtime_ns))


def _quoted(path: Path) -> str:
    return json.dumps(str(path), ensure_ascii=False)
