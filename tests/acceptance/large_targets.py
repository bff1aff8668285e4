#!/usr/bin/env python3
"""Gives one node with default settings the series of very large pods, from a stand-in for Prometheus.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/large_targets.py [PART...]

  neighbor   Beside a pod with 280,000 series, an app stays exact and current, and its fault pages. Takes about five minutes.
  memory     32 sources each read a pod with 10,000 routes, for three minutes and until each has counted or skipped requests. The node
             must stay within its documented memory. The sources may lag, but must count what they have passed, or name the pod.

Needs Linux. A failed run keeps the data and logs.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import functools
import itertools
import json
import math
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import threading
import time
import urllib.parse
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

from notifications import Receivers
from prometheus_source import DELAY_SECONDS_MAX, add_source, read_until, run, source
from support.harness import GUARD_SECONDS, Cluster, say
from support.prometheus_server import BOUNDS, METRIC
from support.waiting import wait_until

SCRAPE_SECONDS = 15
HISTORY_SECONDS = 2 * 3600
# The requests of a healthy pod in each scrape.
SCRAPE_REQUESTS = 30
SOURCES = 32
MEMORY_SECONDS_MIN = 180
# Only ends a wait that hangs.
MEMORY_SECONDS_MAX = 1800
# Three times the default of `memory_max`, as docs/reference/limits.md says.
MEBIBYTES_MAX = 1536
# A source leaves during a larger response. Without gzip, the rest of that response then costs the server nothing.
COMPRESSED_BYTES_MAX = 48 << 20
NAMES = [f"{METRIC}_bucket", f"{METRIC}_count", f"{METRIC}_sum"]


@dataclasses.dataclass
class Pod:
    """A process whose routes all get the same requests in each scrape, of 4 ms each. Times are Unix seconds."""

    app: str
    instance: str
    started: int
    routes: int = 1
    requests: int = 1
    failing_from: float = math.inf
    idle_from: float = math.inf

    @property
    def labels(self) -> dict[str, str]:
        return {"job": "pods", "instance": self.instance, "app": self.app}

    def scrapes(self, start: float, end: float) -> range:
        first = max(int(start), self.started) // SCRAPE_SECONDS + 1
        return range(first * SCRAPE_SECONDS, int(min(end, time.time())) + 1, SCRAPE_SECONDS)

    def served(self, until: float) -> dict[str, int]:
        """Returns the requests of one route by status, in the scrapes up to a time."""
        busy, good = (len(self.scrapes(0, min(until, self.idle_from, end))) for end in (math.inf, self.failing_from))
        return {"200": good * self.requests} | ({"503": (busy - good) * self.requests} if busy > good else {})


def json_series(labels: dict[str, str], samples: Sequence[tuple[int, float]]) -> bytes:
    return json.dumps({"metric": labels, "values": [[at, str(value)] for at, value in samples]}, separators=(",", ":")).encode()


class Histograms(NamedTuple):
    """The 14 series of each route of a pod, for one status. They lack the label `app`, so that the pods of all sources can share them."""

    instance: str
    routes: int
    status: str
    # The time and the count of each scrape.
    counts: tuple[tuple[int, int], ...]

    def template(self) -> bytes:
        labels = {"code": self.status, "instance": self.instance, "job": "pods", "method": "GET", "route": "/api/NAME"}
        series = [json_series({"__name__": NAMES[0], "le": bound} | labels, self.counts) for bound in BOUNDS]
        series.append(json_series({"__name__": NAMES[1]} | labels, self.counts))
        series.append(json_series({"__name__": NAMES[2]} | labels, [(at, round(0.004 * count, 3)) for at, count in self.counts]))
        return b",".join(series) + b","

    def pieces(self) -> Iterator[bytes]:
        template = self.template()
        # A route with a number would be taken for a path with an ID.
        names = itertools.islice(itertools.product(b"ghijklmnopqrstuvwxyz", repeat=4), self.routes)
        for batch in itertools.batched(names, 100, strict=False):
            yield b"".join(template.replace(b"NAME", bytes(name)) for name in batch)


def matrix_start(histograms: Sequence[Histograms]) -> Iterator[bytes]:
    yield b'{"status":"success","data":{"resultType":"matrix","result":['
    for one in histograms:
        yield from one.pieces()


@functools.lru_cache(maxsize=100)
def compressed_start(histograms: tuple[Histograms, ...]) -> tuple[bytes, Any]:
    """Returns the start of a matrix with gzip, and the compressor that can continue it."""
    compressor = zlib.compressobj(1, wbits=31)
    return b"".join(map(compressor.compress, matrix_start(histograms))), compressor


class Server(ThreadingHTTPServer):
    """Answers the queries of a source like Prometheus. The first segment of the path chooses one of the `fleets`."""

    request_queue_size = 128

    def __init__(self, port: int, fleets: dict[str, list[Pod]]) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.fleets = fleets
        self.compressing = threading.Lock()
        # The size of the JSON of each matrix, also if the source has not read it all.
        self.sizes: list[int] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def url(self, fleet: str) -> str:
        return f"http://127.0.0.1:{self.server_port}/{fleet}"

    def describe_load(self) -> str:
        large = sum(size > 10 << 20 for size in self.sizes)
        return f"{len(self.sizes)} queries for samples have asked for {sum(self.sizes) >> 20} MiB, and {large} of them for more than 10 MiB"

    def matrix(self, selected: Sequence[tuple[Pod, list[str]]], start: float, end: float) -> tuple[str, Iterable[bytes]]:
        """Returns the encoding and the pieces of a response with the raw samples of some pods' metrics."""
        histograms, others = [], []
        for pod, names in selected:
            scrapes = pod.scrapes(start, end)
            for name, value in ("up", 1), ("process_start_time_seconds", pod.started):
                if scrapes and name in names:
                    others.append(json_series({"__name__": name} | pod.labels, [(at, value) for at in scrapes]))
            served = [(at, pod.served(at)) for at in scrapes if NAMES[0] in names]
            for status in "200", "503":
                if counts := tuple((at, statuses[status]) for at, statuses in served if status in statuses):
                    histograms.append(Histograms(pod.instance, pod.routes, status, counts))
        rest = b",".join(others) + b"]}}"
        size = sum(one.routes * len(one.template()) for one in histograms) + len(rest)
        self.sizes.append(size)
        if size > COMPRESSED_BYTES_MAX:
            return "identity", itertools.chain(matrix_start(histograms), [rest])
        with self.compressing if histograms else contextlib.nullcontext():
            first, compressor = compressed_start(tuple(histograms))
        compressor = compressor.copy()
        return "gzip", [first, compressor.compress(rest), compressor.flush()]


