#!/usr/bin/env python3
"""Makes a data directory with routes and minutes and a backup of it, for `tests/e2e/upgrade`, with the release's responses.

    HOURMARK_BINARY=RELEASE tests/data/golden/routes_directory.py | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Needs 3dcaa15a or later, libfaketime (`apt-get install faketime`), and Java and Maven for a Kafka broker.

Minutes expire by the wall clock, so the node runs in the year 2200, and its minutes never expire in a test. The script checks that the
release gives the same responses with the real clock, from the directory and from the backup.

The events are in three places: flushed to the store, in checkpoints that are only in the log, and in the log without a checkpoint.
The Kafka source is paused, so a node that opens the directory connects to no broker.
"""

import contextlib
import glob
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from unittest import mock

from support import harness, kafka_cluster
from support.waiting import wait_until

BASE_PORT = 24900
FIRST_MS = 7_258_194_000_000  # 2200-01-01T21:00:00Z, so the hours span two days.
MINUTE_MS = 60_000
HOUR_MS = 3_600_000
NOW_MS = FIRST_MS + 8 * HOUR_MS + 30 * MINUTE_MS
# Hours are counted from FIRST_MS. This one is older than the minute retention.
OLD_HOUR = -20 * 24
ROUTES = [("GET", "/cart/7"), ("POST", "/cart/7"), ("GET", "/größe"), (None, "checkout.Pay")]
# `plain` has neither routes nor outcomes, and `sampled` has weights.
APPS = ["shop", "search", "billing", "partly-erased", "plain"]
SOURCE_RECORDS = 200


def event(draw: random.Random, app: str, time_ms: int, route: tuple[str | None, str] | None) -> dict:
    fields = {"app_id": app, "timestamp": time_ms, "response_time_ms": round(draw.lognormvariate(3, 1), draw.choice((0, 0, 1, 1, 3, 6)))}
    if app == "plain":
        return fields
    fields |= draw.choices([{"status": 200}, {"status": 404}, {"status": 503}, {"error": True}, {}], [14, 2, 2, 1, 1])[0]
    if route:
        fields |= {"route": route[1]} | ({"method": route[0]} if route[0] else {})
    return fields | ({"weight": draw.choice((1, 4, 100))} if app == "sampled" else {})


def events(seed: int, apps: list[str], hours: list[int]) -> list[dict]:
    """A minute with up to 64 events keeps their values, and a larger one has a sketch. Requests share minutes, so some cross that limit."""
    draw = random.Random(seed)
    return [
        event(draw, app, FIRST_MS + hour * HOUR_MS + minute * MINUTE_MS + draw.randrange(MINUTE_MS), route)
        for hour in hours
        for app in apps
        for route in [*ROUTES, None]
        for minute in draw.sample((0, 14, 15, 17, 59), 2)
        for _ in range(draw.choices((1, 3, 40, 64, 65), (36, 14, 2, 1, 2))[0])
    ]


def ndjson(batch: list[dict]) -> str:
    return "".join(json.dumps(one) + "\n" for one in batch)


def send(url: str, sequence: int, batch: list[dict], parameters: str = "") -> None:
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": "golden", "Hourmark-Sequence": str(sequence)}
    with urllib.request.urlopen(urllib.request.Request(f"{url}/v1/events{parameters}", ndjson(batch).encode(), headers)) as response:
        receipt = json.load(response)
    assert receipt["accepted"] == len(batch), receipt


def command(url: str, *arguments: str) -> None:
    subprocess.run([harness.BINARY, *arguments, "--server", url], check=True, stdout=subprocess.DEVNULL)


