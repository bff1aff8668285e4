#!/usr/bin/env python3
"""Compares a cluster with a single process without network and log, to see what HTTP, replication and storage cost.

    tests/benches/limit.py [--events 10M] [--rounds 3] [--binary target/dist/hourmark]

Needs only the binary. `hourmark bench local` parses, routes, encodes, decodes and aggregates the same NDJSON from memory with the product's
own code, with a thread for each core. The cluster of three nodes does the same, and also receives it over HTTP, replicates it three
times, fsyncs it and answers, on the same cores as the client. The cluster gets a warm-up, which the single process hardly needs.
The single process aggregates only hours, so the cluster gets events that are too old for minutes.
"""
import json
import subprocess

import side_by_side
from side_by_side import TIMES, Results, bench, count, ingest


def local(options):
    run = subprocess.run([options.binary, "bench", "local", "--events", str(options.events), "-o", "json"], check=True,
                         stdout=subprocess.PIPE, text=True)
    report = json.loads(run.stdout)
    return {"events": report["events"], "events_per_s": report["events_per_second"], "cpu_us": report["cpu_us_per_event"]}


def main():
    parser = side_by_side.parser(__doc__, base_port=24940)
    parser.add_argument("--events", type=count, default="10M")
    options = parser.parse_args()
    side_by_side.hourmark(options.binary)
    results = Results(options)
    flags = ["--spawn", 3, "--base-port", options.base_port, "--events", options.events, *TIMES["old"]]
    results.turns({"in one process": lambda: local(options), "cluster": lambda: ingest(bench(options.binary, *flags))})
    results.ratio_goal("replicated and fsynced against neither", "cluster", "in one process", "events_per_s", 0.5)
    results.finish()


if __name__ == "__main__":
    main()
