#!/usr/bin/env python3
"""Reads real services and proxies through a real Prometheus, and compares one node's results with their own logs.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/acceptance/exporters.py [PART...]

  fastapi, express, go, spring   The bare `source add` gives the counts and errors of a service with default metrics.
  deploy                         A new version of the FastAPI service fails its requests, and a webhook gets the page.
  compare                        `compare` fails for a slow version that only `build_info` names, and passes for a faster one.
  caddy, traefik                 The counts, errors and averages are those of the access log, without a WebSocket.

The parts run side by side, and take about six minutes, mostly waiting. Needs Go 1.27, npm, Java 25 and Maven, and micromamba for the
proxies. A failed part does not stop the others. A failed run keeps the data and logs.
"""

import argparse
import collections
import contextlib
import functools
import itertools
import json
import pathlib
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from backup_restore import new_cluster
from notifications import Receivers
from prometheus_fleet import SCRAPE_SECONDS, SOURCES
from prometheus_source import Checks, add_source, join, output, run, wait_read
from support import harness, histogram_shop, prometheus_server
from support.harness import say
from support.histogram_shop import GUARD_SECONDS, PYTHON, TOOLS, Request
from support.prometheus_server import Prometheus
from support.steady_target import SteadyTarget
from support.waiting import wait_until

BUILT = TOOLS / "exporters"
PROXIES = TOOLS / "proxies"
# Each has a source of its own name.
PROXY_PARTS = {"caddy", "traefik"}
PROXY_PACKAGES = ["caddy=2.11.2", "traefik=3.7.1"]
REQUEST_COUNT = 200
HISTORY_SECONDS = 2 * 3600
WEBSOCKET_SECONDS = 10
# A proxy measures its histogram and its log at different depths of its handlers.
AVERAGE_TOLERANCE = 0.03
GOOD = Request("GET", "/items/apple", 200, 10)
SCRAPE_ROUTES = {"GET /metrics", "GET /actuator/prometheus"}

INSTRUMENTATOR = "from prometheus_fastapi_instrumentator import Instrumentator; Instrumentator().instrument(app).expose(app)"
BUILD_INFO = "import prometheus_client; prometheus_client.Info('shop_build', '').info({{'version': '{}'}})"
SPRING_PROPERTIES = """
management.endpoints.web.exposure.include=prometheus
management.metrics.distribution.percentiles-histogram.http.server.requests=true
"""
CADDYFILE = """
{{
    admin 127.0.0.1:{metrics_port}
    default_bind 127.0.0.1
    metrics
}}
{host}:{port} {{
    log {{
        output file access.log
    }}
    encode gzip
    header X-Frame-Options DENY
    {directives}
    reverse_proxy 127.0.0.1:{shop_port}
}}
"""
STATIC_PEARS = 'header /items/* Cache-Control no-store\n    respond /items/pear "A pear" {header.Status}'
# The host and the further directives of each site. They decide which handlers Caddy reports.
CADDY_SITES = {
    "caddy": ("", STATIC_PEARS),
    "caddy-with-host": ("http://127.0.0.1", STATIC_PEARS),
    "caddy-with-one-route": ("", "header Cache-Control no-store"),
}
# Holds a WebSocket open until its client leaves, and answers any other request like a shop.
BACKEND = ["node", SOURCES / "backend.cjs"]


class Process(NamedTuple):
    directory: pathlib.Path
    port: int
    running: contextlib.ExitStack


class Logged(NamedTuple):
    """A line of an access log."""

    status: int
    duration_ms: float


