#!/usr/bin/env python3
"""Compares a day of a fleet of services, with routes, errors and minutes, in Hourmark, ClickHouse and DuckDB: load, disk and queries.

    tests/benches/fleet.py [--events 20M] [--apps 500] [--hours 24] [--skew 0.9] [--rounds 2]
                           [--plain | --labels | --traces | --retention | --routes]

Needs `pip install chdb duckdb numpy polars`, and takes the binary from HOURMARK_BINARY. Apps and routes have heavy-tailed rates and a daily
rhythm, and each route has its own log-normal response times. The events end at the last midnight, so all of them get minutes. Their file
is cached in the temporary directory, and has about 270 bytes per event.

Like an OpenTelemetry span, each event has a trace ID and three labels. Each app has one or two rolling deploys a day, which change its
`version` and replace each `instance`. It has 2 to 30 instances, depending on its traffic, and each instance is in one `region` of three.

`hourmark send` imports the file into three default nodes, and the time ends when a query has every event. Meanwhile, one client runs the
dashboard's ranking every second, and another sends ten small live writes per second. Disk is one node's directory without its log.

A single node repeats the load. Embedded ClickHouse and DuckDB each load one copy of the raw events, with a thread for each core.
ClickHouse's parts are merged before the queries, which does not count as load time. Each ratio is against the best peer of its row. A
query is reported twice: its first run, and the median of repeated runs. The peers store the labels and every trace ID, but Hourmark keeps
only the trace IDs of its exemplars.

--plain runs the same comparison without labels and trace IDs, at about 130 bytes per event. The options below also start from plain events.
--labels compares the same events with and without the three labels, and needs no peer. --traces does the same with the trace IDs.
--retention compares loads with and without retained events, and reads them back. It needs GNU time.
--routes compares the ranking of all routes with that of their apps, and needs no peer. Its defaults are 3,000 apps with 20 routes
each, and 6 million events in two hours. The rates are even, so that all 60,000 routes have events in each hour.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import http.client
import itertools
import json
import os
import pathlib
import signal
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence

from support import harness, side_by_side
from support.history import memory_mib
from support.side_by_side import Results, Runs, builds, count, cpu, say, text

numpy = side_by_side.module("numpy", "pip install numpy")
polars = side_by_side.module("polars", "pip install polars")

NOUNS = ["orders", "users", "carts", "items", "payments", "invoices", "search", "sessions"]
NOUNS += ["reviews", "offers", "stock", "labels", "quotes", "tokens", "reports"]
TAILS = ["", "/{id}", "/{id}/status", "/{id}/items", "/summary", "/export", "/{id}/history", "/batch"]
LABELS = ["version", "instance", "region"]
REGIONS = ["us-east-1", "eu-west-1", "ap-south-1"]
RANKED_ROUTES_PER_APP = 20
ROLLOUT_SECONDS = 300
HOUR_SECONDS = 3600
DAY_SECONDS = 86_400
HANG_GUARD_SECONDS = 1800
IDLE_SECONDS = 0.3
IDLE_CORES = 0.2
IDLE_ATTEMPTS_MAX = 200
# The table of the dashboard's first page.
DASHBOARD_RANKING = "/v1/top?q=0.95,0.99&by=sum&order=desc&compare=previous&last=60m&tz=UTC&limit=25&curve=p95&curve_step=1m"

COLUMNS = """app_id LowCardinality(String), timestamp Int64, response_time_ms Float64, method LowCardinality(String),
    route LowCardinality(String), status UInt16"""
CREATE = """CREATE TABLE fleet (app LowCardinality(String), name LowCardinality(String), time DateTime CODEC(Delta, ZSTD),
    us UInt32 CODEC(T64, ZSTD), status UInt16 CODEC(ZSTD){extra.definitions}) ENGINE = MergeTree ORDER BY (app, name, time)"""
INSERT = """INSERT INTO fleet SELECT app_id, concat(method, ' ', route), intDiv(timestamp, 1000), round(response_time_ms * 1000),
    status{extra.values} FROM file('{file}', JSONEachRow, '{columns}{extra.fields}')"""
STATISTICS = "count() n, countIf(status >= 500), avg(us), min(us), max(us), quantilesDD(0.01, 0.5, 0.9, 0.95, 0.99)(us) p"
DUCKDB_COLUMNS = "app_id: varchar, timestamp: bigint, response_time_ms: double, method: varchar, route: varchar, status: usmallint"
DUCKDB_CREATE = """CREATE TABLE fleet AS SELECT app_id AS app, method || ' ' || route AS name, (timestamp // 1000)::integer AS time,
    round(response_time_ms * 1000)::uinteger AS us, status{extra.values}
    FROM read_ndjson('{file}', columns = {{{columns}{extra.fields}}})"""
DUCKDB_STATISTICS = "count(*) n, count_if(status >= 500), avg(us), min(us), max(us), approx_quantile(us, [0.5, 0.9, 0.95, 0.99]) p"
PEERS = ["clickhouse", "duckdb"]
QUERIES = ["apps_ms", "apps_60m_ms", "app_routes_ms", "app_by_minute_ms", "apps_by_minute_ms", "routes_ms"]
# The goals for the ratios of the best peer to Hourmark, without and with --plain.
GOALS = {"load_s": 0.7, "disk_mb": 1.35} | dict.fromkeys(QUERIES, 2)
PLAIN_GOALS = {"load_s": 1, "disk_mb": 0.6} | dict.fromkeys(QUERIES, 3)
PLAIN_ONE_NODE_LOAD_GOAL = 1.5
# These figures depend on single moments or on the data, so a difference from the old binary is not a regression.
UNJUDGED = {"503_s", "live_rejected", "dashboard_max_ms", "routes", "yard_s", "load"}


@dataclasses.dataclass(frozen=True)
class ExtraColumns:
    """The SQL that adds labels and trace IDs to a peer's statements. The defaults add nothing, for plain events."""

    fields: str = ""
    definitions: str = ""
    values: str = ""
    # A peer silently stores an empty value for a field that it does not find, which would make its load faster and its table smaller.
    is_stored: str = "true"


# Trace IDs are random, so both peers store them as 16 bytes, and ClickHouse spends no time on compressing them.
CLICKHOUSE_EXTRA = ExtraColumns(
    fields=f", labels Tuple({', '.join(f'{name} LowCardinality(String)' for name in LABELS)}), trace_id String",
    definitions="".join(f", {name} LowCardinality(String) CODEC(ZSTD)" for name in LABELS) + ", trace_id FixedString(16) CODEC(NONE)",
    values="".join(f", labels.{name}" for name in LABELS) + ", unhex(trace_id)",
    is_stored=" AND ".join(f"notEmpty({name})" for name in [*LABELS, "trace_id"]),
)
# DuckDB chooses dictionary compression for the labels by itself.
DUCKDB_EXTRA = ExtraColumns(
    fields=f", labels: 'struct({', '.join(f'{name} varchar' for name in LABELS)})', trace_id: uuid",
    values=", labels.*, trace_id",
    is_stored=" AND ".join(f"{name} IS NOT NULL" for name in [*LABELS, "trace_id"]),
)


@dataclasses.dataclass(frozen=True)
class Day:
    """A file of events, whose times are from `start` to `end` in Unix seconds."""

    file: pathlib.Path
    events: int
    start: int
    end: int
    has_labels: bool = False
    has_traces: bool = False

    @property
    def span(self) -> str:
        return span(self.start, self.end)


def iso(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def span(start: int, end: int) -> str:
    return f"from={iso(start)}&to={iso(end)}"


class Deployments:
    """The instances of all apps during a day. It has its own random numbers, so that labels do not change the events."""

    def __init__(self, options: argparse.Namespace, day: Day) -> None:
        self.draw = numpy.random.default_rng(int(options.seed * 1e6) + 1)
        rates = (numpy.arange(options.apps) + 3.0) ** -options.skew
        self.sizes = numpy.rint(2 + 28 * rates / rates.max()).astype(int)
        self.deploys_ms = self.draw.uniform(day.start, day.start + max(DAY_SECONDS, day.end - day.start), (options.apps, 2)) * 1000
        self.deploys_ms[1::2, 1] = numpy.inf
        rows, firsts = [], []
        for app, size in enumerate(self.sizes):
            firsts.append(len(rows))
            for release in range(3):
                replica_set = f"svc-{app:04}-{self.draw.bytes(5).hex()}"
                for slot in range(size):
                    instance = f"{replica_set}-{self.draw.bytes(3).hex()}"
                    rows.append((f"1.{app % 40}.{release}", instance, REGIONS[(app + slot) % len(REGIONS)]))
        self.firsts = numpy.array(firsts)
        self.instances = polars.DataFrame(rows, schema=LABELS, orient="row").to_struct()

    def labels(self, apps: numpy.ndarray, times_ms: numpy.ndarray) -> polars.Series:
        """Returns the labels of events, given the numbers of their apps. A deploy replaces one instance after another."""
        sizes = self.sizes[apps]
        slots = self.draw.integers(0, sizes)
        delays_ms = slots * ROLLOUT_SECONDS * 1000 // sizes
        releases = ((times_ms - delays_ms)[:, None] >= self.deploys_ms[apps]).sum(axis=1)
        return self.instances.gather(self.firsts[apps] + releases * sizes + slots)


def generate(options: argparse.Namespace, day: Day) -> None:
    """Writes the day's file."""
    seed = int(options.seed * 1e6)
    draw = numpy.random.default_rng(seed)
    apps, routes, weights = [], [], []
    for number in range(options.apps):
        route_count = int(numpy.clip(draw.lognormal(2.9, 0.7), 3, 120))
        if options.routes:
            route_count = RANKED_ROUTES_PER_APP
        apps += [f"svc-{number:04}"] * route_count
        routes += draw.permutation([f"/api/{noun}{tail}" for noun in NOUNS for tail in TAILS])[:route_count].tolist()
        shares = numpy.ones(route_count) if options.routes else 1 / numpy.arange(1, route_count + 1)
        weights += list(shares / shares.sum() / (number + 3) ** options.skew)
    chances = numpy.array(weights) / sum(weights)
    mu = draw.normal(3.3, 1.0, len(routes))
    sigma = draw.uniform(0.3, 1.0, len(routes))
    series = polars.DataFrame({"app_id": apps, "method": draw.choice(["GET", "GET", "GET", "POST"], len(routes)), "route": routes})
    rhythm = 1 + 0.6 * numpy.sin(numpy.arange(options.hours) * numpy.pi / 12)
    counts = (rhythm / rhythm.sum() * day.events).astype(int)
    counts[-1] += day.events - counts.sum()
    deployments = Deployments(options, day) if day.has_labels else None
    app_numbers = numpy.array([int(app.removeprefix("svc-")) for app in apps])
    say(f"generating {day.events:,} events of {len(routes):,} routes in {day.file}")
    unfinished = day.file.with_suffix(".part")
    with unfinished.open("wb") as output:
        for hour, events in enumerate(counts):
            chosen = draw.choice(len(routes), events, p=chances)
            columns = {
                "app_id": series["app_id"].gather(chosen),
                "timestamp": (day.start + hour * HOUR_SECONDS) * 1000 + numpy.sort(draw.integers(0, HOUR_SECONDS * 1000, events)),
                "response_time_ms": numpy.round(draw.lognormal(mu[chosen], sigma[chosen]), 3),
                "method": series["method"].gather(chosen),
                "route": series["route"].gather(chosen),
                "status": draw.choice([200, 404, 500], events, p=[0.97, 0.02, 0.01]),
            }
            if deployments:
                columns["labels"] = deployments.labels(app_numbers[chosen], columns["timestamp"])
            if day.has_traces:
                columns["trace_id"] = numpy.frombuffer(numpy.random.default_rng(hour).bytes(16 * events).hex().encode(), "S32").astype(str)
            polars.DataFrame(columns).write_ndjson(output)
    unfinished.rename(day.file)


def prepare_day(options: argparse.Namespace, *, has_labels: bool = False, has_traces: bool = False) -> Day:
    """Returns the day that ends at the last midnight, and generates its file unless it is cached."""
    end = options.midnight
    name = f"hourmark-fleet-{options.events}-{options.apps}-{options.hours}-{options.skew}-{options.seed}-{end}"
    name += "-labels" * has_labels + "-traces" * has_traces + "-routes" * options.routes + ".ndjson"
    day = Day(pathlib.Path(tempfile.gettempdir(), name), options.events, end - options.hours * HOUR_SECONDS, end, has_labels, has_traces)
    if not day.file.exists():
        generate(options, day)
    return day


def request(url: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    """Returns the status and the unparsed body. The status is 0 if there was no complete response."""
    headers = ({"Content-Type": "application/x-ndjson"} if body else {}) | (headers or {})
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=120) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error).encode()


def fetch(url: str) -> bytes:
    status, body = request(url)
    if status != 200:
        raise SystemExit(f"{url} failed with status {status}: {body[:300]!r}")
    return body


def until_accepted(cluster: harness.Cluster, attempt: Callable[[], tuple[int, bytes]], pause_seconds: float = 0.05) -> tuple[bytes, int]:
    """Repeats a request while the cluster is unavailable or overloaded. Returns the response and the number of failed attempts."""
    deadline = time.monotonic() + HANG_GUARD_SECONDS
    for failures in itertools.count():
        status, body = attempt()
        if status == 200:
            return body, failures
        if status not in (0, 429, 503) or time.monotonic() > deadline or any(node.process.poll() is not None for node in cluster.nodes):
            break
        time.sleep(pause_seconds)
    logs = "".join(f"\nnode {node.number}: {pathlib.Path(node.log.name).read_text()[-500:]}" for node in cluster.nodes)
    raise SystemExit(f"a request failed with status {status}: {body[:300]!r}{logs}")


def counted(cluster: harness.Cluster, time_range: str) -> int:
    """Waits until a ranking of all apps succeeds, and returns its number of events."""
    body, _ = until_accepted(cluster, functools.partial(request, f"{cluster.urls[0]}/v1/top?{time_range}&limit=1"))
    return (json.loads(body)["total"] or {"count": 0})["count"]


def runs_ms(query: Callable[[], object]) -> list[float]:
    """Runs a query five times, or for five seconds."""
    seconds: list[float] = []
    while len(seconds) < 5 and sum(seconds) <= 5:
        begun = time.monotonic()
        query()
        seconds.append(time.monotonic() - begun)
    return [1000 * taken for taken in seconds]


def median_ms(query: Callable[[], object]) -> float:
    return statistics.median(runs_ms(query))


def first_and_median(name: str, milliseconds: list[float]) -> dict[str, float]:
    return {name: statistics.median(milliseconds), f"first_{name}": milliseconds[0]}


def is_idle(cluster: harness.Cluster) -> bool:
    before = sum(cpu(node.process.pid) for node in cluster.nodes)
    time.sleep(IDLE_SECONDS)
    return sum(cpu(node.process.pid) for node in cluster.nodes) - before <= IDLE_CORES * IDLE_SECONDS


def idle_runs_ms(cluster: harness.Cluster, path: str) -> list[float]:
    """Times a query between two idle moments. For a minute after an import, nodes have bursts of checkpoints and flushes.

    The first time is always that of the first run, because only that run finds the caches empty.
    """
    first_ms = None
    for _ in range(IDLE_ATTEMPTS_MAX):
        if is_idle(cluster):
            milliseconds = runs_ms(functools.partial(fetch, cluster.urls[0] + path))
            first_ms = first_ms or milliseconds[0]
            if is_idle(cluster):
                return [first_ms, *milliseconds[1:]]
    raise SystemExit(f"the nodes are never idle around the query {path}")


def quantile_ms(seconds: list[float], quantile: float) -> float:
    return float(numpy.quantile(seconds, quantile)) * 1000


@contextlib.contextmanager
def running(binary: str, nodes: int, base_port: int, flags: Sequence[str] = ()) -> Iterator[harness.Cluster]:
    """Runs nodes that use all features of their build."""
    harness.BINARY = binary
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        cluster = harness.Cluster(nodes, base_port, directory, flags)
        stack.push(cluster)
        cluster.__enter__().wait_highest_level()
        yield cluster


def watch_dashboard(cluster: harness.Cluster, stopped: threading.Event) -> dict:
    """Queries until it is stopped. A failed query counts as unavailable time until the next query begins."""
    waits = []
    unavailable_seconds = 0.0
    while not (waits and stopped.is_set()):
        begun = time.monotonic()
        status, body = request(cluster.urls[-1] + DASHBOARD_RANKING)
        if status not in (0, 200, 503):
            raise SystemExit(f"the dashboard's ranking failed with status {status}: {body[:300]!r}")
        waits.append(time.monotonic() - begun)
        stopped.wait(1)
        if status != 200:
            unavailable_seconds += time.monotonic() - begun
    return {"503_s": unavailable_seconds, "dashboard_max_ms": max(waits) * 1000}


def write_live(cluster: harness.Cluster, stopped: threading.Event, producer: str) -> dict:
    """Sends an event of 20 apps at a time until it is stopped. The latency of a write includes its retries."""
    waits = []
    rejected = 0
    while not (waits and stopped.wait(0.1)):
        fields = {"timestamp": int(time.time() * 1000), "response_time_ms": 12.5, "route": "/cart", "status": 200}
        body = "\n".join(json.dumps({"app_id": f"live-{number}", **fields}) for number in range(20)).encode()
        headers = {"Hourmark-Producer": producer, "Hourmark-Sequence": str(len(waits))}
        url = cluster.urls[len(waits) % len(cluster.urls)] + "/v1/events"
        begun = time.monotonic()
        rejected += until_accepted(cluster, functools.partial(request, url, body, headers))[1]
        waits.append(time.monotonic() - begun)
    return {"live_p99_ms": quantile_ms(waits, 0.99), "live_rejected": rejected}


def load(cluster: harness.Cluster, day: Day) -> dict:
    """Imports a day beside a dashboard and a live writer."""
    command = [harness.BINARY, "send", day.file, "--server", cluster.urls[0], "-o", "json"]
    stopped = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(watch_dashboard, cluster, stopped), pool.submit(write_live, cluster, stopped, f"live-{day.end}")]
        try:
            begun = time.monotonic()
            sent = subprocess.run(command, capture_output=True, text=True, env=os.environ | {"XDG_STATE_HOME": cluster.directory})
            if sent.returncode != 0:
                raise SystemExit(f"hourmark send failed: {sent.stderr[-1000:]}")
            events = counted(cluster, day.span)
            seconds = time.monotonic() - begun
        finally:
            stopped.set()
    if events != day.events:
        raise SystemExit(f"{events} of {day.events} events are counted")
    return {"load_s": seconds} | clients[0].result() | clients[1].result()


