#!/usr/bin/env python3
"""Compares `hourmark send` and `hourmark report` with DuckDB, ClickHouse (chdb) and Polars on the files that users have.

    python3 -m venv /tmp/peers && /tmp/peers/bin/pip install duckdb chdb polars
    /tmp/peers/bin/python tests/benches/files.py [--events 5M] [--rounds 3] [--files nginx,jmeter] [--binary target/dist/hourmark]

All files have the same requests, of 200 apps and 20 routes with IDs in their URLs:

    native    NDJSON with three fields
    json      a JSON log with 11 fields
    shuffled  the same, with four key orders and escapes
    jmeter    JMeter's CSV with 17 columns
    nginx     nginx's combined log with $request_time
    nginx.gz  the same, compressed with gzip

`send` is timed with default flags into three new nodes, until a query has every event. `report` is timed as a whole process. The peers
are timed after they have started, and are told the schema. They run two queries:

    hours   count, average, minimum, maximum and median per app and hour
    routes  the same and the errors per app, route and hour, which is what Hourmark stores: the events are too old for minutes

Every run must count the same events for each app, and the same errors and routes. `shuffled` and `nginx.gz` have no speed goals.

GoAccess (Debian: apt-get install goaccess) is timed as a whole process, with only its panels for requests, hours and statuses. It is slow,
so it reads a tenth of the nginx log. It has no apps or routes, so only its total is checked.
"""

import argparse
import collections
import functools
import importlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

import side_by_side
from side_by_side import Results, count, cpu, harness

FILES = ["native", "json", "shuffled", "jmeter", "nginx", "nginx.gz"]
FILES_WITH_GOALS = ["native", "json", "jmeter", "nginx"]
# For each query, the least speed of each command as a multiple of the fastest peer's.
GOALS = {"hours": {"send": 1, "report": 1}, "routes": {"send": 2, "report": 3}}
GOACCESS_FORMAT = ['--log-format=%h %^[%d:%t %^] "%r" %s %b "%^" "%^" %T', "--date-format=%d/%b/%Y", "--time-format=%T"]
GOACCESS_UNUSED_PANELS = "VISITORS REQUESTS_STATIC NOT_FOUND HOSTS OS BROWSERS REFERRERS REFERRING_SITES KEYPHRASES GEO_LOCATION"
PEERS = ["duckdb", "chdb", "polars"]
RANGE = "from=2026-03-01T00:00:00Z&to=2026-03-02T00:00:00Z"
JMETER_HEADER = (
    "timeStamp,elapsed,label,responseCode,responseMessage,threadName,dataType,success,failureMessage,bytes,sentBytes,"
    "grpThreads,allThreads,URL,Latency,IdleTime,Connect"
)

# Six hours of requests. The path begins with the app, because that is the default app of an access log.
REQUESTS = """
    SELECT *, printf('/%s/%s/%d', app, ['cart', 'items', 'orders', 'users', 'search', 'reviews', 'stock', 'offers', 'bills', 'tags']
                     [1 + (hash(n, 1) % 10)::INT], hash(n, 2) % 1000000) AS path,
           strftime(make_timestamp(ms * 1000), '%Y-%m-%dT%H:%M:%S.%gZ') AS iso
    FROM (SELECT range AS n, 1772359200000 + range * 21600000 // {events} AS ms, printf('app-%03d', hash(range, 3) % 200) AS app,
                 if(hash(range, 4) % 4 = 0, 'POST', 'GET') AS method, round(exp(hash(range, 5) % 6000 / 1000), 2) AS took,
                 CASE hash(range, 6) % 100 WHEN 0 THEN 500 WHEN 1 THEN 503 WHEN 2 THEN 404 ELSE 200 END AS status,
                 200 + hash(range, 7) % 9000 AS size, printf('10.0.%d.%d', hash(range, 8) % 256, hash(range, 9) % 256) AS address
          FROM range({events}))
"""
JSON_FIELDS = [
    """'"time":"' || iso || '"'""",
    """'"level":"info"'""",
    """'"service":"' || app || '"'""",
    """'"method":"' || method || '"'""",
    """'"path":"' || path || '"'""",
    """'"status":' || status""",
    """'"duration_ms":' || took""",
    """'"bytes":' || size""",
    """'"remote_addr":"' || address || '"'""",
    """printf('"request_id":"%016x"', hash(n, 10))""",
    """'"msg":"request completed"'""",
]


