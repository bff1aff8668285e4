#!/usr/bin/env python3
"""Compares random combinations of labels in three real nodes with DuckDB's results on the raw events of a month.

    HOURMARK_BINARY=NEW tests/acceptance/combinations.py OLD [--queries 1000] [--seed 1]

OLD is 0.8.0, and stores the first three days. The events have four labels, and some lack the tier or the version. One app has 300 instances
in about every tenth hour. One event in 30 arrives after all others, and two values are erased.

Counts must be equal, and percentiles within 1%, in the hours that a result does not name as left out. It may leave out only the hours of
0.8.0, and for the instance those with too many sets and the hour after them.

Needs `pip install duckdb`.
"""

import argparse
import collections
import random
import shutil
import signal
import subprocess
import urllib.parse
from datetime import UTC, datetime
from pathlib import Path

import duckdb
from support import harness
from support.harness import Cluster, say

LABELS = ("instance", "region", "tier", "version")
FIRST_HOUR = int(datetime(2026, 3, 1, tzinfo=UTC).timestamp()) // 3600
HOURS = 31 * 24
OLD_HOURS = 3 * 24
EVENTS = 900_000
SETS_MAX = 128
ERASED = (("shop", "tier", "trial"), ("mail", "instance", "pod-1"))
QUANTILES = (0.5, 0.95, 0.99)
ERROR_MAX = 0.01

GENERATE = """
CREATE MACRO draw(number, salt, choices) AS (hash((number * 16 + salt) * 1000 + {seed}) % choices)::INTEGER;
CREATE TABLE events AS
WITH placed AS (SELECT i, ['shop', 'shop', 'shop', 'mail'][1 + draw(i, 1, 4)] AS app_id, {first} + i * {hours} // {events} AS hour
                FROM range({events}) numbers(i)),
served AS (SELECT *, draw(i, 2, CASE WHEN app_id = 'shop' AND draw(hour, 3, 10) = 0 THEN 300 ELSE 9 END) AS pod FROM placed),
labeled AS (SELECT *, 'pod-' || pod AS instance, ['eu', 'us', 'ap'][1 + pod % 3] AS region,
                   ['free', 'free', 'team', 'enterprise', 'trial', NULL][1 + draw(i, 4, 6)] AS tier,
                   CASE WHEN draw(i, 5, 50) > 0 THEN '1.' || (hour + draw(i, 6, 3)) // 168 END AS version FROM served)
SELECT *, hour * 3600 + draw(i, 7, 3600) AS timestamp, draw(i, 8, 30) = 0 AS is_late, if(draw(i, 9, 40) = 0, 500, 200) AS status,
       CASE WHEN draw(i, 10, 5) > 0 THEN '/route' || ['a', 'b', 'c'][1 + draw(i, 11, 3)] END AS route,
       round(exp(2 + draw(i, 12, 40000) / 10000) * if(tier = 'enterprise' AND region = 'eu', 3, 1), 3) AS response_time_ms
FROM labeled
"""


def iso(hour: int) -> str:
    return datetime.fromtimestamp(hour * 3600, UTC).strftime("%Y-%m-%dT%H")


def run(cluster: Cluster, *arguments: str) -> None:
    subprocess.run([harness.BINARY, *arguments, "--server", cluster.urls[0]], check=True, stdout=subprocess.DEVNULL)


def send(cluster: Cluster, database: duckdb.DuckDBPyConnection, name: str, condition: str) -> None:
    path = Path(cluster.directory) / f"{name}.csv"
    columns = ", ".join(["app_id", "timestamp", "response_time_ms", "status", "route", *LABELS])
    database.execute(f"COPY (SELECT {columns} FROM events WHERE {condition} ORDER BY timestamp) TO '{path}'")
    run(cluster, "send", str(path), *(f"--label={label}={label}" for label in LABELS))


def may_be_left_out(database: duckdb.DuckDBPyConnection) -> dict[tuple[str, str], set[int]]:
    """Returns the hours that a result may leave out, by app and label."""
    allowed = collections.defaultdict(lambda: set(range(FIRST_HOUR, FIRST_HOUR + OLD_HOURS)))
    crowded = f"SELECT app_id, hour FROM events GROUP BY ALL HAVING count(DISTINCT ({', '.join(LABELS)})) > {SETS_MAX}"
    for app, hour in database.execute(crowded).fetchall():
        allowed[app, "instance"] |= {hour, hour + 1}
    return allowed


