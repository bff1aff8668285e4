#!/usr/bin/env python3
"""Switches a live service from spans to histograms under load, and then stages a fault. Takes about four minutes, mostly waiting.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/acceptance/histogram_switch.py

The service has OpenTelemetry's Python SDK with the settings of docs/guides/histograms.md, and exports all spans and its histograms over
gRPC to one of three nodes. Its total must be off by less than one export, and the fault must page a webhook. A failed run keeps the data
and logs.
"""

import concurrent.futures
import contextlib
import datetime
import itertools
import pathlib
import shutil
import signal
import sys
import threading
import time
from collections.abc import Iterator

from notifications import Receivers, command
from support import harness, histogram_shop
from support.harness import say
from support.histogram_shop import APP, GUARD_SECONDS, INSTRUMENTED_PYTHON, SOURCES, Request
from support.route_oracle import iso
from support.waiting import wait_until

BASE_PORT, SHOP_PORT, WEBHOOK_PORT = 25220, 25250, 25251
PAUSE_SECONDS = 0.05
HEALTHY = [Request("GET", "/items/apple", 200, 5), Request("POST", "/orders", 201, 20), Request("GET", "/items/pear", 404, 1)]
FAILING = [request._replace(status=503) for request in HEALTHY]
# No other request has this status. When it has been counted, so have the histograms of all earlier requests.
LAST = Request("GET", "/items/last", 202, 0)
# Counting both signals, or neither, for this many exports exceeds the allowed error.
EXPORTS_AFTER_SWITCH = 3


@contextlib.contextmanager
def load(requests: list[Request]) -> Iterator[list[Request]]:
    """Repeats the requests during the block. Yields the list of those that have been answered."""
    answered: list[Request] = []
    stopped = threading.Event()

    def repeat() -> None:
        for request in itertools.cycle(requests):
            if stopped.wait(PAUSE_SECONDS):
                return
            histogram_shop.send(SHOP_PORT, request)
            answered.append(request)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        sending = pool.submit(repeat)
        try:
            yield answered
        finally:
            stopped.set()
            sending.result()


def summary(cluster: harness.Cluster, time_range: str = "from=-2h") -> dict:
    return cluster.ask(f"/v1/summary?app_id={APP}&{time_range}")[1]


def switch(cluster: harness.Cluster) -> int:
    """Switches the app at the default minute, and returns that minute in Unix milliseconds."""
    command(cluster, "otlp", "histograms", "--app", "shop-*")
    [period] = cluster.result("/v1/otlp/settings")["histograms"]
    return int(datetime.datetime.fromisoformat(period["from"]).timestamp()) * 1000


def test_switch(cluster: harness.Cluster, interval_ms: int) -> None:
    with load(HEALTHY) as answered:
        wait_until("the first spans", lambda: summary(cluster).get("count"), seconds=GUARD_SECONDS)
        switched_ms = switch(cluster)
        end_ms = switched_ms + EXPORTS_AFTER_SWITCH * interval_ms
        wait_until("the exports after the switch", lambda: time.time() * 1000 > end_ms, seconds=GUARD_SECONDS)
    histogram_shop.send(SHOP_PORT, LAST)
    measured = histogram_shop.measurements(pathlib.Path(cluster.directory), [*answered, LAST])
    wait_until("the last export", lambda: summary(cluster), lambda found: str(LAST.status) in found["statuses"], seconds=GUARD_SECONDS)

    # The SDK does not say when it exports, so this is the smallest export that can span the switch.
    export_count = min(
        sum(start_ms <= measurement.end_ms < start_ms + interval_ms for measurement in measured)
        for start_ms in range(switched_ms - interval_ms, switched_ms + 1, 100)
    )
    total = wait_until("the total", lambda: summary(cluster), lambda found: abs(found["count"] - len(measured)) < export_count)
    before = summary(cluster, f"from={iso(switched_ms - 600_000)}&to={iso(switched_ms)}")
    after = summary(cluster, f"from={iso(switched_ms)}&to={iso(switched_ms + 600_000)}")
    assert [result.get("from_buckets") for result in (before, after, total)] == [None, True, True], (before, after, total)
    say(f"ok: {total['count']} of {len(measured)} requests counted, {after['count']} from histograms; an export has {export_count}")


def test_fault(receivers: Receivers) -> None:
    def pages() -> list[dict]:
        incidents = [*receivers.incidents("pager"), *receivers.incidents("pager", "escalated")]
        return [incident for incident in incidents if incident["problem"] == "failing" and incident["severity"] == "critical"]

    began = time.time()
    with load(FAILING):
        page = wait_until("a page", pages, seconds=2 * GUARD_SECONDS)[0]
    assert page["app_id"] == APP and page["from_buckets"], page
    say(f"ok: paged after {page['arrived'] - began:.0f} s: {page['summary']}")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    with harness.Cluster(3, BASE_PORT) as cluster, Receivers(WEBHOOK_PORT) as receivers:
        cluster.wait_highest_level()
        command(cluster, "notify", "add", "pager", "--webhook", receivers.url("pager"))
        # The commands go to the first node, so the service's node has to learn of the switch.
        settings = histogram_shop.sdk_settings(cluster.urls[-1])
        shop = [*INSTRUMENTED_PYTHON, SOURCES / "measured_shop.py"]
        with histogram_shop.service(pathlib.Path(cluster.directory), SHOP_PORT, shop, settings):
            test_switch(cluster, int(settings["OTEL_METRIC_EXPORT_INTERVAL"]))
            test_fault(receivers)
        receivers.shutdown()
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