def json_line(fields: list[str]) -> str:
    return f"'{{' || concat_ws(',', {', '.join(fields)}) || '}}'"


def shuffled_line() -> str:
    fields = [*JSON_FIELDS[:-1], r"""'"msg":"caf\u00e9 \"done\"\n"'"""]
    fields[4] = r"""'"path":"' || if(n % 3 = 0, replace(path, '/', '\/'), path) || '"'"""
    orders = [[fields[(step * place + step) % len(fields)] for place in range(len(fields))] for step in (1, 3, 7, 10)]
    return f"CASE hash(n, 11) % 4 {' '.join(f'WHEN {number} THEN {json_line(order)}' for number, order in enumerate(orders))} END"


LINES = {
    "native": json_line(["""'"app_id":"' || app || '"'""", """'"timestamp":"' || iso || '"'""", """'"response_time_ms":' || took"""]),
    "json": json_line(JSON_FIELDS),
    "shuffled": shuffled_line(),
    "jmeter": """printf('%d,%d,%s,%d,%s,Users 1-%d,text,%s,,%d,230,50,50,https://shop.example%s,%d,0,0', ms, took::INT, app, status,
                        if(status < 500, 'OK', 'Server Error'), n % 50, (status < 500)::VARCHAR, size, path, took::INT)""",
    "nginx": """printf('%s - - [%s +0000] "%s %s HTTP/1.1" %d %d "-" "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0" %.3f', address,
                       strftime(make_timestamp(ms * 1000), '%d/%b/%Y:%H:%M:%S'), method, path, status, size, took / 1000)""",
}

# For each app: events, errors and routes. The last two are None if they were not computed.
Counts = dict[str, list[int | None]]
Figures = dict[str, float]


def generate(kind: str, events: int, path: pathlib.Path) -> None:
    import duckdb

    select = f'SELECT {LINES[kind]} AS "{JMETER_HEADER}" FROM ({REQUESTS.format(events=events)})'
    options = f"FORMAT csv, HEADER {kind == 'jmeter'}, DELIMITER '|', QUOTE '', ESCAPE ''"
    duckdb.connect().execute(f"SET enable_progress_bar = false; COPY ({select}) TO '{path}' ({options})")


def query_duckdb(kind: str, path: str, has_routes: bool) -> Callable[[], list[tuple]]:
    import duckdb

    def read_json(columns: str) -> str:
        return f"read_json('{path}', format = 'newline_delimited', columns = {{{columns}}})"

    def read_csv(columns: list[str], types: dict[str, str], options: str) -> str:
        return f"read_csv('{path}', auto_detect = false, {options}, columns = { {name: types.get(name, 'VARCHAR') for name in columns} })"

    def template(url: str) -> str:
        return f"regexp_replace({url}, '/[0-9]+', '/{{id}}')"

    if kind == "native":
        table = read_json("app_id: 'VARCHAR', timestamp: 'TIMESTAMP', response_time_ms: 'DOUBLE'")
        app, when, took, route, failed = "app_id", "timestamp", "response_time_ms", "''", "false"
    elif kind == "jmeter":
        table = read_csv(JMETER_HEADER.split(","), {"timeStamp": "BIGINT", "elapsed": "INT", "success": "BOOLEAN"}, "header = true")
        app, when, took, route, failed = "label", "epoch_ms(timeStamp)", "elapsed", template("URL"), "NOT success"
    elif kind == "nginx":
        columns = ["address", "ident", "login", "time", "zone", "request", "status", "size", "referer", "agent", "took"]
        options = """delim = ' ', quote = '"', header = false, timestampformat = '[%d/%b/%Y:%H:%M:%S'"""
        table = read_csv(columns, {"time": "TIMESTAMP", "status": "INT", "took": "DOUBLE"}, options)
        app, when, took, route, failed = "split_part(request, '/', 2)", "time", "took", template("request"), "status >= 500"
    else:
        table = read_json("service: 'VARCHAR', time: 'TIMESTAMP', duration_ms: 'DOUBLE', method: 'VARCHAR', path: 'VARCHAR', status: 'INT'")
        app, when, took, route, failed = "service", "time", "duration_ms", f"method || {template('path')}", "status >= 500"
    if not has_routes:
        route, failed = "''", "false"
    statement = f"""
        CREATE TABLE result AS
        SELECT {app} AS app, {route} AS route, date_trunc('hour', {when}), count(*) AS events,
               count_if({failed}) AS errors, avg({took}), min({took}), max({took}), median({took}) FROM {table} GROUP BY 1, 2, 3
    """
    connection = duckdb.connect()
    connection.execute(f"SET enable_progress_bar = false; SET preserve_insertion_order = false; {statement}")
    return connection.execute("SELECT app, route, events, errors FROM result").fetchall