def future_clock(ahead_seconds: int) -> dict[str, str]:
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        raise SystemExit("libfaketime is missing: apt-get install faketime")
    return {"LD_PRELOAD": libraries[0], "FAKETIME": f"{ahead_seconds:+}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


@contextlib.contextmanager
def running(directory: pathlib.Path, clock: dict[str, str], partitions: int = 3, flush: str = "1h") -> Iterator[harness.Cluster]:
    """Runs a node on `directory/data-1`, which by default flushes only when it shuts down."""
    directory.mkdir(exist_ok=True)
    cluster = harness.Cluster(1, BASE_PORT, str(directory), ["--partitions", str(partitions), "--write-out-interval", flush])
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        with mock.patch.dict(os.environ, clock):
            cluster.__enter__()
        cluster.wait_highest_level()
        yield cluster


def read_topic(cluster: harness.Cluster, directory: pathlib.Path) -> None:
    """Adds a source, and pauses it when it has read its topic."""
    records = events(100, ["from-kafka"], [3, 4, 5, 6, 7])[:SOURCE_RECORDS]
    with kafka_cluster.KafkaCluster(directory, BASE_PORT + 20) as kafka:
        kafka.create_topic("requests", 2)
        producer = kafka_cluster.java("org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", kafka.bootstrap)
        subprocess.run([*producer, "--topic", "requests"], input=ndjson(records), text=True, check=True, stdout=sys.stderr)
        command(cluster.urls[0], "source", "add", "requests", "--kafka", kafka.bootstrap, "--topic", "requests")
        wait_until(
            "the topic's records",
            lambda: cluster.result("/v1/sources")["sources"][0],
            lambda source: source["accepted"] == SOURCE_RECORDS,
            seconds=60,
        )
        command(cluster.urls[0], "source", "pause", "requests")


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    with running(directory, clock) as cluster:
        url = cluster.urls[0]
        command(url, "settings", "--window", "15m", "--yes")
        first = events(0, APPS, [0, 1, 2, 3])
        (directory / "request-0.ndjson").write_text(ndjson(first))
        send(url, 0, first)
        send(url, 1, events(1, APPS, [3, 4, 5, 6, 7]))
        send(url, 2, events(2, ["sampled"], [2, 3, 7]), "?weight_field=weight")
        read_topic(cluster, directory)
        send(url, 3, events(3, ["shop", "billing"], [OLD_HOUR]))
        command(url, "erase", "partly-erased", "--from", "2200-01-01T22", "--to", "2200-01-01T23", "--yes")
        # A current event of each app seals the earlier hours, and ends the backfill that would keep later events from being late.
        send(url, 4, [event(random.Random(4), app, NOW_MS, ROUTES[0]) for app in [*APPS, "sampled"]])
        cluster.digests_agree()
    with running(directory, clock) as cluster:
        # An erasure may flush its partition, so it comes before the events that must stay in the log.
        command(url, "erase", "partly-erased", "--from", "2200-01-02T01", "--to", "2200-01-02T03", "--yes")
        send(url, 5, events(5, APPS, [2, 4, 7]))
        send(url, 6, events(6, ["sampled"], [3, 6]), "?weight_field=weight")
        cluster.digests_agree()
        assert cluster.result("/v1/apps/shop/hours/2200-01-01T23")["late"] > 0
        send(url, 7, events(7, ["search", "pending"], [3, 7]))
        assert any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        cluster.nodes[0].kill(signal.SIGKILL)


def query_paths() -> Iterator[str]:
    """Yields every kind of query whose response does not depend on the clock."""
    whole = "from=2199-12-01&to=2200-01-03"
    hours = "from=2200-01-01T21&to=2200-01-02T06"
    minutes = "from=2200-01-01T23:10&to=2200-01-02T04:20"
    extras = "q=0.1,0.5,0.99&below=30&apdex=30"
    route = "route=" + urllib.parse.quote("GET /cart/{id}")
    yield from ("/v1/apps", "/v1/settings?minutes=true", f"/v1/top?{whole}&by=name", f"/v1/top?{minutes}&by=error_rate&{extras}")
    yield f"/v1/top?{minutes}&by=name&{route}&outcome=ok&curve=p95&curve_step=5m"
    for step in ("1m", "5m", "15m", "hour", "day"):
        yield f"/v1/series?{hours}&step={step}"
    yield f"/v1/series?{whole}&step=day&{route}&histogram=true"
    yield f"/v1/series?from=2199-12-12&to=2199-12-13&step=15m&{route}"
    yield f"/v1/export?{whole}&format=csv&step=hour&group_by=route&{extras}"
    yield f"/v1/export?{hours}&format=csv&step=1m"
    yield f"/v1/export?{hours}&format=csv&step=1m&group_by=route"
    yield f"/v1/export?{hours}&format=csv&step=15m&group_by=route&outcome=error"
    yield f"/v1/export?{minutes}&format=ndjson&group_by=route"
    for app in [*APPS, "sampled", "from-kafka", "pending"]:
        # The revision of an hour depends on when its pending events reach a checkpoint.
        if app not in ("search", "pending"):
            yield f"/v1/apps/{app}/hours?{whole}"
        yield f"/v1/apps/{app}/summary?{minutes}&histogram=true&{extras}"
        yield f"/v1/top?app_id={app}&{whole}&group_by=route&by=name"
        yield f"/v1/top?app_id={app}&{minutes}&group_by=route&by=name&{extras}"
        if app != "plain":
            yield f"/v1/apps/{app}/summary?{minutes}&outcome=error"
            yield f"/v1/series?app_id={app}&{hours}&step=1m&{route}"


def query_all(cluster: harness.Cluster, paths: Iterable[str]) -> dict[str, object]:
    """Returns the sorted lines of each export, and the JSON of the other responses."""
    cluster.result("/v1/apps")
    found: dict[str, object] = {}
    for path in paths:
        try:
            with urllib.request.urlopen(cluster.urls[0] + path) as response:
                text = response.read().decode()
        except urllib.error.HTTPError as error:
            raise SystemExit(f"{path} failed: {error.read().decode()}") from error
        found[path] = sorted(text.splitlines()) if path.startswith("/v1/export") else json.loads(text)
        if path.startswith("/v1/settings"):
            # Each cluster counts its own changes of the settings.
            del found[path]["revision"]
        # The place of an app depends on the cluster. Releases before 0.6.0 do not report it.
        for app in found[path]["apps"] if path == "/v1/apps" else []:
            app.pop("partition", None)
            app.pop("leader", None)
    return found


def responses(cluster: harness.Cluster) -> dict[str, object]:
    found = query_all(cluster, query_paths())
    # A source's other fields describe the running node.
    (source,) = cluster.result("/v1/sources")["sources"]
    offsets = [partition["offset"] for partition in source["partitions"]]
    assert (source["state"], sum(offsets)) == ("paused", SOURCE_RECORDS), source
    return found


def compare(found: dict[str, object], expected: dict[str, object]) -> None:
    different = [path for path, response in found.items() if response != expected[path]]
    assert not different, different


def write_archive(
    fill: Callable[[pathlib.Path, dict[str, str]], None],
    responses: Callable[[harness.Cluster], dict[str, object]],
    directory_files: Callable[[harness.Cluster], dict[str, str]] = lambda _: {},
) -> None:
    """Writes the directory that `fill` makes, its backup and its responses to stdout.

    `directory_files` returns further files by name, with the results that a restored cluster does not give.
    """
    clock = future_clock(NOW_MS // 1000 - int(time.time()))
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        fill(directory, clock)
        (directory / "data-1").rename(directory / "data")
        for copy in ("future", "present"):
            (directory / copy).mkdir()
            subprocess.run(["cp", "-a", directory / "data", directory / copy / "data-1"], check=True)
        with running(directory / "future", clock) as cluster:
            expected = responses(cluster)
            files = directory_files(cluster)
            command(cluster.urls[0], "backup", str(directory / "backup"))
        with running(directory / "present", {}) as cluster:
            compare(responses(cluster), expected)
            compare(directory_files(cluster), files)
        with running(directory / "restored", {}, partitions=2) as cluster:
            command(cluster.urls[0], "restore", str(directory / "backup"))
            compare(responses(cluster), expected)
        files["answers.json"] = json.dumps(expected)
        for file, text in files.items():
            (directory / file).write_text(text)
        subprocess.run(["tar", "-cC", name, "--numeric-owner", "data", "backup", *files, "request-0.ndjson"], check=True)


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, responses)
