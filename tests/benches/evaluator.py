#!/usr/bin/env python3
"""Measures the CPU time that three nodes together spend on looking for incidents among healthy apps.

    tests/benches/evaluator.py [--apps 10000] [--minutes 4]

Takes the binary from HOURMARK_BINARY. Each app has five routes and 3 to 300 events a minute, but 3% of the apps are scheduled jobs. The
events cover the last 2.5 hours and the same hours yesterday: about 15 million for 10,000 apps.

The events of the measured minutes are loaded in advance, so that ingestion does not count. They are therefore read from segments, while
live events would be in memory. `total_percent` is all CPU time as a share of one core, and must be at most 10. `idle_percent` is the level
between the evaluator's rounds: the median of all seconds, which holds while the rounds take less than half of the time. With many apps,
full checks are up to five minutes apart, so use --minutes 15 for a precise result.
"""

import argparse
import itertools
import random
import re
import statistics
import tempfile
import time

import side_by_side
from side_by_side import Results, count, cpu, harness, say

# isort: split
# Importing side_by_side puts these modules on the path.
from backup_restore import post, wait_until
from route_oracle import fetch
from segment_kills import file_names

ROUTES = ["/orders", "/cart", "/search", "/users", "/export"]
ROUTE_WEIGHTS = [8, 5, 3, 2, 2]
HISTORY_MINUTES = 150
DAY_MINUTES = 1440
REQUEST_EVENTS = 50_000
FLUSH_SECONDS = 15
SETTLE_MINUTES_MAX = 4
COUNTERS = {
    "rounds": "hourmark_node_evaluator_rounds_total",
    "failed_rounds": "hourmark_node_evaluator_rounds_failed_total",
    "in_rounds_s": "hourmark_node_evaluator_round_seconds_sum",
}