def query_chdb(kind: str, path: str, has_routes: bool) -> Callable[[], list[tuple]]:
    import chdb

    def template(url: str) -> str:
        return f"replaceRegexpOne({url}, '/[0-9]+', '/{{id}}')"

    settings = "date_time_input_format = 'best_effort'"
    if kind == "native":
        table = "JSONEachRow, 'app_id String, timestamp DateTime64(3), response_time_ms Float64'"
        app, when, took, route, failed = "app_id", "timestamp", "response_time_ms", "''", "false"
    elif kind == "jmeter":
        table = "CSVWithNames, 'timeStamp Int64, elapsed UInt32, label String, success Bool, URL String'"
        app, when, took, route, failed = "label", "toDateTime(intDiv(timeStamp, 1000))", "elapsed", template("URL"), "NOT success"
    elif kind == "nginx":
        table = "CSV, 'address String, ident String, login String, time String, zone String, request String, status UInt16, "
        table += "size UInt32, referer String, agent String, took Float64'"
        settings = "format_csv_delimiter = ' ', input_format_csv_allow_whitespace_or_tab_as_delimiter = 1"
        app, when = "splitByChar('/', request)[2]", "parseDateTime(time, '[%d/%b/%Y:%H:%i:%S')"
        took, route, failed = "took", template("request"), "status >= 500"
    else:
        table = "JSONEachRow, 'service String, time DateTime64(3), duration_ms Float64, method String, path String, status UInt16'"
        app, when, took, route, failed = "service", "time", "duration_ms", f"method || {template('path')}", "status >= 500"
    if not has_routes:
        route, failed = "''", "false"
    statement = f"""
        SELECT {app} AS app, {route} AS route, count() AS events, countIf({failed}) AS errors,
               toStartOfHour({when}) AS start, avg({took}), min({took}), max({took}), median({took})
        FROM file('{path}', {table}) GROUP BY app, route, start SETTINGS {settings}
    """
    result = chdb.connect().query(statement, "ArrowTable")
    return lambda: list(zip(*(column.to_pylist() for column in result.columns[:4]), strict=True))


def query_polars(kind: str, path: str, has_routes: bool) -> Callable[[], list[tuple]]:
    import polars as pl

    def template(url: str) -> pl.Expr:
        return pl.col(url).str.replace("/[0-9]+", "/{id}")

    def timestamp(name: str) -> pl.Expr:
        return pl.col(name).str.to_datetime("%Y-%m-%dT%H:%M:%S%.3fZ", cache=False)

    failed = pl.col("status") >= 500
    if kind == "native":
        table = pl.scan_ndjson(path, schema={"app_id": pl.String, "timestamp": pl.String, "response_time_ms": pl.Float64})
        app, when, took, route = pl.col("app_id"), timestamp("timestamp"), pl.col("response_time_ms"), None
    elif kind == "jmeter":
        table = pl.scan_csv(path)
        app, when, took, route = pl.col("label"), pl.from_epoch("timeStamp", "ms"), pl.col("elapsed"), template("URL")
        failed = ~pl.col("success")
    elif kind == "nginx":
        columns = ["address", "ident", "login", "time", "zone", "request", "status", "size", "referer", "agent", "took"]
        table = pl.scan_csv(path, separator=" ", has_header=False, new_columns=columns)
        app, when = pl.col("request").str.split_exact("/", 2).struct[1], pl.col("time").str.to_datetime("[%d/%b/%Y:%H:%M:%S")
        took, route = pl.col("took"), template("request")
    else:
        schema = dict.fromkeys(["service", "time", "method", "path"], pl.String) | {"duration_ms": pl.Float64, "status": pl.Int32}
        table = pl.scan_ndjson(path, schema=schema)
        app, when, took, route = pl.col("service"), timestamp("time"), pl.col("duration_ms"), pl.col("method") + template("path")
    keys = {"app": app, "start": when.dt.truncate("1h")}
    values = {"events": pl.len(), "average": took.mean(), "min": took.min(), "max": took.max(), "median": took.median()}
    if has_routes and route is not None:
        keys["route"] = route
        values["errors"] = failed.sum()
    result = table.group_by(**keys).agg(**values).collect(engine="streaming")
    return lambda: [(row["app"], row.get("route", ""), row["events"], row.get("errors", 0)) for row in result.iter_rows(named=True)]


