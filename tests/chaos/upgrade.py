#!/usr/bin/env python3
"""Updates a cluster with history from an earlier build, and cuts its power while it rewrites its rows.

    tests/chaos/upgrade.py --before OTHER_BINARY [--rows 1M] [--nodes 3] [--cuts 6]

The earlier build stores the history. Then all nodes are stopped and started with this build, while a client writes. Until all nodes have
packed their rollups, summaries of the whole history are asked for and compared; `--cuts` times a node that has begun to pack is killed
or loses power, in turn. In the end all events must be there and all replicas equal, and the earlier build must refuse the directory
and leave it alone. Needs what run.py and ../benches/history.py need.
"""
import argparse
import itertools
import json
import os
import pathlib
import random
import signal
import tempfile
import time

import machines
import network
import run
from support.load import Load, count_all
from support import harness
from support.history import APPS, History, count, memory_mib, store_mb


def has_logged(machine: machines.Machine, text: str) -> bool:
    """Whether the running process has said so."""
    return text in pathlib.Path(machine.log.name).read_text().rsplit("ready node=", 1)[-1]


def wait_ready(cluster: machines.Cluster, machine: machines.Machine) -> None:
    while harness.get(machine.url + "/readyz")[0] != 200:
        if not machine.is_running():
            raise SystemExit(f"node-{machine.number} has stopped: see {machine.log.name}")
        time.sleep(0.1)
    cluster.wait_whole()


def rewrite(cluster: machines.Cluster, history: History, cuts: int) -> dict:
    begun, struck, took_ms, rng = time.monotonic(), 0, [], random.Random(1)
    for machine in itertools.cycle(cluster.nodes):
        packing = [node for node in cluster.nodes if not has_logged(node, "verified and packed the stored rollups")]
        if not packing:
            break
        if time.monotonic() > begun + 3600:
            raise SystemExit("the rollups are not packed after an hour")
        wait_ready(cluster, machine)
        took_ms.append(history.summary(machine.url, rng.randrange(len(APPS)), range(history.hours))["took_ms"])
        time.sleep(rng.uniform(0, 1))
        if struck < cuts and machine in packing and has_logged(machine, "verified the stored rollups"):
            struck += 1
            if struck % 2:
                machine.cut_power()
            machine.return_power()
            wait_ready(cluster, machine)
    return {"seconds": round(time.monotonic() - begun), "cuts": struck, "summaries": len(took_ms), "slowest_ms": round(max(took_ms))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--before", required=True)
    parser.add_argument("--rows", type=count, default="1M")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--cuts", type=int, default=6)
    options = parser.parse_args()
    run.isolate()
    binary, harness.BINARY, history = harness.BINARY, options.before, History(options.rows, 10)
    machines.DISK_BYTES += 1000 * options.rows
    devices = {run.CLIENTS: network.open_tun(run.CLIENTS)}
    cluster = machines.Cluster(options.nodes, tempfile.mkdtemp(prefix="hourmark-upgrade-"), ["--log-filter", "warn,hourmark_store=debug"])
    network.Network(devices | {machine.number: machine.namespace.device for machine in cluster.nodes}, 1)
    first = cluster.nodes[0]
    with cluster:
        history.send(cluster.urls)
        cluster.digests_agree(1800)
        load = Load(cluster.urls, pause=0.1)
        load.start()
        harness.BINARY = binary
        for machine in cluster.nodes:
            machine.kill(signal.SIGTERM)
        numbers = {"disk_mb_before": round(store_mb(f"{first.mount_point}/data"))}
        for machine in cluster.nodes:
            machine.start()
        for machine in cluster.nodes:
            wait_ready(cluster, machine)
        numbers |= rewrite(cluster, history, options.cuts)
        load.stop()
        numbers |= {"disk_mb": round(store_mb(f"{first.mount_point}/data")), "memory_mib_max": memory_mib(cluster),
                    "memory_mib": memory_mib(cluster, "VmRSS"), "live_requests": load.acked}
        first.kill(signal.SIGTERM)
        harness.BINARY = options.before
        first.start()
        numbers["exit_of_earlier_build"] = first.process.wait(60)
        harness.BINARY = binary
        first.start()
        wait_ready(cluster, first)
        count_all(cluster, exactly=load.acked)
        for app in range(len(APPS)):
            history.summary(first.url, app, range(history.hours))
        cluster.digests_agree()
    for machine in cluster.nodes:
        if "from the log and from" in pathlib.Path(machine.log.name).read_text():
            raise SystemExit(f"node-{machine.number} has lost its store: see {machine.log.name}")
        os.remove(machine.image)
    print(json.dumps(numbers))


if __name__ == "__main__":
    main()
