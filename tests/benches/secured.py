#!/usr/bin/env python3
"""What keys and TLS cost: three clusters of three nodes (plain, with keys, with keys and TLS on both ports), measured in turn.

    tests/benches/secured.py [--rounds 5] [--events 5M]

Prints the median of each round's ratio to the plain cluster. The client shares the machine, so its share of TLS is in the figures.
"""
import argparse
import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "acceptance"))
import harness

BASE_PORT = 27500


def hourmark(*words: str) -> str:
    return subprocess.run([harness.BINARY, *words], capture_output=True, text=True, check=True).stdout.strip()


def start(stack: contextlib.ExitStack, kind: str, port: int) -> list[str]:
    """Starts a cluster, and returns the flags that reach it."""
    directory = stack.enter_context(tempfile.TemporaryDirectory())
    cluster = harness.Cluster(3, port, directory)
    stack.push(cluster)
    hourmark("certs", "--dir", directory, "node-1", "node-2", "node-3")
    for node in cluster.nodes:
        node.join, node.extra = [f"127.0.0.1:{each.http + 1}" for each in cluster.nodes], ["--partitions", "1", "--threads", "1"]
        if kind == "tls":
            files = f"{directory}/node-{node.number}"
            node.extra += ["--tls-cert", f"{files}.pem", "--tls-key", f"{files}.key", "--cluster-ca", f"{directory}/ca.pem"]
        node.start()
    # The node that creates the cluster leads its one partition.
    flags = ["--server", cluster.urls[0].replace("http", "https" if kind == "tls" else "http"), "--ca", f"{directory}/ca.pem"]
    time.sleep(5)
    while len(json.loads(hourmark("status", *flags))["partitions"][0]["replicas"]) < 3:
        time.sleep(0.5)
    return flags if kind == "plain" else [*flags, "--key", hourmark("key", "create", "bench", "--can", "admin", *flags)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--events", default="5M")
    options = parser.parse_args()
    hot = "bench query --events 20k --mix hour=1 --keys 1 --duration 3s --consistency"
    loads = {
        "large requests": (f"bench --events {options.events} --live --no-verify", "events_per_second"),
        "single events": ("bench --events 50k --request-events 1 --connections 64 --anonymous --live --no-verify", "events_per_second"),
        "hot hour, linearizable": (f"{hot} linearizable", "questions_per_second"),
        "hot hour, local": (f"{hot} local", "questions_per_second"),
    }
    with contextlib.ExitStack() as stack:
        clusters = {kind: start(stack, kind, BASE_PORT + 50 * number) for number, kind in enumerate(["plain", "keys", "tls"])}
        for name, (command, figure) in loads.items():
            rates: dict[str, list[float]] = {kind: [] for kind in clusters}
            for _ in range(options.rounds):
                for kind, flags in clusters.items():
                    rates[kind].append(json.loads(hourmark(*command.split(), *flags, "-o", "json"))[figure])
            print(f"{name}: plain {statistics.median(rates['plain']):,.0f} a second", end="")
            for kind in "keys", "tls":
                ratios = sorted(rate / plain for rate, plain in zip(rates[kind], rates["plain"], strict=True))
                print(f"; {kind} {statistics.median(ratios):.2f}x ({ratios[0]:.2f} to {ratios[-1]:.2f})", end="")
            print(flush=True)


if __name__ == "__main__":
    main()