class Fleet:
    """Sends minutes of events. Each is a random sample of prepared lines, which is quick and gives each app a varying count."""

    PREPARED_MINUTES = 20

    def __init__(self, urls: list[str], apps: int) -> None:
        self.urls = itertools.cycle(urls)
        self.draw = random.Random(1)
        self.sequences = itertools.count()
        self.events = 0
        self.services: list[bytes] = []
        # The period in minutes and the lines of each job.
        self.jobs: list[tuple[int, list[bytes]]] = []
        for rank, number in enumerate(self.draw.sample(range(apps), apps), 1):
            if rank % 33 == 0:
                self.jobs.append((self.draw.choice([5, 15, 30, 60]), self.lines(f"job-{number:05}", 40)))
            else:
                self.services += self.lines(f"svc-{number:05}", round((3 + 297 / rank**0.7) * self.PREPARED_MINUTES))
        self.next_minute = current_minute()

    def lines(self, app: str, events: int) -> list[bytes]:
        """Returns events without their timestamp and closing brace."""
        mu = self.draw.gauss(3.3, 1)
        routes = self.draw.choices(ROUTES, ROUTE_WEIGHTS, k=events)
        statuses = self.draw.choices([200, 404, 500], [978, 20, 2], k=events)
        return [
            f'{{"app_id":"{app}","route":"{route}","status":{status},"response_time_ms":{self.draw.lognormvariate(mu, 0.5):.2f}'.encode()
            for route, status in zip(routes, statuses, strict=True)
        ]

    def send_ahead(self, minutes: int) -> None:
        while self.next_minute <= current_minute() + minutes:
            self.send_minute(self.next_minute)
            self.next_minute += 1

    def send_minute(self, minute: int) -> None:
        lines = self.draw.choices(self.services, k=len(self.services) // self.PREPARED_MINUTES)
        lines += [line for phase, (period, job) in enumerate(self.jobs) if (minute + phase) % period == 0 for line in job]
        ending = b',"timestamp":%d}\n' % (minute * 60_000)
        for first in range(0, len(lines), REQUEST_EVENTS):
            self.send(ending.join(lines[first : first + REQUEST_EVENTS]) + ending)

    def send(self, body: bytes) -> None:
        headers = {"Hourmark-Producer": "fleet", "Hourmark-Sequence": str(next(self.sequences))}
        receipt = wait_until("a write", lambda: post(next(self.urls), body, headers))
        assert not receipt["rejected"], receipt
        self.events += receipt["accepted"] + receipt["duplicate"]


def current_minute() -> int:
    return int(time.time()) // 60


def load(fleet: Fleet, measured_minutes: int) -> None:
    """Loads the newest minutes first, and stays ahead of the clock, so that no app ever looks silent."""
    today = range(fleet.next_minute - HISTORY_MINUTES, fleet.next_minute)
    yesterday = range(today.start - DAY_MINUTES, today.stop - DAY_MINUTES + measured_minutes + 15)
    for minute in reversed([*yesterday, *today]):
        fleet.send_ahead(2)
        fleet.send_minute(minute)
    fleet.send_ahead(SETTLE_MINUTES_MAX + measured_minutes + 2)


def wait_for_compactions(cluster: harness.Cluster) -> None:
    """Waits until all events are aggregated, and no segment has appeared or disappeared for longer than the flush interval."""
    deadline = time.monotonic() + SETTLE_MINUTES_MAX * 60
    wait_until("the aggregators", lambda: not any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"]))
    known: list[set[str]] = []
    changed = time.monotonic()
    while time.monotonic() - changed < FLUSH_SECONDS + 5:
        assert time.monotonic() < deadline, "the compactions did not end"
        time.sleep(1)
        if (files := [file_names(node) for node in cluster.nodes]) != known:
            known = files
            changed = time.monotonic()
    assert all(known), "no segment was written"


def counters(cluster: harness.Cluster) -> dict[str, float]:
    pages = "".join(fetch(url + "/metrics").decode() for url in cluster.urls)
    values = {name: re.findall(rf"^{metric} (\S+)", pages, re.MULTILINE) for name, metric in COUNTERS.items()}
    assert all(values.values()), f"a metric is missing: {values}"
    return {name: sum(map(float, found)) for name, found in values.items()}


def measure_cpu(cluster: harness.Cluster, seconds: int) -> dict[str, float]:
    begun = time.monotonic()
    used = []
    for second in range(seconds + 1):
        time.sleep(max(begun + second - time.monotonic(), 0))
        used.append(sum(cpu(node.process.pid) for node in cluster.nodes))
    percents = [100 * (after - before) for before, after in itertools.pairwise(used)]
    return {"total_percent": statistics.mean(percents), "idle_percent": statistics.median(percents)}


def attention_ms(url: str) -> float:
    begun = time.monotonic()
    status, attention = harness.get(url + "/v1/attention")
    assert status == 200 and not attention.get("unavailable"), (status, attention)
    return (time.monotonic() - begun) * 1000


def run(options: argparse.Namespace) -> dict[str, float]:
    flags = ["--max-future", "1d", "--write-out-interval", f"{FLUSH_SECONDS}s"]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory, flags) as cluster:
        cluster.wait_level(harness.LEVEL_INCIDENTS)
        begun = time.monotonic()
        fleet = Fleet(cluster.urls, options.apps)
        load(fleet, options.minutes)
        wait_for_compactions(cluster)
        say(f"loaded and compacted {fleet.events:,} events in {time.monotonic() - begun:.0f} s; measuring for {options.minutes} minutes")
        before = counters(cluster)
        numbers = measure_cpu(cluster, options.minutes * 60)
        numbers |= {name: value - before[name] for name, value in counters(cluster).items()}
        numbers["open_incidents"] = cluster.result("/v1/notifications")["open_incidents"]
        for incident in cluster.result("/v1/incidents?limit=10")["incidents"]:
            say(f"false incident: {incident['summary']}")
        return numbers | {"attention_ms": statistics.median(map(attention_ms, cluster.urls))}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25500, rounds=1)
    parser.set_defaults(binary=harness.BINARY)
    parser.add_argument("--apps", type=count, default="10k")
    parser.add_argument("--minutes", type=int, default=4, help="the length of the measurement")
    options = parser.parse_args()
    if options.apps < 1 or not 1 <= options.minutes <= 600:
        parser.error("--apps must be at least 1, and --minutes from 1 to 600")
    harness.BINARY = side_by_side.hourmark(options.binary)
    results = Results(options)
    results.turns({"evaluator": lambda: run(options)})
    results.goal("percent of one core, all nodes together", results.median("evaluator", "total_percent"), 10, is_at_least=False)
    # An evaluator that does not do its work would be cheap too.
    results.goal("rounds a minute", results.median("evaluator", "rounds") / options.minutes, 2)
    results.goal("failed rounds", results.median("evaluator", "failed_rounds"), 0, is_at_least=False)
    results.finish()


if __name__ == "__main__":
    main()
