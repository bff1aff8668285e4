#!/usr/bin/env python3
"""Makes a data directory whose log's clock is a year ahead of its node's clock, and a backup, for `tests/privileged/clocks.rs`.

    HOURMARK_BINARY=RELEASE tests/data/golden/future_directory.py | zstd -19 > tests/data/golden/data-VERSION-future.tar.zst

Needs 0.5.0, and libfaketime. The node starts once in the year 2201, and then runs in 2200 like those of the other fixtures. It then
receives 100 events, which are retained for an hour, and a request that is deduplicated by its body, which is `body.ndjson`.
"""

import pathlib
import sys
import time

from events_directory import post
from routes_directory import HOUR_MS, NOW_MS, command, future_clock, harness, ndjson, running, send, write_archive

YEAR_MS = 365 * 24 * HOUR_MS
BODY = ndjson([{"app_id": "shop", "timestamp": NOW_MS, "response_time_ms": 7}])


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, future_clock((NOW_MS + YEAR_MS) // 1000 - int(time.time())), partitions=1) as cluster:
        send(cluster.urls[0], 1, [{"app_id": "shop", "timestamp": NOW_MS + YEAR_MS, "response_time_ms": 1}])
    with running(directory, clock, partitions=1) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--event-retention", "1h", "--yes")
        events = [{"app_id": "shop", "timestamp": NOW_MS - number, "response_time_ms": 5} for number in range(100)]
        (directory / "request-0.ndjson").write_text(ndjson(events))
        send(url, 0, events)
        post(f"{url}/v1/events?deduplicate=true", BODY, "application/x-ndjson")
        cluster.digests_agree()


def responses(cluster: harness.Cluster) -> dict[str, object]:
    return {"count": cluster.result("/v1/apps/shop/summary")["count"]}


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, lambda _: {"body.ndjson": BODY})