def be_peer(peer: str, kind: str, path: str, query: str) -> None:
    """Runs one query in this process, and prints its times and counts. Converting the result to Python is not timed."""
    module = importlib.import_module(peer)
    if peer == "chdb":
        # Starting its engine takes most of a second. An open connection keeps the engine running.
        connection = module.connect()
        connection.query("SELECT 1", "ArrowTable")
    begun, used = time.monotonic(), time.process_time()
    rows = {"duckdb": query_duckdb, "chdb": query_chdb, "polars": query_polars}[peer](kind, path, query == "routes")
    seconds, cpu_seconds = time.monotonic() - begun, time.process_time() - used
    events, errors, routes = collections.Counter(), collections.Counter(), collections.defaultdict(set)
    for app, route, app_events, app_errors in rows():
        events[app] += app_events
        errors[app] += app_errors
        routes[app].add(route)
    has_details = query == "routes" and kind != "native"
    counts = {app: [events[app], *([errors[app], len(routes[app])] if has_details else [None, None])] for app in events}
    print(json.dumps([seconds, cpu_seconds, counts]))


def run(command: list[str]) -> tuple[bytes, float, int]:
    """Returns the output of a command, its CPU seconds, and its peak memory in MiB."""
    with tempfile.TemporaryFile() as stderr, tempfile.NamedTemporaryFile("r") as usage:
        # GNU time, because the peak memory of a direct child starts at that of this process.
        timed = ["time", "--format", "%U %S %M", "--output", usage.name, *command]
        done = subprocess.run(timed, stdout=subprocess.PIPE, stderr=stderr)
        if done.returncode != 0:
            stderr.seek(0)
            raise SystemExit(f"{' '.join(command)} failed: {stderr.read().decode()}")
        user, system, kibibytes = usage.read().split()
    return done.stdout, float(user) + float(system), int(kibibytes) >> 10


def counts_of(apps: list[dict]) -> Counts:
    return {app["app_id"].lstrip("/"): [app["count"], app.get("error_count"), None] for app in apps}


class Comparison:
    """The runs on one file."""

    def __init__(self, options: argparse.Namespace, kind: str, path: pathlib.Path, events: int) -> None:
        # All programs recognize gzip by the name or the content of the file.
        kind = kind.removesuffix(".gz")
        self.options, self.kind, self.path, self.events = options, kind, path, events
        self.counts: Counts = {}
        generate(kind, events, path)
        # Otherwise the first runs would share the disk and the cores with the write-back of the file.
        os.sync()

    def figures(self, who: str, seconds: float, cpu_seconds: float, counts: Counts) -> Figures:
        counted = sum(numbers[0] or 0 for numbers in counts.values())
        assert counted == self.events, f"{who} counted {counted} of {self.events} events of {self.kind}"
        for app, numbers in counts.items():
            known = self.counts.setdefault(app, numbers)
            for place, number in enumerate(numbers):
                known[place] = number if known[place] is None else known[place]
                assert number in (None, known[place]), f"{who} has {numbers} for {app} of {self.kind}, but others have {known}"
        return {"events_per_s": self.events / seconds, "cpu_us": cpu_seconds / self.events * 1e6}

    def peer(self, peer: str, query: str) -> Figures:
        output, _, memory = run([sys.executable, __file__, "--peer", peer, self.kind, str(self.path), query])
        return self.figures(peer, *json.loads(output)) | {"memory_mib": memory}

    def goaccess(self) -> Figures:
        flags = ["--no-global-config", "--no-progress", *(f"--ignore-panel={panel}" for panel in GOACCESS_UNUSED_PANELS.split())]
        begun = time.monotonic()
        output, cpu_seconds, memory = run(["goaccess", str(self.path), *GOACCESS_FORMAT, *flags, "-o", "json"])
        seconds = time.monotonic() - begun
        counts = {"all apps": [json.loads(output)["general"]["valid_requests"], None, None]}
        return self.figures("goaccess", seconds, cpu_seconds, counts) | {"memory_mib": memory}

    def send(self) -> Figures:
        with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, self.options.base_port, directory) as cluster:
            # Routes and errors are stored from this level on.
            cluster.wait_level(5)
            before = sum(cpu(node.process.pid) for node in cluster.nodes)
            begun = time.monotonic()
            _, cpu_seconds, memory = run([harness.BINARY, "send", "--server", ",".join(cluster.urls), str(self.path)])
            apps = cluster.result(f"/v1/top?{RANGE}&limit=200")["apps"]
            seconds = time.monotonic() - begun
            cpu_seconds += sum(cpu(node.process.pid) for node in cluster.nodes) - before
        return self.figures("send", seconds, cpu_seconds, counts_of(apps)) | {"memory_mib": memory}

    def report(self) -> Figures:
        begun = time.monotonic()
        output, cpu_seconds, memory = run([harness.BINARY, "report", str(self.path), "-o", "json"])
        seconds = time.monotonic() - begun
        return self.figures("report", seconds, cpu_seconds, counts_of(json.loads(output)["apps"])) | {"memory_mib": memory}


