#!/usr/bin/env python3
"""Measures what many pods cost, when each reports two requests a second over its own connection. Ten pods form a service.

    tests/benches/pods.py [--senders otlp otlp-calls native] [--pods 2000] [--warm-up 20] [--seconds 120] [--against OLD_BINARY]

Each kind of sender gets a new cluster:

    otlp         exports ten server spans every five seconds, as SDKs do by default
    otlp-calls   the same with two client spans for each request, as in span_metrics.py
    native       sends the requests of `otlp` to /v1/events like the background senders, one --interval after each response

The results leave out the warm-up, in which new nodes prepare their log files:

    cores, busiest_cores   the CPU use of all nodes, and of the busiest one
    cpu_us                 the CPU time of all nodes for each request, which is one event unless it has calls
    request_bytes          what one node writes to its disk for each request
    node_mib               the largest resident memory of a node at the end
    post_requests          the average number of requests in a post, whose latency is `p99_ms`
    client_cores           the CPU that this script takes from the nodes
    wrong                  by how much the counts of requests and failures in a query differ from the acknowledged ones

For a soak, pass --seconds 3600. Every --report-seconds, a line on stderr has each node's resident memory and the latest costs.
"""

import argparse
import asyncio
import dataclasses
import functools
import itertools
import pathlib
import resource
import tempfile
import time

from pod_traffic import NATIVE_INTERVAL_SECONDS, Pod, Tally
from span_traffic import INTERVAL_SECONDS
from support import harness, side_by_side
from support.side_by_side import Results, Runs, builds, say

WARM_UP_SECONDS = 20
# The calls of each request, by the kind of exporter.
CALLS = {"otlp": 0, "otlp-calls": 2}
REQUEST_BYTES_GOAL = 100
# The CPU time of native senders, relative to `otlp`.
NATIVE_CPU_GOAL = 1.2


@dataclasses.dataclass(frozen=True)
class Load:
    pods: int
    seconds: int
    kind: str = "otlp"
    warm_up_seconds: int = WARM_UP_SECONDS
    report_seconds: int = 180
    native_interval_seconds: float = NATIVE_INTERVAL_SECONDS


@dataclasses.dataclass(frozen=True)
class Usage:
    """The counters of the nodes and the pods at one moment."""

    time: float
    client_seconds: float
    cpu_seconds: list[float]
    written_bytes: int
    requests: int
    posts: int

    @classmethod
    def read(cls, processes: list[int], tally: Tally) -> Usage:
        cpu_seconds = [side_by_side.cpu(process) for process in processes]
        return cls(time.monotonic(), time.process_time(), cpu_seconds, sum(map(written_bytes, processes)), tally.requests, tally.posts)

    def since(self, earlier: Usage) -> dict[str, float]:
        seconds = self.time - earlier.time
        requests = max(1, self.requests - earlier.requests)
        cpu_seconds = [now - then for now, then in zip(self.cpu_seconds, earlier.cpu_seconds, strict=True)]
        return {
            "cores": sum(cpu_seconds) / seconds,
            "busiest_cores": max(cpu_seconds) / seconds,
            "cpu_us": sum(cpu_seconds) / requests * 1e6,
            "request_bytes": (self.written_bytes - earlier.written_bytes) / len(cpu_seconds) / requests,
            "requests_per_s": requests / seconds,
            "post_requests": requests / max(1, self.posts - earlier.posts),
            "client_cores": (self.client_seconds - earlier.client_seconds) / seconds,
        }


def allow_many_connections() -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))


def written_bytes(process: int) -> int:
    return int(pathlib.Path(f"/proc/{process}/io").read_text().partition("\nwrite_bytes:")[2].split()[0])


def resident_mib(process: int) -> int:
    _, found, rest = pathlib.Path(f"/proc/{process}/status").read_text().partition("\nVmRSS:")
    if not found:
        raise SystemExit(f"the node with the process ID {process} has exited")
    return int(rest.split()[0]) >> 10


async def report(processes: list[int], tally: Tally, seconds: int) -> None:
    first = last = Usage.read(processes, tally)
    while True:
        await asyncio.sleep(seconds)
        now = Usage.read(processes, tally)
        costs = now.since(last)
        memory = ", ".join(str(resident_mib(process)) for process in processes)
        say(
            f"{(now.time - first.time) / 60:5.1f} min: resident MiB {memory}; {costs['requests_per_s']:,.0f} requests a second, each"
            f" {costs['cpu_us']:.1f} µs and {costs['request_bytes']:.0f} bytes on a node; {tally.retries} retries so far"
        )
        last = now


