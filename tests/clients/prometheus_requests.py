#!/usr/bin/env python3
"""Gives a node and Prometheus the same requests, and compares what alerts, Flagger, Argo Rollouts and KEDA conclude from each.

    tests/clients/prometheus_requests.py [--port 27370]

Needs prometheus and promtool on the PATH, PyYAML, and the binary that HOURMARK_BINARY names. The queries and thresholds come from
docs/guides/grafana.md. The requests are backfilled, so the test does not wait for real minutes. The controllers do not run: a function
for each of them decides as it would.
"""

import argparse
import bisect
import json
import math
import re
import secrets
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml
from prometheus import Server, backfilled, blocks
from support import harness

MINUTE = 60
SCRAPE_SECONDS = 15
BUCKETS = (0.025, 0.1, 0.25, 0.5, 1, 2.5, math.inf)
START = int(time.time()) // MINUTE * MINUTE - 30 * MINUTE
INCIDENT = range(START + 6 * MINUTE, START + 12 * MINUTE)
END = START + 19 * MINUTE
# The first range of five minutes is complete here, and the last one has none of the incident.
TIMES = range(START + 5 * MINUTE, END, MINUTE)
CANARY_VERSION = "2"
# The guide's canary queries have this offset, and promise to see requests that hang for this long.
OFFSET = 3 * MINUTE
TIMEOUT = 2 * MINUTE
# This namespace looks like the name of a canary's pod, so a loose pattern would select all pods in it.
NAMESPACE = "$app-prod-eu"


@dataclass(frozen=True)
class Traffic:
    """What a pod serves."""

    per_second: int = 1
    # Every so many seconds, the requests fail.
    fails_every: int | None = None
    response_time_ms: int = 20


# What the stable pod and the canary's pod of each app serve during the incident. Before and after it, they serve `Traffic()`.
APPS = {
    "healthy": (Traffic(), Traffic()),
    "broken": (Traffic(), Traffic(fails_every=1)),
    "flaky": (Traffic(), Traffic(fails_every=15)),
    "slow": (Traffic(), Traffic(response_time_ms=900)),
    "down": (Traffic(fails_every=1), Traffic(fails_every=1)),
    "fixed": (Traffic(fails_every=1), Traffic()),
    "idle": (Traffic(per_second=0), Traffic(per_second=0)),
    "busy": (Traffic(per_second=5), Traffic()),
}


@dataclass(frozen=True)
class Request:
    app: str
    pod: str
    version: str
    second: int
    status: int
    response_time_ms: int


@dataclass(frozen=True)
class Check:
    name: str
    # `$app` stands for the app. A query without it returns all apps.
    query: str
    # Whether the tool objects to a value. No result is NaN, which is also what Prometheus returns for 0 / 0.
    objects: Callable[[float], bool]
    # The apps to which it must object at the end of the incident.
    expected: set[str]
    # The value that the tool assumes if there is no result.
    default: float = math.nan


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, default=27370)
    port = parser.parse_args().port
    served = list(requests())
    checks = [*alerts(), *flagger(), argo_rollouts(), keda(), *classic_histogram()]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, port, directory, harness.PATIENT) as cluster:
        cluster.wait_highest_level()
        node = Server(cluster.urls[0])
        write(node, served)
        (Path(directory) / "prometheus.yml").write_text("{}")
        with backfilled(Path(directory), port + 10, "".join(samples(served))) as real:
            for check in checks:
                compare(check, node, real)
            check_delay(next(flagger()), node, real)
        check_instance_ids(node)
        check_late_requests(node)
    harness.say(f"{len(checks)} queries give the alerts of Prometheus for {len(APPS)} apps in {len(TIMES)} minutes")


def alerts() -> Iterator[Check]:
    successes, statuses = (line for line in blocks("promql", "Alerts")[0].splitlines() if not line.startswith("#"))
    yield Check("the alert on successes", successes, is_present, {"broken", "flaky", "down", "fixed"})
    yield Check("the alert on statuses", statuses, is_present, {"broken", "down", "fixed"})
    # The share itself must be 0 after the last failure. Prometheus has a counter of failures only for the apps that have had one.
    failing = {"broken", "flaky", "down", "fixed"}
    apps = "|".join(sorted(failing))
    share = statuses.rsplit(" > ", 1)[0].replace("{", f'{{app_id=~"{apps}", ')
    yield Check("the share of statuses", share, lambda value: value > 0, failing)


