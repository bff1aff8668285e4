#!/usr/bin/env python3
"""Compares the labels in three real nodes with an independent computation.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/labels.py [--only kills|runaway|deploys] [--seed N]

kills:   Nodes get SIGKILL while clients send and retry. Counts, errors and sums by label, and by route and version, must be exact on the
         leaders, on each replica, and in a new cluster that has restored a backup.
runaway: One label has a million distinct values. Its app, the routes, the other labels and another app must stay exact, and memory bounded.
deploys: A day has a deploy every ten minutes, each with 50 new pods. Queries must always show the current pods, and find the deploys.

A failed run keeps the data and logs. The seed repeats the choices, but not the timing.
"""

import argparse
import collections
import contextlib
import itertools
import json
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator

from backup_restore import hourmark
from segment_kills import assert_running, wait_ready
from support import harness, route_oracle
from support.harness import say
from support.route_oracle import APPS, HOUR_MS, MINUTE_MS, PREFIX, ROUTES, STEPS_MS, Totals, draw_event, iso
from support.waiting import wait_until

LABELS = {"version": ["1.5", "1.5.1"], "instance": ["pod-1", "pod-10", "10.0.0.1:80"], "tenant": ['Müller, "A&B"', "x"]}
# What an event is counted by, besides its app and minute.
DIMENSIONS = ["route", *LABELS]
# Each is what a query groups by, and the dimension and value that it selects.
VIEWS = [(name, None, None) for name in LABELS] + [("route", "version", version) for version in LABELS["version"]]
VIEWS += [("version", "route", ROUTES[0])]
KILLS = 6
RUNAWAY_REQUESTS = 100
RUNAWAY_REQUEST_EVENTS = 10_000
LABEL_VALUES_MAX = 1000
# How much a node may grow after the first fifth of the values. That is 170 bytes for each further value.
GROWTH_MIB_MAX = 128
DEPLOYS = 144
DEPLOY_MINUTES = 10
PODS = 50


class Load(route_oracle.Load):
    """Also counts the events by their labels, and gives random labels to events that have no such field."""

    def __init__(self, urls: list[str], seed: int) -> None:
        super().__init__(urls, seed)
        self.hosts = itertools.cycle(urls)
        # By app, the start of the minute in milliseconds, and the value of each dimension.
        self.cells: dict[tuple, Totals] = collections.defaultdict(Totals)

    def send(self, hosts: Iterator[str], number: int, events: list[dict]) -> str:
        for event in events:
            if "labels" not in event and (labels := draw_labels(self.draws[number])):
                event["labels"] = labels
        token = super().send(hosts, number, events)
        with self.lock:
            for event in events:
                minute_ms = event["timestamp"] // MINUTE_MS * MINUTE_MS
                cell = self.cells[event["app_id"], minute_ms, event.get("route"), *map(event.get("labels", {}).get, LABELS)]
                add(cell, Totals(1, event["status"] >= 500, event["response_time_ms"]))
        return token

    def span(self) -> str:
        return f"from={iso(self.first_ms)}&to={iso((int(time.time() * 1000) // HOUR_MS + 1) * HOUR_MS)}"

    def groups(self, step: str, group_by: str, selected: str | None, value: str | None) -> dict[route_oracle.Key, Totals]:
        """Returns the expected totals by app, group and step. The group None has the events without a value."""
        rows: dict[tuple, Totals] = collections.defaultdict(Totals)
        for (app, minute_ms, *values), totals in self.cells.items():
            if selected is None or values[DIMENSIONS.index(selected)] == value:
                add(rows[app, values[DIMENSIONS.index(group_by)], minute_ms - minute_ms % STEPS_MS[step]], totals)
        return {(app, group, iso(start_ms)): totals for (app, group, start_ms), totals in rows.items()}

    def export(self, url: str, step: str, parameters: str) -> dict[route_oracle.Key, Totals]:
        rows = query(f"{url}/v1/export?prefix={PREFIX}&{self.span()}&step={step}&format=ndjson&q=0.5&{parameters}")
        found = {(row["app_id"], row.get("value") or row["route"], row["from"]): totals_of(row) for row in rows}
        assert len(found) == len(rows), f"the export with {parameters} repeats rows"
        return found

    def check(self, url: str, consistency: str = "linearizable") -> None:
        super().check(url, consistency)
        for group_by, selected, value in VIEWS:
            parameters = f"group_by={group_by}&consistency={consistency}"
            if selected:
                parameters += f"&route={value}" if selected == "route" else f"&label={selected}:{value}"
            if consistency == "local":
                parameters += f"&after={self.token}"
            expected = {step: self.groups(step, group_by, selected, value) for step in STEPS_MS}
            for step, rows in expected.items():
                named = {key: totals for key, totals in rows.items() if key[1]}
                assert_equal(f"{url}, export by {step} with {parameters}", self.export(url, step, parameters), named)
            check_ranking(f"{url}/v1/top?app_id={APPS[0]}&{self.span()}&{parameters}", expected["hour"])


