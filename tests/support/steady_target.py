"""Generates the samples of a target with steady traffic and any metrics, for `prometheus_server.backfill`."""

import dataclasses
import math
from collections.abc import Mapping, Sequence

# Those of prometheus-fastapi-instrumentator.
FASTAPI_BOUNDS = [0.1, 0.5, 1.0]


@dataclasses.dataclass
class SteadyTarget:
    """The counters are 0 in the first scrape, and rise by the same amount in each further one up to `idle_from`. Times are Unix seconds.

    A series is given by its name and its own labels, such as `method="GET",code="200"`.
    """

    labels: str
    scrapes: Sequence[int]
    idle_from: float = math.inf
    has_start_time: bool = True
    lines: list[str] = dataclasses.field(default_factory=list)

    def __post_init__(self) -> None:
        self.add_gauge("up", "", 1)
        if self.has_start_time:
            self.add_gauge("process_start_time_seconds", "", self.scrapes[0] - 1)

    @property
    def busy_scrapes(self) -> int:
        """The number of scrapes that have new requests."""
        return sum(at < self.idle_from for at in self.scrapes[1:])

    def add_gauge(self, name: str, labels: str, value: float) -> None:
        self.add_series(name, labels, [value] * len(self.scrapes))

    def add_counter(self, name: str, labels: str, rise: float) -> None:
        busy_scrapes = self.busy_scrapes
        self.add_series(name, labels, [round(rise * min(number, busy_scrapes), 6) for number in range(len(self.scrapes))])

    def add_histogram(self, name: str, labels: str, durations: Sequence[float], bounds: Sequence[float]) -> None:
        """`durations` are those of the new requests in each scrape."""
        self.add_buckets(name, labels, durations, bounds)
        self.add_counter(f"{name}_sum", labels, sum(durations))

    def add_buckets(self, name: str, labels: str, durations: Sequence[float], bounds: Sequence[float]) -> None:
        """Adds a histogram without its sum."""
        for bound in *bounds, "+Inf":
            self.add_counter(f"{name}_bucket", f'{labels},le="{bound}"', sum(duration <= float(bound) for duration in durations))
        self.add_counter(f"{name}_count", labels, len(durations))

    def add_fastapi_route(self, route: str, seconds_by_status: Mapping[str, Sequence[float]]) -> None:
        """Adds the series that prometheus-fastapi-instrumentator has by default for a route such as `GET /items`."""
        labels = 'method="{}",handler="{}"'.format(*route.split())
        all_seconds = [one for seconds in seconds_by_status.values() for one in seconds]
        self.add_histogram("http_request_duration_seconds", labels, all_seconds, FASTAPI_BOUNDS)
        for status, seconds in seconds_by_status.items():
            self.add_counter("http_requests_total", f'{labels},status="{status}"', len(seconds))

    def add_series(self, name: str, labels: str, values: Sequence[float]) -> None:
        series = f"{name}{{{','.join(filter(None, [self.labels, labels]))}}}"
        self.lines += (f"{series} {value} {at}\n" for value, at in zip(values, self.scrapes, strict=True))
