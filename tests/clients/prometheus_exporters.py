#!/usr/bin/env python3
"""Reads the series of the usual exporters from a real Prometheus, and checks their counts, errors, routes and labels.

    tests/clients/prometheus_exporters.py

The samples are generated, and all requests are in the history, so the test waits for no poll.
tests/acceptance/exporters.py is the long test, with real services and proxies.
"""

import concurrent.futures
import contextlib
import itertools
import pathlib
import re
import shlex
import signal
import sys
import tempfile
import time
from collections.abc import Iterator

from prometheus_source import run
from support import harness, prometheus_server
from support.harness import say
from support.prometheus_server import METRIC, Prometheus
from support.steady_target import SteadyTarget

NODE_PORT, PROMETHEUS_PORT = 24320, 24325
NOW = int(time.time())
# The scrapes go on for longer than any run.
SCRAPES = range(NOW - 900, NOW + 900, 15)
BUSY_SCRAPES = 30
SECONDS, MILLISECONDS = [0.01, 0.1, 1], [10, 100, 1000]
ISTIO, ENVOY = "istio_request_duration_milliseconds", "envoy_http_downstream_rq_time"
CADDY, TRAEFIK = "caddy_http_request_duration_seconds", "traefik_service_request_duration_seconds"
# The flags of each source.
SOURCES = {
    "services": [],
    "istio": ["--metric", ISTIO, "--app", "destination_canonical_service"],
    "envoy": ["--metric", ENVOY],
    "caddy": ["--metric", CADDY],
    "traefik": ["--metric", TRAEFIK],
}
# What each busy scrape adds to each app: its requests, its errors and its milliseconds, or None for what is unknown.
TOTALS = {
    "fastapi": (12, 4, 2660),
    "django": (8, 1, None),
    "grpc": (7, 2, 350),
    "cart": (6, 2, 300),
    "envoy": (9, 2, 450),
    "caddy": (7, 1, 220),
    "caddy-with-one-route": (4, 1, 200),
    "traefik-shop@file": (8, 2, 400),
    "traefik-grpc@file": (8, None, 400),
    "without-sum": (5, 2, None),
    "two-namespaces": (5, 1, 250),
    "with-build-info": (5, 0, 250),
    "with-target-info": (4, 0, 200),
}
# The same requests and errors by route or by label.
BREAKDOWNS = {
    ("fastapi", "route"): {"GET /items/{slug}": (8, 1), "POST /orders": (4, 3)},
    ("django", "route"): {"GET shop:cart": (5, 1), "POST shop:order": (3, 0)},
    ("grpc", "route"): {"shop.Cart/Add": (6, 2), "shop.Cart/List": (1, 0)},
    ("without-sum", "route"): {"GET /items": (5, 2)},
    ("two-namespaces", "environment"): {"production": (3, 0), "staging": (2, 1)},
    ("with-build-info", "version"): {"1.4.0": (3, 0), "1.5.0": (2, 0)},
    ("with-target-info", "version"): {"2.0.1": (3, 0), "from-the-label": (1, 0)},
}
INSTANCES = itertools.count(1)


def new_target(job: str, labels: str = "", *, has_start_time: bool = True) -> SteadyTarget:
    labels = f'job="{job}",instance="pod-{next(INSTANCES)}",{labels}'.rstrip(",")
    return SteadyTarget(labels, SCRAPES, SCRAPES[BUSY_SCRAPES + 1], has_start_time)


def with_requests(target: SteadyTarget, **counts: int) -> SteadyTarget:
    """Adds a usual histogram, with the numbers of `good` and `failed` requests."""
    for outcome, count in counts.items():
        code = {"good": 200, "failed": 500}[outcome]
        target.add_histogram(METRIC, f'method="GET",route="/items",code="{code}"', [0.05] * count, SECONDS)
    return target


def fastapi() -> Iterator[SteadyTarget]:
    target = new_target("fastapi")
    target.add_fastapi_route("GET /items/{slug}", {"2xx": [0.02] * 6, "4xx": [0.02], "5xx": [0.3]})
    target.add_fastapi_route("POST /orders", {"2xx": [0.12], "5xx": [0.7] * 3})
    target.add_fastapi_route("GET /metrics", {"2xx": [0.01]})
    target.add_fastapi_route("GET /healthz", {"2xx": [0.01] * 2})
    yield target