def restart(cluster: harness.Cluster, day: Day) -> dict:
    """Stops all nodes, measures the first one's disk, and then the time from their start until a query has the day."""
    for node in cluster.nodes:
        node.kill(signal.SIGTERM)
    root = pathlib.Path(cluster.nodes[0].data_dir)
    disk_bytes = sum(file.stat().st_blocks * 512 for file in root.rglob("*") if not file.is_relative_to(root / "log"))
    begun = time.monotonic()
    for node in cluster.nodes:
        node.start()
    if (events := counted(cluster, day.span)) != day.events:
        raise SystemExit(f"{events} of {day.events} events are counted after a restart")
    seconds = time.monotonic() - begun
    metrics = fetch(cluster.urls[0] + "/metrics").decode().splitlines()
    minute_bytes = sum(float(line.split()[-1]) for line in metrics if line.startswith("hourmark_partition_minute_rollups_bytes{"))
    return {"disk_mb": disk_bytes / 1e6, "minutes_mb": minute_bytes / 1e6, "restart_s": seconds}


def hourmark(options: argparse.Namespace, day: Day) -> dict:
    paths = {
        "apps_ms": f"/v1/top?{day.span}",
        "apps_60m_ms": f"/v1/top?{span(day.end - 4020, day.end - 420)}",
        "app_routes_ms": f"/v1/top?{day.span}&app_id=svc-0000&group_by=route",
        "app_by_minute_ms": f"/v1/series?{day.span}&app_id=svc-0000&step=1m",
        "apps_by_minute_ms": f"/v1/series?{day.span}&step=1m",
        "routes_ms": f"/v1/export?{day.span}&group_by=route&format=csv",
        "attention_ms": f"/v1/attention?at={iso(day.end - 60)}",
    }
    with running(options.binary, options.nodes, options.base_port) as cluster:
        numbers = load(cluster, day)
        numbers |= {"cpu_s": sum(cpu(node.process.pid) for node in cluster.nodes), "node_mib_max": memory_mib(cluster)}
        time.sleep(options.pause)
        for name, path in paths.items():
            numbers |= first_and_median(name, idle_runs_ms(cluster, path))
        if day.has_labels:
            numbers |= query_labels(cluster, day)
        if day.has_traces:
            slowest = f"/v1/exemplars?{day.span}&app_id=svc-0000&kind=slowest"
            numbers["exemplars_ms"] = median_ms(functools.partial(fetch, cluster.urls[0] + slowest))
            summary = cluster.result(f"/v1/summary?{day.span}&app_id=svc-0000")
            if cluster.result(slowest)["exemplars"][0]["response_time_ms"] != summary["max_ms"]:
                raise SystemExit("the slowest request is not an exemplar")
        if not has_minutes(cluster, day):
            raise SystemExit("the day has lost minutes, so its queries cannot be compared: use fewer events")
        return numbers | restart(cluster, day)


