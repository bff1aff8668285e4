"""Sends the same requests to the app of each framework, receives its exports, and compares a node's numbers with the responses.

tests/data/spans/frameworks/README.md describes the contract and the facts. No fact comes from a span.
"""

import base64
import contextlib
import getpass
import gzip
import http.client
import http.server
import json
import string
import subprocess
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from framework_apps import APPS, COMMON_SETTINGS, MYSQL_SERVER, PYTHON_BIN, SOURCES, App
from span_fixtures import Json
from span_runs import WAIT_SECONDS, Run


class Request(NamedTuple):
    method: str
    path: str
    status: int
    sleep_ms: int


# The slugs are words, so that Hourmark cannot guess the template from the paths.
REQUESTS = [
    Request("GET", "/items/apple", 200, 20),
    Request("GET", "/items/pear?from=ad", 200, 20),
    Request("GET", "/slow", 200, 400),
    Request("POST", "/orders", 500, 60),
    Request("GET", "/crash", 500, 40),
    Request("GET", "/missing", 404, 0),
    Request("GET", "/stock", 200, 50),
    Request("GET", "/stock", 200, 50),
    Request("GET", "/items/quince", 200, 20),
]
SCHEMA = """CREATE DATABASE shop;
CREATE TABLE shop.stock (slug VARCHAR(20) PRIMARY KEY);
INSERT INTO shop.stock VALUES ('apple');
"""
# SDKs export every five seconds, so an app that is silent for longer has no spans left.
SILENCE_SECONDS = 7
# A timer of Node.js can fire a millisecond early.
EARLY_MS_MAX = 1
# A server ends its span after it has sent the response, and a busy machine may run the driver in between.
LATE_MS_MAX = 100


@contextlib.contextmanager
def database(run: Run) -> Iterator[None]:
    """Runs the MySQL server that all apps query."""
    run.directory.mkdir()
    schema = run.directory / "schema.sql"
    schema.write_text(SCHEMA)
    command = [MYSQL_SERVER, "--no-defaults", f"--user={getpass.getuser()}", f"--datadir={run.directory / 'data'}"]
    with run.process("initialize", [*command, "--initialize-insecure", f"--init-file={schema}"]) as initialization:
        initialization.wait(WAIT_SECONDS)
    addresses = ["--bind-address=127.0.0.1", f"--port={run.port}", "--socket=mysql.sock", "--mysqlx=OFF"]
    with run.process("mysql", [*command, *addresses]) as server:
        run.wait_for(server, run.port)
        yield


def record(name: str, run: Run, database_port: int, node_port: int | None) -> tuple[list[Json], Json]:
    """Returns an app's exports and the facts. If there is a node, it receives each export too, as the app `name`."""
    app = APPS[name]
    with Receiver(name, node_port) as receiver:
        variables = {"PORT": run.port, "DATABASE_PORT": database_port, "ENDPOINT": f"http://127.0.0.1:{receiver.server_port}"}
        command = [string.Template(str(part)).substitute(variables) for part in app.command]
        settings = {key: string.Template(str(value)).substitute(variables) for key, value in (COMMON_SETTINGS | app.settings).items()}
        with run.process(name, command, **variables, **settings) as process:
            run.wait_for(process, run.port)
            requests = [send(run, request, app) for request in REQUESTS]
            deadline = time.monotonic() + WAIT_SECONDS
            while not receiver.is_complete():
                if process.poll() is not None or time.monotonic() > deadline:
                    raise SystemExit(f"{name} has not exported its last request: see the logs in {run.directory}")
                time.sleep(0.1)
    queries = [
        {"operation": "SELECT stock"} | {key: request[key] for key in ["failed", "sleep_ms", "observed_ms"]}
        for request in requests
        if request["path"] == "/stock"
    ]
    return [decode(*export) for export in receiver.exports], {"requests": requests, "queries": queries}


def wrong_numbers(name: str, facts: Json, query: Callable[[str], Json]) -> list[str]:
    """Describes how a node's routes and calls of the app `name` differ from the facts. `query` returns the node's response for a path."""
    top = query(f"/v1/top?app_id={name}&group_by=route&by=count&from=-2h&limit=100")
    lines = list(compare("route", facts["requests"], top["routes"]))
    if top["count_without_route"]:
        lines.append(f"{top['count_without_route']} requests have no route")

    targets = query(f"/v1/calls?app_id={name}&from=-2h&operations=50")["calls"]
    operations = [operation for target in targets for operation in target.get("operations", [])]
    # A database driver sends statements of its own when it connects, which are real calls.
    known = {fact["operation"] for fact in facts["queries"]}
    lines += compare("operation", facts["queries"], [row for row in operations if row["operation"] in known or row["error_count"]])
    if len(targets) != 1:
        lines.append(f"expected one target, found {[target['target'] for target in targets]}")
    if unnamed := sum(target["count"] for target in targets) - sum(operation["count"] for operation in operations):
        lines.append(f"{unnamed} calls have no operation")
    return lines


