#!/usr/bin/env python3
"""Compares the ingest rate of two builds in alternating runs, and measures the cost of routes and errors.

    tests/benches/builds.py --before OTHER_BINARY [--events 5M] [--times live,day,old] [--formats ndjson,binary] [--rounds 3]

Takes the binary from HOURMARK_BINARY, which is also the client in all runs. Each run starts three nodes and sends the events of 1,000
apps. The rate counts until queries include every event. The goals: events with three fields reach 0.95 of the rate of the other build,
and events with all fields (20 routes per app) reach 0.5 of the rate of three fields.

--times  live: the last minute. day: the last 24 hours, an import that creates minutes. old: 24 hours beyond the minute retention.
"""

import argparse
import functools
import itertools
import tempfile

import side_by_side
from history import memory_mib
from side_by_side import TIMES, Results, aggregated, bench, count, cpu, harness


def run(options: argparse.Namespace, binary: str, flags: list[str]) -> dict:
    harness.BINARY = binary
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory) as cluster:
        if binary != options.before:
            cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        report = bench(options.binary, "--server", ",".join(cluster.urls), "--events", options.events, *flags)
        # Of the nodes alone, including the warm-up and the verification.
        cpu_us = sum(cpu(node.process.pid) for node in cluster.nodes) * 1e6 / (report["events"] + report["warm_up_events"])
        return aggregated(report) | {"cpu_us": cpu_us, "node_mib_max": memory_mib(cluster)}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=24600)
    parser.set_defaults(binary=harness.BINARY)
    parser.add_argument("--before", required=True, help="the build to compare with")
    parser.add_argument("--events", type=count, default="5M")
    parser.add_argument("--times", default="live,day,old")
    parser.add_argument("--formats", default="ndjson,binary")
    options = parser.parse_args()
    if not set(options.times.split(",")) <= set(TIMES):
        parser.error(f"--times takes {', '.join(TIMES)}")
    results = Results(options)
    for times, body_format in itertools.product(options.times.split(","), options.formats.split(",")):
        case = f"{times} {body_format}"
        flags = [*TIMES[times], "--format", body_format]
        before, three, every = (f"{case}, {name}" for name in ("before", "three fields", "all fields"))
        results.turns(
            {
                before: functools.partial(run, options, options.before, flags),
                three: functools.partial(run, options, options.binary, flags),
                every: functools.partial(run, options, options.binary, [*flags, "--routes", "20"]),
            }
        )
        results.ratio_goal("three fields", three, before, "events_per_s", 0.95)
        results.ratio_goal("all fields", every, three, "events_per_s", 0.5)
    results.finish()


if __name__ == "__main__":
    main()