def note_ratio(results: Results, ours: str, theirs: str) -> None:
    results.notes[f"events_per_s of {ours} / {theirs}"] = round(results.ratio(ours, theirs, "events_per_s")[0], 2)


def compare(options: argparse.Namespace, results: Results, kind: str, directory: pathlib.Path) -> None:
    whole = Comparison(options, kind, directory / kind, options.events)
    runs: dict[str, Callable[[], Figures]] = {f"{kind} send": whole.send}
    commands = ["send"]
    if not options.no_report:
        tenth = Comparison(options, kind, directory / f"tenth-{kind}", options.events // 10)
        runs |= {f"{kind} report": whole.report, f"{kind} report of a tenth": tenth.report}
        commands.append("report")
        if kind == "nginx":
            runs["nginx goaccess of a tenth"] = tenth.goaccess
    runs |= {f"{kind} {peer} {query}": functools.partial(whole.peer, peer, query) for query in GOALS for peer in PEERS}
    results.turns(runs)
    for query, goals in GOALS.items():
        fastest = max((f"{kind} {peer} {query}" for peer in PEERS), key=lambda name: results.median(name, "events_per_s"))
        for command in commands:
            if kind in FILES_WITH_GOALS:
                results.ratio_goal(query, f"{kind} {command}", fastest, "events_per_s", goals[command])
            else:
                note_ratio(results, f"{kind} {command}", fastest)
    if "nginx goaccess of a tenth" in runs:
        note_ratio(results, "nginx report of a tenth", "nginx goaccess of a tenth")
    if not options.no_report:
        growth = results.median(f"{kind} report", "memory_mib") / results.median(f"{kind} report of a tenth", "memory_mib")
        results.goal(f"{kind}: memory of report for the file / for a tenth of it", growth, 1.5, is_at_least=False)


def main() -> None:
    if sys.argv[1:2] == ["--peer"]:
        be_peer(*sys.argv[2:])
        return
    parser = side_by_side.parser(__doc__, base_port=24860)
    parser.add_argument("--events", type=count, default="5M", help="events in each file")
    parser.add_argument("--files", type=lambda text: text.split(","), default=FILES, help=f"some of {','.join(FILES)}")
    parser.add_argument("--no-report", action="store_true", help="measure only `send`, for a version without `report`")
    options = parser.parse_args()
    if not set(options.files) <= set(FILES):
        parser.error(f"--files takes some of {','.join(FILES)}")
    harness.BINARY = os.path.abspath(side_by_side.hourmark(options.binary))
    side_by_side.program("time", "install GNU time")
    if "nginx" in options.files and not options.no_report:
        side_by_side.program("goaccess", "Debian: apt-get install goaccess")
    for peer in PEERS:
        side_by_side.module(peer, "pip install duckdb chdb polars")
    results = Results(options)
    for kind in options.files:
        with tempfile.TemporaryDirectory() as directory:
            compare(options, results, kind, pathlib.Path(directory))
    for what, ratio in results.notes.items():
        print(f"no goal: {what}: {ratio}")
    results.finish()


if __name__ == "__main__":
    main()
