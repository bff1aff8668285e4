#!/usr/bin/env python3
"""Measures the disk space of routes and minutes, and checks that disk use and bytes written level off as minutes expire.

    tests/benches/minutes_disk.py [--only expiry|sizes] [--apps 100] [--hours 48] [--retention-hours 2] [--steps 2] [--events 10M]

Takes the binary from HOURMARK_BINARY. Sizes are those of the store's files; the script counts the rollups itself.

expiry  Needs libfaketime (`apt-get install faketime`) and a dynamically linked binary. The wall clock of one node advances in --steps
        steps per hour, each with its events and a flush; 60 steps match a real node. Every app has 20 routes. Hourly rollups are kept
        twice as long as minutes, so that they do not hide a leak. In the last third of the run, the store may grow a fifth as fast as
        before the first expiry.
sizes   Imports up to --events events for each number of events per rollup: once as old history, which has only hours, and once as the
        last two hours, which have minutes.
"""

import argparse
import glob
import json
import math
import os
import pathlib
import random
import signal
import statistics
import subprocess
import tempfile
import time
from unittest import mock

from support import harness
from support.history import hour_text, post, store_mb
from support.side_by_side import bench, count, skip

ROUTES = 20
# The node flushes once per second.
FLUSH_SECONDS = 1.3
# Enough that sled's segments of 512 KiB do not distort the sizes.
ROLLUPS_MAX = 300_000


