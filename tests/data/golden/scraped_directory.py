#!/usr/bin/env python3
"""Makes a data directory with a Prometheus source, service hours and repetitions, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/scraped_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 0.8.0 or later, libfaketime and Prometheus. It has everything that `histograms_directory.py` makes, and these things:

- The app `scraped` has the requests of a Prometheus source. Prometheus ignores libfaketime, so they have the real time. The source is
  paused, so a node that opens the directory connects to no server.
- An objective has service hours, and the incident of `metered` records who has closed it.
- The last export of `repeated` is only in the log, as a batch with repetitions.
"""

import datetime
import json
import pathlib
import signal
import sys
import time

import histograms_directory
from events_directory import DAYS, post
from routes_directory import BASE_PORT, command, harness, query_all, running, write_archive
from support import prometheus_server
from support.prometheus_server import Process, Prometheus

NOW = int(time.time())
SCRAPES = range(NOW - 12 * 3600, NOW + 600, 15)
# The later scrapes add nothing, so the count does not depend on when the source is paused. The app has been silent for too long to get an
# incident.
BUSY_SCRAPES = 400
TODAY = datetime.datetime.fromtimestamp(NOW, datetime.UTC).date()
AROUND_NOW = f"from={TODAY - datetime.timedelta(days=1)}&to={TODAY + datetime.timedelta(days=2)}"
SCRAPED = f"/v1/apps/scraped/summary?{AROUND_NOW}&q=0.5,0.99&below=25"
REPEATED = f"/v1/apps/repeated/summary?{DAYS}&q=0.5&below=25"


def read_prometheus(directory: pathlib.Path) -> None:
    good = [[1, 2, 4] * (number < BUSY_SCRAPES) for number in range(len(SCRAPES))]
    failed = [[5] * (number < BUSY_SCRAPES and number % 100 == 99) for number in range(len(SCRAPES))]
    requests = {'method="GET",route="/items/:id",code="200"': good, 'method="POST",route="/orders",code="500"': failed}
    process = Process({"job": "scraped", "instance": "pod-1"}, SCRAPES[0] - 15, SCRAPES, requests)
    prometheus_server.backfill(directory / "prometheus", process.lines())
    with Prometheus(directory / "prometheus", BASE_PORT + 20) as prometheus, running(directory, {}) as cluster:
        command(cluster.urls[0], "source", "add", "shop", "--prometheus", prometheus.url)
        command(cluster.urls[0], "source", "pause", "shop")
        cluster.digests_agree()
    # A single node would distrust the jump to the year 2200 for a day.
    (directory / "data-1/clock").unlink()


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    read_prometheus(directory)
    histograms_directory.fill(directory, clock)
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "slo", "set", "shop", "--objective", "50", "--hours", "9-17", "--days", "mon-fri", "--tz", "Europe/Berlin")
        command(url, "otlp", "histograms", "--app", "repeated", "--from", "2026-01-01")
        export = histograms_directory.export(range(3, 6), 200).replace("metered", "repeated")
        large = export.replace("[10, 20, 10, 0]", "[10000, 20000, 10000, 0]").replace('40, "sum": 0.8', '40000, "sum": 800')
        post(f"{url}/v1/metrics", large, "application/json")
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def responses(cluster: harness.Cluster) -> dict[str, object]:
    paths = [SCRAPED, REPEATED, f"/v1/export?app_id=scraped&{AROUND_NOW}&format=csv&step=hour&group_by=route"]
    found = histograms_directory.responses(cluster) | query_all(cluster, paths)
    assert (found[SCRAPED]["count"], found[SCRAPED]["error_count"]) == (3 * BUSY_SCRAPES + 4, 4), found[SCRAPED]
    assert found[REPEATED]["count"] == 120_000, found[REPEATED]
    assert any(objective.get("service_hours") for objective in found["/v1/objectives"]["objectives"]), found["/v1/objectives"]
    # A backup lacks what people have done about an incident, and since when incidents are on record.
    del found[histograms_directory.INCIDENTS]
    (source,) = cluster.result("/v1/sources")["sources"]
    assert (source["name"], source["state"]) == ("shop", "paused"), source
    return found


def directory_files(cluster: harness.Cluster) -> dict[str, str]:
    (incident,) = cluster.result(histograms_directory.INCIDENTS)["incidents"]
    assert "closed" in [action["action"] for action in incident["actions"]], incident
    return histograms_directory.directory_files(cluster) | {"incident.json": json.dumps(incident)}


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses, directory_files)
