#!/usr/bin/env python3
"""Measures how many OTLP spans per second three nodes ingest, until a query has every request.

    tests/benches/otlp.py [--spans 2M] [--connections 16] [--rounds 3] [--histograms]

Each export is uncompressed protobuf over HTTP, with 512 spans of one service, as an SDK sends it. A span has about 400 bytes and the
attributes of the Java agent. Every span is a server span and so a request, which is the hardest case.

Exports are encoded in advance, and each gets a new span ID before it is sent, so that none is a duplicate. `client_cores` is the CPU that
this script takes from the nodes, and `cpu_us` is the nodes' CPU time per span. Each run has a new cluster and a warm-up.

With --histograms, the runs alternate with those of switched apps, whose exports have as many requests in histograms with default buckets.
A "span" of those runs is one such request.
"""

import argparse
import bisect
import collections
import itertools
import os
import random
import socket
import struct
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from typing import BinaryIO

from support import harness, side_by_side
from support.protobuf import KIND_SERVER, attributes, field, fixed64
from support.side_by_side import Results, builds, count

EXPORT_SPANS = 512
SERVICES = 32
ROUTES = [f"/api/v1/{noun}{rest}" for noun in ["carts", "orders", "products", "users", "payments"] for rest in ["", "/{id}", "/{id}/items"]]
BOUNDS = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10]
# Marks the span ID that is replaced in each export.
PLACEHOLDER = b"\xffspanid\xff"


def span(draw: random.Random, span_id: bytes) -> bytes:
    route = draw.choice(ROUTES)
    status = 500 if draw.random() < 0.02 else 200
    start_ns = time.time_ns() - draw.randrange(5 * 10**9)
    values = {
        "http.request.method": "GET",
        "http.route": route,
        "http.response.status_code": status,
        "url.path": route.replace("{id}", str(draw.randrange(10**6))),
        "url.scheme": "http",
        "server.address": "shop.example.com",
        "client.address": f"10.0.{draw.randrange(256)}.{draw.randrange(256)}",
        "network.protocol.version": "1.1",
        "user_agent.original": "okhttp/4.12.0",
        "thread.id": draw.randrange(200),
    }
    ids = field(1, draw.randbytes(16)) + field(2, span_id) + field(4, draw.randbytes(8))
    times = fixed64(7, start_ns) + fixed64(8, start_ns + int(draw.lognormvariate(17, 1)))
    outcome = field(15, field(3, 2) if status == 500 else b"")
    return ids + field(5, f"GET {route}") + field(6, KIND_SERVER) + times + attributes(9, values) + outcome


def export(service: int) -> bytes:
    draw = random.Random(service)
    ids = [PLACEHOLDER, *(draw.randbytes(8) for _ in range(EXPORT_SPANS - 1))]
    spans = (span(draw, span_id) for span_id in ids)
    resource = {"service.name": f"service-{service}", "host.name": f"web-{service}", "telemetry.sdk.language": "java"}
    scope = field(1, field(1, "io.opentelemetry.tomcat-10.0")) + b"".join(field(2, encoded) for encoded in spans)
    return field(1, field(1, attributes(1, resource)) + field(2, scope))


def point(route: str, status: int, seconds: list[float]) -> bytes:
    def double(number: int, value: float) -> bytes:
        return fixed64(number, int.from_bytes(struct.pack("<d", value), "little"))

    counts = collections.Counter(bisect.bisect_left(BOUNDS, value) for value in seconds)
    buckets = field(6, struct.pack("<15Q", *(counts[place] for place in range(15)))) + field(7, struct.pack("<14d", *BOUNDS))
    times = fixed64(2, time.time_ns() - 5 * 10**9) + fixed64(3, time.time_ns())
    numbers = fixed64(4, len(seconds)) + double(5, sum(seconds)) + double(11, min(seconds)) + double(12, max(seconds))
    values = {"http.request.method": "GET", "http.route": route, "http.response.status_code": status, "url.scheme": "http"}
    return times + numbers + buckets + attributes(9, values)


def histogram_export(service: int) -> bytes:
    draw = random.Random(service)
    series = collections.defaultdict(list)
    for _ in range(EXPORT_SPANS):
        series[draw.choice(ROUTES), 500 if draw.random() < 0.02 else 200].append(draw.lognormvariate(17, 1) / 1e9)
    histogram = b"".join(field(1, point(*key, seconds)) for key, seconds in series.items()) + field(2, 1)
    metric = field(1, "http.server.request.duration") + field(3, "s") + field(9, histogram)
    resource = {"service.name": f"service-{service}", "host.name": f"web-{service}", "telemetry.sdk.language": "java"}
    # The version of the scope makes each export new.
    return field(1, field(1, attributes(1, resource)) + field(2, field(1, field(2, PLACEHOLDER)) + field(2, metric)))


def head(body: bytes, signal: str = "traces") -> bytes:
    headers = f"Host: localhost\r\nContent-Type: application/x-protobuf\r\nContent-Length: {len(body)}"
    return f"POST /v1/{signal} HTTP/1.1\r\n{headers}\r\n\r\n".encode()