def query_labels(cluster: harness.Cluster, day: Day) -> dict:
    """Times the queries for labels, most of them for the busiest app, and checks that all events have kept their labels."""
    app = f"{day.span}&app_id=svc-0000"
    paths = {f"app_{name}s_ms": f"/v1/top?{app}&group_by={name}" for name in LABELS} | {
        "version_routes_ms": f"/v1/top?{app}&group_by=route&label=version:1.0.0",
        "version_by_minute_ms": f"/v1/series?{app}&step=1m&label=version:1.0.0",
        "region_apps_ms": f"/v1/top?{day.span}&label=region:{REGIONS[0]}",
        "instances_ms": f"/v1/export?{day.span}&group_by=instance&format=csv",
        "label_names_ms": f"/v1/labels?{day.span}",
        "label_values_ms": f"/v1/labels/values?{day.span}&name=region",
        "deploys_ms": f"/v1/deploys?{app}",
    }
    # With few --hours, the app may have no deploy.
    if cluster.result(paths["app_versions_ms"])["group_count"] > 1:
        paths["compare_ms"] = f"/v1/compare?{app}&version=1.0.1&baseline=1.0.0"
    numbers = {name: median_ms(functools.partial(fetch, cluster.urls[0] + path)) for name, path in paths.items()}
    counts = {label["name"]: label["count"] for label in cluster.result(paths["label_names_ms"])["labels"]}
    if counts != dict.fromkeys(LABELS, day.events):
        raise SystemExit(f"each label should have {day.events} events, but the counts are {counts}")
    return numbers


