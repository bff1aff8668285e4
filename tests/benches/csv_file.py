#!/usr/bin/env python3
"""Side by side: DuckDB reads and aggregates a CSV file; `hourmark send` takes the same file to a node, fsynced.

    tests/benches/csv_file.py [--events 10M] [--nodes 1] [--rounds 3] [--binary target/dist/hourmark]
    tests/benches/csv_file.py --gigabytes 10

Needs `pip install duckdb`. DuckDB gives count, average, minimum, maximum and the median per app and hour, with `read_csv` on all cores.
Hourmark's time goes from the start of `send` to an answer that has every event. Both must count all rows. CPU is user and system of
all processes; on a machine that does other work it says more than the wall clock.

--gigabytes compares nothing: it pipes so much CSV to `send`, and shows the most memory that `send` has had after each tenth.
"""
import argparse
import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time

import side_by_side
from side_by_side import Results, count, cpu, harness

DUCKDB = """
import duckdb, json, sys, time
connection = duckdb.connect()
connection.execute("SET enable_progress_bar = false")
begun, used = time.monotonic(), time.process_time()
rows = connection.execute(sys.argv[1]).fetchall()
print(json.dumps([time.monotonic() - begun, time.process_time() - used, sum(row[0] for row in rows)]))
"""
WRITE = """
    COPY (SELECT printf('app-%04d', floor(pow(1000, random()))::INT) AS app_id,
                 strftime(TIMESTAMP '2026-03-01' + to_milliseconds(range), '%Y-%m-%dT%H:%M:%S.%gZ') AS timestamp,
                 round(exp(random() * 6), 2) AS response_time_ms FROM range({events})) TO '{path}'
"""
READ = """
    SELECT count(*), app_id, epoch_ms(timestamp) // 3600000, avg(response_time_ms), min(response_time_ms), max(response_time_ms),
           median(response_time_ms) FROM read_csv('{path}') GROUP BY ALL
"""


def duckdb(statement: str, directory: str) -> tuple[float, float, int]:
    # In another folder: this one has a file with the name of the module.
    ran = subprocess.run([sys.executable, "-c", DUCKDB, statement], check=True, stdout=subprocess.PIPE, cwd=directory)
    return tuple(json.loads(ran.stdout))


def figures(events: int, seconds: float, cpu_seconds: float, counted: int) -> dict[str, float]:
    assert counted == events, f"{counted} of {events}"
    return {"events_per_s": events / seconds, "cpu_us": cpu_seconds / events * 1e6}


def total(cluster: harness.Cluster) -> int:
    return sum(partition["counted"] for partition in cluster.digests_agree())


def hourmark(options: argparse.Namespace, path: str) -> tuple[float, float, int]:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory) as cluster:
        def used() -> float:
            return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + sum(cpu(node.process.pid) for node in cluster.nodes)

        begun, before = time.monotonic(), used()
        subprocess.run([harness.BINARY, "send", "--server", ",".join(cluster.urls), path], check=True, capture_output=True)
        cluster.ask("/v1/apps?limit=1")
        return time.monotonic() - begun, used() - before, total(cluster)


def pipe(options: argparse.Namespace) -> None:
    row = '{},{},"Search, {}",200,OK,Users 1-1,text,true,,2048,230,1,1,https://shop.example/search?q=shoes,79,0,0\n'
    header = "timeStamp,elapsed,label,responseCode,responseMessage,threadName,dataType,success,failureMessage,bytes,sentBytes," \
             "grpThreads,allThreads,URL,Latency,IdleTime,Connect\n"
    block = "".join(row.format(1772359200000 + number, number % 997, number % 100) for number in range(10_000)).encode()
    blocks = -(-options.gigabytes * 10**8 // len(block))
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, options.base_port, directory) as cluster:
        with subprocess.Popen([harness.BINARY, "send", "--server", cluster.urls[0]], stdin=subprocess.PIPE) as send:
            assert send.stdin
            send.stdin.write(header.encode())
            for tenth in range(1, 11):
                for _ in range(blocks):
                    send.stdin.write(block)
                status = pathlib.Path(f"/proc/{send.pid}/status").read_text().split()
                harness.say(f"{tenth * blocks * len(block) / 1e9:.1f} GB: {int(status[status.index('VmHWM:') + 1]) >> 10} MiB")
        assert (send.returncode, total(cluster)) == (0, 10 * blocks * 10_000)


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=24860)
    parser.add_argument("--events", type=count, default="10M")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--gigabytes", type=int)
    options = parser.parse_args()
    harness.BINARY = os.path.abspath(side_by_side.hourmark(options.binary))
    if options.gigabytes:
        return pipe(options)
    side_by_side.module("duckdb", "pip install duckdb")
    results = Results(options)
    with tempfile.TemporaryDirectory() as directory:
        path = f"{directory}/events.csv"
        duckdb(WRITE.format(events=options.events, path=path), directory)
        results.turns({"duckdb": lambda: figures(options.events, *duckdb(READ.format(path=path), directory)),
                       "hourmark": lambda: figures(options.events, *hourmark(options, path))})
    results.ratio_goal("CSV to rollups", "hourmark", "duckdb", "events_per_s", 1)
    return results.finish()


if __name__ == "__main__":
    main()
