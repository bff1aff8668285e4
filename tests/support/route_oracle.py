"""A load with routes, errors, minutes and late events, and an independent computation of what a cluster must return for it.

Response times are whole milliseconds, so sums are compared exactly.
"""

from __future__ import annotations

import collections
import concurrent.futures
import dataclasses
import http.client
import itertools
import json
import random
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator

PREFIX = "routed-"
APPS = [f"{PREFIX}{number}" for number in range(12)]
# Events without a route count only for their app.
ROUTES = [f"/api/{name}" for name in ("cart", "orders", "search", "users", "stock", "offers")] + [None]
MINUTE_MS = 60_000
HOUR_MS = 3_600_000
# Hours are sealed an hour after their end, so the oldest events are late.
AGE_MS_MAX = 4 * HOUR_MS
HANG_GUARD_SECONDS = 180
STEPS_MS = {"1m": MINUTE_MS, "hour": HOUR_MS}
# The steps and groupings that are compared.
VIEWS = list(itertools.product(STEPS_MS, ("route", "app")))

# An app, a route or None for the whole app, and the start of a step.
Key = tuple[str, str | None, str]


@dataclasses.dataclass(slots=True)
class Totals:
    count: int = 0
    error_count: int = 0
    sum_ms: int = 0


class Unavailable(Exception):
    """A request failed in a way that clients retry."""