def one_node(options: argparse.Namespace, day: Day) -> dict:
    with running(options.binary, 1, options.base_port) as cluster:
        return load(cluster, day)


def query_peer(run: Callable[[str], object], day: Day, statistics_sql: str, minute_sql: str) -> dict:
    """Times the queries of `hourmark` in a peer's SQL."""
    selected = f"{statistics_sql} FROM fleet"
    worst = "ORDER BY p[4] DESC LIMIT 10"
    queries = {
        "apps_ms": f"SELECT app, {selected} GROUP BY app {worst}",
        "apps_60m_ms": f"SELECT app, {selected} WHERE time >= {day.end - 4020} AND time < {day.end - 420} GROUP BY app {worst}",
        "app_routes_ms": f"SELECT name, {selected} WHERE app = 'svc-0000' GROUP BY name {worst}",
        "app_by_minute_ms": f"SELECT {minute_sql} m, {selected} WHERE app = 'svc-0000' GROUP BY m ORDER BY m",
        "apps_by_minute_ms": f"SELECT {minute_sql} m, {selected} GROUP BY m ORDER BY m",
        "routes_ms": f"SELECT app, name, {selected} GROUP BY app, name",
    }
    numbers = {}
    for name, query in queries.items():
        numbers |= first_and_median(name, runs_ms(functools.partial(run, query)))
    return numbers


