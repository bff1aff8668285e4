#!/usr/bin/env python3
"""Compares the import of a file of history with ClickHouse's AggregatingMergeTree.

    tests/benches/clickhouse.py [--hours 8760] [--rounds 1]

Needs `pip install chdb`, and 10 GB of disk for a year. The file has 1,000 apps with ten events an app and hour on average, as NDJSON.
`hourmark send` takes it to one node, and to three; the time ends when an answer has every event. ClickHouse reads it in this process into
one table with count, sum, minimum, maximum and a DDSketch of 1 % for each app and hour: one copy, not fsynced, its parts not merged.
The events are too old for minutes, so both systems store only hours.
"""
import argparse
import subprocess
import tempfile
import time

import side_by_side
from history import memory_mib, store_mb
from side_by_side import TIMES, Results, harness

TABLE = """CREATE TABLE rollups (app LowCardinality(String), hour DateTime('UTC'), events SimpleAggregateFunction(sum, UInt64),
    total SimpleAggregateFunction(sum, Float64), low SimpleAggregateFunction(min, Float64), high SimpleAggregateFunction(max, Float64),
    sketch AggregateFunction(quantileDD(0.01), Float64)) ENGINE = AggregatingMergeTree ORDER BY (app, hour)"""
# A view aggregates block by block, as ClickHouse is fed in practice. One GROUP BY would hold all sketches in memory.
EVENTS = "CREATE TABLE events (app_id String, timestamp DateTime64(3, 'UTC'), response_time_ms Float64) ENGINE = Null"
VIEW = """CREATE MATERIALIZED VIEW folding TO rollups AS SELECT app_id AS app, toStartOfHour(timestamp) AS hour, count() AS events,
    sum(response_time_ms) AS total, min(response_time_ms) AS low, max(response_time_ms) AS high,
    quantileDDState(0.01)(response_time_ms) AS sketch FROM events GROUP BY app, hour"""


def rate(events: int, counted: int, seconds: float) -> dict:
    if counted != events:
        raise SystemExit(f"{counted} of {events} events are counted")
    return {"seconds": seconds, "events_per_s": events / seconds}


def clickhouse(file: str, events: int) -> dict:
    with tempfile.TemporaryDirectory() as directory, side_by_side.module("chdb.session", "pip install chdb").Session(directory) as session:
        for statement in ("SET date_time_input_format = 'best_effort', max_insert_threads = 2", TABLE, EVENTS, VIEW):
            session.query(statement)
        begun = time.monotonic()
        session.query("INSERT INTO events SELECT * FROM file({file:String}, JSONEachRow)", params={"file": file})
        seconds = time.monotonic() - begun
        return rate(events, int(str(session.query("SELECT sum(events) FROM rollups"))), seconds)


def hourmark(options: argparse.Namespace, nodes: int, file: str, events: int) -> dict:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(nodes, options.base_port, directory) as cluster:
        begun = time.monotonic()
        subprocess.run([options.binary, "send", "--server", ",".join(cluster.urls), file], check=True, capture_output=True)
        cluster.ask("/v1/apps?limit=1")
        seconds = time.monotonic() - begun
        counted = sum(partition["counted"] for partition in cluster.digests_agree())
        return rate(events, counted, seconds) | {"memory_mib": memory_mib(cluster), "disk_mb": store_mb(cluster.nodes[0].data_dir)}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25200, rounds=1)
    parser.add_argument("--hours", type=int, default=8760)
    options = parser.parse_args()
    harness.BINARY = side_by_side.hourmark(options.binary)
    side_by_side.module("chdb", "pip install chdb")
    results, events = Results(options), options.hours * 10_000
    with tempfile.TemporaryDirectory() as directory:
        file = f"{directory}/events.ndjson"
        side_by_side.save(options.binary, file, events, "--hours", options.hours, "--zipf", 0, "--late", 0, *TIMES["old"])
        results.turns({"three nodes": lambda: hourmark(options, 3, file, events), "one node": lambda: hourmark(options, 1, file, events),
                       "clickhouse": lambda: clickhouse(file, events)})
    for ours in ("one node", "three nodes"):
        results.ratio_goal("a file of history", ours, "clickhouse", "events_per_s", 2)
    results.finish()


if __name__ == "__main__":
    main()
