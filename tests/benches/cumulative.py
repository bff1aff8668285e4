#!/usr/bin/env python3
"""Measures what cumulative histograms cost: the memory of the table of points, and an export's CPU time and bytes relative to deltas.

    tests/benches/cumulative.py [--pods 10000] [--exporting-pods 200] [--busy 50,10] [--rounds 3]

Each pod has 50 streams with the default buckets, and exports every minute over protobuf.

memory   One node gets a point from each process of yesterday's and today's deploy. Their counters have the traffic of many hours, and
         Hourmark has not seen them start, so they fill the table without creating events. Every replica has such a table.
exports  Three nodes get the same requests as cumulative points and as deltas, in alternating runs with new clusters. `--busy` is the number
         of a pod's streams that have requests. A cumulative export repeats the other streams, and a delta omits them. The figures are the
         sums of all nodes, until the events are aggregated and flushed, less the CPU time of an idle cluster. The goal is 1.3
         times the CPU time of deltas.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import re
import signal
import statistics
import struct
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from histogram_cost import BOUNDS
from pods import resident_mib, written_bytes
from support import harness, side_by_side
from support.protobuf import attributes, field, fixed64
from support.route_oracle import fetch
from support.waiting import wait_until

STREAMS = 50
SERVICE_PODS = 10
DELTA, CUMULATIVE = 1, 2
MINUTE_NS, HOUR_NS = 60 * 10**9, 3600 * 10**9
# The requests that a busy stream adds to each bucket in a minute, and their total duration.
MINUTE_COUNTS, MINUTE_SECONDS = [0, 1, 4, 3, 1, 0, 1, *[0] * 8], 0.375
# When the exports are measured, each stream already has the requests of this many minutes.
EARLIER_MINUTES = 600
MEASURED_MINUTES = 3
SENDERS = 16
IDLE_SECONDS = 5
GOAL = 1.3
TABLE_GAUGE = "hourmark_points_table_bytes"
STREAM_ATTRIBUTES = [
    attributes(9, {"http.request.method": "GET", "http.route": f"/route{stream // 2}", "http.response.status_code": (200, 404)[stream % 2]})
    for stream in range(STREAMS)
]


class Cost(NamedTuple):
    """The cost of one export."""

    cpu_ms: float
    written_bytes: float
    sent_bytes: float


@dataclasses.dataclass
class Usage:
    seconds: float = 0
    cpu_seconds: float = 0
    written_bytes: int = 0


def metrics(temporality: int, start_ns: int, end_ns: int, minutes: tuple[int, ...]) -> bytes:
    """Encodes a point for each stream that has requests. `minutes` says how many minutes of traffic each stream has."""
    points = []
    for stream, times in enumerate(minutes):
        numbers = fixed64(2, start_ns) + fixed64(3, end_ns) + fixed64(4, times * sum(MINUTE_COUNTS))
        for number, seconds in (5, times * MINUTE_SECONDS), (11, 0.006), (12, 0.2):
            numbers += fixed64(number, int.from_bytes(struct.pack("<d", seconds), "little"))
        numbers += field(6, struct.pack("<15Q", *(times * count for count in MINUTE_COUNTS))) + field(7, struct.pack("<14d", *BOUNDS))
        points.append(field(1, numbers + STREAM_ATTRIBUTES[stream]) * (times > 0))
    histogram = b"".join(points) + field(2, temporality)
    return field(2, field(2, field(1, "http.server.request.duration") + field(3, "s") + field(9, histogram)))


def export(pod: int, deploy: int, encoded_metrics: bytes) -> bytes:
    resource = {"service.name": f"shop-{pod // SERVICE_PODS}", "service.instance.id": f"pod-{deploy}-{pod}", "service.version": str(deploy)}
    return field(1, field(1, attributes(1, resource)) + encoded_metrics)


def post_all(cluster: harness.Cluster, bodies: Iterable[bytes]) -> None:
    def post(number: int, body: bytes) -> None:
        url = cluster.urls[number % len(cluster.urls)]
        request = urllib.request.Request(url + "/v1/metrics", body, {"Content-Type": "application/x-protobuf"})
        while True:
            try:
                return urllib.request.urlopen(request, timeout=harness.GUARD_SECONDS).close()
            except urllib.error.HTTPError as error:
                if error.code not in (429, 503):
                    raise
                time.sleep(0.1)

    with concurrent.futures.ThreadPoolExecutor(SENDERS) as pool:
        list(pool.map(lambda pair: post(*pair), enumerate(bodies), buffersize=2 * SENDERS))


def prepare(cluster: harness.Cluster) -> None:
    """Switches all apps, because the exports are dated in the past, and so that none of them waits for spans."""
    cluster.wait_highest_level()
    switch = ["otlp", "histograms", "--app", "shop-*", "--from", "-2h", "--force", "--server", cluster.urls[0]]
    subprocess.run([harness.BINARY, *switch], check=True, capture_output=True)


def gauge(node: harness.Node, name: str) -> int:
    """Returns the sum over all labels."""
    values = re.findall(rf"^{name}\b\S* (\S+)$", fetch(node.url + "/metrics").decode(), re.MULTILINE)
    return round(sum(map(float, values)))


def wait_flushed(cluster: harness.Cluster) -> None:
    def unflushed(name: str) -> int:
        return sum(gauge(node, name) for node in cluster.nodes)

    for name in "hourmark_partition_lag_events", "hourmark_store_dirty_rows":
        wait_until(name, lambda name=name: unflushed(name), lambda count: count == 0, seconds=harness.GUARD_SECONDS, pause_seconds=2)


def describe_memory(what: str, node: harness.Node) -> int:
    """Prints the node's memory, and returns the bytes of its tables."""
    table_bytes = gauge(node, TABLE_GAUGE)
    anonymous_kib = int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().partition("\nRssAnon:")[2].split()[0])
    resident = f"{resident_mib(node.process.pid)} MiB resident, {anonymous_kib // 1024} MiB of it anonymous"
    print(f"{what}: {table_bytes / 2**20:.1f} MiB in the table, {resident}; {side_by_side.cpu(node.process.pid):.0f} s of CPU", flush=True)
    return table_bytes


