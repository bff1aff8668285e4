#!/usr/bin/env python3
"""Makes a data directory with the operations of calls, a shared page and many producers, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/operations_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.4.0 or later, and libfaketime. As in `routes_directory.py`, the node runs in the year 2200, and the events are in the store, in
checkpoints, and only in the log.

All requests of the producers `pod-N` have the body in `pod.ndjson`. The first pod has sent more requests than its window holds.
"""

import pathlib
import random
import signal
import sys
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import incidents_directory
from events_directory import DAYS, post
from incidents_directory import APPS, INCIDENTS, labeled, steady
from routes_directory import FIRST_MS, NOW_MS, ROUTES, command, event, harness, ndjson, query_all, running, send, write_archive
from support.waiting import wait_until

CALLERS = ["orders", "stock", "mailer"]
DATABASE = "postgresql orders-db"
PODS = 20
POD_BODY = ndjson([{"app_id": "pods", "timestamp": FIRST_MS, "response_time_ms": 5}])


def post_as(url: str, producer: str, sequence: int) -> None:
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": producer, "Hourmark-Sequence": str(sequence)}
    urllib.request.urlopen(urllib.request.Request(f"{url}/v1/events", POD_BODY.encode(), headers)).close()


def send_as_pod(url: str, pod: int, sequences: range) -> None:
    with ThreadPoolExecutor(32) as pool:
        list(pool.map(lambda sequence: post_as(url, f"pod-{pod}", sequence), sequences))


def send_calls(url: str, requests: list[dict]) -> None:
    """Sends two calls for each request, of which one has the outcome of the request."""
    calls = [
        {name: one[name] for name in ("app_id", "timestamp", "response_time_ms")}
        | {"target": DATABASE, "operation": statement, "error": is_error}
        for one in requests
        for statement, is_error in (("SELECT * FROM orders", one.get("status", 0) >= 500), ("UPDATE stock SET n = 1", False))
    ]
    post(f"{url}/v1/calls", ndjson(calls), "application/x-ndjson")


def share_page(cluster: harness.Cluster, sequence: int) -> None:
    """Leaves an acknowledged and closed page, on which all `CALLERS` fail because of one operation of their database."""
    url = cluster.urls[0]
    requests = [one for app in CALLERS for one in steady(app, range(10, 130), 200, "1.4.0") + steady(app, range(-4, 10), 500, "1.4.0")]
    send_calls(url, requests)
    send(url, sequence, requests)
    incidents = wait_until(
        "the incidents", lambda: cluster.result(INCIDENTS)["incidents"], lambda found: len(found) >= len(CALLERS), seconds=120
    )
    command(url, "incidents", "acknowledge", incidents[0]["id"])
    for incident in incidents:
        command(url, "incidents", "close", incident["id"])


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--window", "15m", "--instance-retention", "30d", "--yes")
        first = labeled(0, APPS, [1], ["1.4.0", "1.5.0"])
        (directory / "request-0.ndjson").write_text(ndjson(first))
        send(url, 0, first)
        share_page(cluster, 1)
        send(url, 2, labeled(2, ["sampled"], [3], ["1.5.0"]), "?weight_field=weight")
        for pod in range(PODS):
            send_as_pod(url, pod, range(10 if pod else 4100))
        # A current event of each app seals the earlier hours.
        send(url, 3, [event(random.Random(3), app, NOW_MS, ROUTES[0]) for app in [*APPS, "sampled"]])
        cluster.digests_agree()
    with running(directory, clock) as cluster:
        send_calls(url, labeled(4, ["shop"], [3], ["1.5.0"]))
        send_as_pod(url, 0, range(4100, 4105))
        cluster.digests_agree()
        send_as_pod(url, 0, range(4105, 4110))
        send(url, 4, labeled(4, ["search", "pending"], [3], ["1.5.0"]))
        send_calls(url, labeled(5, ["search"], [3], ["1.5.0"]))
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    yield from incidents_directory.query_paths()
    for app in [*CALLERS, "shop", "search"]:
        yield f"/v1/calls?app_id={app}&{DAYS}"
        yield f"/v1/series?app_id={app}&target=postgresql%20orders-db&operation=SELECT%20orders&{DAYS}&step=15m"


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = query_all(cluster, query_paths())
    incidents = found[INCIDENTS]["incidents"]
    assert len({one["page"] for one in incidents}) == 1, incidents
    assert all(one["origin"]["shared"] and one["origin"]["operation"] == "SELECT orders" for one in incidents), incidents
    return found


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, lambda _: {"pod.ndjson": POD_BODY})
