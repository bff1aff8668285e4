#!/usr/bin/env python3
"""Measures what a Prometheus source costs one node and its Prometheus, for a poll and for an hour of history.

    tests/clients/run install
    tests/benches/prometheus_source.py [--pods 10 100] [--polls 4] [--rounds 1]

Each pod has 840 series and 10 requests a second, and is scraped every 15 seconds. The samples are generated and backfilled, also those
of the near future, so Prometheus scrapes nothing, and its CPU time is only that of the source's queries. For 100 pods, the generated file
takes 4 GB for a few minutes. To measure another Prometheus, put it first on the PATH.

The CPU time of the median second between polls is subtracted as idle time, and so is that of the polls during the import. The history
includes the command's preview, and ends when its events are in the stored rollups. Memory is the node's peak resident size. Each
measurement has a new node.
"""

import argparse
import contextlib
import datetime
import itertools
import pathlib
import random
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

from support import harness, prometheus_server
from support.prometheus_server import Process, Prometheus
from support.waiting import wait_until

SCRAPE_SECONDS = 15
SCRAPE_REQUESTS = 150
# Each has 12 buckets, a count and a sum.
LABEL_SETS = [f'method="GET",route="/api/{letter}",code="{code}"' for letter in "abcdefghijklmnopqrst" for code in (200, 404, 500)]
LABEL_WEIGHTS = [share / rank for rank in range(1, 21) for share in (96, 3, 1)]
BUCKET_WEIGHTS = [500, 1400, 3500, 2600, 1400, 520, 70, 7, 2, 1, 0, 0]
APP_PODS = 10
HISTORY_SECONDS = 3600
# Only ends a run that hangs.
GUARD_SECONDS = 1200


class Cost(NamedTuple):
    node_seconds: float
    prometheus_seconds: float
    node_mebibytes: float
    elapsed_seconds: float


def samples(pods: int, future_seconds: int) -> Iterator[str]:
    """Yields the scrapes of pods that started a day ago, from just over an hour ago."""
    now, draw = int(time.time()), random.Random(1)
    times = range(now - HISTORY_SECONDS - 60, now + future_seconds, SCRAPE_SECONDS)
    for pod in range(pods):
        # Every series exists from the first scrape.
        requests = {labels: [[2], *([] for _ in times[1:])] for labels in LABEL_SETS}
        for scrape in range(1, len(times)):
            buckets = draw.choices(range(len(BUCKET_WEIGHTS)), BUCKET_WEIGHTS, k=SCRAPE_REQUESTS)
            for labels, bucket in zip(draw.choices(LABEL_SETS, LABEL_WEIGHTS, k=SCRAPE_REQUESTS), buckets, strict=True):
                requests[labels][scrape].append(bucket)
        target = {"job": f"app-{pod // APP_PODS}", "instance": f"10.0.0.{pod}:8080"}
        yield from Process(target, now - 86_400, [at + SCRAPE_SECONDS * pod / pods for at in times], requests).lines()


