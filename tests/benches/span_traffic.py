"""The spans of `span_metrics.py` and `pods.py`, and the exact results that they should give.

A request has a server span and two client spans, for a database and for another service. One request in a hundred fails.
"""

import collections
import dataclasses
import math
import random
import time

from otlp import head
from support.protobuf import KIND_SERVER, attributes, field, fixed64

INTERVAL_SECONDS = 5
KIND_CLIENT = 3
STATUS_ERROR = 2
REQUEST_SPANS = 3
# The spans of a warm-up are this old, so that Hourmark's queries can leave them out.
WARM_UP_AGE_NS = 600 * 10**9
NOUNS = ["orders", "users", "carts", "items", "payments", "invoices", "search", "sessions", "reviews", "offers"]
ROUTES = [f"/api/{noun}" for noun in NOUNS]
STATEMENT = "SELECT * FROM orders WHERE id = $1"


def server_fields(route: str, status: int) -> bytes:
    values = {
        "http.request.method": "GET",
        "http.route": route,
        "url.path": route,
        "url.scheme": "http",
        "user_agent.original": "shop/4.2",
        "http.response.status_code": status,
    }
    outcome = field(15, field(3, STATUS_ERROR)) if status >= 500 else b""
    return field(5, f"GET {route}") + field(6, KIND_SERVER) + attributes(9, values) + outcome


def client_fields(name: str, values: dict[str, int | str]) -> bytes:
    return field(5, name) + field(6, KIND_CLIENT) + attributes(9, values)


# All but the IDs and times is encoded in advance, so that the senders keep their pace on a slow machine.
SERVER_FIELDS = {(route, status): server_fields(route, status) for route in ROUTES for status in (200, 500)}
CLIENT_FIELDS = [
    client_fields("SELECT", {"db.system.name": "postgresql", "server.address": "db", "db.query.text": STATEMENT}),
    client_fields("GET", {"http.request.method": "GET", "server.address": "svc-0", "server.port": 8080, "http.response.status_code": 200}),
]


@dataclasses.dataclass(frozen=True)
class Summary:
    """What a system reports for one service."""

    requests: int
    failures: int
    p50_ms: float
    p99_ms: float


class Sender:
    """One instance of a service. Senders with the same numbers make the same spans, apart from their times."""

    def __init__(self, instance: int, service: int) -> None:
        self.service = f"svc-{service}"
        self.draw = random.Random(instance)
        # From 3 to 300 ms, so that no layout of buckets suits all services by chance.
        self.median_ns = 3e6 * 100 ** random.Random(f"service {service}").random()
        self.durations_ms: list[float] = []
        self.failures = 0
        names = {"service.name": self.service, "service.version": "1.4.0", "service.instance.id": f"pod-{instance}"}
        self.resource = field(1, attributes(1, names | {"cloud.region": f"eu-{instance % 2}", "deployment.environment.name": "prod"}))

    def export(self, spans: int) -> bytes:
        """Returns an encoded HTTP request with new spans, and records their requests."""
        encoded = []
        for number in range(math.ceil(spans / REQUEST_SPANS)):
            route = number % len(ROUTES)
            duration_ns, has_failed = self.draw_request(route)
            encoded += self.request(SERVER_FIELDS[ROUTES[route], 500 if has_failed else 200], duration_ns, time.time_ns())
            self.durations_ms.append(duration_ns / 1e6)
            self.failures += has_failed
        # A request's server span is its last, so this drops only client spans.
        return self.encode(encoded[-spans:])

    def draw_request(self, route: int) -> tuple[int, bool]:
        """Returns a duration in nanoseconds, and whether the request fails."""
        has_failed = self.draw.random() < 0.01
        tail = 5 if self.draw.random() < 0.03 else 1
        return int(self.median_ns * (0.5 + route / 8) * self.draw.lognormvariate(0, 0.5) * tail), has_failed

    def warm_up(self) -> bytes:
        """Returns an export with an old request of each route. None fails, because most routes of a pod never do."""
        now_ns = time.time_ns() - WARM_UP_AGE_NS
        return self.encode([span for route in ROUTES for span in self.request(SERVER_FIELDS[route, 200], int(self.median_ns), now_ns)])

    def request(self, fields: bytes, duration_ns: int, now_ns: int) -> list[bytes]:
        trace = field(1, self.draw.randbytes(16))
        server_id = self.draw.randbytes(8)
        end_ns = now_ns - int(self.draw.random() * INTERVAL_SECONDS * 1e9)
        call = field(4, server_id) + fixed64(7, end_ns - duration_ns // 3) + fixed64(8, end_ns)
        clients = [trace + field(2, self.draw.randbytes(8)) + call + client for client in CLIENT_FIELDS]
        return [*clients, trace + field(2, server_id) + fixed64(7, end_ns - duration_ns) + fixed64(8, end_ns) + fields]

    def encode(self, spans: list[bytes]) -> bytes:
        body = field(1, self.resource + field(2, b"".join(field(2, span) for span in spans)))
        return head(body) + body


def error_percent(estimate_ms: float, sorted_ms: list[float], quantile: float) -> float:
    """Returns the error of a quantile. Definitions differ in what they choose between two neighboring values, so all of that is exact."""
    position = quantile * (len(sorted_ms) - 1)
    exact_ms = min(max(estimate_ms, sorted_ms[math.floor(position)]), sorted_ms[math.ceil(position)])
    return abs(estimate_ms / exact_ms - 1) * 100


def accuracy(senders: list[Sender], summaries: dict[str, Summary]) -> dict[str, float]:
    """Returns the number of services with a wrong count, and the errors of the worst service's percentiles."""
    durations_ms: dict[str, list[float]] = collections.defaultdict(list)
    failures: collections.Counter[str] = collections.Counter()
    for sender in senders:
        durations_ms[sender.service] += sender.durations_ms
        failures[sender.service] += sender.failures
    if summaries.keys() != durations_ms.keys():
        raise SystemExit(f"these services are missing or unexpected: {sorted(summaries.keys() ^ durations_ms.keys())}")
    wrong = 0
    p50_errors, p99_errors = [], []
    for service, summary in summaries.items():
        sorted_ms = sorted(durations_ms[service])
        wrong += (summary.requests, summary.failures) != (len(sorted_ms), failures[service])
        p50_errors.append(error_percent(summary.p50_ms, sorted_ms, 0.5))
        p99_errors.append(error_percent(summary.p99_ms, sorted_ms, 0.99))
    return {"wrong_services": wrong, "p50_error_percent": max(p50_errors), "p99_error_percent": max(p99_errors)}
