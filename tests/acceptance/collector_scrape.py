#!/usr/bin/env python3
"""Lets a real Collector scrape a real Prometheus client with the configuration of docs/guides/histograms.md, and checks a node's numbers.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/acceptance/collector_scrape.py

No command prepares the node. The Collector is built from `tests/clients/collector` with Go.
A failed run keeps the data and logs.
"""

import collections
import pathlib
import shutil
import signal
import statistics
import sys

from support import collector, harness, histogram_shop
from support.harness import say
from support.histogram_shop import APP, GUARD_SECONDS, PYTHON, SOURCES, Measurement, Request
from support.waiting import wait_until

BASE_PORT, SHOP_PORT = 25200, 25218
ROUND_REQUESTS = 200
# These are served while no Collector runs.
EARLY_REQUESTS = 50
PERCENTILES = [50, 95, 99]
# Each event is rounded to a nanosecond.
ROUNDING_MS = 0.01


def check_row(row: dict, measured: list[Measurement]) -> None:
    statuses = collections.Counter(str(measurement.status) for measurement in measured)
    assert (row["count"], row["error_count"], row["statuses"]) == (len(measured), statuses["500"], statuses), (row, statuses)
    durations = [measurement.duration_ms for measurement in measured]
    assert abs(row["sum_ms"] - sum(durations)) < ROUNDING_MS, (row, sum(durations))
    assert row["from_buckets"], row
    true_percentiles = statistics.quantiles(durations, n=100, method="inclusive")
    for percentile, quantile in zip(PERCENTILES, row["quantiles"], strict=True):
        assert quantile["low_ms"] <= true_percentiles[percentile - 1] <= quantile["high_ms"], (quantile, true_percentiles[percentile - 1])


def check_numbers(cluster: harness.Cluster, requests: list[Request]) -> None:
    measured = histogram_shop.measurements(pathlib.Path(cluster.directory), requests)
    selection = f"app_id={APP}&from=-2h&q={','.join(str(percentile / 100) for percentile in PERCENTILES)}"
    total = wait_until(
        "all requests",
        lambda: cluster.ask(f"/v1/summary?{selection}")[1],
        lambda summary: (summary.get("count") or 0) >= len(measured),
        seconds=GUARD_SECONDS,
    )
    check_row(total, measured)
    routes = cluster.result(f"/v1/top?{selection}&group_by=route&by=count")["routes"]
    assert {row["route"] for row in routes} == {measurement.route for measurement in measured}, routes
    for row in routes:
        check_row(row, [measurement for measurement in measured if measurement.route == row["route"]])


def scrape_round(cluster: harness.Cluster, earlier: list[Request], seed: str) -> list[Request]:
    """Sends requests before and while a new Collector runs, and checks the node's numbers. Returns all requests so far."""
    requests = histogram_shop.draw_requests(ROUND_REQUESTS, seed)
    histogram_shop.send_all(SHOP_PORT, requests[:EARLY_REQUESTS])
    with histogram_shop.scraping_collector(pathlib.Path(cluster.directory), SHOP_PORT, cluster.urls[0]):
        histogram_shop.send_all(SHOP_PORT, requests[EARLY_REQUESTS:])
        check_numbers(cluster, earlier + requests)
    return earlier + requests


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    collector.build()
    with harness.Cluster(1, BASE_PORT) as cluster:
        cluster.wait_highest_level()
        with histogram_shop.service(pathlib.Path(cluster.directory), SHOP_PORT, [PYTHON, SOURCES / "prometheus_shop.py"], {}):
            requests = scrape_round(cluster, [], "first")
            say(f"ok: the counts, errors, statuses and sums of {len(requests)} requests are exact, and their bounds hold")
            requests = scrape_round(cluster, requests, "second")
            say(f"ok: after a restart of the Collector, each of {len(requests)} requests has counted once")
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