def duckdb(day: Day) -> dict:
    extra = DUCKDB_EXTRA if day.has_labels else ExtraColumns()
    connect = side_by_side.module("duckdb", "pip install duckdb").connect
    with tempfile.TemporaryDirectory() as directory, connect(f"{directory}/fleet.duckdb") as connection:

        def run(statement: str) -> list:
            return connection.execute(statement).fetchall()

        run("SET enable_progress_bar = false")
        begun = time.monotonic()
        run(DUCKDB_CREATE.format(file=day.file, columns=DUCKDB_COLUMNS, extra=extra))
        run("CHECKPOINT")
        numbers = {"load_s": time.monotonic() - begun}
        if (events := run(f"SELECT count(*) FROM fleet WHERE {extra.is_stored}")[0][0]) != day.events:
            raise SystemExit(f"DuckDB has {events} of {day.events} events with all their fields")
        numbers["disk_mb"] = sum(file.stat().st_blocks * 512 for file in pathlib.Path(directory).iterdir()) / 1e6
        return numbers | query_peer(run, day, DUCKDB_STATISTICS, "time // 60")


def clickhouse(day: Day) -> dict:
    extra = CLICKHOUSE_EXTRA if day.has_labels else ExtraColumns()
    with tempfile.TemporaryDirectory() as directory, side_by_side.module("chdb.session", "pip install chdb").Session(directory) as session:

        def run(statement: str) -> str:
            return str(session.query(statement, "TSV"))

        run(CREATE.format(extra=extra))
        run(f"SET max_insert_threads = {len(os.sched_getaffinity(0))}")
        begun = time.monotonic()
        run(INSERT.format(file=day.file, columns=COLUMNS, extra=extra))
        numbers = {"load_s": time.monotonic() - begun}
        run("OPTIMIZE TABLE fleet FINAL")
        if (events := int(run(f"SELECT count() FROM fleet WHERE {extra.is_stored}").split()[0])) != day.events:
            raise SystemExit(f"ClickHouse has {events} of {day.events} events with all their fields")
        numbers["disk_mb"] = int(run("SELECT sum(bytes_on_disk) FROM system.parts WHERE active AND table = 'fleet'")) / 1e6
        return numbers | query_peer(run, day, STATISTICS, "toStartOfMinute(time)")


