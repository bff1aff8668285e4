"""Measures what history costs: time of its import, memory, disk, a start, and the summary of a year.

    tests/benches/history.py [--rows 10M] [--row-events 10] [--nodes 1] [--before OTHER_BINARY] [--unsorted] [--starved] [--ask]

Needs `pip install crc32c`. The history is that of 1,000 apps, hour by hour, in binary batches; response times are lognormal around 20 ms,
in steps of 0.01 ms. The import's time ends when an answer has every event. Then the nodes are stopped and started, and twenty apps are
asked for their first year, which nobody has asked for before. Counts and sums are compared with what was sent.

--before   measures another build in turn.
--unsorted sends the hours in a random order.
--starved  lets the nodes run on one core for 10 ms in every 70.
--ask      sends a live event and asks for the running hour ten times a second during the import.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import statistics
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator

from support import harness, side_by_side
from support.side_by_side import Results, count, cpu

APPS = [f"service-{number:04}" for number in range(1000)]
FIRST_HOUR = 438_288  # 2020-01-01T00
HOUR_MS = 3_600_000
YEAR_HOURS = 8760
CONNECTIONS = 6


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def hour_text(hour: int) -> str:
    return time.strftime("%Y-%m-%dT%H", time.gmtime(hour * 3600))


def post(url: str, body: bytes, kind: str, producer: str, sequence: int) -> None:
    """Sends a request until it is acked."""
    headers = {"Content-Type": kind, "Hourmark-Producer": producer, "Hourmark-Sequence": str(sequence)}
    for _ in range(100):
        try:
            urllib.request.urlopen(urllib.request.Request(url + "/v1/events", body, headers), timeout=60).close()
            return
        except urllib.error.HTTPError as error:
            if error.code not in (429, 503):
                raise
            time.sleep(0.2)
    raise SystemExit(f"{url} does not take request {sequence}")


class History:
    """The events. They are made once for a few hours and then repeated, further apart than a store could notice."""

    def __init__(self, rows: int, row_events: int) -> None:
        self.crc32c = side_by_side.module("crc32c", "pip install crc32c").crc32c
        self.hours, self.row_events = rows // len(APPS), row_events
        draw = random.Random(1).lognormvariate
        cells = [[round(draw(7.6, 1)) for _ in range(row_events)] for _ in range(4999)]
        self.sums = [sum(cell) for cell in cells]
        self.cells = [b"".join(map(varint, cell)) for cell in cells] * 2
        groups = b"".join(varint(len(app)) + app.encode() + varint(row_events) for app in APPS)
        self.directory = bytes([4]) + varint(len(APPS)) + groups
        step = HOUR_MS // row_events
        self.later_times = varint(2 * step * (row_events - 1) - 1).join([varint(2 * step) * (row_events - 1)] * len(APPS))

    def cell(self, hour: int, app: int) -> int:
        return (hour * len(APPS) + app) % len(self.sums)

    def batch(self, hour: int) -> bytes:
        first = self.cell(hour, 0)
        values = b"".join(self.cells[first:first + len(APPS)])
        rest = self.directory + varint(2 * (FIRST_HOUR + hour) * HOUR_MS) + self.later_times + values
        return b"\1" + self.crc32c(b"\1" + rest).to_bytes(4, "little") + rest

    def send(self, urls: list[str], is_sorted: bool = True) -> None:
        hours = list(range(self.hours))
        if not is_sorted:
            # The last hour stays last: an answer for it shows that all is there.
            hours[:-1] = random.Random(1).sample(hours[:-1], self.hours - 1)

        def one(number: int) -> None:
            post(urls[number % len(urls)], self.batch(hours[number]), "application/vnd.hourmark.batch", "history", number)
        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(one, range(self.hours)))

    def summary(self, url: str, app: int, hours: range) -> dict:
        """Asks until there is an answer, and compares it."""
        span = f"from={hour_text(FIRST_HOUR + hours.start)}&to={hour_text(FIRST_HOUR + hours.stop)}"
        deadline = time.monotonic() + 1800
        while True:
            begun = time.monotonic()
            status, answer = harness.get(f"{url}/v1/apps/{APPS[app]}/summary?{span}")
            if status not in (0, 503) or begun > deadline:
                break
            time.sleep(0.05)
        took_ms = (time.monotonic() - begun) * 1000
        sent = len(hours) * self.row_events, sum(self.sums[self.cell(hour, app)] for hour in hours)
        if status != 200 or (answer["count"], round(answer["sum_ms"] * 100)) != sent:
            raise SystemExit(f"{APPS[app]}, {span}: {answer}, but {sent} were sent")
        return answer | {"took_ms": took_ms}

    def wait_answered(self, url: str) -> None:
        """Waits until all partitions answer with the last hour."""
        for app in range(20):
            self.summary(url, app, range(self.hours - 1, self.hours))


@contextlib.contextmanager
def repeating(work: Callable[[], None]) -> Iterator[None]:
    """Calls `work` again and again on another thread."""
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.is_set():
            work()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stopped.set()
            running.result()


def starve(cluster: harness.Cluster) -> None:
    for node in cluster.nodes:
        for thread in os.listdir(f"/proc/{node.process.pid}/task"):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread), {min(os.sched_getaffinity(0))})
    for how, seconds in ((signal.SIGSTOP, 0.06), (signal.SIGCONT, 0.01)):
        for node in cluster.nodes:
            node.process.send_signal(how)
        time.sleep(seconds)


def ask_live(url: str, asked: list[tuple[float, int]]) -> None:
    now, app = time.time(), APPS[len(asked) % 20]
    event = {"app_id": app, "timestamp": int(now * 1000), "response_time_ms": 1}
    post(url, json.dumps(event).encode(), "application/x-ndjson", "live", len(asked))
    begun = time.monotonic()
    status, _ = harness.get(f"{url}/v1/apps/{app}/hours/{hour_text(int(now // 3600))}")
    asked.append(((time.monotonic() - begun) * 1000, status))
    time.sleep(0.1)


def memory_mib(cluster: harness.Cluster, field: str = "VmHWM") -> int:
    """Of the largest node: the most that it has had, or with VmRSS what it has."""
    texts = (pathlib.Path(f"/proc/{node.process.pid}/status").read_text() for node in cluster.nodes)
    return max(int(text.split(field + ":")[1].split()[0]) for text in texts) >> 10


def store_mb(data_dir: str) -> float:
    files = [file for name in ("rollups", "segments") for file in pathlib.Path(data_dir, name).rglob("*")]
    return sum(file.stat().st_blocks * 512 for file in files) / 1e6


def counter(cluster: harness.Cluster, name: str) -> int:
    pages = "".join(urllib.request.urlopen(url + "/metrics").read().decode() for url in cluster.urls)
    return sum(map(int, re.findall(rf"^hourmark_aggregate_{name}_total (\d+)", pages, re.MULTILINE)))


def load(options: argparse.Namespace, cluster: harness.Cluster, history: History) -> dict:
    asked: list[tuple[float, int]] = []
    with contextlib.ExitStack() as meanwhile:
        if options.starved:
            meanwhile.enter_context(repeating(lambda: starve(cluster)))
        if options.ask:
            meanwhile.enter_context(repeating(lambda: ask_live(cluster.urls[0], asked)))
        begun = time.monotonic()
        history.send(cluster.urls, not options.unsorted)
        history.wait_answered(cluster.urls[0])
        numbers = {"import_s": time.monotonic() - begun}
    cluster.digests_agree(600)
    events = history.hours * len(APPS) * history.row_events + len(asked)
    numbers |= {"cpu_s": sum(cpu(node.process.pid) for node in cluster.nodes), "memory_mib": memory_mib(cluster),
                "checkpoints": counter(cluster, "checkpoints"), "given_up": counter(cluster, "checkpoints_failed"),
                "folded_again": counter(cluster, "events_folded") - events}
    if asked:
        answered = sorted(ms for ms, status in asked if status == 200)
        refused = [ms for ms, status in asked if status != 200]
        numbers |= {"asked": len(asked), "refused": len(refused), "refused_max_ms": max(refused, default=0),
                    "asked_p99_ms": answered[len(answered) * 99 // 100] if answered else float("inf")}
    return numbers


def run(options: argparse.Namespace, binary: str, history: History) -> dict:
    harness.BINARY = side_by_side.hourmark(binary)
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(options.nodes, options.base_port, directory) as cluster:
        numbers = load(options, cluster, history)
        for node in cluster.nodes:
            node.kill(signal.SIGTERM)
        numbers["disk_mb"] = store_mb(cluster.nodes[0].data_dir)
        begun = time.monotonic()
        for node in cluster.nodes:
            node.start()
        history.wait_answered(cluster.urls[0])
        numbers["start_s"] = time.monotonic() - begun
        years = [history.summary(cluster.urls[0], app, range(min(history.hours, YEAR_HOURS))) for app in range(25, 1000, 50)]
        return numbers | {"year_ms": statistics.median(year["took_ms"] for year in years), "started_mib": memory_mib(cluster),
                          "late_share": sum(year["late"] for year in years) / sum(year["count"] for year in years)}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25100, rounds=1)
    parser.add_argument("--rows", type=count, default="10M")
    parser.add_argument("--row-events", type=int, default=10, choices=range(2, 501), metavar="2..500")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--before")
    parser.add_argument("--unsorted", action="store_true")
    parser.add_argument("--starved", action="store_true")
    parser.add_argument("--ask", action="store_true")
    options = parser.parse_args()
    results, history = Results(options), History(options.rows, options.row_events)
    builds = {"hourmark": options.binary} | ({"before": options.before} if options.before else {})
    results.turns({name: lambda binary=binary: run(options, binary, history) for name, binary in builds.items()})
    for measure, bound in (("memory_mib", 512), ("given_up", 0)):
        results.check_limit(measure, results.median("hourmark", measure), bound)
    results.finish()
