#!/usr/bin/env python3
"""Measures how soon three default nodes find faults in a large fleet, and what that costs.

    tests/benches/detection.py [--apps 3000] [--seconds 300] [--phase 0]

Needs `pip install numpy polars`, and takes the binary from HOURMARK_BINARY. Each app has 20 routes and 40 requests a minute, and every
tenth app calls one shared database. After 130 minutes of imported history and some live traffic, three faults begin together: an
app becomes five times slower, one route of another app fails, and the database becomes slow. They begin `--phase` seconds after a full
minute, and 20 seconds later in each further round. The dashboard's requests are timed while all incidents are open.

The goals: each fault is found within four minutes, each request takes under a second, and the nodes together use at most half a core.
"""

import argparse
import collections
import concurrent.futures
import functools
import io
import itertools
import json
import threading
import time

from fleet import fetch, median_ms, numpy, polars, request, running, until_accepted
from support import harness, side_by_side
from support.history import memory_mib
from support.side_by_side import Results, builds, count, cpu, say

HISTORY_MINUTES = 130
SETTLING_SECONDS_MAX = 900
REQUESTS_PER_MINUTE = 40
ROUTE_SHARES = [6 / 25] + [1 / 25] * 19
SLOW_APP, FAILING_APP = 7, 13
FAULTS = ("slow_app", "failing_route", "database")
READS = {
    "attention_ms": "/v1/attention",
    "ranking_ms": "/v1/top?last=1h",
    "calls_ms": "/v1/calls?last=1h",
    "routes_ms": "/v1/top?last=1h&app_id=svc-00010&group_by=route",
    "incidents_ms": "/v1/incidents?limit=1000",
}


class Fleet:
    """Sends the requests and the calls of all apps."""

    def __init__(self, cluster: harness.Cluster, apps: int) -> None:
        self.cluster = cluster
        self.apps = polars.Series([f"svc-{number:05}" for number in range(apps)])
        self.routes = polars.Series([f"/api/thing-{chr(97 + number)}" for number in range(len(ROUTE_SHARES))])
        self.draw = numpy.random.default_rng(11)
        self.sent_until = time.time() - HISTORY_MINUTES * 60
        self.fault_start = float("inf")

    def send(self, seconds: float) -> None:
        """Sends the traffic of the next seconds."""
        size = int(len(self.apps) * REQUESTS_PER_MINUTE * seconds / 60)
        times = self.sent_until + self.draw.random(size) * seconds
        app = self.draw.integers(0, len(self.apps), size)
        route = self.draw.choice(len(self.routes), size, p=ROUTE_SHARES)
        is_faulty = times >= self.fault_start
        uses_database = app % 10 == 0
        query_ms = self.draw.lognormal(1.5, 0.4, size) * numpy.where(is_faulty, 100, 1) * uses_database
        own_ms = self.draw.lognormal(3.3, 0.5, size) * numpy.where(is_faulty & (app == SLOW_APP), 5, 1)
        has_failed = self.draw.random(size) < numpy.where(is_faulty & (app == FAILING_APP) & (route == 0), 0.9, 0.001)

        common = {"app_id": self.apps.gather(app), "timestamp": (times * 1000).astype(numpy.int64)}
        outcomes = {"route": self.routes.gather(route), "status": numpy.where(has_failed, 500, 200)}
        events = polars.DataFrame(common | outcomes | {"response_time_ms": (own_ms + query_ms).round(3)})
        calls = polars.DataFrame(common | {"response_time_ms": query_ms.round(3)}).filter(uses_database)
        self.post("/v1/events", events)
        self.post("/v1/calls", calls.with_columns(target=polars.lit("postgresql orders-db"), error=False))
        self.sent_until += seconds

    def post(self, path: str, rows: polars.DataFrame) -> None:
        for part in rows.iter_slices(100_000):
            body = io.BytesIO()
            part.write_ndjson(body)
            until_accepted(self.cluster, functools.partial(request, self.cluster.urls[1] + path, body.getvalue()))

    def run_live(self, stopped: threading.Event) -> None:
        while not stopped.wait(2):
            self.send(time.time() - self.sent_until)


