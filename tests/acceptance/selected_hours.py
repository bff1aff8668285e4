#!/usr/bin/env python3
"""Checks `hours` and `days` on a real node: their results against DuckDB's, and their time against that of unfiltered queries.

    tests/acceptance/selected_hours.py [--only accuracy|speed] [--apps 500] [--base-port 26300]

Accuracy: one month of raw events, in which the clocks of two zones change. Counts must be equal, and percentiles within 1%.
Speed: a year of hourly history. The fastest of several runs of a filtered query must not exceed that of the same query without the filter.

Needs `pip install duckdb`.
"""
import argparse
import csv
import json
import random
import shutil
import subprocess
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import duckdb
from support.harness import BINARY, Cluster, say

# The clocks go forward on March 8 in St. John's, whose offset has half an hour, and on March 29 in Berlin.
MONTH = (datetime(2026, 3, 2, tzinfo=UTC), datetime(2026, 4, 2, tzinfo=UTC))
ZONES = ("Europe/Berlin", "America/St_Johns", "Asia/Kolkata")
# The parameters, and the same in SQL for the local time `t`.
SELECTIONS = (
    ({"hours": "9-17", "days": "mon-fri"}, "hour(t) BETWEEN 9 AND 16 AND isodow(t) <= 5"),
    ({"hours": "22-6"}, "hour(t) >= 22 OR hour(t) < 6"),
    ({"hours": "1-3,12", "days": "sat,sun"}, "hour(t) IN (1, 2, 12) AND isodow(t) >= 6"),
    ({"days": "sun"}, "isodow(t) = 7"),
)
QUANTILES = (0.5, 0.95, 0.99)
ERROR_MAX = 0.01
EVENTS = 200_000
APPS = ("checkout", "search")
ROUTES = ("/cart", "/pay")
YEAR = (datetime(2025, 1, 1, tzinfo=UTC), datetime(2026, 1, 1, tzinfo=UTC))
BUSINESS_HOURS = {"hours": "9-17", "days": "mon-fri"}
RUNS = 5
TIMEOUT_SECONDS = 120


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=("accuracy", "speed"))
    parser.add_argument("--apps", type=int, default=500)
    parser.add_argument("--base-port", type=int, default=26300)
    options = parser.parse_args()
    for name in [options.only] if options.only else ("accuracy", "speed"):
        with Cluster(1, options.base_port) as cluster:
            cluster.wait_highest_level()
            if name == "accuracy":
                check_accuracy(cluster)
            else:
                load_year(cluster, options.apps)
                check_speed(cluster)
        shutil.rmtree(cluster.directory)


def check_accuracy(cluster: Cluster) -> None:
    # Minutes expire, so only 15-minute windows keep half hours of the past exact.
    run(cluster, "settings", "--yes", "--window", "15m")
    path = Path(cluster.directory, "month.csv")
    write_csv(path, month())
    run(cluster, "send", str(path))
    database = duckdb.connect()
    database.execute("CREATE TABLE events AS FROM read_csv(?)", [str(path)])
    errors = []
    for zone in ZONES:
        for selection, condition in SELECTIONS:
            given = between(MONTH) | selection | {"tz": zone, "q": ",".join(map(str, QUANTILES))}
            local = f"(SELECT *, timezone('{zone}', to_timestamp(timestamp / 1000)) AS t FROM events)"

            def expected(keys: str, local: str = local, condition: str = condition) -> dict:
                query = f"SELECT {keys}, list(response_time_ms ORDER BY response_time_ms) FROM {local} WHERE {condition} GROUP BY ALL"
                return {row[:-1]: row[-1] for row in database.execute(query).fetchall()}

            summaries = {(app,): result(cluster, "summary", given | {"app_id": app}) for app in APPS}
            errors += compare(summaries, expected("app_id"), given)
            errors += compare({(app["app_id"],): app for app in result(cluster, "top", given)["apps"]}, expected("app_id"), given)
            days = expected("app_id, strftime(t, '%Y-%m-%d')")
            export = map(json.loads, fetch(cluster, "export", given | {"step": "day", "format": "ndjson"}).splitlines())
            errors += compare({(row["app_id"], row["day"]): row for row in export}, days, given)
            points = result(cluster, "series", given | {"step": "day"})["points"]
            of_all = sorted(expected("strftime(t, '%Y-%m-%d')").items())
            errors += compare(dict(enumerate(points)), {place: values for place, (_, values) in enumerate(of_all)}, given)

            # Routes have no 15-minute windows, so half hours must be reported as rounded.
            routes = result(cluster, "top", given | {"group_by": "route"})
            if zone == "Europe/Berlin":
                errors += compare({(row["app_id"], row["route"]): row for row in routes["routes"]}, expected("app_id, route"), given)
            elif "rounding" not in routes["selected"]:
                raise SystemExit(f"the routes of {given} are not marked as rounded")
    say(f"{len(errors) // len(QUANTILES)} counts equal DuckDB's, and the largest error of a percentile is {max(errors):.3%}")


