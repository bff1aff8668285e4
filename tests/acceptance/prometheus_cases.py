"""What happens to scraped services in prometheus_source.py. In each case, Prometheus still has what is needed to count every request.

A case has its own service and app. Its `disturb` runs once in each round, and returns when Prometheus has stored the effect.
"""

import collections
import itertools
from collections.abc import Mapping, Sequence

from prometheus_fleet import FLASK, GO, GO_NATIVE, NODE, Fleet, Service
from support import histogram_shop
from support.histogram_shop import GUARD_SECONDS, Request
from support.waiting import wait_until

GOOD, FAILED = Request("GET", "/items/apple", 200, 3), Request("POST", "/orders", 500, 30)


def burst(count: int) -> list[Request]:
    """Returns quick requests, of which the first and then every hundredth fails."""
    return [FAILED if number % 100 == 0 else GOOD for number in range(count)]


class Case:
    """A service with steady traffic, to which nothing happens."""

    name: str
    command: Sequence[object] = GO
    # The name of the case is a prefix of its apps, because jobs name them.
    has_several_apps = False
    # The service gets a request every second, apart from the seconds of a restart.
    is_steady = True

    def __init__(self, fleet: Fleet, name: str | None = None, settings: Mapping[str, object] | None = None) -> None:
        self.name = name or self.name
        self.service = Service(fleet, self.name, self.command, settings)
        self.traffic = itertools.cycle([GOOD, GOOD._replace(sleep_ms=12), Request("POST", "/orders", 201, 30)])
        # The requests of the generated history.
        self.history: collections.Counter[str] = collections.Counter()
        self.prepare()

    @property
    def selection(self) -> str:
        return f"{'prefix' if self.has_several_apps else 'app_id'}={self.name}"

    def statuses(self) -> collections.Counter[str]:
        return self.history + self.service.statuses()

    def start(self) -> None:
        self.service.start()
        self.service.serve(burst(10))
        self.service.publish()

    def prepare(self) -> None:
        """Sets the targets and the gate before the start."""

    def disturb(self, round_number: int) -> None:
        self.service.wait_scraped()


class Restart(Case):
    name, command = "restart", NODE

    def disturb(self, round_number: int) -> None:
        self.service.wait_scraped()
        with self.service.exclusive:
            # Without a start time, only a fall to half shows a restart.
            self.service.serve(burst(120))
            self.service.stop()
            self.service.start()
            self.service.serve(burst(7))
        self.service.wait_scraped()


class RestartWithoutStartTime(Restart):
    # The scrape configuration drops the start time of apps with this suffix.
    name, command = "restart-no-start-time", FLASK


class NewInstance(Case):
    name = "new-instance"

    def disturb(self, round_number: int) -> None:
        with self.service.exclusive:
            self.service.stop()
            self.service.port = next(self.service.fleet.ports)
            self.service.start()
            self.service.serve(burst(400))
            self.service.publish()
        self.service.wait_scraped()


class FirstErrors(Case):
    name, command = "first-errors", NODE
    ROUTES = [f"/reports/{first}{second}" for first in "abc" for second in "abcdefghij"]

    def start(self) -> None:
        super().start()
        self.service.serve(Request("GET", route, 200, 3) for route in self.ROUTES)

    def disturb(self, round_number: int) -> None:
        self.service.wait_scraped()
        # The last round has more requests in new series than a source counts without proof.
        self.service.serve(Request("GET", route, 500, 3) for route in self.ROUTES[round_number::3] for _ in range(1 + 7 * round_number))
        self.service.wait_scraped()


class HiddenReset(Case):
    """No bucket falls, because the new process has tripled all counts before its first scrape."""

    name, is_steady = "hidden-reset", False

    def prepare(self) -> None:
        self.gate = self.service.add_gate()

    def disturb(self, round_number: int) -> None:
        self.service.stop()
        self.gate.is_open = False
        self.service.start()
        self.service.serve(burst(10) * 3 ** (round_number + 1))
        self.gate.is_open = True
        self.service.wait_scraped()


