#!/usr/bin/env python3
"""Measures what the most expensive requests of one API key cost the writes of another key, and the node's memory.

    tests/acceptance/isolation.py [--seconds 20] [--connections 32] [--nodes 1] [--only TEXT]

Needs `pip install crc32c`, and takes the binary from HOURMARK_BINARY. Loads 30 days of 1,000 apps and one hour of 100,000 apps. Each kind
of request then runs in a loop on many connections, first alone and finally all together. Meanwhile another key writes 2,000 events every
20 ms. Exits with 1 if one of those writes fails, or if the node's memory exceeds its limit. Latencies are only printed.
"""
import argparse
import collections
import contextlib
import dataclasses
import gzip
import http.client
import json
import multiprocessing
import pathlib
import re
import socket
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator
from multiprocessing.connection import Connection
from multiprocessing.synchronize import Event

from support import harness
from support.history import APPS, FIRST_HOUR, HOUR_MS, History, hour_text, post

MEMORY_MIB_MAX = 1536  # Three times the default `memory_max`, see docs/reference/limits.md.
BODY_BYTES = 16 * 1024 * 1024 - 1024
HOURS = 720
WIDE_APPS = 100_000
WIDE_HOUR = FIRST_HOUR + HOURS
MONTH = {"from": hour_text(FIRST_HOUR), "to": hour_text(WIDE_HOUR + 1)}
QUANTILES = ",".join(str(number / 33) for number in range(1, 33))


@dataclasses.dataclass
class Request:
    path: str
    body: bytes | None = None
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    # "read" reads the response, "stall" leaves it unread, and "hang up" closes the connection without waiting for it.
    client: str = "read"


def query(path: str, client: str = "read", **parameters: object) -> Request:
    return Request(f"{path}?{urllib.parse.urlencode(MONTH | parameters)}", None, {"Accept-Encoding": "gzip"}, client)


def promql(text: str, steps: int = 0, client: str = "read") -> Request:
    end = (FIRST_HOUR + steps - 1 if steps else WIDE_HOUR) * 3600 + 1800
    times = {"start": FIRST_HOUR * 3600 + 1800, "end": end, "step": 3600} if steps else {"time": end}
    body = urllib.parse.urlencode({"query": text} | times).encode()
    headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept-Encoding": "gzip"}
    return Request("/api/v1/query_range" if steps else "/api/v1/query", body, headers, client)


