#!/usr/bin/env python3
"""Measures the bytes that a node writes when one hour of a long history expires.

    tests/benches/retention.py [--hours 720] [--row-events 100] [--seconds 150]

Needs `pip install crc32c`, and takes the binary from HOURMARK_BINARY. Loads the history of `history.py` and sets a retention. Instead of
waiting for the next hour, it then shortens the retention by an hour, which gives the partitions the same command.
"""
import argparse
import json
import pathlib
import re
import tempfile
import time
import urllib.request

from history import APPS, FIRST_HOUR, History
from side_by_side import harness


def written_bytes(node: harness.Node) -> int:
    match = re.search(r"^write_bytes: (\d+)", pathlib.Path(f"/proc/{node.process.pid}/io").read_text(), re.MULTILINE)
    assert match
    return int(match[1])


def set_retention(node: harness.Node, hours: int) -> int:
    """Returns the number of rollups that expire."""
    body = json.dumps({"retention": f"{hours}h", "retention_by_prefix": {}}).encode()
    request = urllib.request.Request(node.url + "/v1/settings", body, {"Content-Type": "application/json"}, method="PUT")
    with urllib.request.urlopen(request) as response:
        return int(json.load(response)["expired"]["hours"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--hours", type=int, default=720)
    parser.add_argument("--row-events", type=int, default=100)
    parser.add_argument("--seconds", type=int, default=150, help="length of each phase; must exceed the pause before a scrub")
    parser.add_argument("--base-port", type=int, default=24600)
    arguments = parser.parse_args()
    history = History(arguments.hours * len(APPS), arguments.row_events)
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, arguments.base_port, directory) as cluster:
        node = cluster.nodes[0]
        history.send(cluster.urls)
        cluster.digests_agree()
        retention = int(time.time() // 3600) - FIRST_HOUR - 2
        assert set_retention(node, retention) > 0
        time.sleep(arguments.seconds)

        start = written_bytes(node)
        time.sleep(arguments.seconds)
        idle = written_bytes(node) - start

        start = written_bytes(node)
        assert set_retention(node, retention - 1) == len(APPS), "exactly one hour expires"
        time.sleep(arguments.seconds)
        expiry = written_bytes(node) - start

        history.summary(node.url, 0, range(5, arguments.hours))
        store = sum(path.stat().st_size for path in pathlib.Path(node.data_dir, "rollups").rglob("*") if path.is_file())
        print(f"store {store / 1e6:.0f} MB; written when idle {idle / 1e6:.1f} MB; written to expire one hour {expiry / 1e6:.1f} MB")


if __name__ == "__main__":
    main()
