#!/usr/bin/env python3
"""Kills three real nodes while they write segments, and damages their segment files. Takes a few minutes.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/segment_kills.py [--kills 30] [--damages 6] [--seed N]

kills:   Under a load with routes, errors, minutes and late events, nodes get SIGKILL when a file appears in `segments` (a flush or a
         compaction), when a file disappears (the end of a compaction), or at a random moment. Sometimes all nodes are killed together.
         No node may exit by itself: a kill must not look like damage, which the other nodes would repair unnoticed.
damages: A segment file of a stopped node gets a flipped bit, is truncated, or is deleted. Local queries on that node may fail, and the
         node may exit, but no response may be wrong. In the end, the damaged file must be gone and the responses complete.

After each part, every count, error count and sum by route and minute must equal an independent computation, on the leaders and on each
replica, and `hourmark verify` must pass. A failed run keeps the data and logs. The seed repeats the choices, but not the timing.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import random
import shutil
import signal
import subprocess
import time

from support import harness, route_oracle
from support.harness import say
from support.route_oracle import HANG_GUARD_SECONDS

NODE_FLAGS = ["--checkpoint-interval", "100ms", "--write-out-interval", "300ms"]
MOMENTS = ("random", "created", "created", "removed", "created")
DAMAGES = ("flip", "truncate", "delete")
# After this time without the awaited change of the files, the node is killed anyway.
WATCH_SECONDS = 10
# Writing and syncing a small file takes milliseconds.
POLL_SECONDS = 0.0005
# Each damage needs one restart. The rest is room for a node that finds the damage again before it has rebuilt the partition.
EXITS_MAX = 3


def file_names(node: harness.Node) -> set[str]:
    """Returns all names in the node's `segments` directory, including those of unfinished files."""
    try:
        return set(os.listdir(pathlib.Path(node.data_dir, "segments")))
    except FileNotFoundError:
        return set()


def segments(node: harness.Node) -> list[pathlib.Path]:
    return sorted(pathlib.Path(node.data_dir, "segments").glob("*.segment"))


def assert_running(cluster: harness.Cluster) -> None:
    for node in cluster.nodes:
        assert node.process.poll() is None, f"node {node.number} exited with {node.process.returncode}; see {node.log.name}"


def wait_ready(cluster: harness.Cluster) -> None:
    deadline = time.monotonic() + HANG_GUARD_SECONDS
    while any(harness.get(url + "/readyz")[0] != 200 for url in cluster.urls):
        assert_running(cluster)
        assert time.monotonic() < deadline, "timed out waiting for the nodes to be ready"
        time.sleep(0.1)


def wait_for_moment(node: harness.Node, moment: str, draw: random.Random) -> str:
    """Returns the moment that has come, which is `random` if the files did not change."""
    if moment == "random":
        time.sleep(draw.uniform(0, 3))
        return moment
    # A compaction follows several flushes, so the first new file would rarely be one.
    remaining = draw.randint(1, 12) if moment == "created" else 1
    delay_seconds = draw.choice((0, draw.uniform(0, 0.005)))
    deadline = time.monotonic() + WATCH_SECONDS
    known = file_names(node)
    while time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
        current = file_names(node)
        remaining -= len(current - known) if moment == "created" else sum(name.endswith(".segment") for name in known - current)
        if remaining <= 0:
            time.sleep(delay_seconds)
            return moment
        known = current
    return "random"


def check_all(cluster: harness.Cluster, load: route_oracle.Load) -> None:
    wait_ready(cluster)
    load.check(cluster.urls[0])
    for url in cluster.urls:
        load.check(url, "local")
    cluster.digests_agree()
    verify = [harness.BINARY, "verify", "--timeout", "120s", "--server", cluster.urls[0]]
    subprocess.run(verify, check=True, stdout=subprocess.DEVNULL)
    assert_running(cluster)