class Run:
    """One node, one Prometheus, and the processes that the parts start."""

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, base_port: int, sources: Sequence[str]) -> None:
        """`sources` has the name of each test's source."""
        self.stack, self.directory, self.ports = stack, directory, itertools.count(base_port + 10)
        self.cluster = stack.enter_context(new_cluster(directory / "cluster", base_port, nodes=1))
        self.cluster.wait_highest_level()
        self.history = deployed_history()
        prometheus_server.backfill(directory / "prometheus", self.history.lines)
        (directory / "targets").mkdir()
        job = {"job_name": "pods", "file_sd_configs": [{"files": [f"{directory}/targets/*.json"]}]}
        config = {"global": {"scrape_interval": f"{SCRAPE_SECONDS}s"}, "scrape_configs": [job]}
        self.prometheus = stack.enter_context(Prometheus(directory / "prometheus", next(self.ports), config))
        self.ready = {name: threading.Barrier(count) for name, count in collections.Counter(sources).items()}
        self.adding = threading.Lock()
        self.sources: set[str] = set()

    def new_process(self, name: str) -> Process:
        (self.directory / name).mkdir()
        return Process(self.directory / name, next(self.ports), self.stack.enter_context(contextlib.ExitStack()))

    def start_shop(self, name: str, command: Sequence[object], settings: Mapping[str, object]) -> Process:
        shop = self.new_process(name)
        shop.running.enter_context(histogram_shop.service(shop.directory, shop.port, command, settings))
        return shop

    def start_fastapi(self, job: str, version: str | None = None) -> Process:
        setup = f"{INSTRUMENTATOR}; {BUILD_INFO.format(version)}" if version else INSTRUMENTATOR
        shop = self.start_shop(f"{job}-{version}", [PYTHON, histogram_shop.SOURCES / "fastapi_shop.py"], {"SETUP": setup})
        self.scrape(job, shop.port)
        return shop

    def scrape(self, job: str, port: int, path: str = "/metrics") -> None:
        """Returns after the first scrape of a new target."""
        file = self.directory / "targets" / f"{port}.new"
        file.write_text(json.dumps([{"targets": [f"127.0.0.1:{port}"], "labels": {"job": job, "__metrics_path__": path}}]))
        file.replace(file.with_suffix(".json"))
        self.wait_scraped(port)

    def wait_scraped(self, port: int) -> None:
        """Waits for a successful scrape that begins after the call."""
        query = f'timestamp(up{{instance="127.0.0.1:{port}"}}) > {time.time() + 0.1:.3f} and up == 1'
        wait_until(f"a scrape of port {port}", lambda: self.prometheus.query(query), seconds=GUARD_SECONDS, pause_seconds=1)

    def add_source(self, name: str, *flags: str) -> None:
        """Adds a source once, when all of its tests have requests for its history. A test that has failed only delays the others."""
        with contextlib.suppress(threading.BrokenBarrierError):
            self.ready[name].wait(GUARD_SECONDS)
        with self.adding:
            if name not in self.sources:
                say(add_source(self.cluster, name, "--prometheus", self.prometheus.url, *flags))
                self.sources.add(name)

    def send_around_add(self, port: int, scraped_port: int, requests: Sequence[Request], source: str, *flags: str) -> None:
        """Sends half of the requests before `source add`, and half after it. Returns when the source has read all."""
        half = len(requests) // 2
        histogram_shop.send_all(port, requests[:half])
        self.wait_scraped(scraped_port)
        self.add_source(source, *flags)
        histogram_shop.send_all(port, requests[half:])
        self.wait_scraped(scraped_port)
        wait_read(self.cluster, time.time(), source)

    def summary(self, app: str) -> dict:
        return self.cluster.result(f"/v1/summary?app_id={harness.quoted(app)}&from=-5h")


def deployed_history() -> SteadyTarget:
    """Returns an earlier pod of the app `deployed`, from which detection learns the usual traffic."""
    now = int(time.time())
    target = SteadyTarget('job="deployed",instance="earlier"', range(now - HISTORY_SECONDS, now, SCRAPE_SECONDS))
    target.add_fastapi_route("GET /items/{slug}", {"2xx": [0.012] * SCRAPE_SECONDS})
    target.add_gauge("shop_build_info", 'version="1.0.0"', 1)
    return target


