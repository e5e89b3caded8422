#!/usr/bin/env python3
"""Changes one condition or statement of src at a time, and prints which changes no test notices.

All mutants are compiled into one build of a copy in target/mutants; the variable MUTANT chooses one. Each test
runs once without a mutant and reports which mutants would change its course. Only those tests run with the
mutant then, the fastest first. It needs Linux and `pip install tree-sitter tree-sitter-rust`.
"""

import argparse
import json
import math
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
from collections import Counter, namedtuple
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Parser

ROOT = Path(__file__).resolve().parent.parent
WORK = ROOT / "target" / "mutants"
TREE = WORK / "tree"
# The suites with a virtual clock. On a real socket, a mutant makes a test wait for minutes.
# So src/blocking and src/driver get no mutants.
SUITES = "allocations api client codec destinations every_order guide pair replay server transcripts".split()
# Every run of a property has the same cases, and a failing case need not be the smallest.
PROPERTIES = {"PROPTEST_RNG_SEED": "1", "PROPTEST_MAX_SHRINK_ITERS": "0", "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1"}
PREDICATES = {b"all", b"any", b"filter", b"find", b"is_none_or", b"is_some_and", b"position", b"retain", b"take_if"}
BOUNDS = {"<": ("lt", "<="), "<=": ("le", "<"), ">": ("gt", ">="), ">=": ("ge", ">")}
# It allocates nothing, because tests count allocations.
SWITCH = """
mod mutant {
    use core::ffi::c_char;
    use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
    unsafe extern "C" {
        fn getenv(name: *const c_char) -> *const c_char;
        fn atol(text: *const c_char) -> isize;
        fn dprintf(file: i32, format: *const c_char, ...) -> i32;
    }
    static mut CHOSEN: isize = -1;
    static REACHED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];
    #[used]
    #[unsafe(link_section = ".init_array")]
    static BEFORE_MAIN: extern "C" fn() = choose;
    extern "C" fn choose() {
        unsafe { CHOSEN = atol(getenv(c"MUTANT".as_ptr())) }
    }
    pub fn is(id: isize) -> bool {
        let chosen = unsafe { CHOSEN };
        if chosen < 0 && !REACHED[id as usize].load(Relaxed) {
            REACHED[id as usize].store(true, Relaxed);
            unsafe { dprintf(2, c"<mutant %ld>".as_ptr(), id) };
        }
        chosen == id
    }
    pub fn condition(id: isize, value: bool) -> bool {
        value != is(id + value as isize)
    }
    pub fn bound<T: PartialOrd>(id: isize, compare: fn(&T, &T) -> bool, left: &T, right: &T) -> bool {
        compare(left, right) != (left == right && is(id))
    }
}
"""

Mutant = namedtuple("Mutant", "file line change")
Test = namedtuple("Test", "suite program name seconds reaches")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--slowest", default=60, type=float, metavar="SECONDS", help="skip slower tests; default: 60")
    parser.add_argument("paths", nargs="*", default=["src"], metavar="PATH", help="as src/server; default: src")
    options = parser.parse_args()
    mutants = copy_with_mutants(options.paths)
    if not mutants:
        parser.error(f"no code of src is in {' '.join(options.paths)}")
    every = measure(build(SUITES), options.slowest)
    tests = [test for test in every if test.seconds <= options.slowest]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        noticed = list(pool.map(lambda number: noticed_by(number, tests), range(len(mutants))))
    missed = [mutant for mutant, suite in zip(mutants, noticed) if not suite]
    for mutant in missed:
        print("{}:{}: {}".format(*mutant))
    print(f"\n{len(tests)} of {len(every)} tests\n\n| module | mutants | noticed | missed |\n|---|--:|--:|--:|")
    counts, misses = (Counter(it.file.parts[1] for it in some) for some in (mutants, missed))
    counts["all"], misses["all"] = len(mutants), len(missed)
    for module, count in counts.items():
        print(f"| {module} | {count} | {count - misses[module]} | {misses[module]} |")


def copy_with_mutants(paths):
    shutil.rmtree(TREE, ignore_errors=True)
    shutil.copytree(ROOT, TREE, ignore=shutil.ignore_patterns("target", ".git"))
    parser, mutants = Parser(Language(tree_sitter_rust.language())), []
    for path in sorted((TREE / "src").rglob("*.rs")):
        file = path.relative_to(TREE)
        if any(map(file.is_relative_to, paths)) and not {"blocking", "driver", "guide", "tests.rs"} & set(file.parts):
            path.write_text(mutated(parser.parse(path.read_bytes()).root_node, file, mutants))
    lib = TREE / "src/lib.rs"
    lib.write_text(lib.read_text().replace("#![forbid(unsafe_code)]", "#![allow(warnings)]") + SWITCH)
    return mutants