class Meter:
    """Measures a new node and a Prometheus. Each call of `progress` takes a reading, about once a second."""

    def __init__(self, cluster: harness.Cluster, prometheus: Prometheus) -> None:
        self.cluster, self.prometheus = cluster, prometheus
        self.processes = [cluster.nodes[0].process.pid, prometheus.process.pid]
        self.restart()

    def restart(self) -> None:
        self.readings = [self.reading()]

    def reading(self) -> list[float]:
        """Returns the time, and the CPU seconds of the node and of Prometheus."""
        # This is Linux's `clock_getcpuclockid`. The ticks in /proc are too coarse for one second of an idle process.
        return [time.monotonic(), *(time.clock_gettime(~process << 3 | 2) for process in self.processes)]

    def idle_cores(self) -> list[float]:
        """Returns what the node and Prometheus use in the median second, which is one between polls."""
        steps = [[now - before for before, now in zip(*pair, strict=True)] for pair in itertools.pairwise(self.readings)]
        return [statistics.median(step[place] / step[0] for step in steps if step[0] > 0.5) for place in (1, 2)]

    def cost(self, idle_cores: list[float]) -> Cost:
        elapsed, *used = (now - before for now, before in zip(self.reading(), self.readings[0], strict=True))
        return Cost(*(seconds - cores * elapsed for seconds, cores in zip(used, idle_cores, strict=True)), self.mebibytes(), elapsed)

    def mebibytes(self) -> float:
        return int(re.findall(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{self.processes[0]}/status").read_text())[0]) / 1024

    def add_source(self, start: str) -> None:
        command = ["source", "add", "fleet", "--prometheus", self.prometheus.url, "--from", start, "--no-wait"]
        result = subprocess.run([harness.BINARY, *command, "--server", self.cluster.urls[0]], capture_output=True, text=True, check=False)
        assert result.returncode == 0, result

    def progress(self) -> dict:
        self.readings.append(self.reading())
        return next((source.get("prometheus") or {} for source in self.cluster.result("/v1/sources")["sources"]), {})

    def wait_for_poll(self) -> float:
        """Returns the Unix time up to which the next poll has read."""
        before = self.progress().get("read_until")
        found = wait_until(
            "a poll", self.progress, lambda now: now.get("read_until") not in (None, before), seconds=GUARD_SECONDS, pause_seconds=1
        )
        self.wait_stored()
        return datetime.datetime.fromisoformat(found["read_until"]).timestamp()

    def wait_stored(self) -> None:
        def lag_events() -> int:
            return sum(partition["lag_events"] for partition in self.cluster.result("/v1/cluster")["partitions"])

        wait_until("the stored rollups", lag_events, lambda count: count == 0, seconds=GUARD_SECONDS, pause_seconds=1)

    def count(self) -> int:
        return self.cluster.result("/v1/top?from=-3h").get("total", {}).get("count", 0)


@contextlib.contextmanager
def new_meter(prometheus: Prometheus, port: int) -> Iterator[Meter]:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, port, directory) as cluster:
        cluster.wait_highest_level()
        yield Meter(cluster, prometheus)


def check_count(count: int, pods: int, seconds: float) -> None:
    """The ends of the time range can each cut a scrape of every pod."""
    expected = pods * SCRAPE_REQUESTS * seconds / SCRAPE_SECONDS
    if abs(count - expected) > 2 * pods * SCRAPE_REQUESTS:
        raise SystemExit(f"FAILED: {count} requests were counted instead of about {expected:.0f}")


def measure_poll(meter: Meter, pods: int, polls: int) -> Cost:
    meter.add_source("latest")
    # The first range can be shorter than the others.
    wait_until("the first requests", lambda: meter.wait_for_poll() and meter.count(), seconds=GUARD_SECONDS)
    first, before = meter.wait_for_poll(), meter.count()
    meter.restart()
    last = [meter.wait_for_poll() for _ in range(polls)][-1]
    total = meter.cost(meter.idle_cores())
    check_count(meter.count() - before, pods, last - first)
    return Cost(total.node_seconds / polls, total.prometheus_seconds / polls, total.node_mebibytes, total.elapsed_seconds / polls)


def measure_history(meter: Meter, pods: int, poll: Cost, idle_cores: list[float]) -> Cost:
    def is_imported() -> bool:
        progress = meter.progress()
        offsets.add(progress.get("read_until"))
        return bool(progress.get("read_until")) and progress.get("history_percent") in (None, 100)

    offsets: set[str | None] = set()
    start = int(time.time()) // 60 * 60 - HISTORY_SECONDS
    meter.restart()
    meter.add_source(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start)))
    wait_until("the history", is_imported, seconds=GUARD_SECONDS, pause_seconds=1)
    meter.wait_stored()
    total = meter.cost(idle_cores)
    read_until = meter.wait_for_poll()
    check_count(meter.count(), pods, read_until - start)
    # The first offset is where the history ends.
    polls = len(offsets - {None}) - 1
    node_seconds = total.node_seconds - polls * poll.node_seconds
    return total._replace(node_seconds=node_seconds, prometheus_seconds=total.prometheus_seconds - polls * poll.prometheus_seconds)


def report(what: str, costs: list[Cost]) -> None:
    cost = Cost(*map(statistics.median, zip(*costs, strict=True)))
    figures = f"Hourmark {cost.node_seconds:.2f} s, Prometheus {cost.prometheus_seconds:.2f} s, {cost.node_mebibytes:.0f} MiB"
    print(f"{what}: {figures}, in {cost.elapsed_seconds:.0f} s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, nargs="+", default=[10, 100], help="the sizes of the fleets")
    parser.add_argument("--polls", type=int, default=4, help="how many polls are averaged")
    parser.add_argument("--rounds", type=int, default=1, help="measurements of each; the medians are reported")
    parser.add_argument("--base-port", type=int, default=24400, help="first of the ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    print(f"Prometheus {prometheus_server.version()}", flush=True)
    for pods in options.pods:
        polls, histories = [], []
        with tempfile.TemporaryDirectory() as name:
            # The samples must outlast their generation and all rounds, also on a busy machine.
            future_seconds = 8 * pods + options.rounds * (300 + 4 * pods + 40 * options.polls)
            prometheus_server.backfill(pathlib.Path(name), samples(pods, future_seconds))
            with Prometheus(pathlib.Path(name), options.base_port + 5) as prometheus:
                for _ in range(options.rounds):
                    with new_meter(prometheus, options.base_port) as meter:
                        idle_mebibytes = meter.mebibytes()
                        polls.append(measure_poll(meter, pods, options.polls))
                        idle_cores = meter.idle_cores()
                    with new_meter(prometheus, options.base_port) as meter:
                        histories.append(measure_history(meter, pods, polls[-1], idle_cores))
        print(f"{pods} pods, an idle node: {idle_cores[0]:.3f} cores, {idle_mebibytes:.0f} MiB", flush=True)
        report(f"{pods} pods, a poll", polls)
        report(f"{pods} pods, an hour of history", histories)


if __name__ == "__main__":
    main()