def measure_memory(options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, options.base_port, directory) as cluster:
        [node] = cluster.nodes
        prepare(cluster)
        describe_memory("an empty node", node)
        minutes = tuple(EARLIER_MINUTES + stream for stream in range(STREAMS))
        for deploy, age_hours in (1, 34), (2, 10):
            now_ns = time.time_ns()
            encoded = metrics(CUMULATIVE, now_ns - age_hours * HOUR_NS, now_ns, minutes)
            post_all(cluster, (export(pod, deploy, encoded) for pod in range(options.pods)))
            wait_flushed(cluster)
            table_bytes = describe_memory(f"{deploy * options.pods} processes", node)
        streams = 2 * options.pods * STREAMS
        assert table_bytes > streams * len(MINUTE_COUNTS), f"{table_bytes} bytes cannot hold {streams} streams"
        # A restart frees what the exports have needed, and shows that the table is durable.
        node.kill(signal.SIGTERM)
        node.start()
        cluster.wait_whole()
        wait_until("the table", lambda: gauge(node, TABLE_GAUGE), lambda found: found == table_bytes, pause_seconds=1)
        describe_memory("after a restart", node)
        print(f"{table_bytes / streams:.0f} bytes in the table for each of {streams} streams", flush=True)


def minute_exports(temporality: int, busy: int, pods: int, begin_ns: int, minute: int) -> list[bytes]:
    """Returns each pod's export at the end of a minute, which is counted from `begin_ns`."""
    end_ns = begin_ns + minute * MINUTE_NS
    added = [int(stream < busy) for stream in range(STREAMS)]
    if temporality == DELTA:
        encoded = metrics(DELTA, end_ns - MINUTE_NS, end_ns, tuple(added))
    else:
        totals = tuple(EARLIER_MINUTES + minute * one for one in added)
        encoded = metrics(CUMULATIVE, begin_ns - EARLIER_MINUTES * MINUTE_NS, end_ns, totals)
    return [export(pod, 1, encoded) for pod in range(pods)]


