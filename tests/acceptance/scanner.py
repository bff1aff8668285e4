#!/usr/bin/env python3
"""Sends distinct URLs to one app, as a vulnerability scanner does, and checks that the app's real routes are unaffected.

    tests/acceptance/scanner.py [--urls 1M] [--request-urls 10k] [--nodes 3]

Takes the binary from HOURMARK_BINARY. The app's 20 real routes get events first, and then in every request of the scanner; the last
of them gets only one event per request. The URLs have no digits, so the rules for IDs do not merge them. The app's totals and the
real routes must be exact, the response must report the overflow, and no node may use more than --memory-mib-max.
"""

import argparse
import json
import random
import tempfile
import time

from support import harness
from support.history import hour_text, memory_mib, post
from support.side_by_side import count

ROUTES_MAX = 1000
REAL_PATHS = [f"/api/{letter}/{{id}}" for letter in "abcdefghijklmnopqrst"]
LETTERS = str.maketrans("0123456789", "ghijklmnop")


class Traffic:
    """Builds requests, and keeps the count, the errors and the sum of each real route and of the scanner."""

    def __init__(self) -> None:
        self.first_ms = int(time.time() * 1000) - 300_000
        self.random = random.Random(1)
        self.sent = {name: [0, 0, 0] for name in [*REAL_PATHS, "scanner"]}

    def line(self, name: str, path: str, status: int) -> str:
        value = self.random.randrange(1, 1000)
        self.sent[name] = [total + part for total, part in zip(self.sent[name], (1, status >= 500, value), strict=True)]
        event = {"app_id": "shop", "timestamp": self.first_ms + self.random.randrange(300_000), "response_time_ms": value}
        return json.dumps(event | {"method": "GET", "route": path, "status": status}) + "\n"

    def body(self, urls: range) -> bytes:
        lines = [self.line("scanner", f"/wp-content/plugins/{number}/setup.php".translate(LETTERS), 403) for number in urls]
        for name in REAL_PATHS + self.random.choices(REAL_PATHS[:-1], k=len(urls) // 10):
            path = name.replace("{id}", str(self.random.randrange(10**6)))
            lines.append(self.line(name, path, 500 if self.random.random() < 0.05 else 200))
        self.random.shuffle(lines)
        return "".join(lines).encode()


def exact(numbers: dict) -> list[float]:
    return [numbers["count"], numbers["error_count"], numbers["sum_ms"]]


def check(cluster: harness.Cluster, traffic: Traffic, urls: int) -> None:
    hour = traffic.first_ms // 3_600_000
    scope = f"app_id=shop&from={hour_text(hour)}&to={hour_text(hour + 2)}"
    total = [sum(column) for column in zip(*traffic.sent.values(), strict=True)]
    summary = cluster.result(f"/v1/summary?{scope}")
    assert exact(summary) == total, (summary, total)
    assert sum(point["count"] for point in cluster.result(f"/v1/series?{scope}&step=1m")["points"]) == total[0]
    for path in REAL_PATHS:
        route = f"{scope}&route={harness.quoted('GET ' + path)}"
        summary = cluster.result(f"/v1/summary?{route}")
        assert exact(summary) == traffic.sent[path], (path, summary, traffic.sent[path])
        assert sum(point["count"] for point in cluster.result(f"/v1/series?{route}&step=1m")["points"]) == summary["count"], path

    top = cluster.result(f"/v1/top?{scope}&group_by=route&by=count&limit=30")
    other = sum(route["count"] for route in top["routes"] if route["route"] == "(other)")
    assert top["overflowed"] == (urls + len(REAL_PATHS) > ROUTES_MAX), top
    assert top["route_count"] <= ROUTES_MAX + 1 and top["count_without_route"] == 0, top
    # Each URL that became a route has one event.
    admitted = top["route_count"] - len(REAL_PATHS) - (other > 0)
    assert admitted + other == urls, (admitted, other)
    print(f"{total[0]:,} events are exact; {admitted} URLs became routes, and {other:,} count in (other)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, default in (("--urls", "1M"), ("--request-urls", "10k"), ("--nodes", "3"), ("--memory-mib-max", "512")):
        parser.add_argument(flag, type=count, default=default)
    parser.add_argument("--base-port", type=int, default=24600)
    options = parser.parse_args()
    traffic = Traffic()
    firsts = range(0, options.urls, options.request_urls)
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory) as cluster:
        cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        post(cluster.urls[0], traffic.body(range(0)), "application/x-ndjson", "scanner", 0)
        print(f"{'URLs':>10}  peak MiB of the largest node\n{0:10}  {memory_mib(cluster)}")
        for sequence, first in enumerate(firsts, 1):
            urls = range(first, min(first + options.request_urls, options.urls))
            post(cluster.urls[sequence % options.nodes], traffic.body(urls), "application/x-ndjson", "scanner", sequence)
            if sequence % max(1, len(firsts) // 10) == 0:
                print(f"{urls.stop:10,}  {memory_mib(cluster)}", flush=True)
        cluster.digests_agree()
        check(cluster, traffic, options.urls)
        peak = memory_mib(cluster)
        print(f"peak memory with the queries: {peak} MiB")
        assert peak <= options.memory_mib_max


if __name__ == "__main__":
    main()