def has_minutes(cluster: harness.Cluster, day: Day) -> bool:
    """Returns whether the minutes of the day's first hour, which would expire first, have all its events."""
    first_hour = span(day.start, day.start + HOUR_SECONDS)
    status, series = cluster.ask(f"/v1/series?{first_hour}&step=1m")
    return status == 200 and sum(point["count"] for point in series["points"]) == counted(cluster, first_hour)


def print_ratios(results: Results) -> None:
    """Prints a column for each system. A ratio above 1 means that Hourmark is better."""
    print(f"\n{'median (ratio to hourmark)':26}" + "".join(f"{name:>22}" for name in results.runs))
    for measure in dict.fromkeys(measure for runs in results.runs.values() for measure in runs[0]):
        if measure in ("yard_s", "load"):
            continue
        ours = results.median("hourmark", measure) if measure in results.runs["hourmark"][0] else None
        cells = []
        for name, runs in results.runs.items():
            value = results.median(name, measure) if measure in runs[0] else None
            ratio = f" ({value / ours:.2f})" if value is not None and ours and name != "hourmark" else ""
            cells.append("" if value is None else text(value) + ratio)
        print(f"{measure:26}" + "".join(f"{cell:>22}" for cell in cells).rstrip())


def check_regressions(results: Results, runs: Runs) -> None:
    measures = dict.fromkeys(measure for name in runs for measure in results.runs[name][0])
    results.check_regressions(runs, [measure for measure in measures if measure not in UNJUDGED and not measure.startswith("first_")])


