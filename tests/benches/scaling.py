#!/usr/bin/env python3
"""Measures how much more a cluster ingests with more nodes, when each node has the same CPU quota, as if it were a machine of its own.

    tests/benches/scaling.py [--cores 0.14] [--seconds 40] [--rounds 1] [NODES:PARTITIONS ...]

The default shapes are 3:3, 9:3 and 9:12. Three clients per node saturate the cluster with requests of 20,000 JSON events, of 500 apps
with 20 routes each. The time ends when a query has every event. `quota_min` and `quota_max` are the shares of their quota that the least
and the most busy node use. Choose --cores so that the quotas of all nodes leave some of the machine to the clients.

Needs `pip install numpy polars`, root, and the cpu controller of cgroup v1. On a machine with only cgroup v2, use a virtual machine that
boots with `systemd.unified_cgroup_hierarchy=0`. The script creates a group for each node below its own group, and removes them.
"""

import argparse
import contextlib
import functools
import json
import os
import pathlib
import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import cpu_quota
from fleet import counted, request, running, until_accepted
from pods import WARM_UP_SECONDS
from support import harness, side_by_side
from support.side_by_side import Results, Runs, builds, count, cpu, say

APPS = 500
ROUTES = [f"/api/thing-{letter}" for letter in "abcdefghijklmnopqrst"]
BODIES = 8
NODE_CLIENTS = 3
RETRY_SECONDS = 0.2
# Replicas and leaders move one after another, with shorter pauses than this.
STABLE_SECONDS = 10
GUARD_SECONDS = 300


class Shape(NamedTuple):
    nodes: int
    partitions: int

    def __str__(self) -> str:
        return f"{self.nodes}:{self.partitions}"


BASELINE = Shape(3, 3)
LARGEST = Shape(9, 12)
# The events per second of the largest shape, relative to the baseline.
SPEED_GOAL = 2.4


def shape(text: str) -> Shape:
    nodes, partitions = map(int, text.split(":"))
    if min(nodes, partitions) < 1:
        raise ValueError(text)
    return Shape(nodes, partitions)


def body(draw: random.Random, events: int) -> bytes:
    now_ms = int(time.time() * 1000)

    def event() -> dict:
        return {
            "app_id": f"svc-{draw.randrange(APPS)}",
            "timestamp": now_ms - draw.randrange(20_000),
            "response_time_ms": round(draw.lognormvariate(3, 0.7), 3),
            "route": draw.choice(ROUTES),
            "status": 500 if draw.random() < 0.01 else 200,
        }

    return "\n".join(json.dumps(event()) for _ in range(events)).encode()


def wait_until_spread(cluster: harness.Cluster) -> None:
    """Waits until replicas and leaders have stopped moving to the new nodes, and the nodes have prepared their log files."""
    begun = changed = time.monotonic()
    placement = None
    while time.monotonic() < max(changed + STABLE_SECONDS, begun + WARM_UP_SECONDS):
        if time.monotonic() > begun + GUARD_SECONDS:
            raise SystemExit(f"the replicas keep moving: {placement}")
        current = [(partition["leader"], partition["replicas"]) for partition in cluster.result("/v1/cluster")["partitions"]]
        if current != placement:
            placement = current
            changed = time.monotonic()
        time.sleep(0.5)


def write(cluster: harness.Cluster, bodies: list[bytes], deadline: float, client: int) -> tuple[int, int]:
    """Sends requests to one node until the deadline. Returns the numbers of accepted requests and of retries."""
    url = cluster.urls[client % len(cluster.urls)] + "/v1/events"
    accepted = retries = 0
    while time.monotonic() < deadline:
        headers = {"Hourmark-Producer": f"client-{client}", "Hourmark-Sequence": str(accepted)}
        retries += until_accepted(cluster, functools.partial(request, url, bodies[accepted % len(bodies)], headers), RETRY_SECONDS)[1]
        accepted += 1
    return accepted, retries


def measure(shape: Shape, group: pathlib.Path, options: argparse.Namespace) -> dict[str, float]:
    draw = random.Random(3)
    clients = shape.nodes * NODE_CLIENTS
    flags = ["--partitions", str(shape.partitions)]
    with running(options.binary, shape.nodes, options.base_port, flags) as cluster, contextlib.ExitStack() as quotas:
        wait_until_spread(cluster)
        bodies = [body(draw, options.request_events) for _ in range(BODIES)]
        cpu_before = {node.process.pid: cpu(node.process.pid) for node in cluster.nodes}
        for process in cpu_before:
            quotas.enter_context(cpu_quota.limited(group, process, options.cores))
        begun = time.monotonic()
        with ThreadPoolExecutor(clients) as pool:
            outcomes = list(pool.map(functools.partial(write, cluster, bodies, begun + options.seconds), range(clients)))
        events = counted(cluster, "last=2h")
        seconds = time.monotonic() - begun
        shares = [(cpu(process) - before) / seconds / options.cores for process, before in cpu_before.items()]
    accepted, retries = map(sum, zip(*outcomes, strict=True))
    if events != accepted * options.request_events:
        raise SystemExit(f"{accepted * options.request_events} events were acknowledged, but a query returns {events}")
    return {"events_per_s": events / seconds, "quota_min": min(shares), "quota_max": max(shares), "retries": retries}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25800, rounds=1)
    side_by_side.add_comparison(parser)
    parser.add_argument("shapes", nargs="*", type=shape, default=[BASELINE, Shape(9, 3), LARGEST], metavar="NODES:PARTITIONS")
    parser.add_argument("--cores", type=float, default=0.14, help="the quota of each node")
    parser.add_argument("--seconds", type=int, default=40, help="in which the clients begin requests")
    parser.add_argument("--request-events", type=count, default="20k")
    options = parser.parse_args()
    if options.cores < cpu_quota.CORES_MIN:
        parser.error(f"--cores must be at least {cpu_quota.CORES_MIN}")
    options.binary = side_by_side.hourmark(options.binary)
    group = cpu_quota.own_group() or side_by_side.skip("a way to limit CPU time", f"this needs {cpu_quota.REQUIREMENT}")
    if max(shape.nodes for shape in options.shapes) * options.cores > 0.75 * len(os.sched_getaffinity(0)):
        say("warning: the machine may limit the largest cluster before its quotas do: use fewer --cores")
    results = Results(options)
    runs: Runs = {}
    for measured in options.shapes:
        runs |= builds(str(measured), functools.partial(measure, measured, group), options)
    results.turns(runs)
    results.check_regressions(runs, ["events_per_s"])
    if BASELINE in options.shapes and LARGEST in options.shapes:
        results.report_speed("nodes:partitions", str(LARGEST), str(BASELINE), SPEED_GOAL)
    results.finish()


if __name__ == "__main__":
    main()