def compare(found: dict, expected: dict, given: dict) -> list[float]:
    """Returns the relative errors of the percentiles. `expected` has the sorted response times of each row."""
    if {key: row["count"] for key, row in found.items()} != {key: len(values) for key, values in expected.items()}:
        raise SystemExit(f"the counts of {given} differ from DuckDB's")
    errors = []
    for key, values in expected.items():
        for quantile in found[key]["quantiles"]:
            # DuckDB's `quantile_cont`.
            rank = quantile["q"] * (len(values) - 1)
            low, high = values[int(rank)], values[min(int(rank) + 1, len(values) - 1)]
            errors.append(abs(quantile["value_ms"] / (low + (high - low) * (rank % 1)) - 1))
            if errors[-1] > ERROR_MAX * (1 + 1e-9):
                raise SystemExit(f"{quantile} of {key} in {given} is off by {errors[-1]:.3%}")
    return errors


def load_year(cluster: Cluster, apps: int) -> None:
    path = Path(cluster.directory, "year.csv")
    write_csv(path, year(apps))
    run(cluster, "send", str(path))
    cluster.digests_agree(seconds=1800)


def check_speed(cluster: Cluster) -> None:
    slower = []
    for name, own in (("top", {}), ("series", {"step": "week"}), ("export", {}), ("summary", {"app_id": "app-1"})):
        given = between(YEAR) | own | {"tz": "Europe/Berlin"}
        times = [(seconds(cluster, name, given), seconds(cluster, name, given | BUSINESS_HOURS)) for _ in range(RUNS)]
        whole, filtered = map(min, zip(*times, strict=True))
        say(f"{name}: {whole * 1000:.0f} ms without the filter, {filtered * 1000:.0f} ms with it")
        slower += [name] * (filtered > whole)
    if slower:
        raise SystemExit(f"the filter slows down {slower}")


def month() -> Iterator[tuple]:
    """Response times depend on the hour, so a wrong hour shows in the percentiles too."""
    generator = random.Random(1)
    start, end = (int(end.timestamp() * 1000) for end in MONTH)
    for at in sorted(generator.randrange(start, end) for _ in range(EVENTS)):
        ms = generator.lognormvariate(3 + at // 3_600_000 % 24 / 10, 0.7)
        yield generator.choice(APPS), at, round(ms, 3), generator.choice(ROUTES)


def year(apps: int) -> Iterator[tuple]:
    generator = random.Random(2)
    for hour in range((YEAR[1] - YEAR[0]) // timedelta(hours=1)):
        at = int(YEAR[0].timestamp() * 1000) + hour * 3_600_000
        for app in range(apps):
            yield f"app-{app}", at, round(generator.lognormvariate(3, 0.7), 2), ""


def write_csv(path: Path, events: Iterator[tuple]) -> None:
    with path.open("w", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(("app_id", "timestamp", "response_time_ms", "route"))
        writer.writerows(events)


def between(ends: tuple[datetime, datetime]) -> dict:
    return {name: end.strftime("%Y-%m-%dT%H:%M:%SZ") for name, end in zip(("from", "to"), ends, strict=True)}


def fetch(cluster: Cluster, name: str, given: dict) -> str:
    with urllib.request.urlopen(f"{cluster.urls[0]}/v1/{name}?{urllib.parse.urlencode(given)}", timeout=TIMEOUT_SECONDS) as response:
        return response.read().decode()


def result(cluster: Cluster, name: str, given: dict) -> dict:
    return json.loads(fetch(cluster, name, given))


def seconds(cluster: Cluster, name: str, given: dict) -> float:
    start = time.perf_counter()
    fetch(cluster, name, given)
    return time.perf_counter() - start


def run(cluster: Cluster, *arguments: str) -> None:
    subprocess.run([BINARY, *arguments, "--server", cluster.urls[0]], check=True, stdout=subprocess.DEVNULL)


if __name__ == "__main__":
    main()