def run_kills(cluster: harness.Cluster, load: route_oracle.Load, draw: random.Random, kills: int) -> None:
    moments: collections.Counter[str] = collections.Counter()
    with load:
        for number in range(kills):
            node = draw.choice(cluster.nodes)
            moments[wait_for_moment(node, MOMENTS[number % len(MOMENTS)], draw)] += 1
            others = [other for other in cluster.nodes if other is not node] if draw.random() < 0.2 else []
            for victim in [node, *others]:
                victim.process.kill()
            for victim in [node, *others]:
                assert victim.process.wait() == -signal.SIGKILL, f"node {victim.number} had exited by itself; see {victim.log.name}"
                victim.start()
            wait_ready(cluster)
    check_all(cluster, load)
    say(f"ok: {load.events} events in {len(load.minutes)} minutes are exact after {load.retries} retries and kills at {dict(moments)}")
    if not all(segments(node) for node in cluster.nodes):
        raise SystemExit(f"a node has no segment files: check that {harness.BINARY} writes segments")
    if kills > 1 and not moments["created"]:
        raise SystemExit("no kill came while a segment file was being created")


def damage_file(file: pathlib.Path, damage: str, draw: random.Random) -> bytes | None:
    """Returns the file's new contents, or None if it was deleted."""
    contents = bytearray(file.read_bytes())
    position = draw.randrange(len(contents))
    say(f"{damage} {file}" + ("" if damage == "delete" else f" at byte {position} of {len(contents)}"))
    if damage == "delete":
        file.unlink()
        return None
    if damage == "flip":
        contents[position] ^= 1 << draw.randrange(8)
    else:
        del contents[position:]
    file.write_bytes(contents)
    return bytes(contents)


def has_contents(file: pathlib.Path, contents: bytes | None) -> bool:
    try:
        return file.read_bytes() == contents
    except FileNotFoundError:
        return False


def answers_completely(node: harness.Node, load: route_oracle.Load) -> bool:
    """Asserts that no local response of the node is wrong. Returns whether all queries succeeded."""
    answered = 0
    for step, grouping in route_oracle.VIEWS:
        with contextlib.suppress(route_oracle.Unavailable):
            difference = load.difference(node.url, step, grouping, "local")
            assert not difference, f"a damaged node served wrong numbers: {difference}"
            answered += 1
    return answered == len(route_oracle.VIEWS)


def run_damage(cluster: harness.Cluster, load: route_oracle.Load, draw: random.Random, damage: str) -> None:
    # New events give a node that was rebuilt from one snapshot several segments again.
    with load:
        time.sleep(1)
    cluster.digests_agree()
    node = draw.choice(cluster.nodes)
    assert node.kill(signal.SIGTERM) == 0, f"node {node.number} did not shut down cleanly; see {node.log.name}"
    file = draw.choice(segments(node))
    contents = damage_file(file, damage, draw)
    node.start()
    exits = 0
    deadline = time.monotonic() + HANG_GUARD_SECONDS
    while not answers_completely(node, load) or has_contents(file, contents) or node.process.poll() is not None:
        assert time.monotonic() < deadline, f"node {node.number} did not replace {file} and recover; see {node.log.name}"
        if node.process.poll() is not None:
            exits += 1
            assert exits <= EXITS_MAX, f"node {node.number} exits at every start; see {node.log.name}"
            node.start()
        time.sleep(0.02)
    check_all(cluster, load)
    say(f"ok: node {node.number} served no wrong number, and recovered after {exits} exits")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=30)
    parser.add_argument("--damages", type=int, default=6, help="damaged files; the three kinds take turns")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--base-port", type=int, default=24600)
    options = parser.parse_args()
    if options.kills < 1:
        parser.error("--kills must be at least 1")
    say(f"repeat with: tests/acceptance/segment_kills.py --kills {options.kills} --damages {options.damages} --seed {options.seed}")
    draw = random.Random(options.seed)
    cluster = harness.Cluster(3, options.base_port, extra=NODE_FLAGS)
    # Unlike `with`, this also stops the nodes if they never become ready.
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        cluster.__enter__().wait_highest_level()
        load = route_oracle.Load(cluster.urls, options.seed)
        run_kills(cluster, load, draw, options.kills)
        for number in range(options.damages):
            run_damage(cluster, load, draw, DAMAGES[number % len(DAMAGES)])
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