def p99_ms(tally: Tally) -> int:
    waits = sorted(tally.waits_ms)
    posts = itertools.accumulate(tally.waits_ms[wait] for wait in waits)
    threshold = 0.99 * tally.waits_ms.total()
    return next((wait for wait, count in zip(waits, posts, strict=True) if count >= threshold), 0)


def count_wrong(cluster: harness.Cluster, tally: Tally, load: Load) -> int:
    hours = (load.warm_up_seconds + load.seconds) // 3600 + 2
    total = cluster.result(f"/v1/top?by=count&from=-{hours}h")["total"]
    acknowledged = f"{tally.requests:,} requests with {tally.failures:,} failures were acknowledged"
    say(f"{acknowledged}, and a query returns {total['count']:,} with {total['error_count']:,}")
    return abs(total["count"] - tally.requests) + abs(total["error_count"] - tally.failures)


async def run_pods(cluster: harness.Cluster, load: Load) -> dict[str, float]:
    processes = [node.process.pid for node in cluster.nodes]
    tally = Tally()
    pods = [Pod(number, [node.http for node in cluster.nodes], tally) for number in range(load.pods)]
    # The pods outlast the measurement, so that all of it has their full load.
    end = time.monotonic() + load.warm_up_seconds + load.seconds + load.native_interval_seconds
    async with asyncio.TaskGroup() as tasks:
        for pod in pods:
            tasks.create_task(pod.export(CALLS[load.kind], end) if load.kind in CALLS else pod.send(load.native_interval_seconds, end))
        reports = tasks.create_task(report(processes, tally, load.report_seconds))
        await asyncio.sleep(load.warm_up_seconds)
        tally.waits_ms.clear()
        before = Usage.read(processes, tally)
        await asyncio.sleep(load.seconds)
        figures = Usage.read(processes, tally).since(before) | {"p99_ms": p99_ms(tally), "node_mib": max(map(resident_mib, processes))}
        reports.cancel()
    return figures | {"retries": tally.retries, "wrong": count_wrong(cluster, tally, load)}


def measure(kind: str, options: argparse.Namespace) -> dict[str, float]:
    load = Load(options.pods, options.seconds, kind, options.warm_up, options.report_seconds, options.interval)
    flags = ["--partitions", str(options.partitions)]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory, flags) as cluster:
        cluster.wait_highest_level()
        return asyncio.run(run_pods(cluster, load))


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25400, rounds=1)
    side_by_side.add_comparison(parser)
    parser.add_argument("--senders", nargs="+", choices=[*CALLS, "native"], default=["otlp"])
    for name, default in {"pods": 2000, "nodes": 3, "partitions": 3}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--warm-up", type=int, default=WARM_UP_SECONDS, help="seconds of load before the measurement")
    parser.add_argument("--seconds", type=int, default=120, help="of the measurement")
    parser.add_argument("--report-seconds", type=int, default=Load.report_seconds, help="between two lines about memory")
    parser.add_argument("--interval", type=float, default=NATIVE_INTERVAL_SECONDS, help="seconds that a native sender waits")
    options = parser.parse_args()
    if min(options.warm_up, options.seconds) < INTERVAL_SECONDS:
        parser.error(f"--warm-up and --seconds must be at least {INTERVAL_SECONDS}, because the pods start over that time")
    allow_many_connections()
    runs: Runs = {}
    for kind in options.senders:
        runs |= builds(kind, functools.partial(measure, kind), options)
    results = Results(options)
    results.turns(runs)
    # The latency is not judged, because the nodes trade it for fewer rounds of consensus.
    results.check_regressions(runs, ["cpu_us", "request_bytes", "node_mib"])
    results.check_limit("wrong counts, worst run", max(max(results.values(name, "wrong")) for name in runs), 0)
    if "otlp-calls" in runs:
        results.report_goal("request_bytes of otlp-calls", results.median("otlp-calls", "request_bytes"), at_most=REQUEST_BYTES_GOAL)
    if "native" in runs and "otlp" in runs:
        results.report_goal("cpu_us of native / otlp", results.ratio("native", "otlp", "cpu_us"), at_most=NATIVE_CPU_GOAL)
    results.finish()


if __name__ == "__main__":
    main()