def django() -> Iterator[SteadyTarget]:
    target = new_target("django")
    # The histogram has a request twice if its view raises an exception.
    views = {'view="shop:cart",method="GET"': (6, {200: 4, 500: 1}), 'view="shop:order",method="POST"': (3, {201: 2, 403: 1})}
    for labels, (observed, statuses) in views.items():
        target.add_histogram("django_http_requests_latency_seconds_by_view_method", labels, [0.05] * observed, SECONDS)
        for status, count in statuses.items():
            target.add_counter("django_http_responses_total_by_status_view_method_total", f'{labels},status="{status}"', count)
    yield target


def grpc() -> Iterator[SteadyTarget]:
    target = new_target("grpc")
    # The middleware can create the counters of all codes at its start.
    for method, codes in {"Add": {"OK": 3, "NotFound": 1, "Unavailable": 2, "Internal": 0}, "List": {"OK": 1, "Internal": 0}}.items():
        labels = f'grpc_type="unary",grpc_service="shop.Cart",grpc_method="{method}"'
        target.add_histogram("grpc_server_handling_seconds", labels, [0.05] * sum(codes.values()), SECONDS)
        for code, count in codes.items():
            target.add_counter("grpc_server_handled_total", f'{labels},grpc_code="{code}"', count)
    yield target


def istio() -> Iterator[SteadyTarget]:
    for reporter in "source", "destination":
        target = new_target("istio", has_start_time=False)
        labels = f'reporter="{reporter}",destination_canonical_service="cart",request_protocol="grpc",response_code="200"'
        for status, count in {0: 3, 5: 1, 14: 2}.items():
            target.add_histogram(ISTIO, f'{labels},grpc_response_status="{status}"', [50] * count, MILLISECONDS)
        yield target


def envoy() -> Iterator[SteadyTarget]:
    target = new_target("envoy", has_start_time=False)
    for prefix, classes in {"ingress_http": {1: 0, 2: 6, 3: 0, 4: 1, 5: 2}, "admin": {2: 1}}.items():
        labels = f'envoy_http_conn_manager_prefix="{prefix}"'
        target.add_histogram(ENVOY, labels, [50] * sum(classes.values()), MILLISECONDS)
        for digit, count in classes.items():
            target.add_counter("envoy_http_downstream_rq_xx", f'{labels},envoy_response_code_class="{digit}"', count)
    yield target


def caddy() -> Iterator[SteadyTarget]:
    proxied, static, failed = [0.05] * 3, [0.005] * 3, [0.055]
    passed = [("headers", 200, (proxied + static) * 2), ("headers", 502, failed * 2), ("encode", 200, proxied + static)]
    sites = {
        "caddy": [*passed, ("reverse_proxy", 200, proxied), ("reverse_proxy", 502, failed), ("static_response", 200, static)],
        # Directives without a matcher become one route, and since 2.11.2 a route has only the name of its first handler.
        "caddy-with-one-route": [("headers", 200, proxied), ("headers", 502, [0.05])],
    }
    for job, series in sites.items():
        target = new_target(job)
        for handler, code, seconds in series:
            target.add_histogram(CADDY, f'server="srv0",handler="{handler}",method="GET",code="{code}"', seconds, SECONDS)
        yield target


def traefik() -> Iterator[SteadyTarget]:
    target = new_target("traefik")
    shop = [("http", 200, [0.05] * 6), ("http", 502, [0.05] * 2), ("websocket", 0, [600]), ("sse", 200, [60])]
    # Traefik does not see a status in the trailers, so a successful call has the code of UNKNOWN. No call has an outcome.
    calls = [(protocol, code, [0.05] * count) for protocol in ("grpc", "grpc-web") for code, count in {2: 3, 14: 1}.items()]
    for service, (protocol, code, seconds) in *itertools.product(["shop"], shop), *itertools.product(["grpc"], calls):
        labels = f'service="traefik-{service}@file",method="POST",protocol="{protocol}",code="{code}"'
        target.add_histogram(TRAEFIK, labels, seconds, SECONDS)
        target.add_counter("traefik_service_requests_total", labels, len(seconds))
    yield target


def without_sum() -> Iterator[SteadyTarget]:
    target = new_target("without-sum")
    for code, count in {200: 3, 500: 2}.items():
        target.add_buckets(METRIC, f'method="GET",route="/items",code="{code}"', [0.05] * count, SECONDS)
    yield target


