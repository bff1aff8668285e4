#!/usr/bin/env python3
"""Measures the CPU time that three nodes take for one export of histograms, until its events are in the stored rollups.

    tests/benches/histogram_cost.py [--released PATH] [--shapes ten,collector] [--seconds 5] [--rounds 3]

`--released` is an older binary, such as that of 0.7.0, which then takes turns with `--binary`. The goal for `ten` is a fifth of its time.
The shapes that begin with `worst` are the most expensive known ones. The goal for each is at most ten times the honest shape after its
dash, which has as many buckets with requests. Each run has a new cluster, and the time of the idle cluster is included.
"""

import argparse
import collections
import functools
import math
import statistics
import struct
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from support import harness, side_by_side
from support.protobuf import attributes, field, fixed64

BOUNDS = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10]
# The share of each default bucket in 10,000 log-normal requests.
SHARES = [500, 1400, 3500, 2600, 950, 450, 520, 70, 7, 2, 1, 0, 0, 0, 0]
# As many buckets with requests, each of which has the most values.
WIDE_BOUNDS = [1e-5 * 3**place for place in range(14)]
LONGEST_S = 3600

Shape = collections.namedtuple("Shape", "points routes bounds counts seconds")
SHAPES = {
    "ten": Shape(10, 10, BOUNDS, SHARES, 60),
    "worst-ten": Shape(10, 10, WIDE_BOUNDS, [9_000_000] * 11 + [0] * 4, LONGEST_S),
    "one": Shape(1, 1, BOUNDS, [0, 0, 20] + [0] * 12, 60),
    # The most requests that get a row each.
    "worst-one": Shape(1, 1, BOUNDS, [0, 0, 4096] + [0] * 12, LONGEST_S),
    "collector": Shape(8192, 128, BOUNDS, SHARES, 60),
    "worst-collector": Shape(8192, 128, WIDE_BOUNDS, [9_000_000] * 11 + [0] * 4, LONGEST_S),
}


def export(shape: Shape) -> bytes:
    """Returns an export that ends now, with a pod for every `routes` points."""
    now_ns = time.time_ns()
    middles = [math.sqrt(low * high) for low, high in zip([shape.bounds[0] / 4, *shape.bounds], shape.bounds, strict=False)]
    total_s = sum(count * middle for count, middle in zip(shape.counts, middles, strict=False))
    numbers = fixed64(2, now_ns - shape.seconds * 10**9) + fixed64(3, now_ns) + fixed64(4, sum(shape.counts))
    numbers += fixed64(5, int.from_bytes(struct.pack("<d", total_s), "little"))
    numbers += field(6, struct.pack("<15Q", *shape.counts)) + field(7, struct.pack("<14d", *shape.bounds))
    routes = (attributes(9, {"http.route": f"/route{route}", "http.response.status_code": 200}) for route in range(shape.routes))
    histogram = b"".join(field(1, numbers + route) for route in routes) + field(2, 1)
    scope = field(2, field(2, field(1, "http.server.request.duration") + field(3, "s") + field(9, histogram)))
    pods = (attributes(1, {"service.name": "shop", "service.instance.id": f"pod-{pod}"}) for pod in range(shape.points // shape.routes))
    return b"".join(field(1, field(1, pod) + scope) for pod in pods)


def post(cluster: harness.Cluster, body: bytes) -> None:
    request = urllib.request.Request(cluster.urls[0] + "/v1/metrics", body, {"Content-Type": "application/x-protobuf"})
    while True:
        try:
            with urllib.request.urlopen(request, timeout=120):
                return
        except urllib.error.HTTPError as error:
            if error.code not in (429, 503):
                raise
            time.sleep(0.1)


def measure(options: argparse.Namespace, binary: str, shape: Shape) -> float:
    """Returns the milliseconds for each export, or NaN if the binary rejects it."""
    harness.BINARY = binary
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory) as cluster:
        cluster.wait_highest_level()
        switch = ["otlp", "histograms", "--app", "shop", "--from", "-2h", "--force", "--server", f"127.0.0.1:{cluster.nodes[0].http}"]
        subprocess.run([binary, *switch], check=True, capture_output=True)

        def stored_cpu() -> float:
            while any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"]):
                time.sleep(0.2)
            return sum(side_by_side.cpu(node.process.pid) for node in cluster.nodes)

        try:
            post(cluster, export(shape))
        except urllib.error.HTTPError:
            return math.nan
        began, end, exports = stored_cpu(), time.monotonic() + options.seconds, 0
        while exports == 0 or time.monotonic() < end:
            post(cluster, export(shape))
            exports += 1
        seconds = stored_cpu() - began
        counted, sent = cluster.result("/v1/summary?app_id=shop&from=-3h")["count"], (exports + 1) * shape.points * sum(shape.counts)
        if counted != sent:
            raise SystemExit(f"{sent} requests were acknowledged, but a query returns {counted}")
    return seconds / exports * 1000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default=harness.BINARY, help="the hourmark to measure")
    parser.add_argument("--released", help="an older hourmark to compare with")
    parser.add_argument("--shapes", default=",".join(SHAPES), help="the exports to measure")
    parser.add_argument("--seconds", type=float, default=5, help="how long each run sends")
    parser.add_argument("--rounds", type=int, default=3, help="turns of each; the medians are reported")
    parser.add_argument("--base-port", type=int, default=25350, help="first of the ports that are used")
    options = parser.parse_args()
    binaries = [options.binary, *([options.released] if options.released else [])]
    medians = {}
    for name in options.shapes.split(","):
        run = functools.partial(measure, options, shape=SHAPES[name])
        rounds = [[run(binary) for binary in binaries] for _ in range(options.rounds)]
        medians[name], *released = map(statistics.median, zip(*rounds, strict=True))
        parts = [f"{medians[name]:.2f} ms", *(f"{medians[name] / ms:.2f} of the released {ms:.2f} ms" for ms in released)]
        if (honest := name.removeprefix("worst-")) != name and honest in medians:
            parts.append(f"{medians[name] / medians[honest]:.1f} times {honest}")
        print(f"{name}: {', '.join(parts)}", flush=True)


if __name__ == "__main__":
    main()
