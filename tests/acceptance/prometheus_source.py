#!/usr/bin/env python3
"""Reads real Python, Node.js and Go clients through a real Prometheus, and compares every count with what the services have served.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/acceptance/prometheus_source.py

Takes about 15 minutes, mostly waiting. Needs Go, npm and openssl. To test another Prometheus, put it first on the PATH.

The cases of prometheus_cases.py run side by side in three rounds: before `source add`, after it, and after a 400-second outage of
Prometheus. Four clusters must each count every request once:

  plain     has only the bare command. It also gets spans, a Collector's histograms and a second source, and it has a webhook.
  killed    has three nodes, and reads the secured Prometheus. Its source is paused once, and its reading node is killed 20 times.
  restored  continues from a backup of `killed`.
  late      imports the whole run as history. Each of its minutes must equal that of `killed` and `restored`.

A failed check does not stop the others. A failed run keeps the data and logs.
"""

import argparse
import base64
import contextlib
import datetime
import itertools
import pathlib
import random
import re
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from compression import zstd

import prometheus_fleet
from backup_restore import execute, new_cluster
from notifications import Receivers
from prometheus_cases import CASES, GOOD, Case, HiddenReset, NativeHistogram, burst
from prometheus_fleet import FLASK, GO_SUMMARY, PASSWORD, SCRAPE_SECONDS, USER, Fleet
from support import collector, harness, histogram_shop, prometheus_server
from support.harness import Cluster, say
from support.histogram_shop import GUARD_SECONDS, INSTRUMENTED_PYTHON
from support.route_oracle import fetch, iso
from support.waiting import wait_until

SOURCE = "fleet"
OUTAGE_SECONDS = 400
DELAY_SECONDS_MAX = 90
KILLS = 20
HISTORY_SECONDS = 2 * 3600
# These apps have a history, from which detection learns their usual traffic.
APPS_WITH_HISTORY = ["steady", "faulty", "stopping"]
HEADER_SECRET = "header-for-this-test-only"
# Ends a wait that can include the outage.
LONG_GUARD_SECONDS = OUTAGE_SECONDS + GUARD_SECONDS


class Summary(Case):
    name, command = "summary", GO_SUMMARY


class WithSpans(Case):
    name, command = "with-spans", [*INSTRUMENTED_PYTHON, FLASK[-1]]