def flagger() -> Iterator[Check]:
    templates, canary = blocks("yaml", "Flagger")
    queries = {template["metadata"]["name"]: template["spec"]["query"] for template in yaml.safe_load_all(templates)}
    failing = [{"broken", "flaky", "down", "idle"}, {"slow", "idle"}]
    for metric, expected in zip(yaml.safe_load(canary)["analysis"]["metrics"], failing, strict=True):
        query = queries[metric["templateRef"]["name"]].replace("{{ target }}", "$app").replace("{{ interval }}", metric["interval"])
        query = query.replace("{{ namespace }}", NAMESPACE)
        yield Check(f"Flagger's {metric['name']}", query, is_outside(**metric["thresholdRange"]), expected)


def argo_rollouts() -> Check:
    [template] = blocks("yaml", "Argo Rollouts")
    [metric] = yaml.safe_load(template)["spec"]["metrics"]
    query = metric["provider"]["prometheus"]["query"].replace("{{args.app}}", "$app").replace("{{args.version}}", CANARY_VERSION)
    [minimum] = re.findall(r"^len\(result\) > 0 && result\[0\] >= ([\d.]+)$", metric["successCondition"])
    return Check("Argo Rollouts", query, is_outside(min=float(minimum)), {"broken", "flaky", "down", "idle"})


def keda() -> Check:
    """The pods serve far less than the guide's threshold, so this checks for more than the usual load."""
    [scaled] = blocks("yaml", "KEDA")
    [trigger] = yaml.safe_load(scaled)["spec"]["triggers"]
    return Check("KEDA", trigger["metadata"]["query"].replace("checkout", "$app"), lambda value: value > 2.5, {"busy"}, default=0)


def classic_histogram() -> Iterator[Check]:
    average = blocks("promql", "Convert existing queries")[0].splitlines()[-1]
    yield Check("_sum / _count", average, lambda value: value > 0.1, {"slow"})
    count = "sum by (app_id) (rate(hourmark_request_duration_seconds_count{%s}[5m]))"
    share = " / ".join(count % matcher for matcher in ('status=~"2.."', ""))
    yield Check("the share of _count", share, lambda value: value < 0.99, {"broken", "flaky", "down", "fixed"})


def is_present(value: float) -> bool:
    return not math.isnan(value)


def is_outside(**limits: float) -> Callable[[float], bool]:
    """NaN is outside every range, so a canary without requests fails."""
    return lambda value: not limits.get("min", -math.inf) <= value <= limits.get("max", math.inf)


def requests() -> Iterator[Request]:
    for app, (stable, canary) in APPS.items():
        for pod, version, incident in (f"{app}-primary-6c9f7-x2k4p", "1", stable), (f"{app}-5d8b4-q7w9z", CANARY_VERSION, canary):
            for second in range(START, END):
                traffic = incident if second in INCIDENT else Traffic()
                status = 503 if traffic.fails_every and second % traffic.fails_every == 0 else 200
                yield from [Request(app, pod, version, second, status, traffic.response_time_ms)] * traffic.per_second


def write(node: Server, served: list[Request]) -> None:
    events = (
        {
            "app_id": request.app,
            "timestamp": request.second,
            "response_time_ms": request.response_time_ms,
            "status": request.status,
            "labels": {"instance": request.pod, "version": request.version},
        }
        for request in served
    )
    status, body = node.send("/v1/events?strict=true", "\n".join(map(json.dumps, events)).encode(), "application/x-ndjson")
    assert status == 200, body


def samples(served: list[Request]) -> Iterator[str]:
    """Yields what Prometheus would have scraped. Each counter exists from the start, as in a process that has run for a while."""
    groups: dict[str, list[Request]] = defaultdict(list)
    for request in served:
        outcome = "ok" if request.status < 500 else "error"
        labels = f'app_id="{request.app}",instance="{request.pod}",version="{request.version}"'
        groups[f'{labels},outcome="{outcome}",status="{request.status}"'].append(request)
    for labels, group in groups.items():
        seconds = [request.second for request in group]
        for scrape in range(START, END + 1, SCRAPE_SECONDS):
            durations = [request.response_time_ms / 1000 for request in group[: bisect.bisect_left(seconds, scrape)]]
            yield f"hourmark_requests_total{{{labels}}} {len(durations)} {scrape}\n"
            yield f"hourmark_request_duration_seconds_count{{{labels}}} {len(durations)} {scrape}\n"
            yield f"hourmark_request_duration_seconds_sum{{{labels}}} {math.fsum(durations)} {scrape}\n"
            for bound in BUCKETS:
                count = sum(duration <= bound for duration in durations)
                le = "+Inf" if bound == math.inf else bound
                yield f'hourmark_request_duration_seconds_bucket{{{labels},le="{le}"}} {count} {scrape}\n'