def upload(kind: str, head: str, line: str, client: str = "read") -> Request:
    body = (head + line * ((BODY_BYTES - len(head)) // len(line))).encode()
    return Request("/v1/events?deduplicate=false", gzip.compress(body), {"Content-Type": kind, "Content-Encoding": "gzip"}, client)


def event(app: str, hour: int) -> str:
    return json.dumps({"app_id": app, "timestamp": hour * HOUR_MS, "response_time_ms": 12.5}, separators=(",", ":")) + "\n"


def regex(pattern: str, selectors: int = 1) -> str:
    return " or ".join([f"hourmark_responses{{app_id=~{json.dumps(pattern)}}}"] * selectors)


def expensive_requests() -> dict[str, Request]:
    columns = "app_id,timestamp,response_time_ms," + ",".join(f"column{number}" for number in range(2000))
    good_row = f"noisy,{WIDE_HOUR * HOUR_MS},1"
    wide_csv = f"{columns}\n{good_row}{',1' * 2000}\n"
    many_rollups = "".join(event(f"wide-{number:06}", WIDE_HOUR) for number in range(WIDE_APPS)).encode()
    return {
        "PromQL, regex over the limit": promql(regex("(?i)" + r"[\S]" * 3000), client="hang up"),
        "PromQL, regex with case folding": promql(regex("(?i)" + r"[\S]" * 35)),
        "PromQL, regex with repetitions": promql(regex(r"\w{200}")),
        "PromQL, 16 scans": promql(regex(".*[0-9].*", 16), HOURS),
        "PromQL, largest result": promql("hourmark_responses", HOURS),
        "PromQL, most evaluation": promql("sum(max_over_time(hourmark_responses[30d]))", HOURS),
        "PromQL, 100,000 series unread": promql("hourmark_responses", client="stall"),
        "PromQL, list of series": Request("/api/v1/series?" + urllib.parse.urlencode({"match[]": "hourmark_responses", "start": 0})),
        "top": query("/v1/top", limit=200, q=QUANTILES, curve="p95", compare="week", below=300, apdex=300),
        "top, hang up": query("/v1/top", "hang up", limit=1000),
        "series": query("/v1/series", step="hour", q=QUANTILES),
        "hours": query("/v1/hours", app_id=APPS[0], limit=10_000, q=QUANTILES),
        "summary": query("/v1/summary", app_id=APPS[0], q=QUANTILES, compare="week"),
        "apps": Request("/v1/apps?limit=1000&prefix=wide-"),
        "export, Parquet": query("/v1/export", step="hour", format="parquet", q=QUANTILES),
        "export, unread": query("/v1/export", "stall", step="hour", format="ndjson", q=QUANTILES),
        "metrics": Request("/metrics?apps=100"),
        "write, bad CSV rows": upload("text/csv", wide_csv, "x\n"),
        "write, bad CSV rows, hang up": upload("text/csv", wide_csv, "x\n", "hang up"),
        "write, bad NDJSON lines": upload("application/x-ndjson", event("noisy", WIDE_HOUR), "{\n"),
        "write, most events": upload("text/csv", "app_id,timestamp,response_time_ms\n", good_row + "\n"),
        "write, most rollups": Request("/v1/events?deduplicate=false", many_rollups, {"Content-Type": "application/x-ndjson"}),
    }


def send(port: int, secret: str, request: Request, stopped: Event) -> int | str:
    """Returns the status, or what happened instead."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        method = "GET" if request.body is None else "POST"
        try:
            connection.request(method, request.path, request.body, request.headers | {"Authorization": f"Bearer {secret}"})
            if request.client != "read":
                stopped.wait(0.1 if request.client == "hang up" else None)
                return request.client
            response = connection.getresponse()
            while response.read(1 << 20):
                pass
        except (OSError, http.client.HTTPException):
            return "closed"
        return response.status


def load(port: int, secret: str, requests: list[Request], connections: int, stopped: Event, outcomes: Connection) -> None:
    """Runs in a process of its own, so that it does not delay the measuring client. Its exit closes the connections."""
    counts: collections.Counter[int | str] = collections.Counter()

    def repeat(request: Request) -> None:
        while not stopped.is_set():
            outcome = send(port, secret, request, stopped)
            counts[outcome] += 1
            if outcome != 200:
                stopped.wait(0.1)

    for number in range(connections):
        threading.Thread(target=repeat, args=(requests[number % len(requests)],), daemon=True).start()
    stopped.wait()
    outcomes.send(dict(counts))


@contextlib.contextmanager
def idle_connections(port: int, count: int) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            stack.enter_context(socket.create_connection(("127.0.0.1", port)))
        yield


def peak_memory_mib(node: harness.Node) -> int:
    """Returns the peak resident memory since the last call."""
    process = pathlib.Path(f"/proc/{node.process.pid}")
    match = re.search(r"VmHWM:\s+(\d+)", (process / "status").read_text())
    assert match
    (process / "clear_refs").write_text("5")
    return int(match[1]) // 1024


def measure(name: str, node: harness.Node, secrets: dict[str, str], requests: list[Request], connections: int, seconds: float) -> bool:
    """Prints a line, and returns whether the limits held."""
    stopped = multiprocessing.Event()
    receiver, sender = multiprocessing.Pipe(duplex=False)
    loader = multiprocessing.Process(target=load, args=(node.http, secrets["noisy"], requests, connections, stopped, sender))
    loader.start()
    body = "".join(event(f"quiet-{number % 20}", WIDE_HOUR) for number in range(2000)).encode()
    write = Request("/v1/events?deduplicate=false", body, {"Content-Type": "application/x-ndjson"})
    latencies_ms: list[float] = []
    failures: collections.Counter[int | str] = collections.Counter()
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        if (outcome := send(node.http, secrets["quiet"], write, stopped)) != 200:
            failures[outcome] += 1
        latencies_ms.append((time.monotonic() - start) * 1000)
        time.sleep(0.02)
    stopped.set()
    outcomes = receiver.recv()
    loader.join()
    p99 = sorted(latencies_ms)[len(latencies_ms) * 99 // 100]
    memory = peak_memory_mib(node)
    print(f"{name:<34}{p99:>7.0f}{max(latencies_ms):>8.0f}{len(latencies_ms):>8}{failures.total():>8}{memory:>7}  {outcomes}", flush=True)
    if failures:
        print(f"  outcomes of the failed writes: {dict(failures)}", flush=True)
    return not failures and memory < MEMORY_MIB_MAX


def create_key(node: harness.Node, name: str, can: list[str], admin_secret: str | None) -> str:
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {admin_secret}"} if admin_secret else {})
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http)) as connection:
        connection.request("POST", "/v1/keys", json.dumps({"name": name, "can": can}), headers)
        return str(json.load(connection.getresponse())["secret"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=20, help="for each kind; all together run four times as long")
    parser.add_argument("--connections", type=int, default=32)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--only", default="", help="run only the rows whose name contains this text")
    arguments = parser.parse_args()
    requests = expensive_requests()
    rows = [(name, [request], arguments.connections, arguments.seconds) for name, request in requests.items()]
    rows.insert(0, ("no load", [], 0, arguments.seconds))
    rows.append(("all together", list(requests.values()), 4 * len(requests), 4 * arguments.seconds))
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(arguments.nodes, directory=directory) as cluster:
        node = cluster.nodes[0]
        History(HOURS * len(APPS), 20).send(cluster.urls)
        post(node.url, requests["write, most rollups"].body or b"", "application/x-ndjson", "wide", 0)
        cluster.digests_agree()
        admin_secret = create_key(node, "admin", ["admin"], None)
        secrets = {name: create_key(node, name, ["read", "write"], admin_secret) for name in ("noisy", "quiet")}
        peak_memory_mib(node)
        print(f"{'load':<34}{'p99 ms':>7}{'max ms':>8}{'writes':>8}{'failed':>8}{'MiB':>7}  outcomes of the load")
        held = [measure(name, node, secrets, *row) for name, *row in rows if arguments.only in name]
        if arguments.only in "idle connections":
            with idle_connections(node.http, 4300):
                time.sleep(1)
                held.append(measure("idle connections", node, secrets, [], 0, arguments.seconds))
    raise SystemExit(0 if held and all(held) else 1)


if __name__ == "__main__":
    main()
