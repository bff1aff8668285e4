#!/usr/bin/env python3
"""Writes to three real nodes with default settings over slow links. Takes about four minutes.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/slow_links.py [NODES:ROUND_TRIP_MS ...]

A case such as `1,2:230` delays all links of nodes 1 and 2, and so all links of the cluster. Every write and every query must succeed at its
first attempt, on any node. The writes have pauses, because a steady load renews the leases of leaders and hides lost heartbeats.
"""
import statistics
import sys
import time

from relay import Relays
from support import harness, load
from support.harness import say
from support.waiting import wait_until

CASES = ["1:230", "1:500", "1,2:230"]
WRITES = 12
PAUSE_SECONDS = 2
TIMEOUT_SECONDS = 15


def wait_until_each_node_leads(cluster: harness.Cluster) -> None:
    def leaders() -> set[int]:
        return {partition["leader"] for partition in cluster.result("/v1/cluster")["partitions"]}

    wait_until("balanced leaders", leaders, lambda found: found == {1, 2, 3}, seconds=90, pause_seconds=0.2)


def run_case(case: str) -> None:
    numbers, round_trip_ms = case.split(":")
    cluster = harness.Cluster()
    relays = Relays(cluster)
    with cluster:
        wait_until_each_node_leads(cluster)
        relays.delay({int(number) for number in numbers.split(",")}, int(round_trip_ms))
        seconds = []
        for sequence in range(WRITES):
            time.sleep(PAUSE_SECONDS)
            url = cluster.urls[sequence % 3]
            begun = time.monotonic()
            assert load.post(url, "slow-links", sequence, TIMEOUT_SECONDS), f"{case}: write {sequence} to {url} failed"
            seconds.append(time.monotonic() - begun)
            status, summary = harness.get(f"{url}/v1/apps/{load.APPS[sequence]}/summary", TIMEOUT_SECONDS)
            assert status == 200 and summary["count"] == sequence + 1, f"{case}: {url} responded with {status} {summary}"
        assert max(seconds) * 1000 >= int(round_trip_ms), f"{case}: the relays delayed nothing"
        assert all(harness.get(f"{url}/readyz")[0] == 200 for url in cluster.urls), f"{case}: a node is not ready"
        say(f"{case}: {WRITES} writes succeeded; median {statistics.median(seconds):.2f} s, slowest {max(seconds):.2f} s")


if __name__ == "__main__":
    for chosen in sys.argv[1:] or CASES:
        run_case(chosen)
