#!/usr/bin/env python3
"""Runs the clients of docs/clients against one real node, behind a proxy that loses and refuses requests as it is told.

usage: tests/clients/examples.py [--base-port 27000] [--only python,node,go,java]

Needs node, go, javac and java, and the binary that HOURMARK_BINARY names (default: target/release/hourmark). Uses seven loopback
ports from --base-port on. Exits with 1 if a check fails or a toolchain is missing, and then keeps the node's data and log.
With an empty build cache, Go first compiles its standard library, which takes longer than all checks.
"""

from __future__ import annotations

import argparse
import http.client
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from support.harness import BINARY, LEVEL_BREAKDOWNS, ROOT, Cluster, quoted, say

SOURCES = Path(ROOT, "docs/clients")
TOOLS = {"python": [], "node": ["node"], "go": ["go"], "java": ["javac", "java"]}
BATCH = 1000
PREFIX = "/behind/a/proxy"
KEY = "what-the-proxy-asks-for"
HOUR, TIME_MS = "2024-01-01T00", 1_704_067_200_000
PATIENCE = 120  # seconds; only a failing run waits so long
TIMER_SLACK = 0.01  # timers of whole milliseconds may round down


class Failure(Exception):
    pass


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failure(f"{what}: {found!r:.400}, expected {wanted!r:.400}")


@dataclass(frozen=True)
class Fault:
    """What the proxy does with one request, instead of passing on the node's answer."""

    status: int | None = None  # None: close the connection without an answer
    taken: bool = False  # the node gets the request and acks it first
    retry_after: int | None = None
    body: bytes = b"from the proxy"
    hold: threading.Event | None = None  # the answer waits for this
    hangs_up: bool = False  # the connection is closed after the answer, without notice


@dataclass
class Attempt:
    path: str
    producer: str
    sequence: int
    body: bytes
    arrived: float
    client_port: int
    periodic: str | None  # the header Hourmark-Periodic
    node_status: int | None = None
    fault: Fault | None = None
    answered: float = 0  # taken before the answer is written, so no client can have seen it earlier


