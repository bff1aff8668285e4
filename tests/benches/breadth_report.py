"""The part `report` of `breadth.py`: `hourmark report` and DuckDB on the same files."""

import argparse
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from breadth_history import History
from breadth_nodes import HANG_GUARD_SECONDS, Row, command_ms

PEER = "DuckDB"
NGINX_LINES = """
    SELECT printf('10.%d.%d.%d - - [%s +0000] "GET %s/%d HTTP/1.1" %d %d "-" "Mozilla/5.0 (X11; Linux x86_64) Firefox/%d.0" %.3f',
        i % 7, i % 251, i % 241, strftime(make_timestamp((t * 1e6)::bigint), '%d/%b/%Y:%H:%M:%S'), path, hash(i) % 1000000000, status,
        i % 9000, 100 + i % 30, ms / 1000)
    FROM requests
"""
CSV_LINES = """
    SELECT app_id, strftime(make_timestamp((t * 1e6)::bigint), '%Y-%m-%dT%H:%M:%S.%gZ') AS timestamp, ms AS response_time_ms,
        path AS route, status
    FROM requests
"""
READ_NGINX = f"""
    SELECT regexp_replace(c5, '[0-9]+| HTTP.*', '', 'g') AS route, c6::int AS status, c10::double * 1000 AS ms,
        strptime(c3, '[%d/%b/%Y:%H:%M:%S') AS t
    FROM read_csv('{{}}', delim = ' ', header = false, all_varchar = true, names = {[f"c{column}" for column in range(11)]})
"""
READ_CSV = "SELECT app_id || route AS route, status, response_time_ms AS ms, timestamp AS t FROM read_csv('{}')"
STATISTICS = """
    SELECT route, count(*), count(*) FILTER (status >= 500), avg(ms), min(ms), max(ms), approx_quantile(ms, [0.5, 0.9, 0.95, 0.99]),
        min(t), max(t)
    FROM ({}) GROUP BY 1
"""
# The first query starts the engine, which is not timed.
TIMED_QUERY = """
import duckdb, sys, time
duckdb.sql("SELECT 1").fetchall()
begun = time.process_time()
duckdb.sql(sys.argv[1]).fetchall()
print(time.process_time() - begun)
"""
# The file of each format, and how DuckDB reads it.
FORMATS = {"nginx": ("access.log", READ_NGINX), "nginx, gzip": ("access.log.gz", READ_NGINX), "CSV": ("events.csv", READ_CSV)}
NAMES = [f"{reader}, {name}" for name in FORMATS for reader in ("report", PEER)]


def write_files(history: History, directory: pathlib.Path) -> None:
    directory.mkdir()
    history.write(NGINX_LINES, directory / "access.log", "FORMAT csv, HEADER false, QUOTE '', ESCAPE '', DELIMITER '\t'")
    history.write(CSV_LINES, directory / "events.csv", "FORMAT csv")
    subprocess.run(["gzip", "-1k", directory / "access.log"], check=True)


def duckdb_ms(rows: str) -> float:
    output = subprocess.check_output([sys.executable, "-c", TIMED_QUERY, STATISTICS.format(rows)], timeout=HANG_GUARD_SECONDS)
    return float(output.split()[-1]) * 1000


def measure(options: argparse.Namespace, names: set[str]) -> Iterator[Row]:
    with tempfile.TemporaryDirectory() as root:
        directories = [pathlib.Path(root, size) for size in ("small", "large")]
        for directory, events in zip(directories, (options.events // 10, options.events), strict=True):
            write_files(History(options.seed, events, int(time.time())), directory)
        for name, (file, read) in FORMATS.items():
            if f"report, {name}" in names:
                yield Row(f"report, {name}", *(command_ms(root, "report", directory / file) for directory in directories))
            if f"{PEER}, {name}" in names:
                yield Row(f"{PEER}, {name}", *(duckdb_ms(read.format(directory / file)) for directory in directories))
