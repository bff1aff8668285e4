#!/usr/bin/env python3
"""Makes the data directories of a stopped cluster of three nodes, for `tests/e2e/upgrade/clusters.rs`, with the release's responses.

    HOURMARK_BINARY=RELEASE tests/data/golden/cluster_directories.py | zstd -19 --long > tests/data/golden/data-VERSION-cluster.tar.zst

Works with every release. Each partition has events in three places: flushed to the store (`request-0.ndjson`), in checkpoints that are only
in the log (`request-1.ndjson`), and in the log without a checkpoint (`request-2.ndjson`). All come from the producer `golden`. The first
request was sent twice, so the log also has a duplicate. 0.1.0 ignores the routes, statuses and labels of the events.

No response covers the hour of `LAST_HOUR`, so a test can add events to that hour.
"""

import contextlib
import json
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator

from data_directory import FIRST_MS, HOUR_MS
from routes_directory import harness, ndjson, query_all

# The directories remember these ports, and upgraded nodes try them. So no test may listen on them.
BASE_PORT = 23700
LAST_HOUR = 48
APPS = [f"app-{number}" for number in range(14)]
PENDING_APPS = [f"pending-{number}" for number in range(12)]
RANGE = "from=2026-01-01&to=2026-01-03"


def events(sequence: int, apps: list[str]) -> str:
    """Returns hours with few and with many events. A last event of each app seals them, so that no response depends on the clock."""
    draw = random.Random(sequence)
    hours = [(app, hour) for app in apps for hour in range(2 * sequence, 2 * sequence + 3) for _ in range(draw.choice((1, 3, 70)))]
    return ndjson(
        [
            {
                "app_id": app,
                "timestamp": FIRST_MS + hour * HOUR_MS,
                "response_time_ms": draw.randrange(1, 900) / 4,
                "route": draw.choice(("/cart/7", "/pay")),
                "status": draw.choice((200, 200, 500)),
                "labels": {"version": f"1.{sequence}"},
            }
            for app, hour in hours + [(app, LAST_HOUR) for app in apps]
        ]
    )


def send(url: str, sequence: int, body: str) -> dict:
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": "golden", "Hourmark-Sequence": str(sequence)}
    with urllib.request.urlopen(urllib.request.Request(f"{url}/v1/events", body.encode(), headers)) as response:
        return json.load(response)


@contextlib.contextmanager
def running(directory: str, end: signal.Signals, checkpoint_interval: str = "2s") -> Iterator[harness.Cluster]:
    """Runs the nodes, which flush only when they shut down, and ends them with a signal."""
    flags = ["--partitions", "3", "--write-out-interval", "1h", "--checkpoint-interval", checkpoint_interval]
    with harness.Cluster(3, BASE_PORT, directory, flags) as cluster:
        cluster.wait_highest_level()
        cluster.result("/v1/apps")
        yield cluster
        for node in cluster.nodes:
            node.process.send_signal(end)
        for node in cluster.nodes:
            node.process.wait()


def query_paths(level: int) -> Iterator[str]:
    yield "/v1/apps"
    for app in APPS:
        yield f"/v1/apps/{app}/hours?{RANGE}"
    # The revision of an hour changes with its first checkpoint, and a summary has no revision.
    for app in APPS + PENDING_APPS:
        yield f"/v1/apps/{app}/summary?{RANGE}"
        if level >= harness.LEVEL_LABELS:
            yield from (f"/v1/top?app_id={app}&{RANGE}&group_by={group}" for group in ("route", "version"))


def main() -> None:
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    bodies = [events(0, APPS), events(1, APPS), events(2, PENDING_APPS)]
    with tempfile.TemporaryDirectory() as name:
        with running(name, signal.SIGTERM) as cluster:
            assert send(cluster.urls[0], 0, bodies[0])["rejected"] == 0
            digests = cluster.digests_agree()
            assert all(partition["counted"] for partition in digests), digests
        with running(name, signal.SIGKILL) as cluster:
            assert send(cluster.urls[1], 1, bodies[1])["rejected"] == 0
            cluster.digests_agree()
        with running(name, signal.SIGKILL, checkpoint_interval="1m") as cluster:
            assert send(cluster.urls[2], 2, bodies[2])["rejected"] == 0
            assert send(cluster.urls[2], 0, bodies[0])["accepted"] == 0
            responses = query_all(cluster, query_paths(cluster.wait_highest_level()))
            partitions = cluster.result("/v1/cluster")["partitions"]
            assert all(partition["lag_events"] for partition in partitions), partitions
        files = {f"request-{sequence}.ndjson": body for sequence, body in enumerate(bodies)} | {"answers.json": json.dumps(responses)}
        for file, text in files.items():
            pathlib.Path(name, file).write_text(text)
        nodes = [f"node-{node.number}" for node in cluster.nodes]
        for node, directory in zip(cluster.nodes, nodes, strict=True):
            pathlib.Path(node.data_dir).rename(pathlib.Path(name, directory))
        # `next.tmp` is an empty log file that a node prepares in advance. Without it, the tests unpack half as much.
        subprocess.run(["tar", "-cC", name, "--numeric-owner", "--exclude=next.tmp", *nodes, *files], check=True)


if __name__ == "__main__":
    main()