def check_isolation(results: Results, runs: list[dict]) -> None:
    results.check_limit("seconds in which the dashboard got 503, worst load", max(run["503_s"] for run in runs), 0)
    results.check_limit("rejected live writes, worst load", max(run["live_rejected"] for run in runs), 0)


def compare(options: argparse.Namespace, results: Results) -> None:
    side_by_side.module("chdb", "pip install chdb")
    side_by_side.module("duckdb", "pip install duckdb")
    day = prepare_day(options, has_labels=not options.plain, has_traces=not options.plain)
    ours = builds("hourmark", functools.partial(hourmark, day=day), options)
    ours |= builds("one-node", functools.partial(one_node, day=day), options)
    results.turns(ours | {"clickhouse": lambda: clickhouse(day), "duckdb": lambda: duckdb(day)})
    check_regressions(results, ours)
    print_ratios(results)
    check_isolation(results, results.runs["hourmark"] + results.runs["one-node"])
    rows = [("hourmark", measure, goal) for measure, goal in (PLAIN_GOALS if options.plain else GOALS).items()]
    if options.plain:
        rows.append(("one-node", "load_s", PLAIN_ONE_NODE_LOAD_GOAL))
    for name, measure, goal in rows:
        best = min(PEERS, key=functools.partial(results.median, measure=measure))
        results.report_goal(f"{measure} of {best} / {name}", results.ratio(best, name, measure), at_least=goal)


def compare_with_plain(options: argparse.Namespace, results: Results, name: str, day: Day) -> None:
    runs = builds("hourmark", functools.partial(hourmark, day=prepare_day(options)), options)
    runs |= builds(name, functools.partial(hourmark, day=day), options)
    results.turns(runs)
    check_regressions(results, runs)
    check_isolation(results, results.runs["hourmark"] + results.runs[name])


def compare_labels(options: argparse.Namespace, results: Results) -> None:
    compare_with_plain(options, results, "labels", prepare_day(options, has_labels=True))
    print_ratios(results)
    results.report_goal("ingest rate with labels / without", results.ratio("hourmark", "labels", "load_s"), at_least=0.5)
    results.report_goal("disk with labels / without", results.ratio("labels", "hourmark", "disk_mb"), at_most=2)


def compare_traces(options: argparse.Namespace, results: Results) -> None:
    compare_with_plain(options, results, "traces", prepare_day(options, has_traces=True))
    results.report_goal("ingest rate with trace IDs / without", results.ratio("hourmark", "traces", "load_s"), at_least=0.75)


def load_and_read(options: argparse.Namespace, day: Day, retention: str) -> dict:
    with running(options.binary, options.nodes, options.base_port) as cluster:
        server = ["--server", cluster.urls[0]]
        subprocess.run([options.binary, "settings", "--event-retention", retention, *server], check=True, stdout=subprocess.DEVNULL)
        numbers = {"load_s": load(cluster, day)["load_s"], "node_mib_max": memory_mib(cluster)}
        if retention == "off":
            return numbers
        restart(cluster, day)
        disk_bytes = sum(file.stat().st_blocks * 512 for file in pathlib.Path(cluster.nodes[0].data_dir, "events").iterdir())
        archive = pathlib.Path(cluster.directory, "events.ndjson")
        command = [options.binary, "events", "--prefix", "svc-", "--output", archive, "--state", archive.with_suffix(".state"), *server]
        gnu_time = side_by_side.program("time", "apt-get install time")
        seconds, kib = subprocess.run([gnu_time, "-f", "%e %M", *command], check=True, stderr=subprocess.PIPE).stderr.split()[-2:]
        with archive.open("rb") as lines:
            if (events := sum(1 for _ in lines)) != day.events:
                raise SystemExit(f"the archive has {events} of {day.events} events")
        reading = {"read_s": float(seconds), "reader_mib": int(kib) >> 10, "node_mib_reading": memory_mib(cluster)}
        return numbers | reading | {"event_bytes": disk_bytes / day.events}


