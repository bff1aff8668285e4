#!/usr/bin/env python3
"""Measures what sets of labels cost: the import, the disk space, and queries of one label or none.

    tests/benches/label_sets.py [--against OLD_BINARY] [--shapes pods,ids] [--events 2M] [--rounds 3]

One busy app has 20 routes and one deploy in the six hours before the last midnight. Its events have a version, a region and these labels:

  small    12 instances, each in one region
  pods     500 instances
  ids      12 instances, and a label with a new value for each request
  sets-N   N / 4 instances, and four tiers that are independent of them. This shows what a limit of N sets costs.

All times are CPU times of one node. Queries run after a restart, so they read only files.

Needs `pip install duckdb`.
"""

import argparse
import functools
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.request

from support import harness, side_by_side

HOURS = 6
END = int(time.time()) // 86400 * 86400
QUERIES = {
    "app": "series?step=1m",
    "routes": "top?group_by=route",
    "names": "labels?",
    "version": "top?group_by=version",
    "regions": "top?group_by=region",
    "region_1m": "series?step=1m&label=region:eu",
    "instances": "top?group_by=instance",
    "instance_1m": "series?step=1m&label=instance:pod-3",
    "export": "export?step=hour&group_by=instance",
}
# A query is repeated at least this often and for this long. Its fastest run counts, which has the least of the node's other work.
QUERY_RUNS_MIN = 5
QUERY_SECONDS = 0.3


def generate(path: pathlib.Path, shape: str, events: int) -> list[str]:
    """Writes the events of a shape, and returns the names of their labels."""
    pods = {"small": 12, "pods": 500, "ids": 12}.get(shape) or int(shape.removeprefix("sets-")) // 4
    labels = {"instance": "'pod-' || pod", "region": "['eu', 'us', 'ap'][1 + pod % 3]", "version": f"'1.' || i * 2 // {events}"}
    labels |= {"id": "md5(i::VARCHAR)"} if shape == "ids" else {}
    labels |= {"tier": "'tier-' || hash(8 * i + 2) % 4"} if shape.startswith("sets-") else {}
    columns = ", ".join(f"{value} AS {name}" for name, value in labels.items())
    side_by_side.module("duckdb", "pip install duckdb").execute(f"""COPY (
        SELECT 'shop' AS app_id, {END - HOURS * 3600} + i * {HOURS * 3600} // {events} AS timestamp,
               '/r' || hash(8 * i + 3) % 20 || 'x' AS route,
               round(exp(2 + (hash(8 * i + 4) % 20000 + hash(8 * i + 5) % 20000) / 10000), 3) AS response_time_ms,
               if(hash(8 * i + 6) % 100 = 0, 500, 200) AS status, {columns}
        FROM (SELECT i, (hash(8 * i + 1) % {pods})::INTEGER AS pod FROM range({events}) numbers(i)) ORDER BY i) TO '{path}'""")
    return list(labels)


def cpu_seconds(node: harness.Node) -> float:
    """Returns the CPU time of a node, to the nanosecond."""
    # This is how Linux numbers the CPU clock of a process.
    return time.clock_gettime((~node.process.pid << 3) | 2)


def query_ms(node: harness.Node, query: str) -> float:
    start, end = (time.strftime("%Y-%m-%dT%H", time.gmtime(seconds)) for seconds in (END - HOURS * 3600, END))
    times: list[float] = []
    while len(times) < QUERY_RUNS_MIN or sum(times) < QUERY_SECONDS:
        before = cpu_seconds(node)
        with urllib.request.urlopen(f"{node.url}/v1/{query}&app_id=shop&from={start}&to={end}") as response:
            response.read()
        times.append(cpu_seconds(node) - before)
    return min(times) * 1000


def measure(path: pathlib.Path, labels: list[str], options: argparse.Namespace) -> side_by_side.Figures:
    with harness.Cluster(1, options.base_port, extra=[*harness.PATIENT, "--partitions", "1", "--checkpoint-interval", "2s"]) as cluster:
        cluster.wait_highest_level()
        node = cluster.nodes[0]
        before = cpu_seconds(node)
        flags = [f"--label={name}={name}" for name in labels]
        subprocess.run([options.binary, "send", path, *flags, "--server", node.url], check=True, capture_output=True)
        cluster.digests_agree(harness.GUARD_SECONDS)
        figures = {"import_s": cpu_seconds(node) - before}
        node.kill(signal.SIGTERM)
        files = pathlib.Path(node.data_dir, "segments").iterdir()
        figures["segments_kb"] = sum(file.stat().st_size for file in files) / 1000
        node.start()
        cluster.wait_whole()
        figures |= {f"{name}_ms": query_ms(node, query) for name, query in QUERIES.items()}
    shutil.rmtree(cluster.directory)
    return figures


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=26550)
    side_by_side.add_comparison(parser)
    parser.add_argument("--shapes", default="small,pods,ids", help="the apps to measure")
    parser.add_argument("--events", type=side_by_side.count, default=2_000_000)
    options = parser.parse_args()
    results = side_by_side.Results(options)
    for shape in options.shapes.split(","):
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory, "events.csv")
            runs = side_by_side.builds(shape, functools.partial(measure, path, generate(path, shape, options.events)), options)
            results.turns(runs)
            results.check_regressions(runs, ["import_s", "segments_kb", *(f"{name}_ms" for name in QUERIES)])
    results.finish()


if __name__ == "__main__":
    main()
