#!/usr/bin/env python3
"""Fails if the tests need another build of a library or a binary that the demo has already built.

    tests/tidy/shared_build.py DEMO TESTS

The arguments are files with the JSON messages of `cargo build` and of `cargo test --workspace --no-run`.
"""
import json
import sys
from collections import defaultdict
from pathlib import Path


def builds(path):
    """Returns the builds of each target, except for those of test executables. A build is its features and its files."""
    found = defaultdict(set)
    for message in map(json.loads, Path(path).read_text().splitlines()):
        if message["reason"] == "compiler-artifact" and not message["profile"]["test"]:
            target = message["package_id"], message["target"]["name"]
            # Cargo links what a command was asked for into the profile's directory, under a name without the hash.
            hashed = frozenset(file.with_suffix("") for file in map(Path, message["filenames"]) if file.parent.name != "debug")
            found[target].add((tuple(message["features"]), hashed))
    return found


def main():
    demo, tests = (builds(path) for path in sys.argv[1:])
    shared = demo.keys() & tests.keys()
    if not shared:
        sys.exit("error: cargo has listed no library for both commands")
    again = sorted(target for target in shared if demo[target] != tests[target])
    for target in again:
        features = [sorted(list(features) for features, _ in command[target]) for command in (demo, tests)]
        cause = "a dependency differs" if features[0] == features[1] else f"features {features[0]} and {features[1]}"
        print(f"{target[1]} is compiled twice: {cause}", file=sys.stderr)
    if again:
        sys.exit("error: turn on the features that the tests need in [workspace.dependencies] too")
    print(f"the tests reuse all {len(shared)} libraries, build scripts and binaries of the demo")


main()
