#!/usr/bin/env python3
"""Takes three real nodes through a year on a stepped clock. Fails if a count is wrong, or if what a node holds keeps growing.

    tests/acceptance/year.py [--days 365]

Each day has a deploy with new pods, two preview apps, calls and late events. A node is replaced, and the cluster is off for two weeks.
Both happen early, because a restart would hide a leak. After a failure, the nodes' data and logs are kept.

Needs Linux, libfaketime (`apt-get install faketime`) and a dynamically linked binary. Only the wall clock is stepped, so timers of real
time, such as the daily compaction, do not fire more often than usual.
"""
import argparse
import contextlib
import glob
import json
import os
import random
import shutil
import signal
import statistics
import string
import subprocess
import time
import urllib.error
import urllib.request
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from support.harness import BINARY, Cluster, Node, say

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
# The year includes a New Year and a 29 February. No step lasts until the next full hour, at which more data would expire.
START = datetime(2031, 9, 1, 12, 5, tzinfo=UTC)
APPS = ("checkout", "search", "login")
RETENTION = 30 * DAY
PREVIEW_RETENTION = 7 * DAY
INSTANCE_RETENTION = 10 * DAY
OUTAGE_DAYS = 14
BASE_PORT = 25900
WAIT_SECONDS = 120
# Small caches are full early in the year, so that they do not look like a leak.
FLAGS = ("--write-out-interval", "200ms", "--checkpoint-interval", "100ms", "--memory-max", "256MiB", "--cache-bytes", "1MiB")
# From the third quarter of the run to the fourth. What grows steadily from zero has a ratio of 1.4.
GROWTH_RATIO_MAX = 1.1
# Allowed in addition, for what changes in steps: sled has segments of 512 KiB, and the log has files of 64 MiB.
GROWTH_SLACK = {"active producers": 3, "open files": 2, "metadata KiB": 1, "store KiB": 1024, "log MiB": 64}
# Idle producers stay until their table is half full, so that a file which is sent again still counts once. Each may cost this much.
PRODUCERS_PER_DAY = 10
PRODUCER_COST = {"store KiB": 1.5, "memory MiB": 1.5 / 1024}

Usage = dict[str, float]


class Event(NamedTuple):
    app: str
    at: datetime
    route: str
    version: str
    instance: str
    response_time_ms: int
    is_error: bool


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--days", type=int, default=365, help="a shorter run can fail the growth check while its data builds up")
    options = parser.parse_args()
    if options.days < 4 * OUTAGE_DAYS:
        parser.error(f"--days must be at least {4 * OUTAGE_DAYS}")

    cluster = Cluster(3, BASE_PORT, extra=FLAGS)
    preload_clock(cluster)
    with contextlib.ExitStack() as stack:
        # Unlike `with cluster`, this also stops the nodes if they never form a cluster.
        stack.push(cluster)
        start(cluster)
        cluster.wait_highest_level()
        run(cluster, "settings", "--yes", "--retention", f"{RETENTION.days}d")
        run(cluster, "settings", "--yes", "--event-retention", "3d", "--instance-retention", f"{INSTANCE_RETENTION.days}d")
        run(cluster, "settings", "--yes", "--prefix", "preview-", "--retention", f"{PREVIEW_RETENTION.days}d")
        samples = live(cluster, options.days)
        run(cluster, "verify")
    check_growth(samples, options.days)
    shutil.rmtree(cluster.directory)
    say("all counts were exact, and nothing keeps growing")


