#!/usr/bin/env python3
"""Measures the questions over all apps: p50 and p99 at rest and while events come in, and the memory and disk of a node.

    tests/benches/overview.py [--apps 100k] [--row-events 10] [--hours 2] [--times 20] [--window 15m] [--minute-retention off]

Needs `pip install crc32c`, and takes the binary from HOURMARK_BINARY. Three nodes get the last hours of all apps, and the same hours of the
week before. The questions go to the nodes in turn. Then they are asked again while each app gets one more event a second.
"""
import argparse
import itertools
import json
import random
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator

from support import harness, side_by_side
from support.history import HOUR_MS, hour_text, memory_mib, post, repeating, store_mb, varint
from support.side_by_side import count

BATCH_EVENTS = 200_000
HOUR = int(time.time() // 3600)
QUESTIONS = {
    "top 10 by p99": "/v1/top?by=p99&last=1h",
    # Reads two rollups per app, whereas last=1h reads minutes.
    "top 10 of whole hours": f"/v1/top?by=p99&from={hour_text(HOUR - 1)}&to={hour_text(HOUR + 1)}",
    "top 50 with curves": "/v1/top?by=p95&last=1h&limit=50&curve=p95",
    "top 10 by change": "/v1/top?by=p95_change&compare=week&last=1h",
    "top 10 by Apdex": "/v1/top?by=apdex&apdex=30&last=1h",
    "search": "/v1/top?contains=77&last=1h",
    "all apps by the hour": "/v1/series?last=24h",
    "one app by the day": "/v1/series?app_id=service-000007&last=30d&step=day&tz=Europe/Paris",
    "error budget of one app": "/v1/summary?app_id=service-000007&last=30d&below=30&slo=99&compare=week",
    "export as CSV": "/v1/export?last=1h&format=csv",
    "PromQL, top 10": "/api/v1/query?" + urllib.parse.urlencode({"query": 'topk(10, hourmark_response_time_quantile_seconds{quantile="0.99"})'}),
}


def batches(apps: int, events: int, first_ms: int, last_ms: int) -> Iterator[bytes]:
    """So many events of each app, spread over a time."""
    crc32c, draw = side_by_side.module("crc32c", "pip install crc32c").crc32c, random.Random(first_ms).lognormvariate
    cells = [b"".join(varint(round(draw(7.6, 1))) for _ in range(events)) for _ in range(997)]
    step, size = (last_ms - first_ms) // events, max(1, BATCH_EVENTS // events)
    for first in range(0, apps, size):
        numbers = range(first, min(first + size, apps))
        groups = b"".join(varint(14) + f"service-{number:06}".encode() + varint(events) for number in numbers)
        times = varint(max(0, 2 * step * (events - 1) - 1)).join([varint(2 * step) * (events - 1)] * len(numbers))
        values = b"".join(cells[number % len(cells)] for number in numbers)
        rest = bytes([4]) + varint(len(numbers)) + groups + varint(2 * first_ms) + times + values
        yield b"\1" + crc32c(b"\1" + rest).to_bytes(4, "little") + rest


def measure(cluster: harness.Cluster, path: str, times: int) -> str:
    took = []
    for url in itertools.islice(itertools.cycle(cluster.urls), times):
        begun = time.monotonic()
        try:
            with urllib.request.urlopen(url + path, timeout=60) as answer:
                answer.read()
        except urllib.error.HTTPError as error:
            if error.code != 503:
                raise
            return f"503 after {time.monotonic() - begun:.1f} s"
        took.append((time.monotonic() - begun) * 1000)
    took.sort()
    return f"{took[len(took) // 2]:7.1f} {took[len(took) * 99 // 100]:7.1f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, default in (("--apps", "100k"), ("--row-events", "10"), ("--hours", "2"), ("--times", "20")):
        parser.add_argument(flag, type=count, default=default)
    parser.add_argument("--window", default="1h", choices=["1h", "15m"])
    parser.add_argument("--minute-retention", default="8d", help="use off to compare windows, because minutes would dominate the store")
    parser.add_argument("--only", nargs="+", default=[""], help="only the queries with one of these texts in their name")
    options, sequences = parser.parse_args(), itertools.count()
    questions = {name: path for name, path in QUESTIONS.items() if any(text in name for text in options.only)}
    with tempfile.TemporaryDirectory() as name, harness.Cluster(3, directory=name) as cluster:
        def send(bodies: Iterator[bytes]) -> None:
            for body in bodies:
                post(cluster.urls[0], body, "application/vnd.hourmark.batch", "overview", next(sequences))

        def live() -> None:
            begun = time.time()
            send(batches(options.apps, 1, int(begun * 1000), int(begun * 1000)))
            time.sleep(max(0, begun + 1 - time.time()))

        cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        settings = ["--window", options.window, "--minute-retention", options.minute_retention, "--yes"]
        subprocess.run([harness.BINARY, "settings", *settings, "--server", cluster.urls[0]], check=True, stdout=subprocess.DEVNULL)
        now_ms, begun = int(time.time() * 1000), time.monotonic()
        for ago in [*range(168 + options.hours - 1, 167, -1), *range(options.hours - 1, -1, -1)]:
            first_ms = (now_ms // HOUR_MS - ago) * HOUR_MS
            send(batches(options.apps, options.row_events, first_ms, min(first_ms + HOUR_MS, now_ms)))
        cluster.digests_agree(600)
        print(f"loaded in {time.monotonic() - begun:.1f} s; the largest node has had {memory_mib(cluster)} MiB")
        top = cluster.ask("/v1/top?last=30d")[1]
        assert (top["app_count"], top["total"]["count"]) == (options.apps, 2 * options.apps * options.hours * options.row_events), json.dumps(top)
        at_rest = {name: measure(cluster, path, options.times) for name, path in questions.items()}
        print(f"after the questions {memory_mib(cluster)} MiB\n{'ms':24} {'p50':>7} {'p99':>7}   with events coming in")
        with repeating(live):
            for name, path in questions.items():
                print(f"{name:24} {at_rest[name]} {measure(cluster, path, options.times)}", flush=True)
        print(f"in the end {memory_mib(cluster)} MiB")
        cluster.nodes[0].kill(15)
        print(f"the store of a node has {store_mb(cluster.nodes[0].data_dir):.1f} MB")


if __name__ == "__main__":
    main()
