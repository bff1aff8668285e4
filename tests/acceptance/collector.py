#!/usr/bin/env python3
"""Sends large batches through a real OpenTelemetry Collector with the manual's configuration, and checks a node's counts and memory.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/collector.py [--install]

The Collector is built from `tests/clients/collector` with Go, which `--install` does in advance. A failed run keeps the data and logs.
"""

import json
import pathlib
import random
import re
import shutil
import socket
import subprocess
import sys
import time
import urllib.request

from support import harness
from support.collector import COLLECTOR, build
from support.harness import say
from support.protobuf import KIND_SERVER, attributes, field, fixed64
from support.waiting import wait_until

ROOT = pathlib.Path(harness.ROOT)
BASE_PORT, COLLECTOR_PORT = 24900, 24918
# The default of the Collector's batch processor.
BATCH_SPANS = 8192
BATCHES = 12
EXPORT_SPANS = 512
SPAN_BYTES = 4096
FAILING_EVERY = 64
MEMORY_MAX_MIB = 512
GUARD_SECONDS = 300


def variants(address: str) -> dict[str, dict]:
    """Returns what each run adds to the manual's configuration."""
    over_grpc = {"otlp_grpc": {"endpoint": address, "tls": {"insecure": True}, "compression": "snappy"}}
    return {
        "default": {},
        "snappy": {"exporters": {"otlp_http/hourmark": {"compression": "snappy"}}},
        "grpc-snappy": {"exporters": over_grpc, "service": {"pipelines": {"traces/hourmark": {"exporters": ["otlp_grpc"]}}}},
    }


def manuals_configuration(address: str) -> str:
    guide = (ROOT / "docs/guides/opentelemetry.md").read_text().split("\n## Use a collector\n")[1].split("\n## ")[0]
    [configuration] = re.findall(r"```yaml\n(.*?)```", guide, re.DOTALL)
    return configuration.replace("127.0.0.1:3600", address).replace("127.0.0.1:4318", f"127.0.0.1:{COLLECTOR_PORT}")


def export(app: str, draw: random.Random) -> bytes:
    spans = []
    for number in range(EXPORT_SPANS):
        status = 500 if number % FAILING_EVERY == 0 else 200
        values = {"http.route": "/cart", "http.response.status_code": status, "body": draw.randbytes(64).hex() * (SPAN_BYTES // 128)}
        times = fixed64(7, time.time_ns() - 5_000_000) + fixed64(8, time.time_ns())
        ids = field(1, draw.randbytes(16)) + field(2, draw.randbytes(8))
        spans.append(field(2, ids + field(6, KIND_SERVER) + times + attributes(9, values)))
    return field(1, field(1, attributes(1, {"service.name": app})) + field(2, b"".join(spans)))


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def metric(cluster: harness.Cluster, pattern: str) -> float:
    with urllib.request.urlopen(cluster.urls[0] + "/metrics", timeout=GUARD_SECONDS) as response:
        return sum(map(float, re.findall(rf"^hourmark_{pattern} (\S+)$", response.read().decode(), re.MULTILINE)))


def deliver(cluster: harness.Cluster, name: str, variant: dict) -> None:
    directory = pathlib.Path(cluster.directory)
    (directory / "manual.yaml").write_text(manuals_configuration(f"127.0.0.1:{BASE_PORT}"))
    # Without a timeout, each batch is full however slowly the spans arrive.
    (directory / "variant.yaml").write_text(json.dumps(variant | {"processors": {"batch": {"timeout": "1h"}}}))
    expected = [BATCHES * BATCH_SPANS, BATCHES * BATCH_SPANS // FAILING_EVERY]

    def counts() -> list[int]:
        _, summary = cluster.ask(f"/v1/summary?app_id={name}&last=2h")
        return [summary.get("count") or 0, summary.get("error_count") or 0]

    with (directory / f"collector-{name}.log").open("w") as log:
        collector = subprocess.Popen([COLLECTOR, "--config", "manual.yaml", "--config", "variant.yaml"], cwd=directory, stderr=log)
    try:
        wait_until("the Collector's port", lambda: collector.poll() is not None or is_listening(COLLECTOR_PORT), seconds=GUARD_SECONDS)
        if collector.returncode is not None:
            raise SystemExit(f"the Collector has ended: see {log.name}")
        draw = random.Random(name)
        for _ in range(BATCHES * BATCH_SPANS // EXPORT_SPANS):
            url, headers = f"http://127.0.0.1:{COLLECTOR_PORT}/v1/traces", {"Content-Type": "application/x-protobuf"}
            urllib.request.urlopen(urllib.request.Request(url, export(name, draw), headers), timeout=GUARD_SECONDS).close()
        wait_until(f"all spans of {name}", counts, lambda found: found >= expected, seconds=GUARD_SECONDS, pause_seconds=0.2)
    finally:
        collector.terminate()
        collector.wait()
    if counts() != expected:
        raise SystemExit(f"{name}: the node has {counts()} requests and errors instead of {expected}")
    say(f"{name}: {expected[0]} requests and {expected[1]} errors, in batches of {BATCH_SPANS} spans")


def main() -> None:
    build()
    if sys.argv[1:] == ["--install"]:
        return
    with harness.Cluster(1, BASE_PORT, extra=["--memory-max", f"{MEMORY_MAX_MIB}MiB"]) as cluster:
        cluster.wait_highest_level()
        for name, variant in variants(f"127.0.0.1:{BASE_PORT}").items():
            deliver(cluster, name, variant)
        if lost := metric(cluster, r'otlp_exports_rejected_total\{.*retryable="false"\}'):
            raise SystemExit(f"{lost:.0f} exports were rejected permanently")
        status = pathlib.Path(f"/proc/{cluster.nodes[0].process.pid}/status").read_text()
        [peak_mib] = [int(kib) // 1024 for kib in re.findall(r"VmHWM:\s*(\d+)", status)]
    say(f"the node used at most {peak_mib} MiB with memory_max = {MEMORY_MAX_MIB} MiB")
    if peak_mib > 3 * MEMORY_MAX_MIB:
        raise SystemExit("that is more than the documented three times memory_max")
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