def mutated(node, file, mutants):
    """The code of a node with its mutants, which are added to the list."""

    def add(change):
        mutants.append(Mutant(file, node.start_point[0] + 1, f"`{' '.join(node.text.decode().split())}` {change}"))
        return len(mutants) - 1

    if is_left_alone(node):
        return node.text.decode()
    parts = [mutated(child, file, mutants) for child in node.children]
    code, at = "", 0
    for child, part in zip(node.children, parts):
        code += node.text[at : child.start_byte - node.start_byte].decode() + part
        at = child.end_byte - node.start_byte
    code += node.text[at:].decode()
    if operator(node) in BOUNDS:
        method, other = BOUNDS[operator(node)]
        code = f"crate::mutant::bound({add(f'has {other}')}, PartialOrd::{method}, &({parts[0]}), &({parts[-1]}))"
    if is_condition(node):
        code = f"crate::mutant::condition({add('is true')}, {code})"
        add("is false")
    # A call of a method, or an assignment to a field.
    if node.type == "expression_statement" and re.fullmatch(rb"\w+\s*\..*;", node.text, re.S):
        code = f"if !crate::mutant::is({add('is left out')}) {{ {code} }}"
    return code


def is_left_alone(node):
    """Whether a node is a test, needs a feature, or can run at compile time."""
    before = node.prev_sibling
    while before and before.type == "attribute_item":
        if re.match(rb'#\[cfg\((test|feature = "simd")', before.text):
            return True
        before = before.prev_sibling
    is_const = any(it.type == "function_modifiers" and b"const" in it.text for it in node.children)
    return is_const or node.type in ("const_item", "const_block", "static_item", "token_tree")


def is_condition(node):
    """Whether a node is of type bool. Of `a && b` the parts count, and not the whole."""
    parent = node.parent
    if not parent or not node.is_named or node.is_extra or operator(node) in ("&&", "||"):
        return False
    if node.type in ("let_condition", "parenthesized_expression", "block"):
        return False
    if parent.type == "closure_expression" and node == parent.child_by_field_name("body"):
        called = parent.parent.prev_sibling
        if called and called.text.rpartition(b".")[2] in PREDICATES:
            return True
    return (
        node == parent.child_by_field_name("condition")
        or operator(parent) in ("&&", "||")
        or operator(node) in ("==", "!=", *BOUNDS)
    )


def operator(node):
    return node.child_by_field_name("operator").type if node.type == "binary_expression" else None


def build(suites):
    """The program of each suite, and that of the unit tests."""
    command = ["cargo", "test", "--no-run", "--message-format=json-render-diagnostics", "--profile=mutants", "--lib"]
    command += ["-p=stomp-proto", f"--target-dir={WORK}", *(f"--test={suite}" for suite in suites)]
    said = subprocess.run(command, cwd=TREE, stdout=subprocess.PIPE, check=True).stdout
    built = map(json.loads, said.splitlines())
    return {it["target"]["name"]: it["executable"] for it in built if it.get("executable")}


def measure(programs, slowest):
    tests = []
    for suite, program in programs.items():
        for name in re.findall(r"^(\S+): test$", run(program, ["--list"], -1, 10).stdout, re.M):
            before = processor_time()
            result = run(program, [name], -1, math.ceil(slowest + 0.5))
            seconds = processor_time() - before
            if result.returncode and result.returncode != -signal.SIGKILL:
                sys.exit(f"{result.stdout}\n{suite}: {name} fails without a mutant")
            reaches = set(map(int, re.findall(r"<mutant (\d+)>", result.stderr)))
            tests.append(Test(suite, program, name, seconds, reaches))
    return tests


def noticed_by(mutant, tests):
    """The first suite that fails with a mutant, or None."""

    def batch(test):
        return round(math.log(max(test.seconds, 0.01), 3)), test.suite, test.program

    reaching = sorted((test for test in tests if mutant in test.reaches), key=batch)
    for (_, suite, program), group in groupby(reaching, batch):
        group = list(group)
        seconds = math.ceil(0.5 + 3 * sum(test.seconds for test in group))
        if run(program, [test.name for test in group], mutant, seconds).returncode:
            return suite
    return None


def run(program, arguments, mutant, seconds):
    """Limits of processor time and memory end a mutant that loops, whatever the load of the machine is."""
    limits = ["prlimit", f"--cpu={seconds}", f"--data={1 << 30}", "--core=0"]
    command = [*limits, program, "--exact", "--test-threads=1", *arguments]
    env = {**PROPERTIES, "PATH": os.environ["PATH"], "MUTANT": str(mutant)}
    return subprocess.run(command, cwd=TREE, env=env, capture_output=True, errors="replace", check=False)


def processor_time():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


if __name__ == "__main__":
    main()