@contextlib.contextmanager
def measured(cluster: harness.Cluster) -> Iterator[Usage]:
    """Yields what the nodes use during the block, which is known afterwards."""

    def add(sign: int) -> None:
        usage.seconds += sign * time.monotonic()
        usage.cpu_seconds += sign * sum(side_by_side.cpu(node.process.pid) for node in cluster.nodes)
        usage.written_bytes += sign * sum(written_bytes(node.process.pid) for node in cluster.nodes)

    usage = Usage()
    add(-1)
    yield usage
    add(1)


def counted(cluster: harness.Cluster) -> int:
    return cluster.result("/v1/top?prefix=shop-&from=-3h&limit=1")["total"]["count"]


def measure_exports(options: argparse.Namespace, temporality: int, busy: int) -> Cost:
    # By default, a node flushes once for each export of a pod. The minutes pass faster here, so each one ends with a flush.
    flags = ["--write-out-interval", "5s"]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory, flags) as cluster:
        prepare(cluster)
        begin_ns = time.time_ns() - (MEASURED_MINUTES + 1) * MINUTE_NS
        exports = functools.partial(minute_exports, temporality, busy, options.exporting_pods, begin_ns)
        # The first cumulative point is only stored. Both kinds have created their series after the second minute.
        post_all(cluster, exports(0))
        post_all(cluster, exports(1))
        wait_flushed(cluster)
        count_before = counted(cluster)
        with measured(cluster) as idle:
            time.sleep(IDLE_SECONDS)
        with measured(cluster) as working:
            for minute in range(2, MEASURED_MINUTES + 2):
                post_all(cluster, exports(minute))
                wait_flushed(cluster)
        count = MEASURED_MINUTES * options.exporting_pods
        found, sent = counted(cluster) - count_before, count * busy * sum(MINUTE_COUNTS)
        assert found == sent, f"{sent} requests were acknowledged, but a query returns {found}"
    cpu_seconds = working.cpu_seconds - idle.cpu_seconds * working.seconds / idle.seconds
    return Cost(cpu_seconds / count * 1000, working.written_bytes / count, statistics.fmean(map(len, exports(1))))


def compare_exports(options: argparse.Namespace, busy: int) -> None:
    runs: dict[int, list[Cost]] = {CUMULATIVE: [], DELTA: []}
    for number in range(options.rounds):
        for temporality in sorted(runs, reverse=number % 2 == 0):
            runs[temporality].append(measure_exports(options, temporality, busy))
    medians = {temporality: Cost(*map(statistics.median, zip(*costs, strict=True))) for temporality, costs in runs.items()}
    for temporality, name in (CUMULATIVE, "cumulative"), (DELTA, "delta"):
        cost, times = medians[temporality], ", ".join(f"{one.cpu_ms:.1f}" for one in runs[temporality])
        sizes = f"{cost.written_bytes:.0f} bytes written, {cost.sent_bytes:.0f} bytes sent"
        print(f"{busy} busy streams, {name}: {cost.cpu_ms:.1f} ms ({times}), {sizes}")
    ratio = medians[CUMULATIVE].cpu_ms / medians[DELTA].cpu_ms
    print(f"goal {'met' if ratio <= GOAL else 'missed'}: {ratio:.2f} times the CPU time of deltas (at most {GOAL})", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=10_000, help="of each deploy in the table; 0 skips the memory")
    parser.add_argument("--exporting-pods", type=int, default=200)
    parser.add_argument("--busy", type=lambda text: list(map(int, text.split(","))), default=[STREAMS, 10])
    parser.add_argument("--rounds", type=int, default=3, help="turns of each kind; the medians are reported, and 0 skips the exports")
    parser.add_argument("--base-port", type=int, default=25450, help="first of the ports that are used")
    options = parser.parse_args()
    print(f"{harness.BINARY} on {os.process_cpu_count()} cores of {side_by_side.processor()}", flush=True)
    if options.pods:
        measure_memory(options)
    for busy in options.busy if options.rounds else []:
        compare_exports(options, busy)


if __name__ == "__main__":
    main()
