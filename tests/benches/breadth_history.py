"""The eight days of requests that the parts `cluster` and `report` of `breadth.py` use. DuckDB generates them."""

import pathlib

from breadth_nodes import NDJSON, Nodes, Request
from support import side_by_side

HOUR_SECONDS = 3600
DAY_SECONDS = 86_400
APP_EVENTS = 5000
# The rows about a small app need `app-15`.
APPS_MIN = 20
CALLS_BODY_BYTES = 2 << 20

# `u` is a uniform random number for each event `i` and purpose `k`. An app has `size` deploys, and twice as many routes.
REQUESTS = """
    CREATE MACRO u(i, k) AS (hash(i, k, {seed}) % 1000003 + 1) / 1000004;
    CREATE VIEW requests AS
    SELECT *, 'app-' || app AS app_id, floor(t / ({span} / size) + u(app, 9))::int AS deploy,
        '/api/' || translate(hex(hash(floor(pow(u(i, 4), 2) * size * 2), {seed}) % 16777216), '0123456789ABCDEF', 'abcdefghiklmnopr')
            AS path,
        round(exp(3 + u(app, 5) * 2 + sqrt(-2 * ln(u(i, 6))) * cos(6.283 * u(i, 7)) * 0.7), 3) AS ms,
        if(u(i, 8) < 0.02, 503, 200) AS status
    FROM (SELECT *, if(app = 0, {apps}, 8) AS size
          FROM (SELECT i, if(u(i, 1) < 0.3, 0, floor(pow(u(i, 2), 2) * {apps}))::int AS app,
                    {now} - if(i < {events} * 0.75, {span} * (1 - i / {events} / 0.75), {recent} * (1 - i / {events}) * 4) AS t
                FROM range({events}) r(i)))
"""
EVENTS = """
    SELECT app_id, (t * 1000)::bigint AS timestamp, ms AS response_time_ms, 'GET' AS method, path AS route, status,
        md5(i::text) AS trace_id,
        {'version': 'v' || deploy, 'instance': app_id || '-' || deploy || '-' || i % 6, 'region': 'eu-' || i % 2} AS labels,
        if(status = 503, 'timeout for order ' || i, '') AS error_message
    FROM requests
"""
CALLS = """
    SELECT app_id, (t * 1000)::bigint AS timestamp, ms / 3 AS response_time_ms, 'GET' AS method, path AS route, status,
        'app-' || (app + 1 + i % 3) AS target, 'GET' AS operation
    FROM requests WHERE i % 5 = 0
"""


class History:
    """Requests that end at `now`, in Unix seconds. A quarter is in the last three hours, and a third is of `app-0`."""

    def __init__(self, seed: int, events: int, now: int) -> None:
        self.database = side_by_side.module("duckdb", "pip install duckdb").connect()
        sizes = {"events": events, "apps": max(events // APP_EVENTS, APPS_MIN), "span": 8 * DAY_SECONDS, "recent": 3 * HOUR_SECONDS}
        self.database.execute("SET enable_progress_bar = false;" + REQUESTS.format(seed=seed, now=now, **sizes))

    def write(self, select: str, path: pathlib.Path, options: str) -> None:
        self.database.execute(f"COPY ({select}) TO '{path}' ({options})")

    def last_versions(self) -> list[str]:
        """Returns the latest version of `app-0`, and the one before it."""
        deploys = self.database.execute("SELECT DISTINCT deploy FROM requests WHERE app = 0 ORDER BY 1 DESC LIMIT 2").fetchall()
        return [f"v{deploy}" for (deploy,) in deploys]

    def load(self, nodes: Nodes) -> None:
        """Sends the requests, and a call for every fifth one."""
        path = pathlib.Path(nodes.directory, "events.ndjson")
        nodes.run("settings", "--event-retention", "1d")
        nodes.run("slo", "set", "--prefix", "app-", "--objective", "99.9", "--below", "300")
        self.write(EVENTS, path, "FORMAT json")
        nodes.run("send", path)
        self.write(CALLS, path, "FORMAT json")
        with path.open("rb") as calls:
            while lines := calls.readlines(CALLS_BODY_BYTES):
                nodes.call(Request("/v1/calls", b"".join(lines), NDJSON))
        path.unlink()
