#!/usr/bin/env python3
"""Makes a data directory with the sites of calls, severities and a capacity for producers, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/sites_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.5.0 or later, and libfaketime. It has everything that `operations_directory.py` makes.
"""

import json
import pathlib
import signal
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import operations_directory
from events_directory import DAYS, post
from operations_directory import post_as
from routes_directory import MINUTE_MS, NOW_MS, command, harness, query_all, running, write_archive

# A partition gets its capacity at a sixteenth of the full size, and a producer with one request counts as 17 sequences.
WORKERS = 16_000
SITE = f"/v1/calls?app_id=gateway&route=GET%20/cart&{DAYS}"


def send_traces(url: str) -> None:
    """Sends requests of `gateway` in production, each of which has two queries of a database."""
    start_ns = (NOW_MS - 200 * MINUTE_MS) * 1_000_000

    def attributes(values: dict[str, str]) -> list[dict]:
        return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]

    def span(trace: int, number: int, fields: dict, values: dict[str, str]) -> dict:
        times = {"startTimeUnixNano": str(start_ns), "endTimeUnixNano": str(start_ns + 2_000_000)}
        return {"traceId": f"{trace:032x}", "spanId": f"{number:016x}", "name": "span", "attributes": attributes(values)} | times | fields

    request = {"http.request.method": "GET", "http.route": "/cart"}
    query = {"db.system": "postgresql", "db.name": "carts", "db.statement": "SELECT * FROM carts"}
    spans = [span(trace, 1, {"kind": 2}, request) for trace in range(1, 21)]
    spans += [span(trace, number, {"kind": 3, "parentSpanId": f"{1:016x}"}, query) for trace in range(1, 21) for number in (2, 3)]
    resource = {"attributes": attributes({"service.name": "gateway", "deployment.environment.name": "production"})}
    post(f"{url}/v1/traces", json.dumps({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}), "application/json")


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    operations_directory.fill(directory, clock)
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "slo", "set", "gateway", "--environment", "production", "--objective", "99.9")
        command(url, "settings", "--severity-by-harm", "on", "--yes")
        with ThreadPoolExecutor(32) as pool:
            list(pool.map(lambda worker: post_as(url, f"worker-{worker}", 0), range(WORKERS)))
        # Nothing shows the capacity. The leader sets it within two seconds.
        time.sleep(5)
    with running(directory, clock) as cluster:
        send_traces(cluster.urls[0])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    yield SITE
    yield f"/v1/calls?app_id=gateway&{DAYS}"


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = operations_directory.responses(cluster) | query_all(cluster, query_paths())
    assert found[SITE]["calls"][0]["count"] == 40, found[SITE]
    return found


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, lambda _: {"pod.ndjson": operations_directory.POD_BODY})