def select(pods: Sequence[Pod], query: str) -> list[tuple[Pod, list[str]]]:
    """Returns the pods that the regular expressions of a query match, each with the names of its matching series."""
    patterns = {label: json.loads(text) for label, text in re.findall(r'(\w+)=~("(?:[^"\\]|\\.)*")', query)}
    pattern = patterns.pop("__name__")
    names = [name for name in ("up", "process_start_time_seconds", *NAMES) if re.fullmatch(pattern, name)]
    return [(pod, names) for pod in pods if names and all(re.fullmatch(text, pod.labels[label]) for label, text in patterns.items())]


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        fleet, _, _, *path = url.path.split("/")[1:]
        parameters = dict(urllib.parse.parse_qsl(url.query))
        query = parameters.get("query") or parameters["match[]"]
        selected = select(self.server.fleets[fleet], query)
        now = time.time()
        if path[0] == "label":
            selected = [(pod, names) for pod, names in selected if pod.scrapes(float(parameters["start"]), float(parameters["end"]))]
            values = {(pod.labels | {"__name__": name}).get(path[1]) for pod, names in selected for name in names}
            self.respond_with(sorted(values - {None}))
        elif query.startswith("timestamp("):
            newest = [{"metric": pod.labels, "value": [now, str(at)]} for pod, _ in selected for at in pod.scrapes(0, now)[-1:]]
            self.respond_with({"resultType": "vector", "result": newest})
        else:
            end, seconds = float(parameters["time"]), int(re.findall(r"\[(\d+)s\]$", query)[0])
            self.respond(*self.server.matrix(selected, end - seconds, end))

    def respond_with(self, data: object) -> None:
        self.respond("identity", [json.dumps({"status": "success", "data": data}).encode()])

    def respond(self, encoding: str, pieces: Iterable[bytes]) -> None:
        with contextlib.suppress(ConnectionError):
            self.send_response_only(200)
            self.send_header("Content-Encoding", encoding)
            self.end_headers()
            self.wfile.writelines(pieces)


@contextlib.contextmanager
def new_node(directory: pathlib.Path, port: int) -> Iterator[Cluster]:
    """Runs a node, and checks its peak memory at the end."""
    with Cluster(1, port, str(directory)) as cluster:
        cluster.wait_highest_level()
        try:
            yield cluster
        finally:
            say(f"the node's peak resident memory was {peak_mebibytes(cluster)} MiB, of {MEBIBYTES_MAX} MiB")
        assert peak_mebibytes(cluster) <= MEBIBYTES_MAX


