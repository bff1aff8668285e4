#!/usr/bin/env python3
"""Runs Python, Node.js, Java and Go services that export only their default metrics, and compares three nodes' counts with their logs.

    tests/clients/run install
    HOURMARK_BINARY=target/release/hourmark tests/clients/default_sdks.py [--languages python,node,java,go] [--export-seconds 2]

Each SDK gets an endpoint and a service name, and its traces are turned off. So it exports cumulative histograms, by default every minute,
and a run takes about five minutes. No command prepares the cluster.

HAProxy sends each export to the next node, whether or not that node is running, and never retries. Meanwhile, nodes are killed 20 times,
and each service is killed once and started again. Only the requests that a process has served after its last export may be missing.
One more service leaves its traces on, and must count from its spans only.

Needs HAProxy, npm, Java 25, Maven and Go 1.27. A failed run keeps the data and logs.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import queue
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

import opentelemetry_sdks
from opentelemetry_sdks import NO_CLOUD_DETECTORS, SOURCES
from support import harness, histogram_shop
from support.harness import say
from support.histogram_shop import GUARD_SECONDS, TOOLS
from support.waiting import wait_until

# Go's default resource has no instance, so only their start times tell its two processes apart.
PROCESSES = {"python": 1, "node": 1, "java": 1, "go": 2}
KILLS = 20
PAUSE_SECONDS = 0.3
# The method and path of a request, and the status of its response.
Request = tuple[str, str, int]
TRAFFIC = [*[("GET", "/cart/anna", 200)] * 4, *[("GET", "/cart/missing", 404)] * 2, ("GET", "/pay", 500)]
# A process serves this just before it is killed. No other request has its status.
LAST = ("POST", "/orders", 201)
# Several exports in a row can go to a node that is down.
EXPORT_GUARD_SECONDS = 2 * GUARD_SECONDS


def install(language: str) -> list[object]:
    """Returns the command that runs the instrumented service in any directory, without its port."""
    directory = TOOLS / "opentelemetry"
    if language == "go":
        subprocess.run(["go", "build", "-buildvcs=false", "-o", directory / "service", "."], cwd=SOURCES, check=True)
        return [directory / "service"]
    return ["env", f"--chdir={directory}", *opentelemetry_sdks.install(language, TOOLS)]


def wait_listening(process: subprocess.Popen, port: int) -> None:
    def is_listening() -> bool:
        assert process.poll() is None, f"{process.args} has exited: see its log"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(f"port {port}", is_listening, seconds=GUARD_SECONDS)


class App:
    """The processes of a service, which export to a port of their own on the proxy."""

    def __init__(self, cluster: harness.Cluster, name: str, command: list[object], ports: Sequence[int], settings: Mapping[str, object]):
        self.cluster, self.name, self.command = cluster, name, command
        self.directory = Path(cluster.directory)
        self.proxy_port, *self.ports = ports
        self.settings = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{self.proxy_port}", "OTEL_SERVICE_NAME": name, **settings}
        self.answered: collections.Counter[str] = collections.Counter()
        self.traffic = itertools.cycle(TRAFFIC)
        self.processes = contextlib.ExitStack()

    def start(self) -> None:
        for port in self.ports:
            running = histogram_shop.running(f"{self.name}-{port}", self.directory, [*self.command, port], self.settings)
            wait_listening(self.processes.enter_context(running), port)

    def kill(self) -> None:
        self.processes.close()

    def serve(self, request: Request) -> None:
        """Sends the request to each process, and returns when their logs have it."""
        method, path, status = request
        for port in self.ports:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=GUARD_SECONDS)) as connection:
                connection.request(method, path)
                response = connection.getresponse()
                response.read()
            assert response.status == status, (self.name, path, response.status)
            self.answered[str(status)] += 1
        wait_until(f"{self.answered} in the logs of {self.name}", self.logged, self.answered.__eq__, seconds=GUARD_SECONDS)

    def serve_until(self, what: str, is_done: Callable[[], object]) -> None:
        def serve_and_look() -> object:
            self.serve(next(self.traffic))
            return is_done()

        wait_until(f"{what} of {self.name}", serve_and_look, seconds=EXPORT_GUARD_SECONDS, pause_seconds=PAUSE_SECONDS)

    def logged(self) -> collections.Counter[str]:
        text = "".join((self.directory / f"{self.name}-{port}.log").read_text() for port in self.ports)
        return collections.Counter(re.findall(r"served (\d{3})\n", text))

    def summary(self) -> dict:
        return self.cluster.ask(f"/v1/summary?app_id={self.name}&from=-2h")[1]

    def counted(self) -> collections.Counter[str]:
        """Returns the requests by status, which must never exceed those that were served."""
        counted = collections.Counter(self.summary().get("statuses") or {})
        assert counted <= self.answered, f"{self.name} has served {self.answered}, but {counted} were counted"
        return counted

    def wait_counted(self) -> None:
        def missing() -> set[str]:
            return set(self.answered - self.counted()) - {str(LAST[2])}

        wait_until(f"the statuses of {self.name}", missing, lambda statuses: not statuses, seconds=EXPORT_GUARD_SECONDS, pause_seconds=1)

    def exports(self) -> list[tuple[str, bool]]:
        """Returns the node of each export of metrics, and whether the response had the status 200."""
        lines = re.findall(rf"^{self.proxy_port} (\S+) (\S+) \S*(?:/v1/metrics|MetricsService/Export)$", self.proxy_log(), re.MULTILINE)
        return [(node, status == "200") for node, status in lines]

    def proxy_log(self) -> str:
        return (self.directory / "haproxy.log").read_text()

    def wait_export(self) -> None:
        """Waits for the response to another export of metrics."""
        before = len(self.exports())
        wait_until(f"an export of {self.name}", lambda: any(is_ok for _, is_ok in self.exports()[before:]), seconds=EXPORT_GUARD_SECONDS)


@contextlib.contextmanager
def round_robin(cluster: harness.Cluster, ports: Sequence[int]) -> Iterator[None]:
    """Runs HAProxy. Each port has its own turn of the nodes, and accepts both HTTP/1.1 and gRPC."""
    lines = ["global", "log stdout format raw daemon", "nbthread 1", "maxconn 200"]
    lines += ["defaults", "mode http", "log global", 'log-format "%fp %s %ST %HP"', "balance roundrobin", "retries 0"]
    lines += [f"timeout {kind} {GUARD_SECONDS}s" for kind in ("connect", "client", "server")]
    for port in ports:
        lines += [f"frontend app-{port}", f"bind 127.0.0.1:{port}", f"default_backend http-{port}"]
        lines.append(f"use_backend grpc-{port} if {{ req.hdr(content-type) -m beg application/grpc }}")
        for backend, protocol in ("http", "h1"), ("grpc", "h2"):
            lines.append(f"backend {backend}-{port}")
            lines += [f"server node-{node.number} 127.0.0.1:{node.http} proto {protocol}" for node in cluster.nodes]
    directory = Path(cluster.directory)
    (directory / "haproxy.cfg").write_text("\n".join(lines) + "\n")
    program = shutil.which("haproxy") or "/usr/sbin/haproxy"
    with histogram_shop.running("haproxy", directory, [program, "-db", "-f", "haproxy.cfg"], {}) as process:
        wait_listening(process, ports[-1])
        yield


def kill_nodes(cluster: harness.Cluster, draw: random.Random) -> None:
    for _ in range(KILLS):
        time.sleep(draw.uniform(1, 5))
        node = draw.choice(cluster.nodes)
        node.kill()
        time.sleep(draw.uniform(0, 6))
        node.start()
        wait_until("the killed node", lambda node=node: harness.get(node.url + "/readyz")[0] == 200, seconds=GUARD_SECONDS)
        cluster.wait_whole()
    say(f"killed a node {KILLS} times")


def test_metrics(app: App, kills_ended: threading.Event) -> None:
    app.serve_until("the first export", app.counted)
    for request in TRAFFIC:
        app.serve(request)
    app.wait_counted()
    app.serve(LAST)
    app.kill()

    before = app.counted()["200"]
    app.start()
    app.serve_until("the first export after the restart", lambda: app.counted()["200"] > before)
    app.serve_until("the end of the kills", kills_ended.is_set)
    app.wait_counted()


def test_spans(app: App, kills_ended: threading.Event) -> None:
    """An SDK drops the spans that it cannot deliver soon, so this service has no requests during the kills."""
    kills_ended.wait()
    for request in TRAFFIC * 3:
        app.serve(request)
    app.wait_export()
    app.wait_counted()


def check(app: App, is_from_buckets: bool) -> None:
    summary, counted, logged, exports = app.summary(), app.counted(), app.logged(), app.exports()
    missing = logged - counted
    assert set(missing) <= {str(LAST[2])} and summary["count"] == counted.total(), (app.name, summary, logged)
    assert summary["error_count"] == logged["500"], (app.name, summary, logged)
    assert summary.get("from_buckets", False) == is_from_buckets and "coverage" not in summary, (app.name, summary)
    nodes = {node for node, is_ok in exports if is_ok}
    assert len(nodes) > 1, f"the exports of {app.name} have reached only {nodes}"
    say(
        f"ok: {app.name} has {counted.total()} of {logged.total()} requests and all {logged['500']} errors, from "
        f"{'histograms' if is_from_buckets else 'spans'}; {missing.total()} came after a last export; "
        f"{sum(not is_ok for _, is_ok in exports)} of {len(exports)} exports of metrics failed, and {len(nodes)} nodes accepted the others"
    )


def run_side_by_side(tasks: Sequence[Callable[[], None]]) -> None:
    """Raises the first error without waiting for the other tasks."""
    outcomes: queue.Queue[BaseException | None] = queue.Queue()

    def run(task: Callable[[], None]) -> None:
        try:
            outcomes.put(task())
        except BaseException as error:
            outcomes.put(error)

    for task in tasks:
        threading.Thread(target=run, args=[task], daemon=True).start()
    for _ in tasks:
        if error := outcomes.get():
            raise error


def test(stack: contextlib.ExitStack, cluster: harness.Cluster, commands: Mapping[str, list[object]], options: argparse.Namespace) -> None:
    ports = itertools.count(options.port + 30)
    common: dict[str, object] = dict(NO_CLOUD_DETECTORS)
    if options.export_seconds:
        common |= dict.fromkeys(["OTEL_METRIC_EXPORT_INTERVAL", "OTEL_METRIC_EXPORT_TIMEOUT"], options.export_seconds * 1000)

    def new_app(name: str, language: str, settings: Mapping[str, object]) -> App:
        app = App(cluster, name, commands[language], [next(ports) for _ in range(1 + PROCESSES[language])], {**common, **settings})
        stack.callback(app.kill)
        return app

    metered = [new_app(f"shop-{language}", language, {"OTEL_TRACES_EXPORTER": "none"}) for language in options.languages]
    traced = new_app("traced-python", "python", {})
    apps = [traced, *metered]
    stack.enter_context(round_robin(cluster, [app.proxy_port for app in apps]))
    for app in apps:
        app.start()
    for request in TRAFFIC * 2:
        traced.serve(request)
    traced.wait_counted()

    kills_ended = threading.Event()

    def kill_all() -> None:
        kill_nodes(cluster, random.Random(options.seed))
        kills_ended.set()

    tests = [lambda app=app: test_metrics(app, kills_ended) for app in metered]
    run_side_by_side([kill_all, lambda: test_spans(traced, kills_ended), *tests])
    for app in apps:
        app.kill()
    cluster.digests_agree(GUARD_SECONDS)
    for app in apps:
        check(app, is_from_buckets=app is not traced)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--languages", type=lambda text: text.split(","), default=list(PROCESSES), help="default: all")
    parser.add_argument("--export-seconds", type=int, help="a short interval lets many more exports meet a kill")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="chooses the kills")
    parser.add_argument("--port", type=int, default=27700, help="the first of 50 ports")
    options = parser.parse_args()
    if not set(options.languages) <= set(PROCESSES):
        parser.error(f"the languages are {', '.join(PROCESSES)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    commands = {language: install(language) for language in {"python", *options.languages}}
    say(f"--seed {options.seed}")
    with harness.Cluster(3, options.port) as cluster, contextlib.ExitStack() as stack:
        cluster.wait_highest_level()
        test(stack, cluster, commands, options)
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
