#!/usr/bin/env python3
"""Adds a source for a real Prometheus that has generated samples, and checks the preview, the history, the next poll and rates.

    tests/clients/prometheus_source.py [--victoria-metrics]

Takes under a minute, mostly waiting for the poll. The source reads through a proxy that needs a path prefix, a token and a tenant.
tests/acceptance/prometheus_source.py is the long test, with real clients, outages and kills.
"""

import argparse
import collections
import contextlib
import http.client
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support import harness, prometheus_server
from support.harness import say
from support.prometheus_server import METRIC, Process, Prometheus
from support.waiting import wait_until

NODE_PORT, RESTORED_PORT, PROMETHEUS_PORT, PROXY_PORT = 24300, 24302, 24305, 24306
PREFIX, TOKEN, TENANT = "/prometheus", "token-for-this-test-only", "team-a"
SCRAPE_SECONDS = 5
NOW = int(time.time())
# Requests end just after the start of the test, so the last ones come with a poll. Scrapes go on for longer than any run.
BEGIN, MIDDLE, END, LAST_SCRAPE = NOW - 3 * 3600, NOW - 3600, NOW + 5, NOW + 600
# Prometheus rejects the queries for a range of the history until they are halved.
SAMPLES_MAX = 10_000
# What the old process has served before its first scrape.
UNKNOWN_REQUESTS = 5000
STEADY_RATE = 100


class Samples:
    """Generated processes, and the statuses that each app must count."""

    def __init__(self) -> None:
        self.processes: list[Process] = []
        self.expected: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)

        self.add("restarted", "a", BEGIN, MIDDLE)
        self.add("restarted", "a", MIDDLE, LAST_SCRAPE)
        self.add("deployed", "b", BEGIN, MIDDLE)
        self.add("deployed", "c", MIDDLE, LAST_SCRAPE, early_requests=400)
        self.add("old", "d", MIDDLE, LAST_SCRAPE, early_requests=UNKNOWN_REQUESTS).started = BEGIN
        self.expected["old"]["200"] -= UNKNOWN_REQUESTS + 3
        self.add("elsewhere", "e", MIDDLE, LAST_SCRAPE).target |= {"cluster": "us"}
        del self.expected["elsewhere"]

        # The first replica stops halfway.
        second = self.add("replicated", "f", BEGIN, LAST_SCRAPE)
        half = len(second.scrapes) // 2
        requests = {labels: added[:half] for labels, added in second.requests.items()}
        self.processes.append(Process(second.target | {"replica": "1"}, second.started, [at - 1 for at in second.scrapes[:half]], requests))
        second.target |= {"replica": "2"}

        # Its requests never end, so it has a source of its own.
        scrapes = range(NOW - 1200, LAST_SCRAPE, SCRAPE_SECONDS)
        requests = {'method="GET",route="/",code="200"': [[1] * STEADY_RATE * SCRAPE_SECONDS] * len(scrapes)}
        target = {"job": "pods", "app": "steady", "instance": "h", "cluster": "asia"}
        self.processes.append(Process(target, scrapes[0] - SCRAPE_SECONDS, scrapes, requests))

    def add(self, app: str, instance: str, started: int, stopped: int, early_requests: int = 0) -> Process:
        """Each scrape has three new successes. Every hundredth has an error, whose series does not exist before."""
        scrapes = range(started + SCRAPE_SECONDS, stopped, SCRAPE_SECONDS)
        good = [[1, 2, 4] * (at <= END) for at in scrapes]
        good[0] = good[0] + [2] * early_requests
        failed = [[5] * (at <= END and number % 100 == 99) for number, at in enumerate(scrapes)]
        requests = {'method="GET",route="/items/:id",code="200"': good, 'method="POST",route="/orders",code="500"': failed}
        self.expected[app].update({"200": sum(map(len, good)), "500": sum(map(len, failed))})
        self.processes.append(Process({"job": "pods", "app": app, "instance": instance, "cluster": "eu"}, started, scrapes, requests))
        return self.processes[-1]

    def lines(self) -> Iterator[str]:
        for process in self.processes:
            yield from process.lines()
        target = 'job="spring",instance="g",cluster="eu"'
        for at in range(MIDDLE, LAST_SCRAPE, SCRAPE_SECONDS):
            yield f"up{{{target}}} 1 {at}\n"
            yield f'{METRIC}{{{target},quantile="0.99"}} 0.2 {at}\n'
            yield f"{METRIC}_count{{{target}}} {at - MIDDLE} {at}\n{METRIC}_sum{{{target}}} {at - MIDDLE} {at}\n"


