#!/usr/bin/env python3
"""Makes a data directory in which an app has used up its share of the reserve for producers, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/reserve_directory.py | zstd -19 > tests/data/golden/data-VERSION-reserve.tar.zst

Needs 0.6.0 or later, and libfaketime. The only partition remembers the producers `w000000` to `w163799`, which leave 39 places of the
reserve. The producers `pod-0` to `pod-18` of the app `pods` have then taken 19 of them, each with the body in `request-0.ndjson`.

The log entries of so many requests would make the archive large. The workers therefore write to another node, whose backup is restored.
The clock of that node stands still, so that their records compress well. Finally, an erasure makes the node copy its store and its log.
"""

import http.client
import pathlib
import sys
import time
import urllib.error
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from operations_directory import POD_BODY, post_as
from routes_directory import FIRST_MS, NOW_MS, command, harness, ndjson, query_all, running, write_archive
from support.waiting import wait_until

# A partition accepts 131,072 producers, and has a reserve of 32,768.
WORKERS = 163_800
PODS = 19
CONNECTIONS = 128
# With so many apps, none of three partitions gets more workers than it accepts.
WORKER_APPS = 30


def send_as_workers(url: str, workers: range) -> None:
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc)
    for worker in workers:
        body = ndjson([{"app_id": f"app-{worker % WORKER_APPS}", "timestamp": FIRST_MS, "response_time_ms": 5}])
        headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": f"w{worker:06}", "Hourmark-Sequence": "0"}
        connection.request("POST", "/v1/events", body.encode(), headers)
        response = connection.getresponse()
        receipt = response.read()
        assert response.status == 200, receipt
    connection.close()


def back_up_workers(directory: pathlib.Path, clock: dict[str, str]) -> None:
    stopped_clock = clock | {"FAKETIME": time.strftime("%F %T", time.gmtime(NOW_MS // 1000)), "TZ": "UTC"}
    with running(directory, stopped_clock) as cluster, ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(lambda first: send_as_workers(cluster.urls[0], range(first, WORKERS, CONNECTIONS)), range(CONNECTIONS)))
        command(cluster.urls[0], "backup", str(directory / "backup"))


def is_accepted(url: str, producer: str) -> bool:
    try:
        post_as(url, producer, 0)
    except urllib.error.HTTPError as error:
        assert b"too_many_producers" in error.read(), error
        return False
    return True


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    back_up_workers(directory / "original", clock)
    with running(directory, clock, partitions=1) as cluster:
        url = cluster.urls[0]
        command(url, "restore", str(directory / "original/backup"))
        # The reserve needs a capacity, which the leader sets in the background.
        wait_until("the reserve", lambda: is_accepted(url, "pod-0"))
        accepted = [is_accepted(url, f"pod-{pod}") for pod in range(1, PODS + 1)]
        assert accepted == [True] * (PODS - 1) + [False], accepted
        (directory / "request-0.ndjson").write_text(POD_BODY)
        cluster.digests_agree()
    with running(directory, clock, partitions=1, flush="1s") as cluster:
        command(cluster.urls[0], "erase", f"app-{WORKER_APPS - 1}", "--yes")
        wait_until("the scrub", lambda: "has been scrubbed" in pathlib.Path(cluster.nodes[0].log.name).read_text())


def responses(cluster: harness.Cluster) -> dict[str, object]:
    return query_all(cluster, ["/v1/apps/pods/summary", "/v1/apps/app-0/summary"])


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses)
