"""Runs real FastAPI, Express and Spring Boot services as docs/guides/histograms.md says, and compares a node's counts with their logs.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark ~/.cache/hourmark/clients/python/bin/python tests/clients/histogram_frameworks.py [NAME...]

Needs npm, Java 25 and Maven. The scraped services need Go 1.27 for the Collector. A failed run keeps the data and logs.
"""

import argparse
import collections
import contextlib
import functools
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import record_histograms
from record_histograms import PORT
from support import collector, harness, histogram_shop
from support.histogram_shop import APP, GUARD_SECONDS, INSTRUMENTED_PYTHON, PYTHON, SOURCES, Measurement, Request
from support.route_oracle import iso
from support.waiting import wait_until

BASE_PORT = 32110
REQUEST_COUNT = 200
DEFAULT_INSTRUMENTATOR = "from prometheus_fastapi_instrumentator import Instrumentator; Instrumentator().instrument(app).expose(app)"
# Spring's limit of routes would hide the failures, which come last.
REPORTS = [Request("GET", f"/reports/r{number}", 500 if number >= 140 else 200, 0) for number in range(150)]
SELECTION = f"app_id={APP}&from=-2h"


def fastapi(directory: Path, endpoint: str) -> contextlib.AbstractContextManager[None]:
    settings = histogram_shop.sdk_settings(endpoint) | {"OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"}
    return histogram_shop.service(directory, PORT, [*INSTRUMENTED_PYTHON, SOURCES / "fastapi_shop.py"], settings)


@contextlib.contextmanager
def scraped_fastapi(directory: Path, endpoint: str, setup: str) -> Iterator[None]:
    def scrapes() -> int:
        return (directory / "shop.log").read_text().count("GET /metrics")

    collector.build()
    with (
        histogram_shop.service(directory, PORT, [PYTHON, SOURCES / "fastapi_shop.py"], {"SETUP": setup, "PYTHONUNBUFFERED": 1}),
        histogram_shop.scraping_collector(directory, PORT, endpoint),
    ):
        # These points have no start time, so a first one with more than 100 requests would be stored as lost.
        wait_until("the first scrape", scrapes, seconds=GUARD_SECONDS)
        yield


class Service(NamedTuple):
    # Takes a directory and the URL to export to.
    run: Callable[[Path, str], contextlib.AbstractContextManager[None]]
    has_status: bool = True
    further_requests: Sequence[Request] = ()


SERVICES = {
    "fastapi": Service(fastapi),
    "express": Service(functools.partial(record_histograms.node, interval={})),
    "spring": Service(functools.partial(record_histograms.spring, step="15s"), further_requests=REPORTS),
    "fastapi-scraped": Service(functools.partial(scraped_fastapi, setup=histogram_shop.guides_block("Histograms without a status", {}))),
    "fastapi-scraped-without-status": Service(functools.partial(scraped_fastapi, setup=DEFAULT_INSTRUMENTATOR), has_status=False),
}


def hourmark(cluster: harness.Cluster, *arguments: str) -> str:
    """Runs a command, and returns all that it has printed."""
    result = subprocess.run([harness.BINARY, *arguments, "--server", cluster.urls[0]], capture_output=True, text=True)
    assert result.returncode == 0, result
    return result.stdout + result.stderr


def check(cluster: harness.Cluster, measured: list[Measurement], has_status: bool) -> None:
    def counted() -> int:
        return cluster.ask(f"/v1/summary?{SELECTION}")[1].get("count") or 0

    wait_until("all requests", counted, lambda count: count >= len(measured), seconds=GUARD_SECONDS)
    counts = collections.Counter(request.route for request in measured)
    errors = collections.Counter(request.route for request in measured if request.status >= 500)
    expected = {route: (count, errors[route] if has_status else None) for route, count in counts.items()}
    rows = cluster.result(f"/v1/top?{SELECTION}&group_by=route&by=count&limit=1000")["routes"]
    found = {row["route"]: (row["count"], row["error_count"]) for row in rows}
    assert (counted(), found) == (len(measured), expected), (counted(), found, expected)
    for told in hourmark(cluster, "otlp", "histograms", "--app", APP), hourmark(cluster, "status", "-o", "table"):
        assert ("add a label `status`" in told) != has_status, told
    told = hourmark(cluster, "top", "--app", APP)
    assert ("errors may be missing" in told) != has_status, told


def test(name: str, service: Service) -> None:
    with harness.Cluster(1, BASE_PORT) as cluster:
        cluster.wait_highest_level()
        # A past minute is possible because the app has no events.
        hourmark(cluster, "otlp", "histograms", "--app", APP, "--from", iso((int(time.time()) // 60 - 1) * 60_000))
        hourmark(cluster, "otlp", "exclude", "--route", "/metrics")
        directory = Path(cluster.directory)
        requests = histogram_shop.draw_requests(REQUEST_COUNT, name) + list(service.further_requests)
        with service.run(directory, cluster.urls[0]):
            histogram_shop.send_all(PORT, requests)
            measured = histogram_shop.measurements(directory, requests)
            check(cluster, measured, service.has_status)
    shutil.rmtree(directory)
    errors = sum(request.status >= 500 for request in measured)
    outcomes = f"{errors} errors" if service.has_status else "an unknown outcome with advice"
    harness.say(f"ok: {name} has the {len(measured)} requests of its log on each route, and {outcomes}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(SERVICES)} (default: all)")
    names = parser.parse_args().names or list(SERVICES)
    if not set(names) <= set(SERVICES):
        parser.error(f"the names are {', '.join(SERVICES)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for name in names:
        test(name, SERVICES[name])


if __name__ == "__main__":
    main()
