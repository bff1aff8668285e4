#!/usr/bin/env python3
"""Under load, grows a cluster from three nodes to six, kills each zone, raises the factor to five and kills every pair of nodes.

    tests/acceptance/zones.py
"""
import itertools
import json
import subprocess

from support.harness import BINARY, Cluster, get, say
from support.load import Load, count_all
from support.waiting import wait_until

RESUMED_WITHIN_SECONDS = 5


def is_safe(url, count):
    try:
        status, state = get(f"{url}/v1/replication")
    except OSError:
        return False
    is_settled = status == 200 and state["settled_partitions"] == state["partitions"]
    return is_settled and sum(len(zone["nodes"]) for zone in state["zones"] if zone["survives_loss"]) == count


def start(cluster, nodes, count=6):
    for node in nodes:
        node.start()
    wait_until("the replicas", lambda: all(is_safe(url, count) for url in cluster.urls[:count]), seconds=120)


def lose(cluster, load, nodes):
    """Returns the longest time that a write took."""
    before = len(load.times)
    for node in nodes:
        node.kill()
    wait_until("writes", lambda: len(load.times) > before + 20, seconds=120)
    count_all(cluster, at_least=load.acked)
    start(cluster, nodes)
    longest = max(end - begun for begun, end in load.times[before:])
    say(f"without nodes {[node.number for node in nodes]}, the longest write took {longest:.1f} s")
    return longest


def main():
    cluster = Cluster(6, base_port=24900, extra=["--partitions", "6"])
    for node in cluster.nodes:
        node.extra += ["--zone", "abccab"[node.number - 1]]
    load = Load(cluster.urls, pause=0.02)
    try:
        start(cluster, cluster.nodes[:3], 3)
        load.start()
        wait_until("a log to copy", lambda: load.acked > 300, seconds=120)
        start(cluster, cluster.nodes[3:])
        zones = [lose(cluster, load, [node for node in cluster.nodes if node.extra[-1] == zone]) for zone in "abc"]
        subprocess.run([BINARY, "settings", "--replication-factor", "5", "--server", cluster.urls[0]], check=True)
        pairs = [lose(cluster, load, pair) for pair in itertools.combinations(cluster.nodes, 2)]
        load.stop()
        count_all(cluster, exactly=load.acked)
        subprocess.run([BINARY, "verify", "--server", cluster.urls[0]], check=True)
        longest = max(end - begun for begun, end in load.times)
        print(json.dumps({"acked": load.acked, "zone_seconds": max(zones), "pair_seconds": max(pairs), "longest_seconds": longest}))
        assert longest < RESUMED_WITHIN_SECONDS
    finally:
        cluster.__exit__()


main()
