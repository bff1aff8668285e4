#!/usr/bin/env python3
"""Makes a data directory with histograms, regions, compressed exemplars and a narrow mute, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/histograms_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.7.0 or later, and libfaketime. As in `routes_directory.py`, the node runs in the year 2200, and the events are in the store, in
checkpoints, and only in the log.

The app `metered` is counted from histograms, and its incident was closed while it was recovering. `export.json` is an export from
2026, which a node with the real clock would accept again. Only the data directory gives the exemplars in `directory-answers.json`.
"""

import json
import pathlib
import random
import signal
import sys
from collections.abc import Iterator

import incidents_directory
from events_directory import DAYS, post, traced
from incidents_directory import APPS, INCIDENTS, wait_for_incidents
from routes_directory import MINUTE_MS, NOW_MS, ROUTES, command, event, harness, ndjson, query_all, running, send, write_archive
from support.waiting import wait_until

REGIONS = {"pod-1": "eu", "pod-2": "us"}
PAST_MS = 1_767_268_800_000  # 2026-01-01T12:00:00Z
METERED = f"/v1/apps/metered/summary?{DAYS}&q=0.5,0.99&below=30"
PAST = "/v1/apps/metered/hours/2026-01-01T12"


def in_regions(seed: int, apps: list[str], hours: list[int]) -> list[dict]:
    """Returns traced events whose region shares the series of their instance. Events without an instance have a region of their own."""
    batch = traced(seed, apps, hours)
    for one in batch:
        one["labels"]["region"] = REGIONS.get(one["labels"].get("instance"), "eu")
    return batch


def export(minutes_ago: range, status: int, now_ms: int = NOW_MS) -> str:
    """Returns an export of `metered` with one point of 40 requests for each minute."""

    def point(start_ms: int) -> dict:
        attributes = [
            {"key": "http.route", "value": {"stringValue": "/pay"}},
            {"key": "http.response.status_code", "value": {"intValue": status}},
        ]
        times = {"startTimeUnixNano": str(start_ms * 1_000_000), "timeUnixNano": str((start_ms + MINUTE_MS) * 1_000_000)}
        buckets = {"explicitBounds": [0.01, 0.025, 0.05], "bucketCounts": [10, 20, 10, 0]}
        return {"attributes": attributes, "count": 40, "sum": 0.8, "min": 0.005, "max": 0.045} | times | buckets

    points = [point(now_ms - minute * MINUTE_MS) for minute in minutes_ago]
    metric = {"name": "http.server.request.duration", "unit": "s", "histogram": {"aggregationTemporality": 1, "dataPoints": points}}
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "metered"}}]}
    return json.dumps({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [metric]}]}]})


PAST_EXPORT = export(range(1), 200, PAST_MS)


def fail_and_recover(cluster: harness.Cluster) -> None:
    url = cluster.urls[0]
    command(url, "otlp", "histograms", "--app", "metered", "--from", "2026-01-01")
    for body in (PAST_EXPORT, export(range(13, 130), 200), export(range(3, 13), 500)):
        post(f"{url}/v1/metrics", body, "application/json")
    incident = wait_for_incidents(cluster, {"metered"})["metered"]
    post(f"{url}/v1/metrics", export(range(-4, 3), 200), "application/json")
    wait_until("the recovery", lambda: cluster.result(INCIDENTS)["incidents"][0].get("recovering_since"), seconds=120)
    command(url, "incidents", "close", incident)


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--window", "15m", "--instance-retention", "30d", "--yes")
        first = in_regions(0, APPS, [1])
        (directory / "request-0.ndjson").write_text(ndjson(first))
        send(url, 0, first)
        send(url, 1, in_regions(1, ["sampled"], [3]), "?weight_field=weight")
        fail_and_recover(cluster)
        command(url, "notify", "mute", "shop", "--problem", "rejecting", "--route", "GET /cart/{id}")
        # A current event of each app seals the earlier hours.
        send(url, 2, [event(random.Random(2), app, NOW_MS, ROUTES[0]) for app in [*APPS, "sampled"]])
        command(url, "erase", "partly-erased", "--label", "instance:pod-2", "--yes")
        cluster.digests_agree()
    with running(directory, clock) as cluster:
        send(url, 3, in_regions(3, ["shop", "search"], [3]))
        cluster.digests_agree()
        send(url, 4, in_regions(4, ["search", "pending"], [3]))
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    yield from incidents_directory.query_paths()
    yield from (METERED, PAST, "/v1/otlp/settings", f"/v1/series?app_id=metered&{DAYS}&step=hour")
    for app in [*APPS, "sampled", "pending"]:
        yield f"/v1/export?app_id={app}&{DAYS}&format=csv&step=15m&group_by=region"


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = query_all(cluster, query_paths())
    assert (found[METERED]["from_buckets"], found[METERED]["count"]) == (True, 134 * 40), found[METERED]
    assert found[PAST]["count"] == 40, found[PAST]
    (incident,) = found[INCIDENTS]["incidents"]
    assert incident["from_buckets"], incident
    (mute,) = (one for one in cluster.result("/v1/mutes")["mutes"] if one["app_id"])
    assert (mute["problem"], mute["route"]) == ("rejecting", "GET /cart/{id}"), mute
    return found


def directory_files(cluster: harness.Cluster) -> dict[str, str]:
    apps = ["shop", "search", "sampled", "pending"]
    paths = [f"/v1/exemplars?app_id={app}&{DAYS}&kind={kind}" for app in apps for kind in ("failed", "slowest")]
    found = query_all(cluster, paths)
    assert all(response["exemplars"] for response in found.values()), found
    return {"directory-answers.json": json.dumps(found), "export.json": PAST_EXPORT}


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, directory_files)