def namespaces() -> Iterator[SteadyTarget]:
    yield with_requests(new_target("two-namespaces", 'namespace="production"'), good=3)
    yield with_requests(new_target("two-namespaces", 'namespace="staging"'), good=1, failed=1)


def versions() -> Iterator[SteadyTarget]:
    for version, count in {"1.4.0": 3, "1.5.0": 2}.items():
        target = with_requests(new_target("with-build-info"), good=count)
        target.add_gauge("shop_build_info", f'version="{version}",revision="0a1b2c"', 1)
        target.add_gauge("go_build_info", 'version="v0.0.1"', 1)
        target.add_gauge("jmx_exporter_build_info", 'version="1.0.1"', 1)
        yield target
    for labels, count in {"": 3, 'version="from-the-label"': 1}.items():
        target = with_requests(new_target("with-target-info", labels), good=count)
        target.add_gauge("target_info", 'service_version="2.0.1"', 1)
        yield target


def add_sources(cluster: harness.Cluster) -> None:
    """Returns when all have imported their history."""

    def add(name: str, *flags: str) -> str:
        return run(cluster, "source", "add", name, "--prometheus", f"http://127.0.0.1:{PROMETHEUS_PORT}", *SOURCES[name], *flags)

    preview = add("services", "--dry-run")
    offer = re.search(r"`hourmark (otlp exclude .*?)`", preview)
    assert offer and "unknown" not in preview, preview
    run(cluster, *shlex.split(offer[1]))
    say("ok: the preview offers to leave out scrapes and probes")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(add, SOURCES))


def check_totals(cluster: harness.Cluster) -> None:
    found = {}
    for row in cluster.result("/v1/top?from=-2h&limit=100")["apps"]:
        knows_sum = TOTALS.get(row["app_id"], [None])[-1] is not None
        found[row["app_id"]] = (row["count"], row["error_count"], round(row["sum_ms"]) if knows_sum else None)
    expected = {app: tuple(number and number * BUSY_SCRAPES for number in numbers) for app, numbers in TOTALS.items()}
    wrong = {app: (found.get(app), expected.get(app)) for app in found | expected if found.get(app) != expected.get(app)}
    assert not wrong, f"found and expected: {wrong}"
    sources = cluster.result("/v1/sources")["sources"]
    assert not any(source["prometheus"]["skipped"] for source in sources), sources
    say(f"ok: {len(found)} apps have exactly their requests, errors and total times")


def check_breakdowns(cluster: harness.Cluster) -> None:
    for (app, name), groups in BREAKDOWNS.items():
        result = cluster.result(f"/v1/top?app_id={app}&from=-2h&group_by={name}")
        rows, key = (result["routes"], "route") if name == "route" else (result["groups"], "value")
        found = {row[key]: (row["count"], row["error_count"]) for row in rows}
        expected = {group: (count * BUSY_SCRAPES, errors * BUSY_SCRAPES) for group, (count, errors) in groups.items()}
        assert found == expected, (app, found, expected)
    say("ok: so have their routes, environments and versions")


def check_times_of_outcomes(cluster: harness.Cluster) -> None:
    count, errors, _ = TOTALS["fastapi"]
    for outcome, expected in {"ok": count - errors, "error": errors}.items():
        found = cluster.result(f"/v1/summary?app_id=fastapi&from=-2h&outcome={outcome}")
        assert found["count"] == found.get("untimed_count") == expected * BUSY_SCRAPES, found
        found = cluster.result(f"/v1/summary?app_id=two-namespaces&from=-2h&outcome={outcome}")
        assert "untimed_count" not in found and round(found["average_ms"]) == 50, found
    found = cluster.result("/v1/summary?app_id=fastapi&from=-2h")
    assert "untimed_count" not in found, found
    say("ok: one outcome has no response times if only a counter has the outcomes")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    exporters = [fastapi, django, grpc, istio, envoy, caddy, traefik, without_sum, namespaces, versions]
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        prometheus_server.backfill(directory / "server", (line for targets in exporters for target in targets() for line in target.lines))
        stack.enter_context(Prometheus(directory / "server", PROMETHEUS_PORT))
        cluster = stack.enter_context(harness.Cluster(1, NODE_PORT, str(directory)))
        cluster.wait_highest_level()
        add_sources(cluster)
        check_totals(cluster)
        check_breakdowns(cluster)
        check_times_of_outcomes(cluster)


if __name__ == "__main__":
    main()
