#!/usr/bin/env python3
"""Measures what many pods cost, when each exports ten requests over OTLP every five seconds, as SDKs do by default.

    tests/benches/pods.py [--pods 2000] [--seconds 120] [--nodes 3] [--partitions 3] [--against OLD_BINARY]

Each pod keeps one connection, and ten pods form a service. `cores` is the CPU use of all nodes, and `request_bytes` is what one node writes
to its disk for each request. The first 20 seconds are not measured, because new nodes prepare their log files.
"""

import argparse
import asyncio
import pathlib
import random
import resource
import statistics
import tempfile
import time

import otlp
from support import harness, side_by_side
from support.protobuf import attributes, field
from support.side_by_side import Results

INTERVAL_SECONDS = 5
WARM_UP_SECONDS = 20
EXPORT_REQUESTS = 10

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def export(pod: int, draw: random.Random) -> bytes:
    names = {"service.name": f"service-{pod // 10}", "service.version": "1.4.0", "service.instance.id": f"pod-{pod}"}
    spans = b"".join(field(2, otlp.span(draw, draw.randbytes(8))) for _ in range(EXPORT_REQUESTS))
    body = field(1, field(1, attributes(1, names)) + field(2, spans))
    return otlp.head(body) + body


async def post(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: bytes) -> Connection:
    """Sends an encoded HTTP request, and ends the script unless it succeeds. Returns the connection for the next request."""
    writer.write(request)
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    body = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
    if head.split()[1] != b"200":
        raise SystemExit(f"an export failed: {head + body!r}")
    if b"\r\nconnection: close\r\n" not in head:
        return reader, writer
    host, port = writer.get_extra_info("peername")
    writer.close()
    return await asyncio.open_connection(host, port)


def allow_many_connections() -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))


async def run_pod(pod: int, port: int, exports: int, waits: list[float]) -> None:
    draw = random.Random(pod)
    await asyncio.sleep(draw.uniform(0, INTERVAL_SECONDS))
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    first = time.monotonic()
    for number in range(exports):
        await asyncio.sleep(first + number * INTERVAL_SECONDS - time.monotonic())
        request = export(pod, draw)
        began = time.monotonic()
        reader, writer = await post(reader, writer, request)
        waits.append(time.monotonic() - began)
    writer.close()


def written_bytes(process: int) -> int:
    return int(pathlib.Path(f"/proc/{process}/io").read_text().partition("\nwrite_bytes:")[2].split()[0])


async def run_pods(cluster: harness.Cluster, options: argparse.Namespace) -> dict[str, float]:
    exports = (WARM_UP_SECONDS + options.seconds) // INTERVAL_SECONDS
    processes = [node.process.pid for node in cluster.nodes]
    waits: list[float] = []
    pods = asyncio.gather(*(run_pod(pod, cluster.nodes[pod % options.nodes].http, exports, waits) for pod in range(options.pods)))
    await asyncio.sleep(WARM_UP_SECONDS)
    waits.clear()
    began = time.monotonic()
    cpu_before = {process: side_by_side.cpu(process) for process in processes}
    bytes_before = sum(map(written_bytes, processes))
    await pods
    cores = [(side_by_side.cpu(process) - before) / (time.monotonic() - began) for process, before in cpu_before.items()]
    node_bytes = (sum(map(written_bytes, processes)) - bytes_before) / options.nodes
    sent = options.pods * exports * EXPORT_REQUESTS
    if (counted := cluster.result("/v1/top?by=count&from=-2h")["total"]["count"]) != sent:
        raise SystemExit(f"{sent} requests were acknowledged, but a query returns {counted}")
    return {
        "cores": sum(cores),
        "busiest_cores": max(cores),
        "request_bytes": node_bytes / len(waits) / EXPORT_REQUESTS,
        "p99_ms": 1000 * statistics.quantiles(waits, n=100)[-1],
    }


def measure(binary: str, options: argparse.Namespace) -> dict[str, float]:
    harness.BINARY = side_by_side.hourmark(binary)
    flags = ["--partitions", str(options.partitions)]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory, flags) as cluster:
        cluster.wait_highest_level()
        return asyncio.run(run_pods(cluster, options))


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25400, rounds=1)
    for name, default in {"pods": 2000, "seconds": 120, "nodes": 3, "partitions": 3}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--against", help="another hourmark to alternate with")
    options = parser.parse_args()
    allow_many_connections()
    runs = {"pods": lambda: measure(options.binary, options)}
    if options.against:
        runs["against"] = lambda: measure(options.against, options)
    results = Results(options)
    results.turns(runs)
    results.finish()


if __name__ == "__main__":
    main()