class Proxy(ThreadingHTTPServer):
    def __init__(self, port: int, node_port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.url, self.node_port = f"http://127.0.0.1:{port}{PREFIX}/", node_port
        self.faults: deque[Fault | None] = deque()
        self.attempts: list[Attempt] = []
        self.holding = threading.Event()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Proxy

    def handle(self) -> None:
        with suppress(ConnectionError):  # clients end, or are killed, with connections open
            super().handle()

    def do_POST(self) -> None:
        arrived, proxy = time.monotonic(), self.server
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers["Authorization"] != f"Bearer {KEY}":
            self.answer(401, b"no key", None)
            return
        producer, sequence = self.headers["Hourmark-Producer"], int(self.headers["Hourmark-Sequence"])
        attempt = Attempt(self.path, producer, sequence, body, arrived, self.client_address[1], self.headers["Hourmark-Periodic"])
        proxy.attempts.append(attempt)
        fault = proxy.faults.popleft() if proxy.faults else None
        if fault is None or fault.taken:
            status, answer, retry_after = self.forward(body)
            attempt.node_status = status
            if fault is None or status != 200:
                if fault:
                    proxy.faults.appendleft(fault)  # the node was busy: the fault is for the attempt that it takes
                self.answer(status, answer, retry_after)
                return
        if fault.hold:
            proxy.holding.set()
            fault.hold.wait(PATIENCE)
        attempt.fault, attempt.answered = fault, time.monotonic()
        if fault.status is None or fault.hangs_up:
            self.close_connection = True
        if fault.status is not None:
            self.answer(fault.status, fault.body, fault.retry_after)

    def forward(self, body: bytes) -> tuple[int, bytes, str | None]:
        names = "Content-Type", "Hourmark-Producer", "Hourmark-Sequence", "Hourmark-Periodic"
        headers = {name: self.headers[name] for name in names if name in self.headers}
        with closing(http.client.HTTPConnection("127.0.0.1", self.server.node_port, timeout=PATIENCE)) as node:
            node.request("POST", self.path.removeprefix(PREFIX), body, headers)
            response = node.getresponse()
            return response.status, response.read(), response.getheader("Retry-After")

    def answer(self, status: int, body: bytes, retry_after: int | str | None) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if retry_after is not None:
            self.send_header("Retry-After", str(retry_after))
        if 300 <= status < 400:
            self.send_header("Location", "/redirected")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


def events(app: str, count: int, value: str = "1.5") -> str:
    return "".join(f"{app} {TIME_MS + i} {value}\n" for i in range(count))


@dataclass
class Case:
    """One scenario of one language, with a state file and apps of its own."""

    app: str
    command: list[str]
    state: Path
    proxy: Proxy
    cluster: Cluster
    closed_url: str

    @contextmanager
    def started(self, lines: str, urls: Sequence[str] = (), retry_seconds: int = PATIENCE) -> Iterator[subprocess.Popen[bytes]]:
        command = [*self.command, str(self.state), *(urls or [self.proxy.url])]
        env = {**os.environ, "RETRY_SECONDS": str(retry_seconds), "LC_ALL": "C", "HOURMARK_KEY": KEY}
        with tempfile.TemporaryFile() as stdin:
            stdin.write(lines.encode())
            stdin.seek(0)
            with subprocess.Popen(command, stdin=stdin, stderr=subprocess.PIPE, env=env) as process:
                try:
                    yield process
                finally:
                    process.kill()

    def finish(self, process: subprocess.Popen[bytes], exit_code: int = 0) -> str:
        report = process.communicate(timeout=PATIENCE)[1].decode(errors="replace")
        expect(f"exit code (stderr: {report:.600})", process.returncode, exit_code)
        return report

    def run(self, lines: str, urls: Sequence[str] = (), retry_seconds: int = PATIENCE, exit_code: int = 0) -> str:
        with self.started(lines, urls, retry_seconds) as process:
            return self.finish(process, exit_code)

    def expect_counted(self, count: int, value: float = 1.5, suffix: str = "") -> None:
        _, hour = self.cluster.ask(f"/v1/hours/{HOUR}?app_id={quoted(self.app + suffix)}")
        expect(f"count and sum of {self.app + suffix!r}", (hour.get("count"), hour.get("sum_ms")), (count, count * value))

    def batch_sizes(self) -> list[int]:
        bodies = {(attempt.producer, attempt.sequence): attempt.body for attempt in self.proxy.attempts}
        return [body.count(b"\n") for body in bodies.values()]

    def producers(self) -> int:
        return len({attempt.producer for attempt in self.proxy.attempts})

    def expect_retries(self) -> None:
        """After each fault came the same request again, and no sooner than Retry-After."""
        attempts = self.proxy.attempts
        expect("the last attempt's fault", attempts[-1].fault, None)
        for i, first in enumerate(attempts):
            if first.fault:
                retry = attempts[i + 1]
                expect("identity of a retry", (retry.producer, retry.sequence), (first.producer, first.sequence))
                expect("body of a retry", retry.body, first.body)
                waited, asked = retry.arrived - first.answered, first.fault.retry_after or 0
                if waited < asked - TIMER_SLACK:
                    raise Failure(f"a retry came {waited:.3f} s after Retry-After: {asked}")


def batches_and_odd_names_past_a_server_that_is_down(case: Case) -> None:
    names = {' "quoted" ': "0", "\\back\\u0041": "1e10", " größe 応答 🕐": "0.000125", "/?&%#<'>": "12.75"}
    lines = events(case.app, 2 * BATCH + 500) + "".join(events(case.app + name, 2, value) for name, value in names.items())
    expect("stderr", case.run(lines, [case.closed_url, case.proxy.url]), "")
    expect("batches", case.batch_sizes(), [BATCH, BATCH, 508])
    case.expect_counted(2 * BATCH + 500)
    for name, value in names.items():
        case.expect_counted(2, float(value), name)


def optional_fields_become_routes_and_errors(case: Case) -> None:
    sent = [
        {"method": "GET", "route": "/cart/7?coupon=a=b", "status": "200"},
        {"method": "GET", "route": "/cart/8", "status": "503"},
        {"route": '/größe "x"\\', "error": "timed out"},
        {"status": "500", "error": "false"},
        {},
    ]
    lines = ["\t".join([f"{case.app} {TIME_MS} 1.5", *map("=".join, fields.items())]) + "\n" for fields in sent]
    case.cluster.wait_level(LEVEL_BREAKDOWNS)
    expect("stderr", case.run("".join(lines)), "")
    required = {"app_id": case.app, "timestamp": TIME_MS, "response_time_ms": 1.5}
    expect("events", list(map(json.loads, case.proxy.attempts[-1].body.splitlines())), [required | fields for fields in sent])
    top = case.cluster.result(f"/v1/top?app_id={quoted(case.app)}&group_by=route&from=2024-01-01&to=2024-01-02")
    routes = {route["route"]: (route["count"], route["error_count"]) for route in top["routes"]}
    expect("counts and errors by route", routes, {"GET /cart/{id}": (2, 1), '/größe "x"\\': (1, 1)})
    hour = case.cluster.result(f"/v1/hours/{HOUR}?app_id={quoted(case.app)}")
    numbers = [hour[name] for name in ("count", "outcome_count", "error_count", "statuses")]
    expect("the app's numbers", numbers, [5, 4, 2, {"200": 1, "500": 1, "503": 1}])


def labels_divide_an_app(case: Case) -> None:
    sent = ["\tlabels.version=1.5.0\tlabels.k8s.pod=a=b", '\tlabels.version=größe "x"\\\tstatus=500', "\tlabels.version=1.5.0", ""]
    case.cluster.wait_highest_level()
    expect("stderr", case.run("".join(f"{case.app} {TIME_MS} 1.5{fields}\n" for fields in sent)), "")
    for name, counts in {"version": {"1.5.0": 2, 'größe "x"\\': 1}, "k8s.pod": {"a=b": 1}}.items():
        top = case.cluster.result(f"/v1/top?app_id={quoted(case.app)}&group_by={name}&from=2024-01-01&to=2024-01-02")
        expect(f"counts by {name}", {group["value"]: group["count"] for group in top["groups"]}, counts)
    case.expect_counted(4)


def unknown_outcomes_are_retried(case: Case) -> None:
    # Few faults for each batch: the back-off stays far below Retry-After, and cannot pass for it.
    case.proxy.faults += [Fault(taken=True), None]
    case.proxy.faults += [Fault(503, taken=True, retry_after=1), None]
    case.proxy.faults += [Fault(429, retry_after=2), None]
    case.proxy.faults += [Fault(408), Fault(502, taken=True), None]
    case.proxy.faults += [Fault(200), Fault(400, body=b'{"code":"incomplete_body"}'), None]
    expect("stderr", case.run(events(case.app, 4 * BATCH + 1)), "")
    case.expect_counted(4 * BATCH + 1)
    case.expect_retries()


def a_batch_is_kept_when_its_time_runs_out(case: Case) -> None:
    # Each event beyond the second batch is another flush, so the client gets through however slow the machine is.
    case.proxy.faults.append(Fault(503, taken=True, retry_after=3))
    report = case.run(events(case.app, 2 * BATCH + 100), retry_seconds=2)
    expect(f"the kept batch is reported in {report!r}", "kept for the next flush" in report, True)
    expect("largest batch", max(case.batch_sizes()), BATCH)
    case.expect_counted(2 * BATCH + 100)
    case.expect_retries()


def giving_up_is_reported(case: Case) -> None:
    report = case.run(events(case.app, 1), [case.closed_url], retry_seconds=1, exit_code=1)
    expect(f"giving up is reported in {report!r}", "gave up" in report, True)


def numbering_survives_restarts(case: Case) -> None:
    case.run(events(case.app, BATCH))
    killed = threading.Event()
    case.proxy.faults.append(Fault(taken=True, hold=killed))
    with case.started(events(case.app, BATCH)) as process:  # the same body: with the same sequence it would not count
        expect("the restarted client's batch was taken", case.proxy.holding.wait(PATIENCE), True)
        process.kill()
        process.wait()
    killed.set()
    case.run(events(case.app, 7))  # another body: with a used sequence it would get 409
    case.expect_counted(2 * BATCH + 7)
    expect("producers", case.producers(), 1)
    case.state.unlink()
    case.run(events(case.app, BATCH))
    case.expect_counted(3 * BATCH + 7)
    expect("producers after the state file was lost", case.producers(), 2)


def two_processes_share_a_state_file(case: Case) -> None:
    lines = events(case.app, 5 * BATCH)
    with case.started(lines) as one, case.started(lines) as other:
        case.finish(one)
        case.finish(other)
    case.expect_counted(10 * BATCH)
    expect("producers", case.producers(), 1)


def refused_lines_are_reported(case: Case) -> None:
    report = case.run(events(case.app, 2) + events(case.app, 1, "-1") + events(case.app, 2), exit_code=1)
    expect(f"the line is reported in {report!r}", "rejected: 200" in report and '"line":3,"code":"negative"' in report, True)
    case.expect_counted(4)


def final_refusals_are_reported(case: Case) -> None:
    case.proxy.faults += [Fault(307), Fault(413)]
    lines = events(case.app, 1, "NaN") + events(case.app, 1, "Infinity") + "nonsense\n" + events(case.app, 2 * BATCH + 3)
    report = case.run(lines, exit_code=1)
    expect("reports", [line.split(":")[0] for line in report.splitlines()], ["line 1", "line 2", "line 3", "rejected", "rejected"])
    expect(f"both statuses are in {report!r}", "rejected: 307" in report and "rejected: 413" in report, True)
    case.expect_counted(3)


SCENARIOS = [
    batches_and_odd_names_past_a_server_that_is_down,
    optional_fields_become_routes_and_errors,
    labels_divide_an_app,
    unknown_outcomes_are_retried,
    a_batch_is_kept_when_its_time_runs_out,
    giving_up_is_reported,
    numbering_survives_restarts,
    two_processes_share_a_state_file,
    refused_lines_are_reported,
    final_refusals_are_reported,
]


def build(language: str, directory: Path) -> list[str]:
    """Compiles a client, if it has to be; returns the command that runs it."""
    if language == "go":
        subprocess.run(["go", "build", "-o", directory / "hourmark-go", SOURCES / "hourmark.go"], check=True)
        return [str(directory / "hourmark-go")]
    if language == "java":
        quick_start = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        javac = ["javac", *(f"-J{flag}" for flag in quick_start), "--release", "25", "-Xlint:all", "-Werror"]
        subprocess.run([*javac, "-d", directory, SOURCES / "Hourmark.java"], check=True)
        return ["java", *quick_start, "-cp", str(directory), "Hourmark"]
    if language == "node":
        return ["node", str(SOURCES / "hourmark.mjs")]
    return [sys.executable, str(SOURCES / "hourmark.py")]


def check(language: str, port: int, cluster: Cluster, closed_url: str) -> bool:
    directory, passed = Path(cluster.directory), True
    command = build(language, directory)
    with Proxy(port, cluster.nodes[0].http) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        for scenario in SCENARIOS:
            name = f"{language}-{scenario.__name__}"
            proxy.faults, proxy.attempts = deque(), []
            try:
                scenario(Case(name, command, directory / f"{name}.state", proxy, cluster, closed_url))
                expect("faults that no request met", [fault for fault in proxy.faults if fault], [])
                expect("sequences that got 409", [attempt.sequence for attempt in proxy.attempts if attempt.node_status == 409], [])
                expect("other paths", {attempt.path.split("?")[0] for attempt in proxy.attempts} - {f"{PREFIX}/v1/events"}, set())
                say(f"ok      {name}")
            except (Failure, subprocess.TimeoutExpired) as failure:
                passed = False
                say(f"FAILED  {name}: {failure}")
        proxy.shutdown()
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base-port", type=int, default=27000, help="the first of seven ports")
    parser.add_argument("--only", default=",".join(TOOLS), help="languages, with commas")
    options = parser.parse_args()
    base, languages = options.base_port, list(dict.fromkeys(options.only.split(",")))
    if not set(languages) <= set(TOOLS):
        parser.error(f"--only takes {', '.join(TOOLS)}")
    missing = [f"{tool} (for the {language} client)" for language in languages for tool in TOOLS[language] if not shutil.which(tool)]
    if not shutil.which(BINARY):
        missing.append(f"{BINARY} (build it, or set HOURMARK_BINARY)")
    if missing:
        say(f"FAILED  not found: {', '.join(missing)}")
        return 1
    with socket.socket() as closed, Cluster(nodes=1, base_port=base) as cluster, ThreadPoolExecutor(len(languages)) as pool:
        closed.bind(("127.0.0.1", base + 2))  # bound but not listening: it refuses connections, and nobody else can take it
        closed_url = f"http://127.0.0.1:{base + 2}"
        checks = [pool.submit(check, language, base + 3 + i, cluster, closed_url) for i, language in enumerate(languages)]
        results = [done.result() for done in checks]
    if not all(results):
        return 1
    shutil.rmtree(cluster.directory)
    say(f"passed: {len(SCENARIOS)} scenarios in each of {', '.join(languages)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
