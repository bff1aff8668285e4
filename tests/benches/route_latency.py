#!/usr/bin/env python3
"""Measures how soon an acknowledged event is visible by minute, and how long a route ranking takes.

    tests/benches/route_latency.py [--apps 1000] [--events 1M] [--times 100]

Takes the binary from HOURMARK_BINARY. Three nodes get history: --events in two hours for --apps apps with 20 routes each, and half as
many in a day for one busy app with 20 routes and for one app with 1,000 routes. During the measurements, every route gets one more
event per second. Queries go to the nodes in turn. The goals are 1 s for the p99 of visibility and 50 ms for the median ranking.
"""

import itertools
import json
import tempfile
import time

import side_by_side
from history import hour_text, memory_mib, post, repeating
from side_by_side import Results, bench, count, harness

NDJSON = "application/x-ndjson"
NOW = "NOW"


def line(app: str, route: str) -> str:
    """Returns an event whose timestamp `stamped` fills in."""
    return json.dumps({"app_id": app, "timestamp": NOW, "response_time_ms": 20.5, "route": route, "status": 200}) + "\n"


def stamped(body: bytes) -> bytes:
    return body.replace(json.dumps(NOW).encode(), b"%d" % (time.time() * 1000))


def query(url: str) -> dict:
    status, body = harness.get(url)
    if status != 200:
        raise SystemExit(f"{url} failed with status {status}: {body}")
    return body


def spread(took_ms: list[float]) -> dict[str, float]:
    ordered = sorted(took_ms)
    return {"first_ms": took_ms[0], "p50_ms": ordered[len(ordered) // 2], "p99_ms": ordered[len(ordered) * 99 // 100]}


def visibility(cluster: harness.Cluster, consistency: str, times: int) -> dict[str, float]:
    """Sends an event to one node, and polls another until the minutes of its route contain it."""
    took_ms = []
    app = f"probe-{consistency}"
    path = f"/v1/series?app_id={app}&route=/probe&last=1h&step=1m&consistency={consistency}"
    for number in range(times):
        post(cluster.urls[number % 3], stamped(line(app, "/probe").encode()), NDJSON, app, number)
        acknowledged = time.monotonic()
        while sum(point["count"] for point in query(cluster.urls[(number + 1) % 3] + path)["points"]) <= number:
            if time.monotonic() > acknowledged + 30:
                raise SystemExit(f"event {number} of {app} is not visible after 30 s")
            time.sleep(0.005)
        took_ms.append((time.monotonic() - acknowledged) * 1000)
    return spread(took_ms)


def ranking(cluster: harness.Cluster, apps: list[str], last: str, times: int) -> dict[str, float]:
    took_ms = []
    for number in range(times):
        begun = time.monotonic()
        top = query(f"{cluster.urls[number % 3]}/v1/top?app_id={apps[number % len(apps)]}&group_by=route&last={last}")
        took_ms.append((time.monotonic() - begun) * 1000)
        assert top["routes"] and not top.get("cut"), f"the ranking is empty or not exact to the minute: {top}"
        # Spreads the queries over several checkpoints and requests of the live traffic.
        time.sleep(0.02)
    return spread(took_ms) | {"routes": top["route_count"]}


def load(cluster: harness.Cluster, prefix: str, apps: int, routes: int, events: int, hours_back: int) -> tuple[list[str], str]:
    """Sends the current hour and some before it. Returns the apps, and a line for each of their routes."""
    hours = ["--first-hour", hour_text(int(time.time() // 3600) - hours_back), "--hours", hours_back + 1]
    shape = ["--prefix", prefix, "--apps", apps, "--zipf", 0, "--routes", routes, "--events", events]
    bench(harness.BINARY, "--server", ",".join(cluster.urls), *hours, *shape, "--warm-up", 0, "--connections", 3)
    names = [f"{prefix}-{number:0{max(4, len(str(apps - 1)))}}" for number in range(apps)]
    top = cluster.result(f"/v1/top?app_id={names[0]}&group_by=route&last=2d&limit=1000")
    return names, "".join(line(app, route["route"]) for app in names for route in top["routes"])


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=24600, rounds=1)
    parser.set_defaults(binary=harness.BINARY)
    for flag, default in (("--apps", "1000"), ("--events", "1M"), ("--times", "100")):
        parser.add_argument(flag, type=count, default=default)
    options = parser.parse_args()
    harness.BINARY = side_by_side.hourmark(options.binary)
    results = Results(options)
    # The history fills the current hour to its end.
    flags = ["--max-future", "2h"]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory, flags) as cluster:
        cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        groups = {
            f"one of {options.apps:,} apps": load(cluster, "many", options.apps, 20, options.events, 1),
            "a busy app": load(cluster, "busy", 1, 20, options.events // 2, 24),
            "an app with 1,000 routes": load(cluster, "wide", 1, 1000, options.events // 2, 24),
        }
        body = "".join(lines for _, lines in groups.values()).encode()
        sequences = itertools.count()

        def live() -> None:
            begun = time.monotonic()
            post(cluster.urls[0], stamped(body), NDJSON, "live", next(sequences))
            time.sleep(max(0, begun + 1 - time.monotonic()))

        live()
        with repeating(live):
            results.add("visible by minute", visibility(cluster, "linearizable", options.times))
            results.add("visible by minute, consistency=local", visibility(cluster, "local", max(1, options.times // 10)))
            results.goal("p99 ms until an event is visible", results.median("visible by minute", "p99_ms"), 1000, is_at_least=False)
            for _, (group, (apps, _)) in itertools.product(range(options.rounds), groups.items()):
                for last in ("1h", "24h") if len(apps) == 1 else ("1h",):
                    results.add(f"ranking of {group}, last={last}", ranking(cluster, apps, last, options.times))
        for name in results.runs:
            if name.startswith("ranking"):
                results.goal(f"p50 ms of the {name}", results.median(name, "p50_ms"), 50, is_at_least=False)
        print(f"peak memory of the largest node: {memory_mib(cluster)} MiB")
    results.finish()


if __name__ == "__main__":
    main()
