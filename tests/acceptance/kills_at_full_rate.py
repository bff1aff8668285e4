#!/usr/bin/env python3
"""Kills nodes while they receive events at full rate, and compares every answer with what was sent.

    tests/acceptance/kills_at_full_rate.py [--events 40M] [--seed N]

Needs only the binary. `hourmark bench` sends requests of 50,000 events to three nodes over 24 connections, and repeats each until it is
acked. Meanwhile a random node is killed (SIGKILL) and started again every one to three seconds. Exit 0: every event is counted once,
and all replicas have equal digests.
"""
import argparse
import json
import random
import subprocess

from support.harness import BINARY, Cluster, Killer, say


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--events", default="40M")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--base-port", type=int, default=24600)
    arguments = parser.parse_args()
    with Cluster(base_port=arguments.base_port) as cluster:
        killer = Killer(cluster, random.Random(arguments.seed), pause=(1.0, 3.0), down=(0.2, 1.0))
        command = [BINARY, "bench", "--events", arguments.events, "--seed", str(arguments.seed), "-o", "json"]
        bench = subprocess.Popen([*command, "--server", ",".join(cluster.urls)], stdout=subprocess.PIPE, text=True)
        killer.start()
        report = json.loads(bench.communicate()[0])
        killer.stop()
        cluster.wait_whole()
        digests = cluster.digests_agree()
    say(f"all replicas have the same digests: {json.dumps(digests)}")
    told = {key: report[key] for key in ("events", "seconds", "events_per_second", "retries")}
    print(json.dumps({"kills": killer.kills, **told, "wrong": report["verified"]["wrong"]}))
    raise SystemExit(bench.returncode)


main()