def draw_labels(draw: random.Random) -> dict[str, str]:
    return {name: draw.choice(values) for name, values in LABELS.items() if draw.random() < 0.7}


def add(totals: Totals, more: Totals) -> None:
    totals.count += more.count
    totals.error_count += more.error_count
    totals.sum_ms += more.sum_ms


def totals_of(row: dict) -> Totals:
    return Totals(row["count"], row["error_count"], row["sum_ms"])


def query(url: str) -> list[dict]:
    """Returns the lines of a response, and retries while the node is unavailable."""

    def attempt() -> list[bytes]:
        try:
            return [route_oracle.fetch(url)]
        except route_oracle.Unavailable:
            return []

    return [json.loads(line) for line in wait_until(url, attempt)[0].splitlines()]


def assert_equal(what: str, found: dict, expected: dict) -> None:
    assert expected, f"{what}: no such events were sent"
    wrong = sorted((key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)), key=str)
    examples = "".join(f"\n  {key}: expected {expected.get(key)}, found {found.get(key)}" for key in wrong[:5])
    assert not wrong, f"{what}: {len(wrong)} of {len(expected)} rows differ{examples}"


def check_ranking(url: str, hours: dict[route_oracle.Key, Totals]) -> None:
    """Checks the groups of the first app, its events without a group, and its total."""
    expected: dict[str | None, Totals] = collections.defaultdict(Totals)
    total = Totals()
    for (app, group, _), totals in hours.items():
        if app == APPS[0]:
            add(expected[group], totals)
            add(total, totals)
    [ranking] = query(url)
    rows, name, rest = ("routes", "route", "count_without_route") if "group_by=route" in url else ("groups", "value", "count_without_label")
    ungrouped = expected.pop(None, Totals()).count
    assert_equal(url, {row[name]: totals_of(row) for row in ranking[rows]}, expected)
    assert (ranking[rest], totals_of(ranking["total"]), ranking["overflowed"]) == (ungrouped, total, False), (url, total, ranking)


@contextlib.contextmanager
def new_cluster(directory: pathlib.Path, base_port: int, partitions: int = 3) -> Iterator[harness.Cluster]:
    directory.mkdir()
    # With the default interval, a test would end before labels reach a segment file.
    cluster = harness.Cluster(3, base_port, str(directory), ["--partitions", str(partitions), "--write-out-interval", "2s"])
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        cluster.__enter__().wait_level(harness.LEVEL_LABELS)
        yield cluster
        cluster.digests_agree()
        assert_running(cluster)


def peak_memory_mib(cluster: harness.Cluster) -> int:
    statuses = (pathlib.Path(f"/proc/{node.process.pid}/status").read_text() for node in cluster.nodes)
    return max(int(status.split("VmHWM:")[1].split()[0]) for status in statuses) >> 10


def test_kills(directory: pathlib.Path, base_port: int, seed: int) -> None:
    draw = random.Random(seed)
    with new_cluster(directory / "original", base_port) as cluster:
        with Load(cluster.urls, seed) as load:
            for number in range(KILLS):
                time.sleep(draw.uniform(0.5, 2.5))
                assert_running(cluster)
                victims = cluster.nodes if number == KILLS // 2 else [draw.choice(cluster.nodes)]
                for node in victims:
                    node.kill()
                time.sleep(draw.uniform(0.2, 1))
                for node in victims:
                    node.start()
                wait_ready(cluster)
        assert load.retries, "no request was retried"
        load.check(cluster.urls[0])
        for url in cluster.urls:
            load.check(url, "local")
        hourmark("backup", directory / "backup", "--server", cluster.urls[0])
    say(f"ok: the labels of {load.events} events are exact after {KILLS} kills and {load.retries} retries")
    with new_cluster(directory / "restored", base_port + 30, partitions=5) as restored:
        hourmark("restore", directory / "backup", "--server", restored.urls[0])
        load.check(restored.urls[1])
    say("ok: they are also exact after a backup and a restore")


