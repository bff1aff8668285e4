#!/usr/bin/env python3
"""Makes a data directory with clock marks, the tiers of environments and a contrast, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/tiers_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.6.0 or later, and libfaketime. It has everything that `sites_directory.py` makes, except for the workers, which are in
`reserve_directory.py`. The first clock mark of each partition is in its stored state, and the last one is only in the log.
"""

import pathlib
import signal
import sys
import time

import operations_directory
import sites_directory
from incidents_directory import INCIDENTS, steady, wait_for_incidents
from operations_directory import CALLERS
from routes_directory import HOUR_MS, MINUTE_MS, NOW_MS, command, future_clock, harness, query_all, running, send, write_archive
from support.waiting import wait_until

SETTINGS = "/v1/settings?incidents=true&environments=true"
# The names alone would give each environment the other tier.
TIERS = {"pr-eu1": "production", "sandbox": "staging"}


def fail_one_version(cluster: harness.Cluster, sequence: int) -> None:
    """Leaves a closed incident of `cart`, which compares the failures of a version with the rest of the app."""
    send(cluster.urls[0], sequence, steady("cart", range(-9, 130), 200, "1.4.0") + steady("cart", range(-9, 10), 500, "1.5.0"))
    command(cluster.urls[0], "incidents", "close", wait_for_incidents(cluster, {*CALLERS, "cart"})["cart"])


def commit_offsets(cluster: harness.Cluster) -> list[int]:
    return [partition["commit_offset"] for partition in cluster.result("/v1/cluster")["partitions"]]


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    operations_directory.fill(directory, clock)
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "slo", "set", "gateway", "--environment", "production", "--objective", "99.9")
        command(url, "settings", *(f"--environment={name}={tier}" for name, tier in TIERS.items()), "--yes")
        fail_one_version(cluster, 5)
        cluster.digests_agree()
    # Each partition gets a mark when a new hour begins.
    next_hour_ms = NOW_MS - NOW_MS % HOUR_MS + HOUR_MS
    with running(directory, future_clock((next_hour_ms - MINUTE_MS // 3) // 1000 - int(time.time()))) as cluster:
        cluster.digests_agree()
        before = commit_offsets(cluster)
        wait_until("the clock marks", lambda: commit_offsets(cluster), lambda now: all(map(int.__gt__, now, before, strict=True)))
        sites_directory.send_traces(cluster.urls[0])
        cluster.nodes[0].kill(signal.SIGKILL)


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = query_all(cluster, [*operations_directory.query_paths(), *sites_directory.query_paths(), SETTINGS])
    assert found[SETTINGS]["environments"] == TIERS, found[SETTINGS]
    assert found[sites_directory.SITE]["calls"][0]["count"] == 40, found[sites_directory.SITE]
    incidents = {one["app_id"]: one for one in found[INCIDENTS]["incidents"]}
    assert len({incidents[app]["page"] for app in CALLERS}) == 1, incidents
    assert incidents["cart"]["contrast"] == {"share": 1, "others_share": 0}, incidents["cart"]
    return found


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, lambda _: {"pod.ndjson": operations_directory.POD_BODY})