class VictoriaMetrics(Prometheus):
    def command(self) -> list[str]:
        program = prometheus_server.tool("victoria-metrics", "victoria-metrics")
        return [program, "-storageDataPath=data", f"-httpListenAddr=127.0.0.1:{self.port}"]

    def load(self, lines: Iterator[str]) -> None:
        urllib.request.urlopen(self.url + "/api/v1/import/prometheus", "".join(lines).encode()).close()
        urllib.request.urlopen(self.url + "/internal/force_flush").close()
        wait_until("the samples", lambda: self.query('up{job="spring"}[1m]'))


class Proxy(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if (self.headers["Authorization"], self.headers["X-Scope-OrgID"]) != (f"Bearer {TOKEN}", TENANT):
            self.respond(401, {}, b"no token or no tenant")
        elif not self.path.startswith(PREFIX + "/api/"):
            self.respond(404, {}, b"404 page not found")
        else:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PROMETHEUS_PORT)) as connection:
                connection.request(self.command, self.path.removeprefix(PREFIX), body, dict(self.headers))
                response = connection.getresponse()
                headers = {name: value for name in ("Content-Type", "Content-Encoding") if (value := response.headers[name])}
                self.respond(response.status, headers, response.read())

    do_POST = do_GET

    def respond(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in (headers | {"Content-Length": str(len(body)), "Connection": "close"}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


def run(cluster: harness.Cluster, *arguments: object, fails: bool = False) -> str:
    command = [harness.BINARY, *map(str, arguments), "--server", cluster.urls[0]]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
    assert (result.returncode != 0) == fails, result
    assert TOKEN not in result.stdout + result.stderr, result
    return result.stdout + result.stderr


def counts(cluster: harness.Cluster) -> dict[str, dict[str, int]]:
    apps = [app["app_id"] for app in cluster.result("/v1/apps")["apps"]]
    return {app: cluster.result(f"/v1/summary?app_id={app}&from=-5h")["statuses"] for app in apps}


def test(cluster: harness.Cluster, samples: Samples) -> None:
    token = pathlib.Path(cluster.directory, "token")
    token.write_text(TOKEN + "\n")
    add = ["source", "add", "shop", "--prometheus", f"http://127.0.0.1:{PROXY_PORT}{PREFIX}", "--select", 'cluster="eu"']
    credentials = ["--prometheus-token-file", token, "--prometheus-header", f"X-Scope-OrgID: {TENANT}"]

    assert "401" in run(cluster, *add, fails=True)
    assert "--metric" in run(cluster, *add, *credentials, "--metric", "unknown_seconds", fails=True)
    preview = run(cluster, *add, *credentials, "--dry-run")
    assert all(app in preview for app in samples.expected) and "elsewhere" not in preview and "summary" in preview, preview
    assert not cluster.result("/v1/sources")["sources"] and not counts(cluster)
    say("ok: a dry run previews the selected apps, and changes nothing")

    run(cluster, *add, *credentials)
    imported = counts(cluster)
    for app, expected in samples.expected.items():
        # The command may return before it has read the scrapes of the last minute.
        assert expected["200"] - 3 * 60 // SCRAPE_SECONDS <= imported[app]["200"] <= expected["200"], (app, imported, expected)
    wait_until(f"the counts {samples.expected}", lambda: counts(cluster), lambda found: found == samples.expected, pause_seconds=1)
    routes = cluster.result("/v1/top?app_id=deployed&from=-5h&group_by=route")["routes"]
    errors = {row["route"]: row["error_count"] for row in routes}
    assert errors == {"GET /items/:id": 0, "POST /orders": samples.expected["deployed"]["500"]}, errors
    say("ok: the history and the next poll count a restart, a deploy, two replicas and first errors exactly")

    [source] = cluster.result("/v1/sources")["sources"]
    skipped = [(entry["app_id"], entry["requests"]) for entry in source["prometheus"]["skipped"]]
    assert (source["state"], skipped) == ("running", [("old", UNKNOWN_REQUESTS + 3)]), source
    listed = run(cluster, "source", "list", "-o", "table")
    assert "skipped" in listed.lower() and "old" in listed, listed
    say("ok: source list shows the skipped first scrape of an old process")


def check_steady_rate(cluster: harness.Cluster) -> None:
    """A node that has just started does not know yet how far the source has read. It may warn until then, but not be wrong silently."""
    for length in "1m", "2m", "5m":
        query = urllib.parse.urlencode({"query": f'sum(rate(hourmark_requests_total{{app_id="steady"}}[{length}]))'})
        found = wait_until(
            "a rate without a warning",
            lambda query=query: cluster.result(f"/api/v1/query?{query}"),
            lambda found: not any('app "steady"' in text for text in found.get("warnings", [])),
        )
        rates = [round(float(series["value"][1]), 6) for series in found["data"]["result"]]
        assert rates == [STEADY_RATE], (length, found)


def test_steady_rate(cluster: harness.Cluster) -> None:
    run(cluster, "source", "add", "asia", "--prometheus", f"http://127.0.0.1:{PROMETHEUS_PORT}", "--select", 'cluster="asia"')
    check_steady_rate(cluster)

    backup = pathlib.Path(cluster.directory, "backup")
    run(cluster, "backup", backup)
    cluster.nodes[0].kill(signal.SIGTERM)
    cluster.nodes[0].start()
    cluster.wait_whole()
    check_steady_rate(cluster)

    with harness.Cluster(1, RESTORED_PORT, tempfile.mkdtemp(dir=cluster.directory)) as restored:
        restored.wait_highest_level()
        run(restored, "restore", backup)
        run(restored, "source", "resume", "asia")
        check_steady_rate(restored)
    say("ok: a steady source has a steady rate, also after a restart and a restore")


def test_remote_write(cluster: harness.Cluster) -> None:
    try:
        urllib.request.urlopen(cluster.urls[0] + "/api/v1/write", b"samples").close()
    except urllib.error.HTTPError as error:
        text = error.read().decode()
        # Prometheus would retry any other status forever.
        assert 400 <= error.code < 500 and error.code != 429 and "source add" in text and "--prometheus" in text, (error.code, text)
    else:
        raise AssertionError("remote write has succeeded")
    say("ok: remote write gets an error that names the command")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--victoria-metrics", action="store_true", help="read VictoriaMetrics instead of Prometheus")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    samples = Samples()
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if options.victoria_metrics:
            stack.enter_context(VictoriaMetrics(directory / "server", PROMETHEUS_PORT)).load(samples.lines())
        else:
            prometheus_server.backfill(directory / "server", samples.lines())
            stack.enter_context(Prometheus(directory / "server", PROMETHEUS_PORT, flags=[f"--query.max-samples={SAMPLES_MAX}"]))
        proxy = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", PROXY_PORT), Proxy))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        cluster = stack.enter_context(harness.Cluster(1, NODE_PORT, str(directory)))
        cluster.wait_highest_level()
        test(cluster, samples)
        test_steady_rate(cluster)
        test_remote_write(cluster)


if __name__ == "__main__":
    main()