class WithCollector(Case):
    name, command = histogram_shop.APP, FLASK

    def start_beside(self, cluster: Cluster) -> None:
        fleet = self.service.fleet
        run(cluster, "otlp", "histograms", "--app", self.name, "--from", iso((int(time.time()) // 60 - 1) * 60_000))
        self.service.start()
        fleet.stack.enter_context(histogram_shop.scraping_collector(fleet.directory, self.service.port, cluster.urls[0]))
        self.service.publish()


class Checks:
    """Runs checks side by side, and remembers which have failed."""

    def __init__(self) -> None:
        self.failed: list[str] = []

    def start(self, check: Callable[..., object], *arguments: object) -> threading.Thread:
        def guarded() -> None:
            try:
                check(*arguments)
            except Exception, SystemExit:
                self.failed.append(check.__qualname__)
                say(f"FAILED: {check.__qualname__}\n{traceback.format_exc(limit=4)}")

        # A daemon does not keep an interrupted run alive.
        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def run(self, check: Callable[..., object], *arguments: object) -> None:
        self.start(check, *arguments).join()


def join(*threads: threading.Thread) -> None:
    for thread in threads:
        thread.join()


def output(cluster: Cluster, *arguments: object) -> tuple[int, str]:
    """Returns the exit status of a command, and all that it has printed."""
    result = execute(*arguments, "--server", ",".join(cluster.urls))
    return result.returncode, result.stdout + result.stderr


def run(cluster: Cluster, *arguments: object) -> str:
    status, text = output(cluster, *arguments)
    assert status == 0, f"{arguments} exited with {status}:\n{text}"
    return text


def add_source(cluster: Cluster, name: str, *flags: object) -> str:
    """Returns what the command has printed. Repeats it if its preview times out, which happens on an overloaded machine."""
    status, text = wait_until(
        f"a preview of {name}",
        lambda: output(cluster, "source", "add", name, *flags),
        lambda result: "did not respond in time" not in result[1],
        seconds=GUARD_SECONDS,
    )
    assert status == 0, text
    return text


def source(cluster: Cluster, name: str = SOURCE) -> dict:
    return next(one for one in cluster.result("/v1/sources")["sources"] if one["name"] == name)


def progress(cluster: Cluster, name: str = SOURCE) -> dict:
    return source(cluster, name).get("prometheus") or {}


def read_until(cluster: Cluster, name: str = SOURCE) -> float:
    text = progress(cluster, name).get("read_until")
    return datetime.datetime.fromisoformat(text).timestamp() if text else 0


def wait_read(cluster: Cluster, until: float, name: str = SOURCE) -> None:
    """Waits until a source has read its history, and all scrapes up to this time."""

    def has_read() -> bool:
        return read_until(cluster, name) >= until and progress(cluster, name).get("history_percent") in (None, 100)

    wait_until(f"the source {name} to read", has_read, seconds=LONG_GUARD_SECONDS, pause_seconds=1)


def summary(cluster: Cluster, case: Case) -> dict:
    if case.has_several_apps:
        return cluster.result(f"/v1/top?{case.selection}&from=-5h").get("total", {})
    return cluster.ask(f"/v1/summary?{case.selection}&from=-5h&q=0.5,0.99")[1]


def shows_lag(text: str) -> bool:
    """A warning names the source. A result always says how far it is complete, which may be a minute less than the source has read."""
    times = re.findall(r"source has read the requests only until (\S+Z)", text)
    is_outdated = any(time.time() - datetime.datetime.fromisoformat(until).timestamp() > 240 for until in times)
    return is_outdated or bool(re.search(f"warning.*{SOURCE}.*behind", text, re.IGNORECASE))


def decoded(path: pathlib.Path) -> bytes:
    """Returns a file of a backup in a form that can be searched. A manifest has its settings and sources in base64."""
    if path.parent.name == "chunks":
        return zstd.decompress(path.read_bytes())
    encoded = re.findall(rb'"([A-Za-z0-9+/]{16,})=*"', path.read_bytes())
    return path.read_bytes() + b"".join(base64.b64decode(text + b"==") for text in encoded if len(text) % 4 != 1)


def history(scrapes: int) -> Iterator[str]:
    """Yields the samples of a pod for each of APPS_WITH_HISTORY, with as much traffic as the live services, up to now."""
    now = time.time()
    times = [now - SCRAPE_SECONDS * number for number in range(scrapes, 0, -1)]
    requests = {
        'method="GET",route="/items/apple",code="200"': [[0, 2] * 5] * scrapes,
        'method="POST",route="/orders",code="201"': [[3] * 5] * scrapes,
    }
    for app in APPS_WITH_HISTORY:
        target = {"job": "pods", "app": app, "instance": f"earlier-{app}"}
        yield from prometheus_server.Process(target, round(times[0] - SCRAPE_SECONDS), times, requests).lines()


class Run:
    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, base_port: int, seed: int) -> None:
        self.stack, self.directory, self.base_port, self.random = stack, directory, base_port, random.Random(seed)
        self.checks, self.traffic_ended = Checks(), threading.Event()
        self.plain = self.new_cluster("plain", 0, nodes=1)
        self.killed = self.new_cluster("killed", 10, nodes=3)
        self.restored = self.new_cluster("restored", 40, nodes=1)
        self.receivers = stack.enter_context(Receivers(base_port + 59))
        run(self.plain, "notify", "add", "pager", "--webhook", self.receivers.url("pager"))
        self.has_backup = threading.Event()
        self.outage_ended = threading.Event()
        self.unusual_statuses = itertools.count(202)

        scrapes = HISTORY_SECONDS // SCRAPE_SECONDS
        self.fleet = Fleet(stack, directory, base_port + 60, history(scrapes))
        self.summary = Summary(self.fleet)
        self.with_collector = WithCollector(self.fleet)
        sdk = histogram_shop.sdk_settings(self.plain.urls[0]) | {"OTEL_SERVICE_NAME": WithSpans.name, "OTEL_METRICS_EXPORTER": "none"}
        self.with_spans = WithSpans(self.fleet, settings=sdk)
        cases = [Case(self.fleet, app) for app in APPS_WITH_HISTORY] + [kind(self.fleet) for kind in CASES]
        self.cases = {case.name: case for case in [*cases, self.with_spans, self.with_collector]}
        for app in APPS_WITH_HISTORY:
            self.cases[app].history.update({"200": scrapes * 10, "201": scrapes * 5})

    def new_cluster(self, name: str, port_offset: int, nodes: int) -> Cluster:
        cluster = self.stack.enter_context(new_cluster(self.directory / name, self.base_port + port_offset, nodes))
        cluster.wait_highest_level()
        return cluster

    def test(self) -> None:
        checks = self.checks
        traffic = self.start_services()
        join(*self.start_round(0))

        self.add_plain_source()
        checks.run(self.check_wrong_credentials)
        self.add_secured_source(self.killed, "--no-wait")
        kills = checks.start(self.kill_reader)
        join(*self.start_round(1), *self.start_probes(), checks.start(self.add_second_source))
        checks.run(self.check_advice)

        self.cases["stopping"].is_steady = False
        self.interrupt_prometheus()
        later = [self.restore, self.check_fault, self.check_silence, self.check_recovery]
        switches = [checks.start(self.switch_to_source, case) for case in (self.with_spans, self.with_collector)]
        join(*self.start_round(2), *map(checks.start, later), *switches, kills)
        checks.run(self.check_no_false_silence)

        self.traffic_ended.set()
        join(*traffic)
        join(*(checks.start(case.service.wait_scraped) for case in self.cases.values()))
        self.check_results(time.time())

    def start_services(self) -> list[threading.Thread]:
        """Returns the threads that send steady traffic."""

        def send(case: Case) -> None:
            while not self.traffic_ended.wait(1):
                if case.is_steady:
                    case.service.serve([next(case.traffic)])

        # The apps with a history come first. If their traffic waited for the other services, the gap would be a real incident.
        threads = []
        try:
            for case in [*self.cases.values(), self.summary]:
                if case is self.with_collector:
                    self.with_collector.start_beside(self.plain)
                else:
                    case.start()
                threads.append(self.checks.start(send, case))
        finally:
            self.stack.callback(self.traffic_ended.set)
        return threads

    def start_round(self, number: int) -> list[threading.Thread]:
        say(f"{time.strftime('%X')} round {number + 1}")
        return [self.checks.start(case.disturb, number) for case in self.cases.values()]

    def add_plain_source(self) -> None:
        for case in self.with_spans, self.with_collector:
            wait_until(f"events of {case.name}", lambda case=case: summary(self.plain, case).get("count"), seconds=GUARD_SECONDS)
        text = add_source(self.plain, SOURCE, "--prometheus", self.fleet.open.url)
        say(text)
        self.checks.run(self.check_preview, text)

    def check_preview(self, text: str) -> None:
        missing = [name for name in self.cases if name not in text]
        assert not missing, f"the preview lacks {missing}"
        # The pods of the history vanish without a stale marker. For two minutes they may just be late, so their last scrapes wait.
        scrapes = HISTORY_SECONDS // SCRAPE_SECONDS
        for app in APPS_WITH_HISTORY:
            count = summary(self.plain, self.cases[app])["count"]
            assert count >= self.cases[app].history.total() * (scrapes - 2) // scrapes, (app, count)
        say("ok: the bare command has previewed every app, and returned with the history")

    def secured_flags(self) -> dict[str, object]:
        (self.directory / "password").write_text(PASSWORD + "\n")
        return {
            "--prometheus": self.fleet.secured.url,
            "--prometheus-user": USER,
            "--prometheus-password-file": self.directory / "password",
            "--prometheus-header": f"X-Api-Key: {HEADER_SECRET}",
            "--prometheus-ca": self.directory / "ca.pem",
            "--prometheus-cert": self.directory / "client.pem",
            "--prometheus-cert-key": self.directory / "client.key",
        }

    def add_secured_source(self, cluster: Cluster, *flags: str) -> None:
        text = add_source(cluster, SOURCE, *itertools.chain(*self.secured_flags().items()), *flags)
        self.checks.run(self.assert_no_secret, "the output of source add", text.encode())

    def check_wrong_credentials(self) -> None:
        flags = self.secured_flags()
        for changes, expected in (
            ({"--prometheus-user": "stranger"}, "401"),
            ({"--prometheus-ca": None}, "certificate"),
            ({"--prometheus-cert": None, "--prometheus-cert-key": None}, "certificate"),
        ):
            arguments = itertools.chain(*(pair for pair in (flags | changes).items() if pair[1]))
            status, text = output(self.killed, "source", "add", SOURCE, *arguments)
            assert status != 0 and expected in text.lower(), (changes, status, text)
            self.assert_no_secret("an error", text.encode())
        assert not self.killed.result("/v1/sources")["sources"]
        say("ok: a wrong user, an unknown CA and a missing client certificate fail the command")

    def start_probes(self) -> list[threading.Thread]:
        """Sends requests at different points of a scrape interval and of a poll."""
        return [self.checks.start(self.check_delay, next(self.unusual_statuses), seconds) for seconds in (0, 10, 20)]

    def check_delay(self, status: int, start_seconds: int) -> None:
        steady = self.cases["steady"]
        time.sleep(start_seconds)
        steady.service.serve([GOOD._replace(status=status)])
        sent = time.monotonic()
        wait_until("a new request", lambda: str(status) in summary(self.plain, steady)["statuses"], seconds=GUARD_SECONDS, pause_seconds=1)
        seconds = time.monotonic() - sent
        assert seconds <= DELAY_SECONDS_MAX, seconds
        say(f"ok: a new request appeared after {seconds:.0f} s")

    def add_second_source(self) -> None:
        """Both sources count the same apps, from servers that scrape at different times. The final counts show that none adds twice."""
        add_source(self.plain, "second", *itertools.chain(*self.secured_flags().items()), "--select", 'app!=""')
        wait_read(self.plain, time.time(), "second")
        left_out = progress(self.plain, "second")["left_out"]
        assert set(left_out) == {self.with_spans.name, self.with_collector.name}, left_out

    def check_advice(self) -> None:
        found = progress(self.plain)
        assert set(found["left_out"]) == {self.with_spans.name, self.with_collector.name}, found
        assert any("summary" in text and "histogram" in text for text in found["advice"]), found
        text = run(self.plain, "source", "list", "-o", "table")
        assert re.search(f"otlp histograms --app .* --source {SOURCE}", text) and "summary" in text, text
        say("ok: the apps with spans and with a Collector are left out, and the summary gets advice")

    def warned_commands(self) -> list[str]:
        commands = {"source list": ["source", "list"], "status": ["status"], "query": ["query", "steady"], "top": ["top"]}
        texts = {name: output(self.plain, *arguments, "-o", "table")[1] for name, arguments in commands.items()}
        return [name for name, text in texts.items() if shows_lag(text)]

    def interrupt_prometheus(self) -> None:
        say(f"{time.strftime('%X')} stopping Prometheus")
        self.checks.run(self.check_no_warning)
        for server in self.fleet.servers:
            server.kill()
        end = time.monotonic() + OUTAGE_SECONDS
        self.checks.run(self.check_warning)
        time.sleep(max(end - time.monotonic(), 0))
        for server in self.fleet.servers:
            server.start()
        self.outage_ended.set()

    def check_no_warning(self) -> None:
        assert not self.warned_commands()

    def check_warning(self) -> None:
        began = time.monotonic()
        wait_until("warnings", self.warned_commands, lambda names: len(names) == 4, seconds=OUTAGE_SECONDS - 30, pause_seconds=5)
        found = source(self.plain)
        assert found["state"] == "retrying" and found["error"] and found["prometheus"]["lag_seconds"] >= 180, found
        say(f"ok: source list, status, query and top warn after {time.monotonic() - began:.0f} s of the outage")

    def check_recovery(self) -> None:
        began = time.monotonic()
        wait_read(self.plain, time.time())
        wait_until("the warnings to end", self.warned_commands, lambda names: not names, pause_seconds=5)
        say(f"ok: the source has caught up, and the warnings have ended, {time.monotonic() - began:.0f} s after the outage")
        join(*self.start_probes())

    def incidents(self) -> list[dict]:
        """Returns the recorded incidents, and those that the webhook has got, which include withdrawn ones."""
        delivered = itertools.chain(*(self.receivers.incidents("pager", event) for event in ("opened", "escalated")))
        return [*self.plain.result("/v1/incidents")["incidents"], *delivered]

    def wait_delivered(self, app: str, problem: str, severities: tuple[str, ...]) -> dict:
        def delivered() -> list[dict]:
            found = [one for one in self.incidents() if "arrived" in one and one["severity"] in severities]
            return [one for one in found if (one["app_id"], one["problem"]) == (app, problem)]

        return wait_until(f"{app} to be {problem} at the webhook", delivered, seconds=2 * GUARD_SECONDS, pause_seconds=2)[0]

    def check_fault(self) -> None:
        began = time.time()
        self.cases["faulty"].traffic = (request._replace(status=503) for request in self.cases["faulty"].traffic)
        page = self.wait_delivered("faulty", "failing", ("critical",))
        assert page["from_buckets"], page
        say(f"ok: paged after {page['arrived'] - began:.0f} s: {page['summary']}")

    def check_silence(self) -> None:
        """Shows that the run can report a silence at all, and that the outage hides none."""
        began = time.time()
        incident = self.wait_delivered("stopping", "silent", ("warning", "critical"))
        say(f"ok: an app that has really stopped is reported {incident['arrived'] - began:.0f} s after the outage: {incident['summary']}")

    def check_no_false_silence(self) -> None:
        # These apps really have minutes without requests.
        idle = {"stopping", HiddenReset.name, self.with_spans.name, self.with_collector.name}
        # A renamed job leaves its former app without requests.
        silent = [one for one in self.incidents() if one["problem"] == "silent" and not one["app_id"].startswith("renamed-")]
        wrong = [one for one in silent if one["app_id"] not in idle]
        wrong += [one for one in self.incidents() if one["app_id"] == "steady" or one.get("notice")]
        assert not wrong, [one["summary"] for one in wrong]
        say("ok: the outage has caused no incident")

    def switch_to_source(self, case: Case) -> None:
        """The spans and the Collector go on. The app is idle around the switch, because the scrape that spans it is divided by time."""
        with case.service.exclusive:
            expected = case.statuses()
            wait_until(f"{expected} of {case.name}", lambda: summary(self.plain, case)["statuses"] == expected, pause_seconds=1)
            case.service.wait_scraped()
            run(self.plain, "otlp", "histograms", "--app", case.name, "--source", SOURCE)
            time.sleep(120 - time.time() % 60)
            case.service.wait_scraped()
            case.service.serve(burst(50))
        say(f"ok: {case.name} had exactly its {expected.total()} requests while it was left out, and is now switched to the source")

    def kill_reader(self) -> None:
        """Every other kill follows a commit. The others strike around the first poll of the new reader."""
        cluster, committed, offsets, importing = self.killed, 0.0, set(), 0
        for number in range(1, KILLS + 1):
            if number % 2 == 0:
                wait_until("a commit", lambda old=committed: read_until(cluster) > old, seconds=LONG_GUARD_SECONDS, pause_seconds=0.5)
            time.sleep(self.random.uniform(0, 1))
            reader = wait_until("a reader", self.reading_node, seconds=GUARD_SECONDS)
            committed = max(committed, read_until(cluster))
            offsets.add(committed)
            importing += progress(cluster).get("history_percent") not in (None, 100)
            reader.kill()
            if number % 4 == 0:
                wait_until("another reader", self.reading_node, lambda node, dead=reader: node not in (None, dead), seconds=GUARD_SECONDS)
            reader.start()
            wait_until("the killed node", lambda node=reader: harness.get(node.url + "/v1/cluster")[0] == 200, seconds=GUARD_SECONDS)
            cluster.wait_whole(seconds=GUARD_SECONDS)
            if number == 4:
                self.checks.run(self.back_up)
            if number == 14:
                self.checks.run(self.check_pause)
        say(f"ok: killed the reading node {KILLS} times, at {len(offsets)} offsets, {importing} times during the import")

    def reading_node(self) -> harness.Node | None:
        node_id = source(self.killed).get("node")
        names = {node["name"] for node in self.killed.result("/v1/cluster")["nodes"] if node["id"] == node_id}
        return next((node for node in self.killed.nodes if f"node-{node.number}" in names), None)

    def check_pause(self) -> None:
        # During the outage, a running source would read nothing either.
        self.outage_ended.wait()
        run(self.killed, "source", "pause", SOURCE)
        try:
            assert source(self.killed)["state"] == "paused"
            self.killed.digests_agree()
            before = summary(self.killed, self.cases["steady"])["count"]
            # Longer than the time between polls.
            time.sleep(35)
            assert summary(self.killed, self.cases["steady"])["count"] == before
        finally:
            run(self.killed, "source", "resume", SOURCE)
        say("ok: a paused source reads nothing")

    def back_up(self) -> None:
        run(self.killed, "backup", self.directory / "backup")
        self.has_backup.set()

    def restore(self) -> None:
        assert self.has_backup.wait(GUARD_SECONDS)
        run(self.restored, "restore", self.directory / "backup")
        assert source(self.restored)["state"] == "paused"
        count = summary(self.restored, self.cases["steady"]).get("count") or 0
        assert 0 < count < self.cases["steady"].statuses().total(), count
        self.add_secured_source(self.restored, "--no-wait")
        run(self.restored, "source", "resume", SOURCE)
        say(f"ok: restored {count} requests of the app steady, and resumed the source")

    def check_results(self, scraped: float) -> None:
        late = self.new_cluster("late", 50, nodes=1)
        self.add_secured_source(late, "--no-wait")
        clusters = {"plain": self.plain, "killed": self.killed, "restored": self.restored, "late": late}
        join(*(self.checks.start(wait_read, cluster, scraped) for cluster in clusters.values()))
        self.checks.run(wait_read, self.plain, scraped, "second")
        self.checks.run(self.check_counts, clusters)
        for name in "killed", "restored":
            self.checks.run(self.check_minutes, name, clusters[name], late)
        self.checks.run(self.check_native_histogram)
        self.checks.run(self.check_nothing_skipped)
        self.checks.run(self.check_secrets, clusters)

    def check_counts(self, clusters: dict[str, Cluster]) -> None:
        wrong = []
        print(f"{'requests/errors':24}{'served':>12}{''.join(f'{name:>12}' for name in clusters)}")
        for case in self.cases.values():
            served = case.statuses()
            errors = sum(count for status, count in served.items() if status >= "500")
            cells = [f"{served.total()}/{errors}"]
            for name, cluster in clusters.items():
                found = summary(cluster, case)
                cells.append(f"{found.get('count')}/{found.get('error_count')}")
                if cells[-1] != cells[0] or found["statuses"] != served:
                    wrong.append((case.name, name, found.get("statuses"), dict(served)))
            print(f"{case.name:24}{''.join(f'{cell:>12}' for cell in cells)}", flush=True)
        assert not wrong, wrong
        for cluster in clusters.values():
            apps = [app["app_id"] for app in cluster.result("/v1/apps?limit=1000")["apps"]]
            assert all(app.startswith(tuple(self.cases)) for app in apps), apps
        self.killed.digests_agree()
        say("ok: every cluster has counted every request once, and the summary has created no app")

    def check_minutes(self, name: str, cluster: Cluster, late: Cluster) -> None:
        def minutes(cluster: Cluster, case: Case) -> set[tuple]:
            points = cluster.result(f"/v1/series?{case.selection}&from=-5h&step=1m")["points"]
            return {(point["from"], point["count"], point["error_count"], round(point["sum_ms"], 3)) for point in points}

        compared = 0
        for case in self.cases.values():
            found, expected = minutes(cluster, case), minutes(late, case)
            assert found == expected, (name, case.name, sorted(found - expected)[:5], sorted(expected - found)[:5])
            compared += len(found)
        say(f"ok: {compared} minutes are equal in {name}, which has read short ranges, and in late, which has read long ones")

    def check_native_histogram(self) -> None:
        case = self.cases[NativeHistogram.name]
        assert all("histogram" in series for series in self.fleet.open.query('{__name__=~"http_server_request.*",app="native"}'))
        durations = [request.sleep_ms for request in case.service.served]
        found = summary(self.plain, case)
        assert abs(found["sum_ms"] - sum(durations)) < 0.01, (found, sum(durations))
        percentiles = statistics.quantiles(durations, n=100, method="inclusive")
        for true, quantile in zip((percentiles[49], percentiles[98]), found["quantiles"], strict=True):
            # A bucket is 9% wide.
            assert quantile["low_ms"] <= true <= quantile["high_ms"] and abs(quantile["value_ms"] / true - 1) < 0.1, (true, quantile)
        say(f"ok: the native histogram's sum is exact, and its p99 is {found['quantiles'][1]['value_ms']:.0f} for {percentiles[98]:.0f} ms")

    def check_nothing_skipped(self) -> None:
        assert not progress(self.plain)["skipped"], progress(self.plain)

    def assert_no_secret(self, where: str, content: bytes) -> None:
        key_line = (self.directory / "client.key").read_text().splitlines()[1]
        for secret in PASSWORD, self.fleet.secured.headers["Authorization"].split()[1], HEADER_SECRET, key_line:
            assert secret.encode() not in content, f"{where} has {secret}"

    def check_secrets(self, clusters: dict[str, Cluster]) -> None:
        paths = ["/v1/sources", "/v1/cluster", "/v1/cluster/sources", "/v1/cluster/warnings", "/v1/settings", "/v1/otlp/settings"]
        for cluster in clusters.values():
            for url, path in itertools.product(cluster.urls, [*paths, "/metrics"]):
                self.assert_no_secret(url + path, fetch(url + path))
            for command, form in itertools.product((["source", "list"], ["status"]), ("json", "table")):
                self.assert_no_secret(" ".join(command), output(cluster, *command, "-o", form)[1].encode())
            for log in pathlib.Path(cluster.directory).glob("*.log"):
                self.assert_no_secret(str(log), log.read_bytes())
        files = [path for path in (self.directory / "backup").rglob("*") if path.is_file()]
        backup = b"".join(map(decoded, files))
        assert self.fleet.secured.url.encode() in backup, "the search does not reach the source in the backup"
        self.assert_no_secret("the backup", backup)
        say("ok: the password, the header and the client's key are in no response, output, log or backup")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base-port", type=int, default=24100, help="first of the 100 ports that are used")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="chooses the moments of the kills")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    collector.build()
    prometheus_fleet.build()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-acceptance-"))
    say(f"Prometheus {prometheus_server.version()}, --seed {options.seed}")
    with contextlib.ExitStack() as stack:
        this_run = Run(stack, directory, options.base_port, options.seed)
        this_run.test()
    if failed := this_run.checks.failed:
        sys.exit(f"failed: {', '.join(failed)}; data and logs are in {directory}")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
