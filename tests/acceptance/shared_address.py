#!/usr/bin/env python3
"""Lets a real Prometheus scrape Gunicorn, whose four workers have their own counters behind one address. Takes about four minutes.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/acceptance/shared_address.py [--seconds 120]

Each scrape reaches one worker, so the counters of the target rise and fall. Hourmark must never count more requests of a status than
Gunicorn has served. One node follows the scrapes, and another imports them afterwards. A failed run keeps the data and logs.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import datetime
import itertools
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Sequence

from backup_restore import execute, new_cluster
from support import histogram_shop
from support.harness import Cluster, say
from support.histogram_shop import GUARD_SECONDS, PYTHON, SOURCES, Request
from support.prometheus_server import Prometheus
from support.waiting import wait_until

BASE_PORT = 25400
WORKERS = 4
SCRAPE_SECONDS = 2
# The flags of each app. Prometheus drops the start times of the app `no-start-time`.
APPS = {"start-time": [], "no-start-time": [], "recycled": ["--max-requests", 150, "--max-requests-jitter", 50]}
# The workers rest for different times after each request, so their loads differ. None of them is always the first to be free.
CONFIGURATION = f"""
import time

workers = {WORKERS}
accesslog = "-"
access_log_format = "%(p)s %(r)s"
control_socket_disable = True

def post_request(worker, request, environment, response):
    time.sleep(0.05 * 2 ** (worker.age % workers))
"""
BURST = [*[Request("GET", "/items/apple", 200, 3)] * 5, Request("POST", "/orders", 201, 30), Request("POST", "/orders", 500, 8)]


class Gunicorn:
    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, app: str, port: int) -> None:
        self.app, self.port, self.log = app, port, directory / f"{app}.log"
        self.served: collections.Counter[str] = collections.Counter()
        (directory / "gunicorn.conf.py").write_text(CONFIGURATION)
        command = [PYTHON, "-m", "gunicorn", "--bind", f"127.0.0.1:{port}", "--pythonpath", SOURCES, *APPS[app], "prometheus_shop"]
        process = stack.enter_context(histogram_shop.running(app, directory, command, {"MEASUREMENTS": "/dev/null"}))
        # A killed master would leave its workers behind.
        stack.callback(process.wait)
        stack.callback(process.terminate)

        def has_workers() -> bool:
            assert process.poll() is None, f"Gunicorn has exited: see {self.log}"
            return self.log.read_text().count("Booting worker") >= WORKERS

        wait_until(f"the workers of {app}", has_workers, seconds=GUARD_SECONDS)

    def serve_burst(self) -> None:
        histogram_shop.send_all(self.port, BURST)
        self.served.update(str(request.status) for request in BURST)

    def workers(self) -> dict[str, tuple[int, int]]:
        """Returns how many requests each worker has served in all, and how many before its last scrape."""
        served: collections.Counter[str] = collections.Counter()
        scraped = {}
        for worker, path in re.findall(r"^<(\d+)> \w+ (\S+) ", self.log.read_text(), re.MULTILINE):
            if path == "/metrics":
                scraped[worker] = served[worker]
            else:
                served[worker] += 1
        return {worker: (count, scraped.get(worker, 0)) for worker, count in served.items()}

    def summary(self, cluster: Cluster) -> dict:
        """Returns the app's numbers, which must not exceed what was served."""
        summary = cluster.ask(f"/v1/summary?app_id={self.app}&from=-2h")[1]
        counted = collections.Counter(summary.get("statuses") or {})
        assert counted <= self.served and counted.total() == (summary.get("count") or 0), (self.app, self.served, summary)
        return summary


def scrape_settings(servers: Sequence[Gunicorn]) -> dict[str, object]:
    drop = {"source_labels": ["__name__", "app"], "regex": "process_start_time_seconds;no-start-time", "action": "drop"}
    targets = [{"targets": [f"127.0.0.1:{server.port}"], "labels": {"app": server.app}} for server in servers]
    job = {"job_name": "gunicorn", "static_configs": targets, "metric_relabel_configs": [drop]}
    return {"global": {"scrape_interval": f"{SCRAPE_SECONDS}s"}, "scrape_configs": [job]}


def add_source(cluster: Cluster, prometheus: Prometheus) -> None:
    cluster.wait_highest_level()
    result = execute("source", "add", "shop", "--prometheus", prometheus.url, "--no-wait", "--server", cluster.urls[0])
    assert result.returncode == 0, result


def wait_read(cluster: Cluster, until: float) -> None:
    def has_read(progress: dict) -> bool:
        read_until = datetime.datetime.fromisoformat(progress.get("read_until") or "1970-01-01T00:00Z")
        return read_until.timestamp() >= until and progress.get("history_percent") in (None, 100)

    def progress() -> dict:
        return cluster.result("/v1/sources")["sources"][0].get("prometheus") or {}

    wait_until("the source", progress, has_read, seconds=GUARD_SECONDS, pause_seconds=1)


def report(server: Gunicorn, clusters: dict[str, Cluster]) -> None:
    loads, scraped = zip(*server.workers().values(), strict=True)
    assert sum(loads) == server.served.total(), f"the log of {server.app} has {loads} requests instead of {server.served}"
    assert sum(map(bool, scraped)) >= WORKERS and max(loads) > 1.5 * min(loads), f"the case is too easy: {loads}, {scraped}"
    say(f"{server.app}: {len(loads)} workers have served {sum(loads)} requests {loads}, and {sum(scraped)} were in a scrape")
    for name, cluster in clusters.items():
        summary = server.summary(cluster)
        counted, lost = summary.get("count") or 0, summary.get("coverage", {}).get("lost", 0)
        assert counted + lost > 0, summary
        say(f"ok: {server.app}, {name}: {counted} counted, {lost} lost, {sum(loads)} served")


def test(stack: contextlib.ExitStack, directory: pathlib.Path, seconds: float) -> None:
    servers = [Gunicorn(stack, directory, app, port) for app, port in zip(APPS, itertools.count(BASE_PORT + 20))]
    prometheus = stack.enter_context(Prometheus(directory / "prometheus", BASE_PORT + 19, scrape_settings(servers)))
    pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())

    def serve_bursts() -> None:
        list(pool.map(Gunicorn.serve_burst, servers))

    serve_bursts()
    histograms = "count by (app) (last_over_time(http_request_duration_seconds_count[5m]))"
    wait_until("the first scrapes", lambda: len(prometheus.query(histograms)) == len(servers), seconds=GUARD_SECONDS)
    live = stack.enter_context(new_cluster(directory / "live", BASE_PORT, 1))
    add_source(live, prometheus)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        serve_bursts()
        for server in servers:
            server.summary(live)
        time.sleep(0.3)

    # The scrapes go on without requests. Every rise between them is now a change of the worker.
    idle_until = time.time() + 15 * SCRAPE_SECONDS
    wait_read(live, idle_until)
    imported = stack.enter_context(new_cluster(directory / "imported", BASE_PORT + 10, 1))
    add_source(imported, prometheus)
    wait_read(imported, idle_until)
    for server in servers:
        report(server, {"live": live, "imported": imported})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120, help="of requests")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-acceptance-"))
    with contextlib.ExitStack() as stack:
        test(stack, directory, options.seconds)
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