def values(check: Check, server: Server, app: str, times: range) -> list[float]:
    """Returns the value that the tool gets for an app at each time."""
    found = server.result("query_range", query=check.query.replace("$app", app), start=times[0], end=times[-1], step=times.step)
    series = [one for one in found if one["metric"].get("app_id", app) == app]
    assert len(series) <= 1, f"{check.name} has several series for {app}: {series}"
    by_time = {moment: float(value) for one in series for moment, value in one["values"]}
    return [by_time.get(moment, check.default) for moment in times]


def compare(check: Check, node: Server, real: Server) -> None:
    objected = set()
    for app in APPS:
        own, reference = (values(check, server, app, TIMES) for server in (node, real))
        for moment, value, expected in zip(TIMES, own, reference, strict=True):
            where = f"{check.name}, {app}, minute {(moment - START) // MINUTE}: {value}, but {expected} in Prometheus"
            assert check.objects(value) == check.objects(expected), where
            assert is_present(value) == is_present(expected), where
            # Prometheus interpolates quantiles within its buckets.
            if is_present(value) and "histogram_quantile" not in check.query:
                assert math.isclose(value, expected, rel_tol=1e-9, abs_tol=1e-12), where
        if check.objects(own[TIMES.index(INCIDENT.stop)]):
            objected.add(app)
        assert not check.objects(own[0]) and not check.objects(own[-1]), f"{check.name} objects to {app} outside the incident"
    assert objected == check.expected, f"{check.name} objects to {objected}, not {check.expected}"


def check_delay(success_rate: Check, node: Server, real: Server) -> None:
    """After the offset, Prometheus sees a failing canary within the running minute, and Hourmark when that minute ends."""
    times = range(INCIDENT.start + OFFSET + 49, INCIDENT.start + OFFSET + MINUTE + 1, 11)
    assert values(success_rate, node, "broken", times) == [100, 0]
    assert all(map(success_rate.objects, values(success_rate, real, "broken", times)))


def check_late_requests(node: Server) -> None:
    """The queries are right although the node has only the requests that ended a minute ago, when they were exported."""
    now = range(END, END + 1)
    served = [
        Request(app, f"{app}-5d8b4-q7w9z", CANARY_VERSION, second, *((504, TIMEOUT * 1000) if hangs and second % 5 == 0 else (200, 20)))
        for app, hangs in (("hanging", True), ("exported", False))
        for second in range(START, END)
    ]
    write(node, [request for request in served if request.second + request.response_time_ms / 1000 <= END - MINUTE])
    for check in (*flagger(), argo_rollouts()):
        [value] = values(check, node, "hanging", now)
        assert is_present(value) and check.objects(value), f"{check.name} misses timeouts: {value}"
    assert values(keda(), node, "exported", now) == [1]


def check_instance_ids(node: Server) -> None:
    """Flagger's templates select only the canary among spans with the resources of the OpenTelemetry Operator."""
    app = "traced"
    namespace = NAMESPACE.replace("$app", app)
    resources = [
        operator_spans(app, namespace, f"{app}-5d8b4-q7w9z", status=200, response_time_ms=10),
        operator_spans(app, namespace, f"{app}-primary-6c9f7-x2k4p", status=503, response_time_ms=900),
        operator_spans(app, "staging", f"{app}-7b6c5-m3n8r", status=503, response_time_ms=900),
    ]
    status, body = node.send("/v1/traces", json.dumps({"resourceSpans": resources}).encode(), "application/json")
    assert status == 200, body
    next_minute = range(START + OFFSET + MINUTE, START + OFFSET + MINUTE + 1)
    [success_rate], [p99_ms] = (values(check, node, app, next_minute) for check in flagger())
    assert success_rate == 100 and math.isclose(p99_ms, 10, rel_tol=0.02), (success_rate, p99_ms)


def operator_spans(app: str, namespace: str, pod: str, status: int, response_time_ms: int) -> dict[str, object]:
    """Returns a pod's spans of the first minute as OTLP JSON."""
    resource = {"service.name": app, "service.instance.id": f"{namespace}.{pod}.server", "k8s.pod.name": pod}
    spans = [
        {
            "traceId": secrets.token_hex(16),
            "spanId": secrets.token_hex(8),
            "name": "GET",
            "kind": 2,
            "startTimeUnixNano": str(second * 10**9),
            "endTimeUnixNano": str(second * 10**9 + response_time_ms * 10**6),
            "attributes": [
                {"key": "http.request.method", "value": {"stringValue": "GET"}},
                {"key": "http.response.status_code", "value": {"intValue": status}},
            ],
        }
        for second in range(START, START + 50)
    ]
    attributes = [{"key": key, "value": {"stringValue": value}} for key, value in resource.items()]
    return {"resource": {"attributes": attributes}, "scopeSpans": [{"spans": spans}]}


if __name__ == "__main__":
    main()
