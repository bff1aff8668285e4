#!/usr/bin/env python3
"""Measures backing up and restoring a year of 1,000 apps: time, memory, the latency of writes, and the size of the next hour's backup.

    tests/benches/backup.py [--hours 8760] [--row-events 10] [--nodes 3] [--partitions 3] [--target-dir DIR] [--binary FILE]

Needs `pip install crc32c`. Loads the history of `history.py`, and restarts the nodes so that their peak memory excludes the import. One
client sends an event every 10 ms, before and during the backup. Then one more hour is sent and backed up, and that backup is restored into
a new cluster with as many nodes and `--partitions`. Counts and sums of twenty apps are compared with what was sent.
"""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator

import side_by_side
from history import APPS, FIRST_HOUR, HOUR_MS, YEAR_HOURS, History, memory_mib, post, repeating
from side_by_side import Results, harness

# The default of `memory_max`.
MEMORY_MIB_MAX = 512
BASELINE_SECONDS = 15


def command(*arguments: object) -> dict:
    """Runs a command. Returns its report, with its duration and its peak memory, which is at least that of this script."""
    began = time.monotonic()
    with subprocess.Popen([harness.BINARY, *map(str, arguments), "-o", "json"], stdout=subprocess.PIPE) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise SystemExit(f"hourmark {arguments[0]} has failed")
    return json.loads(output) | {"seconds": time.monotonic() - began, "memory_mib": usage.ru_maxrss >> 10}


@contextlib.contextmanager
def writing(url: str, hour: int) -> Iterator[list[float]]:
    """Sends single events for an hour of the history, which keeps them out of the older chunks. Collects their latencies in ms."""
    latencies: list[float] = []
    producer = f"probe-{uuid.uuid4()}"

    def write() -> None:
        event = {"app_id": f"probe-{len(latencies) % 20}", "timestamp": (FIRST_HOUR + hour) * HOUR_MS, "response_time_ms": 1}
        began = time.monotonic()
        post(url, json.dumps(event).encode(), "application/x-ndjson", producer, len(latencies))
        latencies.append((time.monotonic() - began) * 1000)
        time.sleep(0.01)

    with repeating(write):
        yield latencies


def p99(latencies: list[float]) -> float:
    return sorted(latencies)[len(latencies) * 99 // 100]


def restart(cluster: harness.Cluster, history: History) -> None:
    """Restarts the nodes, and waits until they are idle: a node checks all its rows shortly after a start."""
    for node in cluster.nodes:
        node.kill(signal.SIGTERM)
    for node in cluster.nodes:
        node.start()
    history.wait_answered(cluster.urls[0])
    deadline = time.monotonic() + 600
    while time.monotonic() < deadline:
        before = sum(side_by_side.cpu(node.process.pid) for node in cluster.nodes)
        time.sleep(BASELINE_SECONDS)
        used = sum(side_by_side.cpu(node.process.pid) for node in cluster.nodes) - before
        if used < 0.05 * BASELINE_SECONDS * len(cluster.nodes):
            return
    raise SystemExit("the nodes did not become idle")


def back_up(cluster: harness.Cluster, history: History, target: str) -> dict:
    url = cluster.urls[0]
    with writing(url, history.hours - 1) as before:
        time.sleep(BASELINE_SECONDS)
    with writing(url, history.hours - 1) as during:
        first = command("backup", target, "--server", url)
    post(url, history.batch(history.hours), "application/vnd.hourmark.batch", "history", history.hours)
    second = command("backup", target, "--server", url)
    return {
        "backup_s": first["seconds"],
        "backup_mb": first["bytes_written"] / 1e6,
        "backup_command_mib": first["memory_mib"],
        "backup_node_mib": memory_mib(cluster),
        "p99_before_ms": p99(before),
        "p99_during_ms": p99(during),
        "p99_ratio": p99(during) / p99(before),
        "next_hour_s": second["seconds"],
        "next_hour_mb": second["bytes_written"] / 1e6,
        "next_hour_percent": 100 * second["bytes_written"] / first["bytes_written"],
    }


def restore(cluster: harness.Cluster, history: History, target: str) -> dict:
    report = command("restore", target, "--server", cluster.urls[0])
    numbers = {"restore_s": report["seconds"], "restore_command_mib": report["memory_mib"], "restore_node_mib": memory_mib(cluster)}
    for app in range(25, len(APPS), 50):
        history.summary(cluster.urls[0], app, range(history.hours + 1))
    command("verify", "--timeout", "120s", "--server", cluster.urls[0])
    return numbers


@contextlib.contextmanager
def new_cluster(options: argparse.Namespace, *flags: str) -> Iterator[harness.Cluster]:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory, flags) as cluster:
        cluster.wait_level(harness.LEVEL_BACKUPS)
        yield cluster


def run(options: argparse.Namespace, history: History) -> dict:
    with tempfile.TemporaryDirectory(dir=options.target_dir) as target:
        with new_cluster(options) as original:
            history.send(original.urls)
            original.digests_agree(600)
            restart(original, history)
            numbers = back_up(original, history, target)
        numbers["verify_s"] = command("verify", target)["seconds"]
        with new_cluster(options, "--partitions", str(options.partitions)) as restored:
            return numbers | restore(restored, history, target)


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25800, rounds=1)
    parser.add_argument("--hours", type=int, default=YEAR_HOURS)
    parser.add_argument("--row-events", type=int, default=10, choices=range(2, 501), metavar="2..500")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--partitions", type=int, default=3, help="of the restored cluster")
    parser.add_argument("--target-dir", type=pathlib.Path, help="where the backup is written [default: the temporary directory]")
    options = parser.parse_args()
    harness.BINARY = side_by_side.hourmark(options.binary)
    results, history = Results(options), History(options.hours * len(APPS), options.row_events)
    results.turns({"hourmark": lambda: run(options, history)})
    goals = {"backup_s": 30, "restore_s": 60, "p99_ratio": 2, "next_hour_percent": 2}
    goals |= {f"{stage}_{process}_mib": MEMORY_MIB_MAX for stage in ("backup", "restore") for process in ("node", "command")}
    for measure, bound in goals.items():
        results.goal(measure, results.median("hourmark", measure), bound, is_at_least=False)
    results.finish()


if __name__ == "__main__":
    main()