class Request:
    """An encoded HTTP request. All but its start is in a file, which `sendfile` sends without copying it."""

    def __init__(self, body: bytes, signal: str, directory: str) -> None:
        before, _, after = body.partition(PLACEHOLDER)
        self.start = head(body, signal) + before
        self.rest_bytes = len(after)
        self.rest, _ = tempfile.mkstemp(dir=directory)
        os.write(self.rest, after)

    def send(self, connection: socket.socket, span_id: int) -> None:
        connection.sendall(self.start + span_id.to_bytes(8, "big"), socket.MSG_MORE)
        sent = 0
        while sent < self.rest_bytes:
            sent += os.sendfile(connection.fileno(), self.rest, sent, self.rest_bytes - sent)


def read_response(reader: BinaryIO) -> tuple[int, bytes, bool]:
    """Returns the status, the body, and whether to reconnect. `http.client` would take more CPU than sending the request."""
    status_line = reader.readline()
    if not status_line:
        raise SystemExit("a node closed the connection")
    length = 0
    is_closing = False
    while line := reader.readline().strip().lower():
        if line.startswith(b"content-length:"):
            length = int(line.partition(b":")[2])
        elif line == b"connection: close":
            is_closing = True
    return int(status_line.split()[1]), reader.read(length), is_closing


def send(port: int, exports: list[Request], numbers: range) -> None:
    """Sends one export for each number, which becomes its new span ID. Reconnects after `Connection: close`."""
    remaining = zip(numbers, itertools.cycle(exports))
    while True:
        with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as reader:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for number, request in remaining:
                request.send(connection, number)
                status, body, is_closing = read_response(reader)
                if status != 200:
                    raise SystemExit(f"an export failed with status {status}: {body!r}; after 429 or 503, try fewer --connections")
                if is_closing:
                    break
            else:
                return


def ingest(cluster: harness.Cluster, exports: list[Request], numbers: range, connections: int) -> int:
    """Sends exports to all nodes, and returns the number of requests in the cluster."""

    def send_share(share: int) -> None:
        first = share * len(exports) // connections
        send(cluster.nodes[share % len(cluster.nodes)].http, exports[first:] + exports[:first], numbers[share::connections])

    with ThreadPoolExecutor(connections) as pool:
        list(pool.map(send_share, range(connections)))
    return cluster.result("/v1/top?by=count&from=-2h")["total"]["count"]


def measure(options: argparse.Namespace, signal: str) -> dict[str, float]:
    bodies = [export(service) if signal == "traces" else histogram_export(service) for service in range(SERVICES)]
    total = max(1, options.spans // EXPORT_SPANS)
    warm_up = total // 10 + 1
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, options.base_port, directory) as cluster:
        cluster.wait_level(harness.LEVEL_BREAKDOWNS)
        if signal == "metrics":
            switch = ["otlp", "histograms", "--app", "*", "--from", "-1h", "--force", "--server", f"127.0.0.1:{cluster.nodes[0].http}"]
            subprocess.run([harness.BINARY, *switch], check=True, stdout=subprocess.DEVNULL)
        exports = [Request(body, signal, directory) for body in bodies]
        before = ingest(cluster, exports, range(1, 1 + warm_up), options.connections)

        def clocks() -> list[float]:
            return [time.monotonic(), time.process_time(), sum(side_by_side.cpu(node.process.pid) for node in cluster.nodes)]

        began = clocks()
        requests = ingest(cluster, exports, range(1 + warm_up, 1 + warm_up + total), options.connections) - before
        seconds, client_seconds, node_seconds = (end - start for start, end in zip(began, clocks(), strict=True))
        for request in exports:
            os.close(request.rest)
    spans = total * EXPORT_SPANS
    if requests != spans:
        raise SystemExit(f"{spans} requests were acknowledged, but a query returns {requests}")
    return {
        "spans_per_s": spans / seconds,
        "span_bytes": round(sum(map(len, bodies)) / SERVICES / EXPORT_SPANS),
        "cpu_us": node_seconds / spans * 1e6,
        "client_cores": client_seconds / seconds,
    }


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25300)
    side_by_side.add_comparison(parser)
    parser.add_argument("--spans", type=count, default="2M", help="spans in each run")
    parser.add_argument("--connections", type=int, default=16, help="exports in flight")
    parser.add_argument("--histograms", action="store_true", help="also send the requests as histograms")
    options = parser.parse_args()
    runs = builds("otlp", lambda own: measure(own, "traces"), options)
    if options.histograms:
        runs |= builds("histograms", lambda own: measure(own, "metrics"), options)
    results = Results(options)
    results.turns(runs)
    results.check_regressions(runs, ["spans_per_s", "cpu_us"])
    results.report_goal("spans_per_s of otlp", results.median("otlp", "spans_per_s"), at_least=500_000)
    results.finish()


if __name__ == "__main__":
    main()