def fault_of(incident: dict) -> str:
    number = int(incident["app_id"].removeprefix("svc-")) if incident["app_id"].startswith("svc-") else -1
    if number % 10 == 0 and incident["problem"] == "slower":
        return "database"
    return {(SLOW_APP, "slower"): "slow_app", (FAILING_APP, "failing"): "failing_route"}.get((number, incident["problem"]), "other")


def settle(cluster: harness.Cluster, apps: int) -> None:
    """Waits until the incidents that the import has caused are withdrawn. Until its events reach the present, an app looks silent."""
    deadline = time.time() + SETTLING_SECONDS_MAX
    while True:
        time.sleep(20)
        if len(json.loads(fetch(cluster.urls[2] + READS["incidents_ms"]))["incidents"]) <= apps / 200:
            return
        if time.time() > deadline:
            raise SystemExit("the incidents of the import have not ended")


def watch(cluster: harness.Cluster, fault_start: float, seconds: int, apps: int) -> dict:
    """Polls the incidents from the start of the faults on. Among many callers, a few are found early by chance, so half must be."""
    time.sleep(max(0, fault_start - time.time()))
    cpu_before = sum(cpu(node.process.pid) for node in cluster.nodes)
    found: dict[str, float] = {}
    incidents = []
    while time.time() < fault_start + seconds:
        time.sleep(2)
        incidents = json.loads(fetch(cluster.urls[2] + READS["incidents_ms"]))["incidents"]
        counts = collections.Counter(fault_of(incident) for incident in incidents)
        if counts["database"] < apps / 10 / 2:
            del counts["database"]
        for fault in counts.keys() - found.keys():
            found[fault] = time.time() - fault_start
            say(f"{fault}: found after {found[fault]:.0f} s; {len(incidents)} incidents")
    cores = (sum(cpu(node.process.pid) for node in cluster.nodes) - cpu_before) / (time.time() - fault_start)
    times = {f"{fault}_s": found.get(fault, seconds) for fault in FAULTS}
    return times | {"faults_missed": len(FAULTS - found.keys()), "incidents": len(incidents), "cores": cores}


def run(options: argparse.Namespace, phase: int) -> dict:
    with running(options.binary, 3, options.base_port) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        fleet = Fleet(cluster, options.apps)
        say("importing the history")
        while time.time() - fleet.sent_until > 60:
            fleet.send(60)
        stopped = threading.Event()
        writer = pool.submit(fleet.run_live, stopped)
        try:
            settle(cluster, options.apps)
            fleet.fault_start = (time.time() - phase) // 60 * 60 + phase + 60
            figures = watch(cluster, fleet.fault_start, options.seconds, options.apps)
            figures |= {name: median_ms(functools.partial(fetch, cluster.urls[2] + path)) for name, path in READS.items()}
        finally:
            stopped.set()
        writer.result()
        return figures | {"node_mib_max": memory_mib(cluster)}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25700, rounds=1)
    side_by_side.add_comparison(parser)
    parser.add_argument("--apps", type=count, default="3000")
    parser.add_argument("--seconds", type=int, default=300, help="how long the faults last")
    parser.add_argument("--phase", type=int, default=0, help="the second of a minute in which the faults begin")
    options = parser.parse_args()
    if options.apps <= FAILING_APP:
        parser.error(f"--apps must be above {FAILING_APP}")
    options.binary = side_by_side.hourmark(options.binary)
    results = Results(options)
    # Both binaries get the same phase in a round.
    turns = itertools.count()
    runs = builds("detection", lambda own: run(own, (options.phase + 20 * (next(turns) // len(runs))) % 60), options)
    results.turns(runs)
    goals = {f"{fault}_s": 240 for fault in FAULTS} | dict.fromkeys(READS, 1000) | {"cores": 0.5}
    results.check_regressions(runs, [*goals, "node_mib_max"])
    results.check_limit("faults_missed, worst round", max(results.values("detection", "faults_missed")), 0)
    for measure, goal in goals.items():
        results.report_goal(f"{measure}, worst round", max(results.values("detection", measure)), at_most=goal)
    results.finish()


if __name__ == "__main__":
    main()
