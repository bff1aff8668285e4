#!/usr/bin/env python3
"""Compares the CPU time of twelve partitions with that of three, on three nodes: when idle, and under the load of pods.py.

    tests/benches/partitions.py [--pods 2000] [--seconds 60] [--rounds 3]
"""

import argparse
import asyncio
import functools
import tempfile
import time

import pods
from support import harness, side_by_side
from support.side_by_side import Results, builds

# New nodes prepare their log files, and balance their leaders.
SETTLE_SECONDS = 30
RATIO_GOAL = 1.3


def measure(partitions: int, options: argparse.Namespace) -> dict[str, float]:
    flags = ["--partitions", str(partitions)]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory, flags) as cluster:
        cluster.wait_highest_level()
        time.sleep(SETTLE_SECONDS)
        before = {node.process.pid: side_by_side.cpu(node.process.pid) for node in cluster.nodes}
        time.sleep(options.seconds)
        idle_seconds = sum(side_by_side.cpu(process) - seconds for process, seconds in before.items())
        load = pods.Load(options.pods, options.seconds)
        return {"idle_cores": idle_seconds / options.seconds} | asyncio.run(pods.run_pods(cluster, load))


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25500, rounds=3)
    side_by_side.add_comparison(parser)
    for name, default in {"pods": 2000, "seconds": 60, "nodes": 3}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    pods.allow_many_connections()
    results = Results(options)
    runs = builds("3", functools.partial(measure, 3), options) | builds("12", functools.partial(measure, 12), options)
    results.turns(runs)
    results.check_regressions(runs, ["idle_cores", "cores"])
    for name in "idle_cores", "cores":
        results.report_goal(f"{name} of 12 / 3 partitions", results.ratio("12", "3", name), at_most=RATIO_GOAL)
    results.check_limit("wrong counts, worst run", max(max(results.values(name, "wrong")) for name in runs), 0)
    results.finish()


if __name__ == "__main__":
    main()
