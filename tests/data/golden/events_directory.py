#!/usr/bin/env python3
"""Makes a data directory with exemplars, calls, retained events, a zone and acknowledged pages, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/events_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.3.0 or later, and libfaketime. As in `routes_directory.py`, the node runs in the year 2200, and the events are in the store, in
checkpoints, and only in the log. With any earlier clock, neither exemplars nor retained events expire. The open page stays open for the
same reason as in `incidents_directory.py`: its apps are silent.

A restored cluster gives the responses in `answers.json`. Only the data directory gives the results in these files:

- `directory-answers.json`: exemplars, and the calls whose targets are linked to an app by the IDs of spans.
- `events.ndjson`: the output of `hourmark events`.
- `events.state`: a state file of that command, with a cursor. `events-after-cursor.ndjson` has the events that follow.
"""

import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator

import incidents_directory
from incidents_directory import APPS, INCIDENTS, labeled, steady, wait_for_incidents
from routes_directory import MINUTE_MS, NOW_MS, ROUTES, command, event, harness, ndjson, query_all, running, send, write_archive

ZONE = "eu-west-1a"
DAYS = "from=2200-01-01&to=2200-01-03"
# Each app calls the next one.
FAILING = ["checkout", "payments"]
SILENT = ["mail", "templates"]


def traced(seed: int, apps: list[str], hours: list[int]) -> list[dict]:
    """Returns labeled events of which most have a trace ID. Failures have a message."""
    draw = random.Random(seed)
    batch = labeled(seed, apps, hours, ["1.4.0", "1.5.0"])
    for one in batch:
        if draw.random() < 0.8:
            one["trace_id"] = f"{draw.getrandbits(128):032x}"
        if one.get("error") or one.get("status") == 503:
            one["error_message"] = draw.choice(("RuntimeError: signing key has expired", 'no "größe" in stock'))
    return batch


def post(url: str, body: str, content_type: str) -> None:
    urllib.request.urlopen(urllib.request.Request(url, body.encode(), {"Content-Type": content_type})).close()


def send_calls(url: str, target: str, requests: list[dict]) -> None:
    """Sends one call for each request, with the same outcome."""
    kept = ("app_id", "timestamp", "response_time_ms")
    calls = [{name: one[name] for name in kept} | {"target": target, "error": one.get("status", 0) >= 500} for one in requests]
    post(f"{url}/v1/calls", ndjson(calls), "application/x-ndjson")


def send_traces(url: str) -> None:
    """Sends traces in which `gateway` calls `stock` through a load balancer, so only the IDs of the spans link the two."""
    start_ns = (NOW_MS - 200 * MINUTE_MS) * 1_000_000

    def text(key: str, value: str) -> list[dict]:
        return [{"key": key, "value": {"stringValue": value}}]

    def resource(app: str, span: int, kind: int, attributes: list[dict]) -> dict:
        fields = {"spanId": f"{span:016x}", "parentSpanId": f"{span - 1:016x}", "kind": kind, "name": "reserve", "attributes": attributes}
        times = {"startTimeUnixNano": str(start_ns), "endTimeUnixNano": str(start_ns + 2_000_000)}
        spans = [fields | times | {"traceId": f"{trace:032x}"} for trace in range(1, 21)]
        return {"resource": {"attributes": text("service.name", app)}, "scopeSpans": [{"spans": spans}]}

    server, client = 2, 3
    resources = [
        resource("gateway", 1, server, []),
        resource("gateway", 2, client, text("url.full", "http://balancer.example/")),
        resource("stock", 3, server, []),
    ]
    post(f"{url}/v1/traces", json.dumps({"resourceSpans": resources}), "application/json")


def acknowledge_pages(cluster: harness.Cluster, sequence: int) -> None:
    """Leaves two acknowledged pages with two incidents each: an open page of `SILENT`, and a closed page of `FAILING`."""
    url = cluster.urls[0]
    requests = {app: steady(app, range(10, 130), 200, "1.4.0") for app in [*FAILING, *SILENT]}
    for app in FAILING:
        requests[app] += steady(app, range(-4, 10), 500, "1.4.0")
    for caller, target in (FAILING, (FAILING[1], "postgresql"), SILENT):
        send_calls(url, target, requests[caller])
    send(url, sequence, [one for own in requests.values() for one in own])
    ids = wait_for_incidents(cluster, set(requests))
    for apps in (FAILING, SILENT):
        command(url, "incidents", "acknowledge", ids[apps[0]])
    for app in FAILING:
        command(url, "incidents", "close", ids[app])