def test_runaway(directory: pathlib.Path, base_port: int, seed: int) -> None:
    draw = random.Random(seed)
    numbers = itertools.count()

    def event(app: str, request_id: str) -> dict:
        return draw_event(draw) | {"app_id": app, "labels": draw_labels(draw) | {"request_id": request_id}}

    with new_cluster(directory / "cluster", base_port) as cluster:
        load = Load(cluster.urls, seed)
        peaks_mib = [peak_memory_mib(cluster)]
        for request in range(1, RUNAWAY_REQUESTS + 1):
            events = [event(APPS[0], f"{next(numbers):016x}") for _ in range(RUNAWAY_REQUEST_EVENTS)]
            # Some of the other apps share its partition. Their new values of the same label must still get places.
            load.send(load.hosts, 0, events + [event(app, str(request)) for app in APPS[1:]])
            if request % (RUNAWAY_REQUESTS // 5) == 0:
                cluster.digests_agree()
                peaks_mib.append(peak_memory_mib(cluster))
        say(f"peak memory of a node, at the start and after each fifth of {next(numbers):,} values: {peaks_mib} MiB")
        load.check(cluster.urls[0])
        hours: dict[route_oracle.Key, Totals] = collections.defaultdict(Totals)
        places: collections.Counter[tuple[str, str]] = collections.Counter()
        for (app, value, hour), totals in load.export(cluster.urls[0], "hour", "group_by=request_id").items():
            assert (app == APPS[0]) if value == "(other)" else (totals.count == 1), (app, value, hour, totals)
            add(hours[app, None, hour], totals)
            places[app, hour] += value != "(other)"
        assert_equal("the sum of all values and (other)", hours, load.expected("hour", "app"))
        assert max(places.values()) <= LABEL_VALUES_MAX, places
        assert cluster.result(f"/v1/top?app_id={APPS[0]}&{load.span()}&group_by=request_id")["overflowed"]
        assert peaks_mib[-1] - peaks_mib[1] <= GROWTH_MIB_MAX, f"memory grew by more than {GROWTH_MIB_MAX} MiB"
    say("ok: the runaway label adds up to its app, and everything else is exact")


def deploy_events(draw: random.Random, deploy: int, start_ms: int) -> Iterator[dict]:
    """Yields an event of each pod in each minute. In the first minute, only a fifth of the pods have been replaced."""
    for minute, pod in itertools.product(range(DEPLOY_MINUTES), range(PODS)):
        release = max(deploy - 1, 0) if minute == 0 and pod >= PODS // 5 else deploy
        labels = {"version": f"v{release}", "instance": f"pod-{release}-{pod}"}
        yield draw_event(draw) | {"app_id": APPS[0], "timestamp": start_ms + minute * MINUTE_MS, "labels": labels}


def test_deploys(directory: pathlib.Path, base_port: int, seed: int) -> None:
    draw = random.Random(seed)
    interval_ms = DEPLOY_MINUTES * MINUTE_MS
    end_ms = int(time.time() * 1000) // HOUR_MS * HOUR_MS
    starts_ms = range(end_ms - DEPLOYS * interval_ms, end_ms, interval_ms)
    with new_cluster(directory / "cluster", base_port) as cluster:
        load = Load(cluster.urls, seed)
        load.first_ms = starts_ms[0]
        for deploy, start_ms in enumerate(starts_ms):
            load.send(load.hosts, 0, list(deploy_events(draw, deploy, start_ms)))
            span = f"from={iso(start_ms + MINUTE_MS)}&to={iso(start_ms + interval_ms)}"
            ranking = cluster.result(f"/v1/top?app_id={APPS[0]}&{span}&group_by=instance&limit=1000")
            pods = {f"pod-{deploy}-{pod}": DEPLOY_MINUTES - 1 for pod in range(PODS)}
            assert_equal(f"the pods of deploy {deploy}", {row["value"]: row["count"] for row in ranking["groups"]}, pods)
            if deploy == DEPLOYS // 2:
                # A new leader has to read from its store which pods have a place.
                for node in cluster.nodes:
                    node.kill()
                    node.start()
                wait_ready(cluster)
        for name in ("version", "instance"):
            exported = load.export(cluster.urls[0], "hour", f"group_by={name}")
            assert_equal(f"the day by {name}", exported, load.groups("hour", name, None, None))
        deploys = cluster.result(f"/v1/deploys?app_id={APPS[0]}&from={iso(starts_ms[0])}&to={iso(end_ms)}")["deploys"]
        # The first version replaces no other.
        found = {row["version"]: (row["first_seen"], row["took_over"], row["previous"]) for row in deploys if row["version"] != "v0"}
        expected = {f"v{n}": (iso(starts_ms[n]), iso(starts_ms[n] + MINUTE_MS), f"v{n - 1}") for n in range(1, DEPLOYS)}
        assert_equal("deploys", found, expected)
        assert list(found) == list(expected), f"the deploys are out of order: {list(found)}"
    say(f"ok: each of {DEPLOYS} versions showed its {PODS} pods, and all deploys are found")


def main() -> None:
    tests = {"kills": test_kills, "runaway": test_runaway, "deploys": test_deploys}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tests)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--base-port", type=int, default=24600, help="first of the 60 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for name in [options.only] if options.only else tests:
        say(f"repeat with: tests/acceptance/labels.py --only {name} --seed {options.seed}")
        directory = pathlib.Path(tempfile.mkdtemp(prefix=f"hourmark-labels-{name}-"))
        tests[name](directory, options.base_port, options.seed)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
