#!/usr/bin/env python3
"""Adds a replica over a narrow link, while several GiB of log arrive. Needs `ss`, and 20 GB of temporary space.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/catch_up.py

The snapshot has retained events, which expire on the leader during the transfer. One snapshot must be enough.
"""
import json
import pathlib
import random
import string
import subprocess
import tempfile
import time
import urllib.request

from relay import Relays
from support import harness
from support.harness import say
from support.waiting import wait_until

LOG_BYTES = 3 << 30
REQUEST_EVENTS = 900
RUN_REQUESTS = 1000
LINK_BYTES_PER_SECOND = 256 << 10


def hourmark(node: harness.Node, words: str) -> str:
    return subprocess.run([harness.BINARY, *words.split(), "--server", node.url], check=True, stdout=subprocess.PIPE, text=True).stdout


def make_body() -> bytes:
    """Long and distinct routes make much log from few events, so that the run needs little CPU time."""
    draw = random.Random(1)
    routes = ("".join("/" + "".join(draw.choices(string.ascii_lowercase, k=14)) for _ in range(16)) for _ in range(REQUEST_EVENTS))
    event = {"app_id": "shop", "timestamp": int(time.time() * 1000), "response_time_ms": 20, "status": 200}
    return "\n".join(json.dumps(event | {"route": route}) for route in routes).encode()


def send(node: harness.Node) -> int:
    request = urllib.request.Request(f"{node.url}/v1/events", make_body(), {"Content-Type": "application/x-ndjson"})
    return sum(json.load(urllib.request.urlopen(request, timeout=120))["accepted"] for _ in range(RUN_REQUESTS))


def run(cluster: harness.Cluster, relays: Relays, new: harness.Node) -> None:
    leader = cluster.nodes[0]

    def log_bytes() -> int:
        return sum(file.stat().st_size for file in pathlib.Path(leader.data_dir, "log").iterdir())

    def is_purged() -> bool:
        with urllib.request.urlopen(f"{leader.url}/metrics") as metrics:
            return int(metrics.read().partition(b"\nhourmark_log_bytes ")[2].split()[0]) < 256 << 20

    def is_sending() -> bool:
        return "of a snapshot" in hourmark(leader, "status -o table")

    hourmark(leader, "settings --event-retention 1d --event-disk-max 512MiB")
    sent = sum(send(leader) for _ in range(3))
    wait_until("a purged log", is_purged, seconds=600, pause_seconds=1)
    relays.bytes_per_second = LINK_BYTES_PER_SECOND
    cluster.nodes.append(new)
    new.start()
    wait_until("the snapshot", is_sending, seconds=600, pause_seconds=1)

    before = log_bytes()
    while log_bytes() < before + LOG_BYTES:
        sent += send(leader)
        say(f"the log has grown by {(log_bytes() - before) >> 20} MiB")
        assert is_sending(), "the snapshot ended before enough log was kept"
    assert harness.get(f"{new.url}/startupz")[0] == 503

    relays.bytes_per_second = None
    sent += send(leader)
    wait_until("the new replica", lambda: harness.get(f"{new.url}/startupz")[0] == 200, seconds=600, pause_seconds=1)
    lines = pathlib.Path(leader.log.name).read_text().splitlines()
    snapshots = [line for line in lines if "sending a snapshot" in line and "partition 0" in line]
    assert len(snapshots) == 1, snapshots
    assert cluster.result("/v1/top?by=count&from=-24h")["total"]["count"] == sent
    hourmark(leader, "verify")
    wait_until("a small log", lambda: log_bytes() < LOG_BYTES // 2, seconds=600, pause_seconds=1)
    say(f"one snapshot was enough, and both replicas have all {sent:,} events")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        cluster = harness.Cluster(2, 26900, directory, ["--partitions", "1"])
        relays = Relays(cluster)
        new = cluster.nodes.pop()
        with cluster:
            run(cluster, relays, new)


if __name__ == "__main__":
    main()
