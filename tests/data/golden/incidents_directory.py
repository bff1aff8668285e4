#!/usr/bin/env python3
"""Makes a data directory with segments, labels and incidents and a backup of it, for `tests/e2e/upgrade`, with the release's responses.

    HOURMARK_BINARY=RELEASE tests/data/golden/incidents_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 46bea7d3 or later, and libfaketime. As in `routes_directory.py`, the node runs in the year 2200, and the events are in the store,
in checkpoints, and only in the log. With any earlier clock:

- The open incident stays open, because its app is silent. The evaluator would close the incident of a failing app without current events.
- The pending notification is never sent, because the mute of a restore stops all deliveries. That mute ends in 2200, and the
  notification is queued just after its end. Besides, the receiver's URL has port 0, on which no server can listen.
"""

import pathlib
import random
import signal
import sys
from collections.abc import Iterator

from routes_directory import (
    MINUTE_MS,
    NOW_MS,
    OLD_HOUR,
    ROUTES,
    command,
    event,
    events,
    future_clock,
    harness,
    ndjson,
    query_all,
    running,
    send,
    write_archive,
)
from support.waiting import wait_until

APPS = ["shop", "search", "partly-erased"]
INCIDENTS = "/v1/incidents?to=2200-01-03"


def labeled(seed: int, apps: list[str], hours: list[int], versions: list[str]) -> list[dict]:
    """Returns events that have each label with a probability of 80%."""
    draw = random.Random(seed)
    labels = {"version": versions, "instance": ["pod-1", "pod-2"], "tenant": ["acme", "müller"]}
    return [
        one | {"labels": {name: draw.choice(values) for name, values in labels.items() if draw.random() < 0.8}}
        for one in events(seed, apps, hours)
    ]


def steady(app: str, minutes_ago: range, status: int, version: str) -> list[dict]:
    fields = {"app_id": app, "response_time_ms": 5, "status": status, "labels": {"version": version}}
    return [fields | {"timestamp": NOW_MS - minute * MINUTE_MS} for minute in minutes_ago for _ in range(20)]


def wait_for_incidents(cluster: harness.Cluster, apps: set[str]) -> dict[str, str]:
    """Waits until exactly these apps have incidents, and returns the ID of each app's incident."""

    def ids() -> dict[str, str]:
        return {one["app_id"]: one["id"] for one in cluster.result(INCIDENTS)["incidents"]}

    return wait_until("the incidents", ids, lambda found: found.keys() == apps, seconds=120)


def open_incidents(cluster: harness.Cluster, sequence: int) -> None:
    """Leaves an open incident of `mail`, and a closed incident of `cart` with a version as its cause."""
    failing = steady("cart", range(-4, 130), 200, "1.4.0") + steady("cart", range(-4, 10), 500, "1.5.0")
    send(cluster.urls[0], sequence, failing + steady("mail", range(10, 130), 200, "1.4.0"))
    ids = wait_for_incidents(cluster, {"cart", "mail"})
    command(cluster.urls[0], "incidents", "close", ids["cart"])


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory / "original", clock) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--window", "15m", "--instance-retention", "30d", "--yes")
        command(url, "link", "set", "Logs", "https://logs.example.com/{app}")
        command(url, "template", "add", "/shop/{slug}/reviews")
        command(url, "backup", str(directory / "original/backup"))
    with running(directory, clock) as cluster:
        command(url, "restore", str(directory / "original/backup"))
        # This gives the mute of the restore an end.
        command(url, "notify", "mute", "--all", "--for", "10m")
        first = labeled(0, APPS, [1], ["1.4.0"])
        (directory / "request-0.ndjson").write_text(ndjson(first))
        send(url, 0, first)
        send(url, 1, labeled(1, APPS, [2, 3], ["1.4.0", "1.5.0"]))
        send(url, 2, labeled(2, ["sampled"], [3], ["1.5.0"]), "?weight_field=weight")
        send(url, 3, labeled(3, ["shop"], [OLD_HOUR], ["1.3.0"]))
        # A current event of each app seals the earlier hours.
        send(url, 4, [event(random.Random(4), app, NOW_MS, ROUTES[0]) for app in [*APPS, "sampled"]])
        open_incidents(cluster, 5)
        command(url, "slo", "set", "shop", "--route", "GET /cart/{id}", "--objective", "99.9", "--below", "300ms")
        command(url, "erase", "partly-erased", "--label", "tenant:acme", "--yes")
        cluster.digests_agree()
    # This run must end before the evaluator's first round, which would delete the mute that has ended. `responses` checks that.
    with running(directory, future_clock(int(clock["FAKETIME"]) + 15 * 60)) as cluster:
        send(url, 6, labeled(6, ["shop", "search"], [3], ["1.5.0"]))
        cluster.digests_agree()
        send(url, 7, labeled(7, ["search", "pending"], [3], ["1.5.0"]))
        command(url, "notify", "add", "team", "--webhook", "http://127.0.0.1:0/")
        assert cluster.result("/v1/receivers")["receivers"][0]["pending"] == 1
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    whole = "from=2199-12-01&to=2200-01-03"
    minutes = "from=2200-01-01T22:10&to=2200-01-02T00:20"
    yield from ("/v1/apps", "/v1/settings?minutes=true&labels=true", INCIDENTS, "/v1/objectives", "/v1/links", "/v1/templates")
    yield from (f"/v1/top?{whole}&by=name", f"/v1/labels?{whole}", f"/v1/apps/shop/hours?{whole}")
    for app in [*APPS, "sampled", "pending"]:
        yield f"/v1/labels/values?app_id={app}&{whole}&name=tenant"
        yield f"/v1/top?app_id={app}&{minutes}&group_by=route&label=version:1.5.0&by=name"
        for group in ("route", "version", "instance", "tenant"):
            yield f"/v1/export?app_id={app}&{whole}&format=csv&step=hour&group_by={group}"
            yield f"/v1/export?app_id={app}&{minutes}&format=csv&step=1m&group_by={group}"


def responses(cluster: harness.Cluster) -> dict[str, object]:
    assert cluster.result("/v1/notifications")["muted"], "the evaluator has deleted the mute: run the script again"
    return query_all(cluster, query_paths())


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses)