def live(cluster: Cluster, days: int) -> dict[int, Usage]:
    """Sends each day's traffic, and compares the results once a week. Returns the usage on the days of the comparisons."""
    outage = range(days // 6, days // 6 + OUTAGE_DAYS)
    events: list[Event] = []
    samples = {}
    for day in range(1, days + 1):
        now = START + day * DAY
        if day == days // 9:
            say(f"day {day}: replacing a node")
            replace_node(cluster)
        if day == outage.start:
            say(f"day {day}: switching off for {OUTAGE_DAYS} days")
            for node in cluster.nodes:
                assert node.kill(signal.SIGTERM) == 0, f"node-{node.number} did not stop cleanly"
        if day in outage:
            continue
        trusted = trusted_times(cluster)
        set_clock(cluster, now)
        if day == outage.stop:
            start(cluster)
        wait(cluster, unconfirmed_step, trusted)
        events = [event for event in events + send_day(cluster, day, now) if is_kept(event, now)]
        wait(cluster, unstored_events)
        if day % 7 == 0 or day in (outage.stop, days):
            wait(cluster, wrong_results, events, now)
            usages = [measure(node) for node in cluster.nodes]
            samples[day] = {name: max(usage[name] for usage in usages) for name in usages[0]}
            say(f"day {day}: {len(events)} events match; " + ", ".join(f"{name} {value:.0f}" for name, value in samples[day].items()))
    return samples


def preload_clock(cluster: Cluster) -> None:
    """Makes all later child processes read their wall clock from a file."""
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        raise SystemExit("libfaketime is missing: apt-get install faketime")
    set_clock(cluster, START)
    os.environ.update(LD_PRELOAD=libraries[0], FAKETIME_TIMESTAMP_FILE=f"{cluster.directory}/clock", FAKETIME_NO_CACHE="1",
                      FAKETIME_DONT_FAKE_MONOTONIC="1")


def set_clock(cluster: Cluster, now: datetime) -> None:
    new = Path(cluster.directory, "clock.new")
    new.write_text(f"{now.timestamp() - time.time():+.0f}\n")
    new.replace(new.with_suffix(""))


def start(cluster: Cluster) -> None:
    for node in cluster.nodes:
        node.start()
    cluster.wait_whole()


def replace_node(cluster: Cluster) -> None:
    """Follows "Replace a failed node" in docs/operations/nodes.md."""
    cluster.nodes.pop().kill()
    new = Node(4, BASE_PORT + 30, f"{cluster.directory}/data-4", cluster.nodes[1].join, FLAGS)
    cluster.nodes.append(new)
    new.start()
    wait(cluster, unreplaced_node)
    run(cluster, "remove", "node-3")
    cluster.wait_whole()


def run(cluster: Cluster, *words: str) -> None:
    subprocess.run([BINARY, *words, "--server", ",".join(cluster.urls)], check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)


def send_day(cluster: Cluster, day: int, now: datetime) -> list[Event]:
    """Sends and returns the events of the day's new pods. Each event is also sent as a call."""
    draw = random.Random(day)
    routes = [f"/{section}/{page}" for section in ("cart", "orders", f"sale-{now:%B}".lower()) for page in string.ascii_lowercase]
    sent = []
    for number, app in enumerate((*APPS, f"preview-{day}-a", f"preview-{day}-b")):
        # A day needs 4 KiB to get a segment file, and a smaller day stays in the store. The run covers both.
        count = 500 if app == "checkout" else 10
        # The last two events are late.
        ages = [draw.choice((0, 6, 18)) * HOUR + draw.random() * HOUR / 15 for _ in range(count)] + [2 * DAY, 5 * DAY]
        events = [Event(app, now - age, draw.choice(routes), f"1.{day}.0", f"{app}-{day}-{draw.randrange(3)}", draw.randrange(1, 500),
                        draw.random() < 0.05) for age in ages]
        lines = [{"app_id": app, "timestamp": event.at.isoformat(), "response_time_ms": event.response_time_ms, "error": event.is_error,
                  "route": event.route, "labels": {"version": event.version, "instance": event.instance},
                  "trace_id": draw.randbytes(16).hex()} for event in events]
        url = cluster.urls[(day + number) % 3]
        wait(cluster, failed_write, f"{url}/v1/events", f"{app}-{day}", lines)
        wait(cluster, failed_write, f"{url}/v1/calls", f"{app}-{day}-calls", [line | {"target": "postgresql"} for line in lines])
        sent += events
    return sent


def is_kept(event: Event, now: datetime) -> bool:
    hour_end = event.at.replace(minute=0, second=0, microsecond=0) + HOUR
    return now - hour_end < (RETENTION if event.app in APPS else PREVIEW_RETENTION)


def wait(cluster: Cluster, find_problem: Callable[..., str | None], *arguments: object) -> None:
    """Repeats `find_problem(cluster, *arguments)` until it returns no problem."""
    begun = time.monotonic()
    while True:
        try:
            problem = find_problem(cluster, *arguments)
        except urllib.error.HTTPError as error:
            problem = f"{error.url}: {error.read().decode()}"
            assert error.code in (429, 503), problem
        if not problem:
            return
        waited = time.monotonic() - begun
        if waited > WAIT_SECONDS:
            raise SystemExit(f"after {WAIT_SECONDS} s: {problem}")
        time.sleep(0.2 + waited / 5)


def trusted_times(cluster: Cluster) -> set[tuple[int, bytes]]:
    """Returns the file `clock` of each node, which changes once a majority has confirmed a step."""
    return {(node.number, Path(node.data_dir, "clock").read_bytes()) for node in cluster.nodes}


def unconfirmed_step(cluster: Cluster, before: set[tuple[int, bytes]]) -> str | None:
    return "a node's time has not advanced: is the binary linked dynamically?" if before & trusted_times(cluster) else None


def failed_write(_: Cluster, url: str, producer: str, lines: list[dict]) -> str | None:
    headers = {"Content-Type": "application/json", "Hourmark-Producer": producer, "Hourmark-Sequence": "0"}
    with urllib.request.urlopen(urllib.request.Request(url, json.dumps(lines).encode(), headers), timeout=WAIT_SECONDS) as response:
        receipt = json.load(response)
    return None if receipt["accepted"] + receipt["duplicate"] == len(lines) else f"{url} rejects events: {receipt}"


def unstored_events(cluster: Cluster) -> str | None:
    partitions = cluster.result("/v1/cluster")["partitions"]
    return f"events are not stored: {partitions}" if any(partition["lag_events"] for partition in partitions) else None


def unreplaced_node(cluster: Cluster) -> str | None:
    view = cluster.result("/v1/cluster")
    alive = {node["id"] for node in view["nodes"] if node["name"] != "node-3"}
    return None if all(set(partition["replicas"]) == alive for partition in view["partitions"]) else f"node-3 is not replaced: {view}"


def wrong_results(cluster: Cluster, events: list[Event], now: datetime) -> str | None:
    """Compares all of history, so data that should have expired is a difference too."""
    apps = {app["app_id"] for app in cluster.result("/v1/apps")["apps"]}
    if wrong := apps ^ {event.app for event in events}:
        return f"the list of apps differs in {sorted(wrong)}"
    history = f"from={START - 7 * DAY:%F}&to={now + DAY:%F}"
    for group in ("", "route", "version", "instance"):
        query = f"format=ndjson&step=day&{history}" + (f"&group_by={group}" if group else "")
        with urllib.request.urlopen(f"{cluster.urls[now.day % 3]}/v1/export?{query}", timeout=WAIT_SECONDS) as response:
            rows = [json.loads(line) for line in response]
        # A timer of real time merges the expired instances, so only their sum is certain.
        merged_before = f"{now - INSTANCE_RETENTION:%F}" if group == "instance" else ""
        found = add_up([(row["app_id"], row["from"][:10], row.get("route") or row.get("value"),
                         row["count"], row["error_count"], row["sum_ms"]) for row in rows if row["count"]], merged_before)
        expected = add_up([(event.app, str(event.at.date()), getattr(event, group, None), 1, event.is_error, event.response_time_ms)
                           for event in events], merged_before)
        if found != expected:
            return f"{query} lacks {(expected - found).most_common(5)}, and has in excess {(found - expected).most_common(5)}"
    calls = {call["caller"]: call["count"] for call in cluster.result(f"/v1/calls?{history}")["calls"]}
    expected_calls = dict(Counter(event.app for event in events))
    return None if calls == expected_calls else f"the calls are {calls} instead of {expected_calls}"


def add_up(rows: list[tuple], merged_before: str) -> Counter:
    sums: Counter = Counter()
    for app, date, value, *numbers in rows:
        for name, number in zip(("count", "errors", "sum_ms"), numbers, strict=True):
            sums[app, date, "(other)" if date < merged_before else value, name] += number
    return sums


def measure(node: Node) -> Usage:
    process = Path(f"/proc/{node.process.pid}")
    files = 0
    sizes: Counter[str] = Counter()
    for path in glob.glob("**", root_dir=node.data_dir, recursive=True):
        # The node removes files meanwhile.
        with contextlib.suppress(FileNotFoundError):
            sizes[Path(path).parts[0]] += Path(node.data_dir, path).stat().st_size
            files += 1
    with urllib.request.urlopen(f"{node.url}/metrics") as metrics:
        producers = float(metrics.read().partition(b"\nhourmark_store_producers ")[2].split()[0])
    return {
        "active producers": producers,
        "memory MiB": int((process / "status").read_text().split("RssAnon:")[1].split()[0]) / 1024,
        "open files": len(os.listdir(process / "fd")),
        "files": files,
        "metadata KiB": sizes["metadata"] / 1024,
        "store KiB": sizes["rollups"] / 1024,
        "log MiB": sizes["log"] / 1024**2,
        "segments KiB": sizes["segments"] / 1024,
        "events KiB": sizes["events"] / 1024,
    }


def check_growth(samples: dict[int, Usage], days: int) -> None:
    """Compares the medians of the last two quarters of the run, so that a sample during a flush or a compaction does not count."""
    growing = []
    for name in samples[days]:
        before = statistics.median(usage[name] for day, usage in samples.items() if days / 2 < day <= days * 3 / 4)
        after = statistics.median(usage[name] for day, usage in samples.items() if day > days * 3 / 4)
        limit = before * GROWTH_RATIO_MAX + GROWTH_SLACK.get(name, 0) + PRODUCER_COST.get(name, 0) * PRODUCERS_PER_DAY * days / 4
        say(f"{name}: {before:.1f} in the third quarter, {after:.1f} in the fourth, limit {limit:.1f}")
        if after > limit:
            growing.append(name)
    if growing:
        raise SystemExit(f"still growing: {', '.join(growing)}")


if __name__ == "__main__":
    main()