def left_out(result: dict, app: str, allowed: dict[tuple[str, str], set[int]]) -> set[int]:
    hours = set()
    for apart in result.get("coverage", {}).get("labels_apart", []):
        for period in apart["hours"]:
            named = set(range(*(int(datetime.fromisoformat(period[end]).timestamp()) // 3600 for end in ("from", "to"))))
            if not named <= allowed[app, apart["label"]]:
                raise SystemExit(f"{app} has no reason to lack {period} of {apart['label']}")
            hours |= named
    return hours


def check_query(cluster: Cluster, database: duckdb.DuckDBPyConnection, rng: random.Random, allowed: dict) -> tuple[bool, list[float]]:
    """Checks one random combination. Returns whether it has left out hours, and the relative error of each percentile."""
    chosen = f"SELECT app_id, hour, {', '.join(LABELS)} FROM events WHERE i >= ? AND tier IS NOT NULL AND version IS NOT NULL LIMIT 1"
    app, hour, *values = database.execute(chosen, [rng.randrange(EVENTS - 100)]).fetchone()
    selected = dict(rng.sample(list(zip(LABELS, values, strict=True)), rng.randint(2, 4)))
    group = selected.popitem()[0] if rng.random() < 0.5 else None
    start, end = hour - rng.choice([0, 3, 30, HOURS]), hour + rng.choice([1, 3, 30, HOURS])
    given = [("app_id", app), ("from", iso(start)), ("to", iso(end)), ("q", ",".join(map(str, QUANTILES)))]
    given += [("label", f"{name}:{value}") for name, value in selected.items()]
    given += [("group_by", group), ("limit", "1000")] if group else []
    path = f"/v1/{'top' if group else 'summary'}?{urllib.parse.urlencode(given)}"
    status, result = harness.get(rng.choice(cluster.urls) + path)
    if status != 200 and (result or {}).get("code") != "no_events":
        raise SystemExit(f"{path} failed with status {status}: {result}")
    found = {row["value"]: row for row in result.get("groups", [])}
    if total := result.get("total") if group else status == 200 and result:
        found[""] = total

    lacking = left_out(result, app, allowed)
    conditions = " AND ".join(f"{name} = ?" for name in selected)
    hours = "hour >= ? AND hour < ? AND hour NOT IN (SELECT unnest(?::INTEGER[]))"
    rows = f"SELECT * FROM events WHERE app_id = ? AND {hours} AND {conditions}"
    numbers = f"count(*), count_if(status = 500), quantile_cont(response_time_ms, {list(QUANTILES)})"
    query = f"WITH chosen AS ({rows}) SELECT '', {numbers} FROM chosen HAVING count(*) > 0"
    query += f" UNION ALL SELECT {group}, {numbers} FROM chosen WHERE {group} IS NOT NULL GROUP BY 1" if group else ""
    expected = {name: rest for name, *rest in database.execute(query, [app, start, end, list(lacking), *selected.values()]).fetchall()}
    counts = {name: [row["count"], row["error_count"]] for name, row in found.items()}
    if counts != {name: row[:2] for name, row in expected.items()}:
        raise SystemExit(f"{path} has {counts}, but DuckDB has {expected}")
    pairs = (pair for name, row in found.items() for pair in zip(row["quantiles"], expected[name][2], strict=True))
    errors = [abs(quantile["value_ms"] / true - 1) for quantile, true in pairs]
    if max(errors, default=0) > ERROR_MAX * (1 + 1e-9):
        raise SystemExit(f"a percentile of {path} is off by {max(errors):.3%}")
    return bool(lacking), errors


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="the binary of 0.8.0")
    parser.add_argument("--queries", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--base-port", type=int, default=26500)
    options = parser.parse_args()
    database = duckdb.connect()
    database.execute(GENERATE.format(seed=options.seed, first=FIRST_HOUR, hours=HOURS, events=EVENTS))
    allowed = may_be_left_out(database)

    new, harness.BINARY = harness.BINARY, options.old
    with Cluster(base_port=options.base_port, extra=harness.PATIENT) as cluster:
        send(cluster, database, "old", f"NOT is_late AND hour < {FIRST_HOUR + OLD_HOURS}")
        cluster.digests_agree(harness.GUARD_SECONDS)
        harness.BINARY = new
        for node in cluster.nodes:
            node.kill(signal.SIGTERM)
            node.start()
            cluster.wait_whole()
        cluster.wait_highest_level()
        send(cluster, database, "new", f"NOT is_late AND hour >= {FIRST_HOUR + OLD_HOURS}")
        send(cluster, database, "late", "is_late")
        for app, name, value in ERASED:
            run(cluster, "erase", app, "--label", f"{name}:{value}", "--yes")
            database.execute(f"UPDATE events SET {name} = '(other)' WHERE app_id = ? AND {name} = ?", [app, value])

        rng = random.Random(options.seed)
        checked = [check_query(cluster, database, rng, allowed) for _ in range(options.queries)]
        cluster.digests_agree(harness.GUARD_SECONDS)
    errors = [error for _, of_query in checked for error in of_query]
    with_events, partial = sum(bool(errors) for _, errors in checked), sum(lacks for lacks, _ in checked)
    say(f"{options.queries} combinations equal DuckDB's: {with_events} have events, and {partial} leave out hours. "
        f"The largest error of {len(errors)} percentiles is {max(errors):.3%}")
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