def check_shop(this: Run, app: str, shop: Process, *, has_routes: bool = True) -> None:
    requests = histogram_shop.draw_requests(REQUEST_COUNT, app)
    this.send_around_add(shop.port, shop.port, requests, "services")
    log = shop.directory / "measurements.ndjson"
    logged = [line for line in map(json.loads, log.read_text().splitlines()) if line["route"] not in SCRAPE_ROUTES]
    counts = collections.Counter(line["route"] for line in logged)
    errors = collections.Counter(line["route"] for line in logged if line["status"] >= 500)
    assert counts.total() == len(requests), counts

    result = this.cluster.result(f"/v1/top?app_id={app}&from=-5h&group_by=route")
    found = {row["route"]: (row["count"], row["error_count"]) for row in result["routes"]}
    scrapes = sum(found.pop(route)[0] for route in SCRAPE_ROUTES & found.keys())
    total = (result["total"]["count"] - scrapes, result["total"]["error_count"])
    assert total == (counts.total(), errors.total()), (app, total, counts, errors)
    assert not has_routes or found == {route: (count, errors[route]) for route, count in counts.items()}, (app, found, counts, errors)
    say(f"ok: {app} has the {total[0]} requests and {total[1]} errors of its log, and {scrapes} scrapes on a route of their own")


def test_fastapi(this: Run) -> None:
    check_shop(this, "fastapi", this.start_fastapi("fastapi"))


def test_express(this: Run) -> None:
    shop = this.start_shop("express", ["node", SOURCES / "express/shop.cjs"], {"NODE_PATH": BUILT / "node_modules"})
    this.scrape("express", shop.port)
    # By default, the library's only label is the status.
    check_shop(this, "express", shop, has_routes=False)


def test_go(this: Run) -> None:
    shop = this.start_shop("go", [BUILT / "shop"], {})
    this.scrape("go", shop.port)
    check_shop(this, "go", shop)