def peak_mebibytes(cluster: Cluster) -> int:
    status = pathlib.Path(f"/proc/{cluster.nodes[0].process.pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1024


def summary(cluster: Cluster, app: str) -> dict:
    return cluster.ask(f"/v1/summary?app_id={app}&from=-5h")[1]


def is_named_as_skipped(found: dict, pod: Pod) -> bool:
    return any(entry["app_id"] == pod.app and pod.instance in entry["reason"] for entry in found["prometheus"]["skipped"])


def test_neighbor(directory: pathlib.Path, base_port: int) -> None:
    def while_current(observe: Callable[[], object]) -> object:
        found = source(cluster)
        assert found["state"] == "running" and found["prometheus"]["lag_seconds"] <= DELAY_SECONDS_MAX, found
        lags.append(found["prometheus"]["lag_seconds"])
        return observe()

    def wait_while_current(what: str, observe: Callable[[], object]) -> object:
        return wait_until(what, lambda: while_current(observe), seconds=2 * GUARD_SECONDS, pause_seconds=1)

    def pages() -> list[dict]:
        incidents = itertools.chain(*(receivers.incidents("pager", event) for event in ("opened", "escalated")))
        return [one for one in incidents if (one["app_id"], one["problem"], one["severity"]) == ("healthy", "failing", "critical")]

    now, lags = int(time.time()), []
    healthy = [Pod("healthy", instance, now - HISTORY_SECONDS, requests=SCRAPE_REQUESTS) for instance in ("pod-a", "pod-z")]
    # The preview, the history and the polls all meet it, between the two other pods.
    large = Pod("large", "pod-large", now - 300, routes=20_000)
    with (
        Server(base_port + 5, {"fleet": [*healthy, large]}) as server,
        Receivers(base_port + 6) as receivers,
        new_node(directory, base_port) as cluster,
    ):
        run(cluster, "notify", "add", "pager", "--webhook", receivers.url("pager"))
        say(add_source(cluster, "fleet", "--prometheus", server.url("fleet")))
        say(f"the command has returned after {time.time() - now:.0f} s, and {server.describe_load()}")
        added = time.time()
        wait_while_current("a poll", lambda: read_until(cluster) >= added)
        listed = run(cluster, "source", "list", "-o", "table")
        assert is_named_as_skipped(source(cluster), large) and large.instance in listed, listed
        lost = summary(cluster, large.app)
        assert lost["coverage"]["lost"] and not pages(), (lost, pages())
        say(f"ok: the large pod is skipped, its app has a loss, and the source names it:\n{listed}")

        began = time.time()
        for pod in healthy:
            pod.failing_from = began
        page, *_ = wait_while_current("a page", pages)
        say(f"ok: the other app's fault has paged after {page['arrived'] - began:.0f} s: {page['summary']}")

        ended = time.time()
        for pod in healthy:
            pod.idle_from = ended
        wait_while_current("the last requests", lambda: read_until(cluster) > ended)
        served = sum((collections.Counter(pod.served(ended)) for pod in healthy), collections.Counter())
        found = summary(cluster, "healthy")
        assert found["statuses"] == served and "lost" not in found.get("coverage", {}), (found, served)
        say(f"ok: it has exactly its {served.total()} requests and {served['503']} errors, and the lag was at most {max(lags)} s")
        say(f"in {time.time() - now:.0f} s, {server.describe_load()}")


def test_memory(directory: pathlib.Path, base_port: int) -> None:
    def waiting() -> list[str]:
        assert peak_mebibytes(cluster) <= MEBIBYTES_MAX
        return [one["name"] for one in cluster.result("/v1/sources")["sources"] if not one["accepted"] + one["rejected"]]

    def add(pod: Pod) -> None:
        add_source(cluster, pod.app, "--prometheus", server.url(pod.app), "--no-wait")

    began = int(time.time())
    pods = [Pod(f"app-{number}", "pod-large", began - SCRAPE_SECONDS, routes=10_000) for number in range(SOURCES)]
    with Server(base_port + 15, {pod.app: [pod] for pod in pods}) as server, new_node(directory, base_port + 10) as cluster:
        with concurrent.futures.ThreadPoolExecutor(SOURCES) as pool:
            list(pool.map(add, pods))
        time.sleep(max(began + MEMORY_SECONDS_MIN - time.time(), 0))
        say(f"after {time.time() - began:.0f} s, {len(waiting())} sources still wait, and the peak is {peak_mebibytes(cluster)} MiB")
        wait_until("requests of all sources", waiting, lambda names: not names, seconds=MEMORY_SECONDS_MAX, pause_seconds=5)

        counts, skipped = [], 0
        for pod in pods:
            committed = pod.routes * pod.served(read_until(cluster, pod.app) - SCRAPE_SECONDS)["200"]
            counts.append(summary(cluster, pod.app).get("count") or 0)
            is_skipped = is_named_as_skipped(source(cluster, pod.app), pod)
            skipped += is_skipped
            assert (0 if is_skipped else committed) <= counts[-1] <= pod.routes * pod.served(time.time())["200"], (pod, counts[-1])
        served = pods[0].routes * pods[0].served(time.time())["200"]
        say(f"ok: each source has counted {min(counts)} to {max(counts)} of {served} requests, and {skipped} have skipped their pod")
        say(f"in {time.time() - began:.0f} s, {server.describe_load()}")


PARTS = {"neighbor": test_neighbor, "memory": test_memory}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", choices=PARTS, metavar="PART", help="default: both")
    parser.add_argument("--base-port", type=int, default=26050, help="first of the 20 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for part in options.parts or PARTS:
        directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-acceptance-"))
        PARTS[part](directory, options.base_port)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