class Clock:
    """The wall clock of the processes that start with `environment`. Their monotonic clock is unchanged."""

    def __init__(self, directory: str) -> None:
        libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1") or skip("libfaketime", "apt-get install faketime")
        self.file = pathlib.Path(directory, "clock")
        self.file.write_text("+0\n")
        self.environment = {
            "LD_PRELOAD": libraries[0],
            "FAKETIME_TIMESTAMP_FILE": str(self.file),
            "FAKETIME_CACHE_DURATION": "0",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def advance(self, cluster: harness.Cluster, seconds: int) -> None:
        """Sets the Unix time, and waits until the node reports it."""
        new = self.file.with_suffix(".new")
        new.write_text(f"{math.ceil(seconds - time.time()):+}\n")
        new.replace(self.file)
        wanted = time.strftime("%Y-%m-%dT%H:%M", time.gmtime(seconds))
        deadline = time.monotonic() + 30
        while cluster.result("/v1/series?last=90m&app_id=none")["cut"]["asked"]["to"] < wanted:
            if time.monotonic() > deadline:
                raise SystemExit("the node's clock did not advance: use a dynamically linked binary")
            time.sleep(0.1)


def written_bytes(node: harness.Node) -> int:
    return int(pathlib.Path(f"/proc/{node.process.pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0])


def minute_bodies(apps: int, events_per_route: int) -> list[bytes]:
    """Returns the events of a minute in bodies of limited size, with TIME in place of the timestamp."""
    draw = random.Random(1)
    lines = []
    for app in range(apps):
        for route in list(range(ROUTES)) * events_per_route:
            event = {"app_id": f"service-{app:04}", "timestamp": "TIME", "response_time_ms": round(draw.lognormvariate(3, 1), 2)}
            fields = {"method": "GET", "route": f"/api/resource-{route}/{{id}}", "status": 500 if draw.random() < 0.01 else 200}
            lines.append(json.dumps(event | fields) + "\n")
    return ["".join(lines[first : first + 20_000]).encode() for first in range(0, len(lines), 20_000)]


def send_hour(cluster: harness.Cluster, clock: Clock, hour: int, bodies: list[bytes], steps: int) -> None:
    for step in range(steps):
        minutes = range(hour * 60 + step * 60 // steps, hour * 60 + (step + 1) * 60 // steps)
        clock.advance(cluster, minutes[-1] * 60 + 1)
        for minute in minutes:
            for number, body in enumerate(bodies):
                stamped = body.replace(b'"TIME"', b"%d" % (minute * 60_000))
                post(cluster.urls[0], stamped, "application/x-ndjson", "minutes", minute * len(bodies) + number)
        cluster.digests_agree()
        time.sleep(FLUSH_SECONDS)


def expiry(options: argparse.Namespace) -> bool:
    first = int(time.time() // 3600) + 1
    kept = options.retention_hours + 1  # The current hour has minutes too.
    bodies = minute_bodies(options.apps, options.route_events)
    flags = ["--write-out-interval", "1s", "--checkpoint-interval", "200ms"]
    stores, writes = [], []
    with tempfile.TemporaryDirectory() as directory:
        clock = Clock(directory)
        cluster = harness.Cluster(1, options.base_port, directory, flags)
        node = cluster.nodes[0]
        with mock.patch.dict(os.environ, clock.environment):
            node.start()
        try:
            cluster.wait_whole()
            cluster.wait_level(harness.LEVEL_BREAKDOWNS)
            for flag, hours in (("--minute-retention", options.retention_hours), ("--retention", 2 * options.retention_hours)):
                settings = ["settings", flag, f"{hours}h", "--yes", "--server", node.url]
                subprocess.run([harness.BINARY, *settings], check=True, stdout=subprocess.DEVNULL)
            print("hour  minute rollups  store MB  log MB  written MB  store bytes per minute rollup")
            for number in range(options.hours):
                before = written_bytes(node)
                send_hour(cluster, clock, first + number, bodies, options.steps)
                stores.append(store_mb(node.data_dir))
                writes.append((written_bytes(node) - before) / 1e6)
                log = sum(file.stat().st_blocks * 512 for file in pathlib.Path(node.data_dir, "log").iterdir()) / 1e6
                rollups = min(number + 1, kept) * 60 * options.apps * (ROUTES + 1)
                ratio = stores[-1] * 1e6 / rollups
                print(f"{number + 1:4}  {rollups:14,}  {stores[-1]:8.1f}  {log:6.0f}  {writes[-1]:10.1f}  {ratio:6.0f}", flush=True)
            scope = f"from={hour_text(first + options.hours - kept)}&to={hour_text(first + options.hours)}"
            total = cluster.result(f"/v1/top?{scope}")["total"]["count"]
            assert total == kept * 60 * options.apps * ROUTES * options.route_events, total
            scope = f"from={hour_text(first + options.hours - kept - 1)}&to={hour_text(first + options.hours)}"
            points = cluster.result(f"/v1/series?{scope}&app_id=service-0000&step=1m")["points"]
            assert len(points) == kept * 60, f"{len(points)} minutes are kept, expected {kept * 60}"
        finally:
            cluster.__exit__()

    third = options.hours // 3
    filling = stores[kept - 1] / kept
    growth = (statistics.mean(stores[-third:]) - statistics.mean(stores[-2 * third : -third])) / third
    # Medians, because an hour in which the log allocates a segment stands out.
    middle, last = statistics.median(writes[-2 * third : -third]), statistics.median(writes[-third:])
    print(f"the store grew by {filling:.2f} MB per hour before the first expiry, and by {growth:.2f} MB per hour at the end")
    print(f"median written per hour: {middle:.1f} MB in the middle third, {last:.1f} MB in the last third")
    return growth <= filling / 5 and last <= middle * 1.25


def bytes_per_rollup(options: argparse.Namespace, rollup_events: int, first_hour: int, hours: int, windows: int) -> float:
    """Imports `hours` hours, which have `windows` windows of the measured kind. Counts the rollups of routes and of apps."""
    apps = max(1, min(ROLLUPS_MAX, options.events // rollup_events) // (ROUTES * windows))
    shape = ["--apps", apps, "--zipf", 0, "--routes", ROUTES, "--events", apps * ROUTES * windows * rollup_events]
    times = ["--first-hour", hour_text(first_hour), "--hours", hours, "--late", 0]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, options.base_port, directory) as cluster:
        cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        node = cluster.nodes[0]
        bench(harness.BINARY, "--server", node.url, *shape, *times, "--format", "binary", "--warm-up", 0, "--connections", 1)
        node.kill(signal.SIGTERM)
        # Events pick their route at random, so some windows of a route stay empty.
        rollups = apps * windows * (ROUTES * (1 - math.exp(-rollup_events)) + 1)
        return store_mb(node.data_dir) * 1e6 / rollups


def sizes(options: argparse.Namespace) -> None:
    now = int(time.time() // 3600)
    print("events per rollup  bytes per route-hour  bytes per minute rollup")
    for rollup_events in map(count, options.rollup_events.split(",")):
        hour = bytes_per_rollup(options, rollup_events, now - 60 * 24, 24, 24)
        minute = bytes_per_rollup(options, rollup_events, now - 2, 2, 120)
        print(f"{rollup_events:17,}  {hour:20.0f}  {minute:23.0f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, default in (("--apps", "100"), ("--hours", "48"), ("--retention-hours", "2"), ("--steps", "2"), ("--events", "10M")):
        parser.add_argument(flag, type=count, default=default)
    parser.add_argument("--route-events", type=count, default="2", help="expiry: events per route and minute")
    parser.add_argument("--rollup-events", default="1,10,100,1000", help="sizes: average events per rollup of a route")
    parser.add_argument("--only", choices=["expiry", "sizes"])
    parser.add_argument("--base-port", type=int, default=24600)
    options = parser.parse_args()
    if options.hours < 3 * (options.retention_hours + 1) or not 1 <= options.steps <= 60:
        parser.error("--hours must be at least 3 * (--retention-hours + 1), and --steps from 1 to 60")
    is_level = options.only == "sizes" or expiry(options)
    if options.only != "expiry":
        sizes(options)
    if not is_level:
        raise SystemExit("disk use or bytes written did not level off")


if __name__ == "__main__":
    main()