def test_spring(this: Run) -> None:
    shop = this.new_process("spring")
    (shop.directory / "application.properties").write_text(f"server.address=127.0.0.1\nserver.port={shop.port}{SPRING_PROPERTIES}")
    command = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{BUILT}/spring:{BUILT}/spring/*", "shop.Shop"]
    shop.running.enter_context(histogram_shop.service(shop.directory, shop.port, command, {}))
    this.scrape("spring", shop.port, "/actuator/prometheus")
    check_shop(this, "spring", shop)


@contextlib.contextmanager
def steady_traffic(port: int, requests: Iterator[Request]) -> Iterator[None]:
    """Sends a request each second during the block."""

    def send() -> None:
        while not ended.wait(1):
            histogram_shop.send(port, next(requests))

    ended = threading.Event()
    thread = threading.Thread(target=send, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def test_deploy(this: Run) -> None:
    def pages() -> list[dict]:
        incidents = itertools.chain(*(receivers.incidents("pager", event) for event in ("opened", "escalated")))
        return [one for one in incidents if (one["app_id"], one["problem"], one["severity"]) == ("deployed", "failing", "critical")]

    receivers = this.stack.enter_context(Receivers(next(this.ports)))
    run(this.cluster, "notify", "add", "pager", "--webhook", receivers.url("pager"))
    old = this.start_fastapi("deployed", "1.0.0")
    with steady_traffic(old.port, itertools.repeat(GOOD)):
        this.add_source("services")
        new = this.start_fastapi("deployed", "1.1.0")
    assert not pages(), pages()
    began = time.time()
    with steady_traffic(new.port, itertools.cycle([GOOD._replace(status=500)] * 9 + [GOOD])):
        page, *_ = wait_until("a page", pages, seconds=2 * GUARD_SECONDS, pause_seconds=1)
    assert "1.1.0" in page["summary"], page
    say(f"ok: a deploy that fails 90% of its requests has paged after {page['arrived'] - began:.0f} s: {page['summary']}")


def test_compare(this: Run) -> None:
    for version, sleep_ms in {"1.0.0": 150, "1.0.1": 10, "1.1.0": 600}.items():
        shop = this.start_fastapi("compared", version)
        histogram_shop.send_all(shop.port, [GOOD._replace(sleep_ms=sleep_ms)] * REQUEST_COUNT)
    this.wait_scraped(shop.port)
    scraped = time.time()
    this.add_source("services")
    wait_read(this.cluster, scraped, "services")

    def compare(version: str) -> tuple[int, str]:
        conditions = ["--fail-if", "p95>+20%", "--fail-if", f"count<{REQUEST_COUNT}"]
        return output(this.cluster, "compare", "compared", "--version", version, "--baseline", "1.0.0", *conditions, "-o", "table")

    status, text = compare("1.0.1")
    assert status == 0, text
    status, text = compare("1.1.0")
    assert status == 1 and "FAILED: --fail-if 'p95" in text and "passed: --fail-if 'count" in text, text
    say(f"ok: compare passes for a faster version, and fails for a slower one:\n{text}")


def check_proxy(this: Run, app: str, logged: Sequence[Logged]) -> None:
    found = this.summary(app)
    assert len(logged) == REQUEST_COUNT, logged
    statuses = collections.Counter(str(line.status) for line in logged)
    errors = sum(line.status >= 500 for line in logged)
    assert (found["count"], found["error_count"], found["statuses"]) == (len(logged), errors, statuses), (app, found, statuses)
    average_ms = statistics.mean(line.duration_ms for line in logged)
    averages = f"{found['average_ms']:.2f} ms for {average_ms:.2f} ms"
    assert abs(found["average_ms"] / average_ms - 1) <= AVERAGE_TOLERANCE, (app, averages)
    say(f"ok: {app} has the {len(logged)} requests and {errors} errors of its access log, and an average of {averages}")


def access_log(proxy: Process) -> list[dict]:
    return [json.loads(line) for line in (proxy.directory / "access.log").read_text().splitlines()]


def test_caddy(this: Run, app: str) -> None:
    shop, proxy, metrics_port = this.start_shop(f"{app}-shop", BACKEND, {}), this.new_process(app), next(this.ports)
    host, directives = CADDY_SITES[app]
    config = CADDYFILE.format(host=host, directives=directives, port=proxy.port, shop_port=shop.port, metrics_port=metrics_port)
    (proxy.directory / "Caddyfile").write_text(config)
    proxy.running.enter_context(histogram_shop.running("caddy", proxy.directory, [PROXIES / "bin/caddy", "run"], {"HOME": proxy.directory}))
    this.scrape(app, metrics_port)
    requests = histogram_shop.draw_requests(REQUEST_COUNT, app)
    this.send_around_add(proxy.port, metrics_port, requests, "caddy", "--metric", "caddy_http_request_duration_seconds")
    check_proxy(this, app, [Logged(line["status"], line["duration"] * 1000) for line in access_log(proxy)])


def hold_websocket(port: int) -> None:
    headers = ["Host: shop", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", f"Sec-WebSocket-Key: {'A' * 22}=="]
    with socket.create_connection(("127.0.0.1", port), GUARD_SECONDS) as connection, connection.makefile("rb") as response:
        connection.sendall("\r\n".join(["GET /updates HTTP/1.1", *headers, "", ""]).encode())
        status_line = response.readline()
        assert b" 101 " in status_line, status_line
        time.sleep(WEBSOCKET_SECONDS)


def test_traefik(this: Run) -> None:
    shop, proxy, metrics_port = this.start_shop("traefik-shop", BACKEND, {}), this.new_process("traefik"), next(this.ports)
    routers = {"shop": {"rule": "PathPrefix(`/`)", "service": "shop", "entryPoints": ["web"]}}
    services = {"shop": {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{shop.port}"}]}}}
    (proxy.directory / "routes.yml").write_text(json.dumps({"http": {"routers": routers, "services": services}}))
    flags = ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--providers.file.filename=routes.yml"]
    flags += [f"--entryPoints.web.address=127.0.0.1:{proxy.port}", f"--entryPoints.traefik.address=127.0.0.1:{metrics_port}"]
    flags += ["--metrics.prometheus=true", "--accessLog.filePath=access.log", "--accessLog.format=json"]
    proxy.running.enter_context(histogram_shop.running("traefik", proxy.directory, [PROXIES / "bin/traefik", *flags], {}))
    this.scrape("traefik", metrics_port)
    hold_websocket(proxy.port)
    requests = histogram_shop.draw_requests(REQUEST_COUNT, "traefik")
    metric = "traefik_service_request_duration_seconds"
    this.send_around_add(proxy.port, metrics_port, requests, "traefik", "--metric", metric)
    assert this.prometheus.query(f'{metric}_sum{{protocol="websocket"}} >= {WEBSOCKET_SECONDS}')
    lines = [line for line in access_log(proxy) if line["RequestPath"] != "/updates"]
    check_proxy(this, "shop@file", [Logged(line["DownstreamStatus"], line["Duration"] / 1e6) for line in lines])


PARTS: dict[str, list[Callable[[Run], None]]] = {
    "fastapi": [test_fastapi],
    "express": [test_express],
    "go": [test_go],
    "spring": [test_spring],
    "deploy": [test_deploy],
    "compare": [test_compare],
    "caddy": [functools.update_wrapper(functools.partial(test_caddy, app=app), test_caddy) for app in CADDY_SITES],
    "traefik": [test_traefik],
}


def install(parts: Sequence[str]) -> None:
    BUILT.mkdir(exist_ok=True)
    if "express" in parts:
        shutil.copy(SOURCES / "express/package.json", BUILT)
        flags = ["--loglevel", "error", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]
        subprocess.run(["npm", "install", *flags], cwd=BUILT, check=True, stdout=subprocess.DEVNULL)
    if "go" in parts:
        subprocess.run(["go", "build", "-buildvcs=false", "-o", BUILT / "shop", "./promhttp"], cwd=SOURCES, check=True)
    if "spring" in parts:
        shutil.rmtree(BUILT / "spring", ignore_errors=True)
        copy = ["dependency:copy-dependencies", f"-DoutputDirectory={BUILT}/spring"]
        subprocess.run(["mvn", "--quiet", "--batch-mode", "--file", SOURCES / "spring/pom.xml", *copy], check=True)
        subprocess.run(["javac", "-cp", f"{BUILT}/spring/*", "-d", BUILT / "spring", histogram_shop.SOURCES / "Shop.java"], check=True)
    if PROXY_PARTS & set(parts):
        if not shutil.which("micromamba"):
            sys.exit("micromamba is missing: install it from https://mamba.readthedocs.io")
        flags = ["--quiet", "--yes", "--prefix", PROXIES, "--override-channels", "--channel", "conda-forge"]
        subprocess.run(["micromamba", "create", *flags, *PROXY_PACKAGES], check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", choices=PARTS, metavar="PART", help="default: all")
    parser.add_argument("--base-port", type=int, default=26000, help="first of the 50 ports that are used")
    parser.add_argument("--install", action="store_true", help="only install the services and the proxies")
    options = parser.parse_args()
    parts = options.parts or list(PARTS)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    install(parts)
    if options.install:
        return
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-acceptance-"))
    checks = Checks()
    with contextlib.ExitStack() as stack:
        sources = [part if part in PROXY_PARTS else "services" for part in parts for _ in PARTS[part]]
        this = Run(stack, directory, options.base_port, sources)
        join(*(checks.start(test, this) for part in parts for test in PARTS[part]))
    if checks.failed:
        sys.exit(f"failed: {', '.join(checks.failed)}; data and logs are in {directory}")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