def iso(time_ms: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time_ms // 1000))


def fetch(request: str | urllib.request.Request) -> bytes:
    """Returns a complete response. Raises Unavailable for 429, 5xx and broken connections."""
    try:
        with urllib.request.urlopen(request, timeout=40) as response:
            return response.read()
    except urllib.error.HTTPError as error:
        assert error.code == 429 or error.code >= 500, f"{error.url} returned {error.code}: {error.read()!r}"
        raise Unavailable(f"status {error.code}") from error
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(repr(error)) from error


class Load:
    """Sends events to all nodes inside a `with` block, and retries each request under its producer ID until it is acknowledged.

    Leaving the block waits for the requests in flight, so that the totals are exact. The load can be entered again.
    """

    def __init__(self, urls: list[str], seed: int, producers: int = 2, events_per_second: int = 2000) -> None:
        self.urls = urls
        self.draws = [random.Random(f"{seed}-{number}") for number in range(producers)]
        self.sequences = [0] * producers
        self.request_events = max(events_per_second // (10 * producers), 1)
        self.first_ms = (int(time.time() * 1000) - AGE_MS_MAX) // HOUR_MS * HOUR_MS
        self.events = 0
        self.retries = 0
        # Identifies the last request, which has events of all apps.
        self.token = ""
        # By app, route and the start of the minute in milliseconds.
        self.minutes: dict[tuple[str, str | None, int], Totals] = collections.defaultdict(Totals)
        self.lock = threading.Lock()
        self.stopped = threading.Event()
        # Set if the `with` block has raised an exception. The cluster may then be gone, so retries end.
        self.has_failed = False

    def __enter__(self) -> Load:
        self.stopped.clear()
        self.pool = concurrent.futures.ThreadPoolExecutor(len(self.draws))
        self.producers = [self.pool.submit(self.produce, number) for number in range(len(self.draws))]
        return self

    def __exit__(self, failure: type | None, *_: object) -> None:
        self.has_failed = failure is not None
        self.stopped.set()
        self.pool.shutdown()
        if failure is None:
            for producer in self.producers:
                producer.result()
            self.token = self.send(itertools.cycle(self.urls), 0, [draw_event(self.draws[0]) | {"app_id": app} for app in APPS])

    def produce(self, number: int) -> None:
        hosts = itertools.islice(itertools.cycle(self.urls), number, None)
        while not self.stopped.wait(0.1):
            self.send(hosts, number, [draw_event(self.draws[number]) for _ in range(self.request_events)])

    def send(self, hosts: Iterator[str], number: int, events: list[dict]) -> str:
        """Sends the next request of a producer and adds its events to the totals. Returns its read token."""
        token = self.deliver(hosts, number, events)
        self.sequences[number] += 1
        with self.lock:
            self.events += len(events)
            for event in events:
                totals = self.minutes[event["app_id"], event.get("route"), event["timestamp"] // MINUTE_MS * MINUTE_MS]
                totals.count += 1
                totals.error_count += event["status"] >= 500
                totals.sum_ms += event["response_time_ms"]
        return token

    def deliver(self, hosts: Iterator[str], number: int, events: list[dict]) -> str:
        body = "\n".join(map(json.dumps, events)).encode()
        identity = {"Hourmark-Producer": f"{PREFIX}{number}", "Hourmark-Sequence": str(self.sequences[number])}
        headers = {"Content-Type": "application/x-ndjson", **identity}
        deadline = time.monotonic() + HANG_GUARD_SECONDS
        while True:
            try:
                receipt = json.loads(fetch(urllib.request.Request(next(hosts) + "/v1/events", body, headers)))
                assert receipt["accepted"] + receipt["duplicate"] == len(events), receipt
                return receipt["token"]
            except Unavailable:
                if time.monotonic() > deadline or self.has_failed:
                    raise
                with self.lock:
                    self.retries += 1
                time.sleep(0.05)

    def expected(self, step: str, grouping: str) -> dict[Key, Totals]:
        rows: dict[Key, Totals] = collections.defaultdict(Totals)
        for (app, route, minute_ms), totals in self.minutes.items():
            if route or grouping == "app":
                row = rows[app, route if grouping == "route" else None, iso(minute_ms // STEPS_MS[step] * STEPS_MS[step])]
                row.count += totals.count
                row.error_count += totals.error_count
                row.sum_ms += totals.sum_ms
        return dict(rows)

    def exported(self, url: str, step: str, grouping: str, consistency: str) -> dict[Key, Totals]:
        span = f"from={iso(self.first_ms)}&to={iso((int(time.time() * 1000) // HOUR_MS + 1) * HOUR_MS)}"
        path = f"/v1/export?prefix={PREFIX}&{span}&step={step}&format=ndjson&q=0.5&consistency={consistency}"
        if grouping == "route":
            path += "&group_by=route"
        # Without the token, a replica that is catching up may correctly return older numbers.
        if consistency == "local":
            path += f"&after={self.token}"
        rows = [json.loads(line) for line in fetch(url + path).splitlines()]
        found = {(row["app_id"], row.get("route"), row["from"]): Totals(row["count"], row["error_count"], row["sum_ms"]) for row in rows}
        assert len(found) == len(rows), f"{url}{path} repeats rows"
        return found

    def difference(self, url: str, step: str, grouping: str, consistency: str) -> str | None:
        """Describes the rows of a node's export that differ from the acknowledged events, if any do. Raises Unavailable."""
        expected = self.expected(step, grouping)
        found = self.exported(url, step, grouping, consistency)
        assert expected, "the load has sent nothing"
        wrong = sorted((key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)), key=str)
        examples = "".join(f"\n  {key}: expected {expected.get(key)}, found {found.get(key)}" for key in wrong[:5])
        return f"{url}, {consistency}, by {grouping} and {step}: {len(wrong)} of {len(expected)} rows differ{examples}" if wrong else None

    def check(self, url: str, consistency: str = "linearizable") -> None:
        """Asserts every count, error count and sum of a node, and retries while the node is unavailable. The load must have stopped."""
        deadline = time.monotonic() + HANG_GUARD_SECONDS
        for step, grouping in VIEWS:
            while True:
                try:
                    difference = self.difference(url, step, grouping, consistency)
                    assert not difference, difference
                    break
                except Unavailable:
                    if time.monotonic() > deadline:
                        raise
                    time.sleep(0.2)


def draw_event(draw: random.Random) -> dict:
    """Two thirds of the events are current, so their minutes become sketches. The others are spread thinly over the last hours."""
    age_ms = draw.randrange(0, AGE_MS_MAX, 11 * MINUTE_MS) if draw.random() < 1 / 3 else 0
    event = {
        "app_id": draw.choice(APPS),
        "timestamp": int(time.time() * 1000) - age_ms,
        "response_time_ms": draw.randrange(1, 900),
        "status": draw.choices((200, 404, 500), (17, 1, 2))[0],
    }
    route = draw.choice(ROUTES)
    return event | {"route": route} if route else event