class MissedScrapes(Case):
    name, command = "missed-scrapes", FLASK

    def prepare(self) -> None:
        self.gate = self.service.add_gate()

    def disturb(self, round_number: int) -> None:
        self.service.wait_scraped()
        # Each of the two servers misses two scrapes.
        enough = self.gate.failed_scrapes + 4
        self.gate.is_open = False
        self.service.serve(burst(50))
        wait_until("failed scrapes", lambda: self.gate.failed_scrapes >= enough, seconds=GUARD_SECONDS)
        self.gate.is_open = True
        self.service.wait_scraped()


class LateScrapes(Case):
    """Prometheus gives a scrape the time of its start, and stores it seven seconds later."""

    name, command = "late-scrapes", FLASK

    def prepare(self) -> None:
        self.service.add_gate().delay_seconds = 7

    def disturb(self, round_number: int) -> None:
        self.service.serve(burst(50))
        self.service.wait_scraped()


class AddedLabel(Case):
    name, command = "added-label", FLASK

    def disturb(self, round_number: int) -> None:
        self.service.serve(burst(120))
        self.service.wait_scraped()
        self.service.targets = [self.relabeled(round_number)]
        self.service.publish()
        self.service.wait_scraped()

    def relabeled(self, round_number: int) -> dict[str, str]:
        # The new labels sort before the old ones in one round, and after them in the others.
        return self.service.targets[0] | {["zone", "cell", "tier"][round_number]: "one"}


class RenamedJob(AddedLabel):
    name, command, has_several_apps = "renamed-", GO, True

    def prepare(self) -> None:
        self.service.targets = [{"job": "renamed-b"}]

    def relabeled(self, round_number: int) -> dict[str, str]:
        return {"job": f"renamed-{'cad'[round_number]}"}


class MissingSamples(Case):
    name = "missing-samples"
    DROPPED = [r'_bucket.*/items.*le="\+Inf"|_sum.*/orders', r'route="/items', r'_bucket.*le="0\.0(05|25)"']

    def prepare(self) -> None:
        self.gate = self.service.add_gate()

    def disturb(self, round_number: int) -> None:
        self.service.serve(burst(120))
        self.service.wait_scraped()
        before = self.gate.dropped_lines
        self.gate.dropped = self.DROPPED[round_number]
        self.service.serve(burst(20))
        self.service.wait_scraped()
        self.gate.dropped = None
        assert self.gate.dropped_lines > before, self.DROPPED[round_number]
        self.service.wait_scraped()


class TwoJobs(Restart):
    name, command = "two-jobs", GO

    def prepare(self) -> None:
        self.service.targets = [{"app": self.name, "job": job} for job in ("pods", "services")]


class TwoJobsThatNameApps(Case):
    name, has_several_apps = "twin-", True

    def prepare(self) -> None:
        self.service.targets = [{"job": "twin-a"}, {"job": "twin-b"}]


class Replicas(Case):
    """The replica that sorts first stops, returns, and stops again."""

    name, command = "replicas", FLASK

    def prepare(self) -> None:
        self.set_replicas("ab")

    def disturb(self, round_number: int) -> None:
        self.service.serve(burst(120))
        self.service.wait_scraped()
        self.set_replicas("ab" if round_number % 2 else "b")
        self.service.publish()
        self.service.serve(burst(20))
        self.service.wait_scraped()

    def set_replicas(self, replicas: str) -> None:
        self.service.targets = [{"app": self.name, "prometheus_replica": replica} for replica in replicas]


class NativeHistogram(Restart):
    name, command = "native", GO_NATIVE

    def prepare(self) -> None:
        self.traffic = itertools.cycle(request._replace(status=200) for request in histogram_shop.draw_requests(1000, "native"))


CASES = [
    Restart,
    RestartWithoutStartTime,
    NewInstance,
    FirstErrors,
    HiddenReset,
    MissedScrapes,
    LateScrapes,
    AddedLabel,
    RenamedJob,
    MissingSamples,
    TwoJobs,
    TwoJobsThatNameApps,
    Replicas,
    NativeHistogram,
]
