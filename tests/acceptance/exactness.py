#!/usr/bin/env python3
"""Sends a set of events to three real nodes and compares every answer with the exact truth.

    tests/acceptance/exactness.py EVENTS --tools DIR [--kill] [--seed N] [--no-shuffle]

EVENTS: NDJSON, plain or .zst. DIR: contains oracle.py and compare.py (which need numpy). The file is split into shuffled parts, which
`hourmark send` sends to different nodes in parallel, with safe retries. With --kill, a random node is killed (SIGKILL) and started again
every few seconds meanwhile, and also while the questions over all apps are asked again and again. Exit 0: counts, minima and maxima are
exact, averages within 1e-9, quantiles within 1 %, no event is lost or counted twice, and all replicas have equal digests.
"""
import argparse
import io
import json
import os
import random
import subprocess
import sys
import time

import harness
from harness import BINARY, Cluster, Killer, say

PARTS = 6


def lines_of(path):
    if path.endswith(".zst"):
        import zstandard
        stream = zstandard.ZstdDecompressor().stream_reader(open(path, "rb"), read_across_frames=True)
        return list(io.BufferedReader(stream, 1 << 20))
    return list(open(path, "rb"))


def ask_over_all(cluster, killer, days):
    """The answers over all apps. They must stay the same while the killer, if there is one, takes five nodes down."""
    rows, asked = list(harness.answers_over_all(cluster, days)), 1
    if killer:
        killer.start()
        while killer.kills < 5:
            asked += 1
            if list(harness.answers_over_all(cluster, days)) != rows:
                killer.stop()
                raise SystemExit("the answers over all apps have changed")
        killer.stop()
        cluster.wait_whole()
    say(f"the questions over all apps were asked {asked} times")
    return rows


def compare(tools, truth, rows, levels):
    actual = truth + ".actual"
    with open(actual, "w") as file:
        file.writelines(json.dumps(row) + "\n" for row in rows)
    return subprocess.run([sys.executable, os.path.join(tools, "compare.py"), truth, actual, "--alpha", "0.01", "--clamped", "--monotone",
                           "--rank", "lower_upper", "--median", "mid", "--levels", levels]).returncode


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("events")
    parser.add_argument("--tools", required=True)
    parser.add_argument("--kill", action="store_true")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--no-shuffle", action="store_true")
    parser.add_argument("--base-port", type=int, default=24600)
    arguments = parser.parse_args()
    chance = random.Random(arguments.seed)
    lines = lines_of(arguments.events)
    if not arguments.no_shuffle:
        chance.shuffle(lines)
    with Cluster(base_port=arguments.base_port, extra=["--partitions", "3"]) as cluster:
        directory = cluster.directory
        # First, because it fails at once if something is missing that the tools need.
        truth = os.path.join(directory, "truth.jsonl")
        subprocess.run([sys.executable, os.path.join(arguments.tools, "oracle.py"), arguments.events, "-o", truth], check=True)
        killer = Killer(cluster, chance)
        if arguments.kill:
            killer.start()
        begun = time.monotonic()
        senders = []
        for part in range(PARTS):
            path = os.path.join(directory, f"part-{part}.ndjson")
            with open(path, "wb") as file:
                for line in lines[part::PARTS]:
                    file.write(line if line.endswith(b"\n") else line + b"\n")
            urls = cluster.urls[part % 3:] + cluster.urls[:part % 3]
            command = [BINARY, "send", path, "-o", "json", "--timeout", "120"]
            if arguments.kill:
                command += ["--body-bytes", "20000", "--connections", "1"]
            for url in urls:
                command += ["--server", url]
            senders.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        summaries = []
        for sender in senders:
            out, _ = sender.communicate()
            if sender.returncode not in (0, 1):
                raise SystemExit(f"a sender failed with {sender.returncode}: {out!r}")
            summaries.append(json.loads(out))
        took = time.monotonic() - begun
        if arguments.kill:
            killer.stop()
        cluster.wait_whole()
        total = {key: sum(summary[key] for summary in summaries) for key in ("accepted", "duplicate", "rejected")}
        say(f"sent {len(lines)} lines in {took:.1f} s with {killer.kills} kills: {total}")
        rows = list(harness.answers(cluster))
        over_all = ask_over_all(cluster, Killer(cluster, chance) if arguments.kill else None, {row["date"] for row in rows} - {None})
        digests = cluster.digests_agree()
        say(f"all replicas have the same digests: {json.dumps(digests)}")
    codes = compare(arguments.tools, truth, rows, "hour,day,app"), compare(arguments.tools, truth, over_all, "app,all_day,all")
    print(json.dumps({"seconds": took, "kills": killer.kills, **total}))
    sys.exit(max(codes))


main()
