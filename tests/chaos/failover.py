#!/usr/bin/env python3
"""Measures how long writes pause when the node that leads most partitions is lost: killed, stopped, split off, or its disk hangs.

    tests/chaos/failover.py [--rounds 5] [--json FILE]

A client posts one small request after the other to the other nodes in turn, with events for all partitions and safe retries. The pause is
the longest that a request waits in the four seconds after the fault. In the end every acked event must be counted once.
Needs what run.py needs, and `fsfreeze`.
"""
import argparse
import json
import os
import pathlib
import random
import statistics
import tempfile
import time

import faults
import machines
import network
import run
from support.load import Load, count_all

FAULT_SECONDS = 4


def leader(cluster: machines.Cluster) -> machines.Machine:
    _, body = cluster.ask("/v1/cluster")
    most = statistics.mode(partition["leader"] for partition in body["partitions"])
    name = next(node["name"] for node in body["nodes"] if node["id"] == most)
    return next(node for node in cluster.nodes if f"node-{node.number}" == name)


def pause(cluster: machines.Cluster, load: Load, fault: faults.Fault) -> float:
    fault.machine = leader(cluster)
    load.urls = [node.url for node in cluster.nodes if node is not fault.machine]
    # Then no request is under way at the node that is lost.
    wait_for_ack(load, time.monotonic())
    fault.begin()
    try:
        struck = time.monotonic()
        wait_for_ack(load, struck + FAULT_SECONDS)
        return max(acked - begun for begun, acked in load.times if acked > struck)
    finally:
        fault.end()


def wait_for_ack(load: Load, since: float) -> None:
    """Waits until a request that began after `since` is acked."""
    while not load.times or load.times[-1][0] <= since:
        if time.monotonic() > since + 30:
            raise SystemExit("no request was acked for 30 s")
        time.sleep(0.01)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--json", type=pathlib.Path, help="write the pauses of each fault here")
    options = parser.parse_args()
    run.isolate()
    devices = {run.CLIENTS: network.open_tun(run.CLIENTS)}
    cluster = machines.Cluster(3, tempfile.mkdtemp(prefix="hourmark-failover-"), [])
    net = network.Network(devices | {machine.number: machine.namespace.device for machine in cluster.nodes}, 1)
    pauses_by_fault = {}
    with cluster:
        load = Load(cluster.urls)
        load.start()
        for kind in (faults.Kill, faults.Pause, faults.Split, faults.HangingDisk):
            pauses = []
            for _ in range(options.rounds):
                # The node that was lost before has to catch up: it is needed for the next majority.
                time.sleep(4)
                cluster.wait_whole()
                pauses.append(round(pause(cluster, load, kind(cluster, net, random.Random())), 2))
                count_all(cluster, at_least=load.acked)
            print(json.dumps({"fault": kind.__name__, "median_s": statistics.median(pauses), "pauses_s": pauses}), flush=True)
            pauses_by_fault[kind.__name__] = pauses
        load.stop()
        count_all(cluster, exactly=load.acked)
        cluster.digests_agree()
    for machine in cluster.nodes:
        os.remove(machine.image)
    if options.json:
        options.json.write_text(json.dumps(pauses_by_fault))


if __name__ == "__main__":
    main()
