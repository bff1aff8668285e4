#!/usr/bin/env python3
"""Measures an erasure: how long it takes, when the space is back, and what writes and reads feel of it.

    tests/benches/erase.py [--hours 720] [--row-events 100] [--nodes 3]

Needs `pip install crc32c`, and takes the binary from HOURMARK_BINARY. Loads the history of `history.py`, and erases its first 500 apps.
Before and meanwhile one client sends an event of another app and asks for its running hour, again and again.
"""
import argparse
import json
import pathlib
import subprocess
import tempfile
import time
import urllib.request

from history import APPS, History, hour_text, post, repeating
from side_by_side import harness


def probe(url: str, name: str, times: list[tuple[float, float]]) -> None:
    now, app, begun = time.time(), APPS[500 + len(times) % 20], time.monotonic()
    event = {"app_id": app, "timestamp": int(now * 1000), "response_time_ms": 1}
    post(url, json.dumps(event).encode(), "application/x-ndjson", name, len(times))
    acked = time.monotonic()
    assert harness.get(f"{url}/v1/apps/{app}/hours/{hour_text(int(now // 3600))}")[0] == 200
    times.append((acked - begun, time.monotonic() - acked))
    time.sleep(0.01)


def show(name: str, node: harness.Node, times: list[tuple[float, float]]) -> None:
    sizes = subprocess.run(["du", "-sm", "rollups", "segments", "log"], cwd=node.data_dir, capture_output=True, text=True, check=False).stdout
    figures = [f"p99 {took[len(took) * 99 // 100] * 1000:.0f} ms, at most {took[-1] * 1000:.0f}" for took in map(sorted, zip(*times))]
    print(f"{name}: MiB {' '.join(sizes.split())}; {len(times)} writes {figures[0]}; reads {figures[1]}")


def wait_logged(cluster: harness.Cluster, text: str, begun: float) -> None:
    while not all(text in pathlib.Path(node.log.name).read_text().partition("deleted erased rollups")[2] for node in cluster.nodes):
        assert time.monotonic() < begun + 600, text
        time.sleep(0.2)
    print(f"after {time.monotonic() - begun:.0f} s: {text}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, default in (("--hours", 720), ("--row-events", 100), ("--nodes", 3)):
        parser.add_argument(flag, type=int, default=default)
    arguments = parser.parse_args()
    history = History(arguments.hours * len(APPS), arguments.row_events)
    with tempfile.TemporaryDirectory() as name, harness.Cluster(arguments.nodes, directory=name) as cluster:
        node, before, meanwhile = cluster.nodes[0], [], []
        history.send(cluster.urls)
        cluster.digests_agree()
        with repeating(lambda: probe(node.url, "before", before)):
            time.sleep(15)
        show("before", node, before)
        with repeating(lambda: probe(node.url, "meanwhile", meanwhile)):
            begun, body = time.monotonic(), json.dumps({"ranges": [{"app_id": app} for app in APPS[:500]]}).encode()
            with urllib.request.urlopen(urllib.request.Request(node.url + "/v1/erase", body, {"Content-Type": "application/json"})) as got:
                answer = json.load(got)
            print(f"after {time.monotonic() - begun:.1f} s: {answer}")
            assert answer["events"] == 500 * arguments.hours * arguments.row_events
            wait_logged(cluster, "compacted the row store", begun)
            wait_logged(cluster, "erased data has been scrubbed from the store and the log", begun)
        show("meanwhile, and after", node, meanwhile)
        history.summary(node.url, 500, range(arguments.hours))
        cluster.digests_agree()


if __name__ == "__main__":
    main()