def read_events(url: str, *flags: str) -> str:
    """Returns the output of `hourmark events`, sorted by app, because only the order within an app is guaranteed."""
    done = subprocess.run([harness.BINARY, "events", *flags, "--server", url], check=True, stdout=subprocess.PIPE, text=True)
    return "".join(sorted(done.stdout.splitlines(keepends=True), key=lambda line: json.loads(line)["app_id"]))


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--window", "15m", "--instance-retention", "30d", "--yes")
        command(url, "link", "set", "Trace", "https://traces.example.com/{trace_id}")
        first = traced(0, APPS, [1])
        (directory / "request-0.ndjson").write_text(ndjson(first))
        send(url, 0, first)
        acknowledge_pages(cluster, 1)
        # The log now has entries from before the retention began.
        command(url, "settings", "--event-retention", "31d", "--yes")
        send(url, 2, traced(2, APPS, [2]))
        send_traces(url)
        read_events(url, "--state", str(directory / "events.state"))
        send(url, 3, traced(3, APPS, [3]))
        send(url, 4, traced(4, ["sampled"], [3]), "?weight_field=weight")
        # A current event of each app seals the earlier hours.
        send(url, 5, [event(random.Random(5), app, NOW_MS, ROUTES[0]) for app in [*APPS, "sampled"]])
        command(url, "erase", "partly-erased", "--label", "tenant:acme", "--yes")
        cluster.digests_agree()
    with running(directory, clock) as cluster:
        send(url, 6, traced(6, ["shop", "search"], [3]))
        send_calls(url, "postgresql", traced(6, ["shop"], [3]))
        cluster.digests_agree()
        send(url, 7, traced(7, ["search", "pending"], [3]))
        send_calls(url, "redis", traced(7, ["search"], [3]))
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    yield from incidents_directory.query_paths()
    yield "/v1/settings?minutes=true&labels=true&exemplars=true"
    for app in [*FAILING, SILENT[0], "shop", "search"]:
        yield f"/v1/calls?app_id={app}&{DAYS}"
    for app, target in (("payments", "postgresql"), ("shop", "postgresql"), ("search", "redis"), ("gateway", "balancer.example")):
        yield f"/v1/series?app_id={app}&target={target}&from=2200-01-01T23&to=2200-01-02T06&step=1m"


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = query_all(cluster, query_paths())
    incidents = {one["app_id"]: one for one in found[INCIDENTS]["incidents"]}
    for apps, is_open in ((FAILING, False), (SILENT, True)):
        assert len({incidents[app]["page"] for app in apps}) == 1, incidents
        assert all(incidents[app]["acknowledged"] and (incidents[app]["until"] is None) == is_open for app in apps), incidents
    return found


def directory_files(cluster: harness.Cluster) -> dict[str, str]:
    apps = [*APPS, "sampled", "pending", "stock"]
    exemplars = [f"/v1/exemplars?app_id={app}&{DAYS}&kind={kind}" for app in apps for kind in ("failed", "slowest")]
    linked = f"/v1/calls?callee=stock&{DAYS}"
    found = query_all(cluster, [*exemplars, linked])
    assert found[exemplars[0]]["exemplars"] and found[linked]["calls"], found
    assert [zone["name"] for zone in cluster.result("/v1/replication")["zones"]] == [ZONE]

    # The state names its own path, which must not be in the archive.
    state = json.dumps(json.loads((pathlib.Path(cluster.directory).parent / "events.state").read_text()) | {"own_path": None})
    with tempfile.TemporaryDirectory() as name:
        copy = pathlib.Path(name, "events.state")
        copy.write_text(state)
        resumed = read_events(cluster.urls[0], "--state", str(copy))
    retained = read_events(cluster.urls[0])
    assert 0 < len(resumed) < len(retained)
    return {
        "directory-answers.json": json.dumps(found),
        "events.ndjson": retained,
        "events.state": state,
        "events-after-cursor.ndjson": resumed,
    }


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    os.environ["HOURMARK_ZONE"] = ZONE
    write_archive(fill, responses, directory_files)