def compare_retention(options: argparse.Namespace, results: Results) -> None:
    day = prepare_day(options)
    runs: Runs = {}
    for retention in "off", "24h":
        runs |= builds(retention, functools.partial(load_and_read, day=day, retention=retention), options)
    results.turns(runs)
    check_regressions(results, runs)
    results.report_goal("load rate with retention / without", results.ratio("off", "24h", "load_s"), at_least=0.85)
    results.report_goal("read rate / load rate", results.median("24h", "load_s") / results.median("24h", "read_s"), at_least=1)
    results.report_goal("bytes per retained event", results.median("24h", "event_bytes"), at_most=15)


def ranked_hours(day: Day) -> dict[str, str]:
    """Returns the parameters of the rankings of --routes. A whole hour of an app is one row, but any other hour is read from minutes."""
    hour = span(day.end - HOUR_SECONDS, day.end)
    return {"60m": span(day.end - 4020, day.end - 420), "hour": hour, "change": f"{hour}&compare=hour&by=p95_change"}


def rank_routes(options: argparse.Namespace, day: Day) -> dict:
    with running(options.binary, options.nodes, options.base_port) as cluster:
        load(cluster, day)
        time.sleep(options.pause)
        numbers = {}
        for name, parameters in ranked_hours(day).items():
            path = f"/v1/top?prefix=svc-&{parameters}"
            numbers[f"apps_{name}_ms"] = statistics.median(idle_runs_ms(cluster, path))
            numbers[f"routes_{name}_ms"] = statistics.median(idle_runs_ms(cluster, f"{path}&group_by=route"))
        return numbers | {"routes": cluster.result(f"{path}&group_by=route")["route_count"]}


def compare_routes(options: argparse.Namespace, results: Results) -> None:
    day = prepare_day(options)
    runs = builds("hourmark", functools.partial(rank_routes, day=day), options)
    results.turns(runs)
    check_regressions(results, runs)
    for name in ranked_hours(day):
        ratio = results.median("hourmark", f"routes_{name}_ms") / results.median("hourmark", f"apps_{name}_ms")
        results.report_goal(f"time to rank routes / their apps, {name}", ratio, at_most=5)


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25400, rounds=2)
    side_by_side.add_comparison(parser)
    parser.set_defaults(midnight=int(time.time()) // DAY_SECONDS * DAY_SECONDS)
    parser.add_argument("--events", type=count, default="20M")
    parser.add_argument("--apps", type=count, default="500")
    parser.add_argument("--hours", type=int, default=24, help="of the day that have events")
    parser.add_argument("--skew", type=float, default=0.9, help="the exponent of the apps' rates; 0 gives all apps the same rate")
    parser.add_argument("--seed", type=float, default=0.42)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--pause", type=float, default=10, help="seconds between the load and the queries")
    parser.add_argument("--plain", action="store_true", help="compare with the peers on events without labels and trace IDs")
    parser.add_argument("--labels", action="store_true", help="compare events with and without labels, instead of with the peers")
    parser.add_argument("--traces", action="store_true", help="compare events with and without trace IDs")
    parser.add_argument("--retention", action="store_true", help="compare clusters with and without retained events")
    parser.add_argument("--routes", action="store_true", help="compare the ranking of all routes with that of their apps")
    if parser.parse_args().routes:
        parser.set_defaults(apps=3000, events="6M", hours=2, skew=0, rounds=1)
    options = parser.parse_args()
    if not 1 <= options.hours <= 41:
        parser.error("--hours must be from 1 to 41, because a series has at most 2,500 minutes")
    options.binary = side_by_side.hourmark(options.binary)
    results = Results(options)
    if options.labels:
        compare_labels(options, results)
    elif options.retention:
        compare_retention(options, results)
    elif options.routes:
        compare_routes(options, results)
    elif options.traces:
        compare_traces(options, results)
    else:
        compare(options, results)
    results.finish()


if __name__ == "__main__":
    main()
