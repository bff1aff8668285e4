#!/usr/bin/env python3
"""Makes a data directory whose log's clock was corrected while events were retained, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/corrected_directory.py | zstd -19 > tests/data/golden/data-VERSION-corrected.tar.zst

Needs 0.6.0 or later, and libfaketime. The node first runs in the year 2201, where it receives 100 events and a request that is
deduplicated by its body, which is `body.ndjson`. It then runs in 2200 like those of the other fixtures, corrects its log, and receives one
more event. `events.ndjson` has the output of `hourmark events`.

The files of the retained events still have arrival times in 2201. Only the partition's state says that these events arrived in 2200.
"""

import pathlib
import sys
import time

from events_directory import post, read_events
from future_directory import BODY, YEAR_MS
from routes_directory import NOW_MS, command, future_clock, harness, ndjson, query_all, running, send, write_archive
from support.waiting import wait_until


def retained_since(cluster: harness.Cluster) -> str | None:
    return cluster.result("/v1/events/retention")["since"]


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, future_clock((NOW_MS + YEAR_MS) // 1000 - int(time.time())), partitions=1) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--event-retention", "7d", "--yes")
        wait_until("the retention", lambda: retained_since(cluster))
        events = [{"app_id": "shop", "timestamp": NOW_MS - number, "response_time_ms": 5} for number in range(100)]
        (directory / "request-0.ndjson").write_text(ndjson(events))
        send(url, 0, events)
        post(f"{url}/v1/events?deduplicate=true", BODY, "application/x-ndjson")
        cluster.digests_agree()
    # Without this file, a single node trusts its clock immediately.
    (directory / "data-1/clock").unlink()
    with running(directory, clock, partitions=1) as cluster:
        url = cluster.urls[0]
        wait_until("the correction", lambda: retained_since(cluster), lambda since: since.startswith("2200"))
        # A read cannot begin before the retention, which has just begun.
        time.sleep(2)
        wait_until("corrected arrival times", lambda: read_events(url, "--last", "1s"), lambda recent: not recent)
        send(url, 1, [{"app_id": "shop", "timestamp": NOW_MS, "response_time_ms": 9}])
        cluster.digests_agree()


def responses(cluster: harness.Cluster) -> dict[str, object]:
    return query_all(cluster, ["/v1/apps/shop/summary"])


def directory_files(cluster: harness.Cluster) -> dict[str, str]:
    retained = read_events(cluster.urls[0])
    assert len(retained.splitlines()) == 102, retained
    return {"body.ndjson": BODY, "events.ndjson": retained}


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, directory_files)