def compare(key: str, observations: list[Json], rows: list[Json]) -> Iterator[str]:
    """Compares the observations with the node's row of the same `key`."""
    groups = defaultdict(list)
    for observation in observations:
        groups[observation[key]].append(observation)
    for name in sorted(groups.keys() - {row[key] for row in rows}):
        yield f"{name}: missing"
    for row in rows:
        group = groups[row[key]]
        if not group:
            yield f"{row[key]}: unexpected, with a count of {row['count']}"
            continue
        failed = sum(observation["failed"] for observation in group)
        if (row["count"], row["error_count"] or 0) != (len(group), failed):
            yield f"{row[key]}: expected {len(group)} with {failed} failed, found {row['count']} with {row['error_count'] or 0} failed"
            continue
        for statistic, aggregate in [("min_ms", min), ("max_ms", max), ("sum_ms", sum)]:
            low = aggregate(observation["sleep_ms"] - EARLY_MS_MAX for observation in group)
            high = aggregate(observation["observed_ms"] + LATE_MS_MAX for observation in group)
            if not low <= row[statistic] <= high:
                yield f"{row[key]}: expected {statistic} from {low} to {high:.0f}, found {row[statistic]}"
                break


def send(run: Run, request: Request, app: App) -> Json:
    """Sends a request, and returns what the client has observed."""
    start = time.monotonic()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", run.port, timeout=WAIT_SECONDS)) as connection:
        connection.request(request.method, request.path)
        try:
            response = connection.getresponse()
            response.read()
            status = response.status
        except http.client.RemoteDisconnected:
            status = None
    observed_ms = round(1000 * (time.monotonic() - start), 3)
    # After a panic, net/http closes the connection without a response.
    if status != request.status and (request.path, status) != ("/crash", None):
        raise SystemExit(f"{request} got status {status}: see the logs in {run.directory}")
    return {
        "method": request.method,
        "path": request.path,
        "route": route(request, app),
        "status": status,
        "failed": status is None or status >= 500,
        "sleep_ms": request.sleep_ms,
        "observed_ms": observed_ms,
    }


def route(request: Request, app: App) -> str:
    """Returns the route of a request as the app declares it."""
    if request.status == 404:
        return app.not_found_route
    path = app.template if request.path.startswith("/items/") else request.path
    # Django's routes have no leading slash.
    return f"{request.method} {path if app.template.startswith('/') else path.removeprefix('/')}"


def decode(content_type: str, body: bytes, python: Path = PYTHON_BIN / "python") -> Json:
    """Returns an export as OTLP/JSON. `python` needs the package opentelemetry-proto."""
    if "json" in content_type:
        return json.loads(body)
    converted = subprocess.check_output([python, SOURCES / "python/otlp_to_json.py"], input=body)
    # Unlike the JSON mapping of protobuf, OTLP writes IDs in hexadecimal.
    return json.loads(converted, object_hook=with_hexadecimal_ids)


def with_hexadecimal_ids(fields: Json) -> Json:
    return fields | {key: base64.b64decode(fields[key]).hex() for key in ["traceId", "spanId", "parentSpanId"] if key in fields}


class Receiver(http.server.ThreadingHTTPServer):
    """An OTLP/HTTP endpoint that keeps the content type and the body of each export of spans."""

    def __init__(self, app: str, node_port: int | None) -> None:
        super().__init__(("127.0.0.1", 0), ExportHandler)
        self.app = app
        self.node_port = node_port
        self.exports: list[tuple[str, bytes]] = []
        self.received_at = time.monotonic()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def is_complete(self) -> bool:
        has_last_request = any(REQUESTS[-1].path.encode() in body for _, body in self.exports)
        return has_last_request and time.monotonic() > self.received_at + SILENCE_SECONDS


class ExportHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Receiver

    def do_POST(self) -> None:
        body = self.read_body()
        status, response = self.relay(body) if self.server.node_port else (200, b"")
        export = (self.headers["Content-Type"], gzip.decompress(body) if self.headers["Content-Encoding"] == "gzip" else body)
        # An equal export is a retry.
        if self.path == "/v1/traces" and export not in self.server.exports:
            self.server.received_at = time.monotonic()
            self.server.exports.append(export)
        self.send_response(status)
        self.send_header("Content-Type", self.headers["Content-Type"])
        self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)

    def read_body(self) -> bytes:
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"]))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def relay(self, body: bytes) -> tuple[int, bytes]:
        headers = {name: self.headers[name] for name in ["Content-Type", "Content-Encoding"] if name in self.headers}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.node_port, timeout=WAIT_SECONDS)) as node:
            node.request("POST", self.path, body, headers | {"Hourmark-App": self.server.app})
            response = node.getresponse()
            return response.status, response.read()

    def log_request(self, *_: object) -> None:
        """Keeps the output free of a line for each export."""
