#!/usr/bin/env python3
"""Runs small services with OpenTelemetry's automatic instrumentation against three nodes.

    tests/clients/opentelemetry_sdks.py TOOLS [--languages python,node,java] [--port 27600]

The counts, errors, statuses and routes in Hourmark must equal what this script saw as the services' client. Each language and protocol runs
twice. One service has only the endpoint, its name, a key and the protocol, and exports directly to a node. The other exports through a
proxy that loses responses and switches to another node. For one of these switches, the leader is killed. In each language, one more
service runs in two versions that differ only in OTEL_RESOURCE_ATTRIBUTES, and Hourmark must show both.

TOOLS is the directory that `tests/clients/run install` fills, by default ~/.cache/hourmark/clients. This script adds the Node.js packages
with npm and the Java agent with Maven if it needs them. HOURMARK_BINARY names the binary.
"""

import argparse
import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections import Counter, defaultdict
from pathlib import Path

from opentelemetry_proxy import LossyProxy
from support import harness

SOURCES = Path(__file__).resolve().parent / "opentelemetry_services"
JAVA_AGENT_VERSION = "2.34.0"
WAIT_SECONDS = 120

# The first protocol is the SDK's default.
PROTOCOLS = {"python": ["grpc", "http/protobuf"], "node": ["http/protobuf", "grpc", "http/json"], "java": ["http/protobuf", "grpc"]}

# This exporter drops an export after any error, so it is not tested with faults.
WITHOUT_RETRIES = [("node", "grpc")]

# The method and path of a request, the status of its response, and its route in each language.
REQUESTS = [
    ("GET", "/cart/anna?from=ad", 200, {"python": "GET /cart/<name>", "node": "GET /cart/:name", "java": "GET /cart"}),
    ("GET", "/cart/missing", 404, {"python": "GET /cart/<name>", "node": "GET /cart/:name", "java": "GET /cart"}),
    ("POST", "/orders", 201, dict.fromkeys(PROTOCOLS, "POST /orders")),
    ("GET", "/pay", 500, dict.fromkeys(PROTOCOLS, "GET /pay")),
    ("GET", "/wp-login.php", 404, {"python": "(unmatched)", "node": "(unmatched)", "java": "GET /"}),
]

# These detectors would send requests to the metadata addresses of cloud providers.
NO_CLOUD_DETECTORS = {
    "OTEL_NODE_RESOURCE_DETECTORS": "env,host,os,process",
    **{f"OTEL_RESOURCE_PROVIDERS_{cloud}_ENABLED": "false" for cloud in ["AWS", "AZURE", "GCP"]},
}


def eventually(check):
    """Repeats `check` until its assertions hold, and returns its result."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def install(language, tools):
    """Returns the command that runs the instrumented service, without its port."""
    directory = tools / "opentelemetry"
    directory.mkdir(exist_ok=True)
    if language == "python":
        return [tools / "python/bin/opentelemetry-instrument", tools / "python/bin/python", SOURCES / "service.py"]
    if language == "node":
        for name in ["package.json", "service.cjs"]:
            shutil.copy(SOURCES / name, directory)
        flags = ["--loglevel", "error", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]
        subprocess.run(["npm", "install", *flags], cwd=directory, check=True, stdout=subprocess.DEVNULL)
        return ["node", "--require", "@opentelemetry/auto-instrumentations-node/register", "service.cjs"]
    agent = directory / f"opentelemetry-javaagent-{JAVA_AGENT_VERSION}.jar"
    if not agent.exists():
        artifact = f"-Dartifact=io.opentelemetry.javaagent:opentelemetry-javaagent:{JAVA_AGENT_VERSION}"
        subprocess.run(["mvn", "-q", "dependency:copy", artifact, f"-DoutputDirectory={directory}"], cwd=directory, check=True)
    subprocess.run(["javac", "-d", directory, SOURCES / "Service.java"], check=True)
    return ["java", f"-javaagent:{agent}", "Service"]


class Hourmark:
    """A cluster that requires API keys."""

    def __init__(self, cluster):
        self.nodes = list(cluster.nodes)
        self.admin_key = None
        self.admin_key = self.create_key("admin", "--can", "admin")
        self.write_key = self.create_key("services", "--can", "write", "--apps", "shop-*")

    def create_key(self, *arguments):
        key = ["--key", self.admin_key] if self.admin_key else []
        command = [harness.BINARY, "key", "create", *arguments, "--server", self.nodes[0].url, *key]
        created = subprocess.run(command, capture_output=True, text=True)
        assert created.returncode == 0, created.stderr
        return created.stdout.strip()

    def get(self, path, node=None):
        request = urllib.request.Request((node or self.nodes[0]).url + path, headers={"Authorization": f"Bearer {self.admin_key}"})
        with urllib.request.urlopen(request, timeout=WAIT_SECONDS) as response:
            return response.read().decode()

    def routes(self, app):
        top = json.loads(self.get(f"/v1/top?app_id={app}&group_by=route&by=count&from=-2h"))
        assert top["count_without_route"] == 0, top
        return {row["route"]: (row["count"], row["error_count"], row["statuses"]) for row in top["routes"]}

    def duplicates(self, node):
        return int(re.search(r"^hourmark_ingest_events_duplicate_total (\d+)", self.get("/metrics", node), re.MULTILINE)[1])

    def leader(self):
        status = json.loads(self.get("/v1/cluster"))
        names = [node["name"] for node in status["nodes"] if node["id"] == status["partitions"][0]["leader"]]
        leaders = [node for node in self.nodes if f"node-{node.number}" in names]
        assert leaders, status
        return leaders[0]

    def other_than(self, node):
        return next(other for other in self.nodes if other is not node)

    def kill(self, node):
        node.kill()
        self.nodes.remove(node)


class Service:
    """An instrumented service, and the responses that its client has received."""

    def __init__(self, language, protocol, port, proxy=None, version=None):
        self.language, self.protocol, self.port, self.proxy = language, protocol, port, proxy
        self.name = f"shop-{language}-{protocol.replace('/', '-')}{'-lossy' if proxy else ''}{'-versions' if version else ''}"
        self.version = version
        self.statuses = defaultdict(Counter)
        self.process = None

    def start(self, stack, command, hourmark, tools, logs):
        environment = {name: os.environ[name] for name in ["PATH", "HOME", "PYTHONDONTWRITEBYTECODE"] if name in os.environ}
        environment |= NO_CLOUD_DETECTORS | {
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{self.proxy.port}" if self.proxy else hourmark.nodes[0].url,
            "OTEL_SERVICE_NAME": self.name,
            "OTEL_EXPORTER_OTLP_HEADERS": f"authorization=Bearer%20{hourmark.write_key}",
        }
        if self.protocol != PROTOCOLS[self.language][0]:
            environment["OTEL_EXPORTER_OTLP_PROTOCOL"] = self.protocol
        if self.version:
            environment["OTEL_RESOURCE_ATTRIBUTES"] = f"service.version={self.version}"
        if self.proxy:
            # By default, an SDK exports every 5 s and gives up after 10 s, which a busy machine may need for an election.
            environment["OTEL_BSP_SCHEDULE_DELAY"] = "200"
            environment["OTEL_EXPORTER_OTLP_TIMEOUT"] = str(WAIT_SECONDS if self.language == "python" else WAIT_SECONDS * 1000)
        with open(logs / f"{self.name}-{self.port}.log", "wb") as log:
            directory = tools / "opentelemetry"
            self.process = subprocess.Popen([*command, str(self.port)], env=environment, cwd=directory, stdout=log, stderr=log)
        stack.callback(self.stop)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def check_listening(self):
        if self.process.poll() is not None:
            raise SystemExit(f"{self.name} exited with status {self.process.returncode}: see its log")
        socket.create_connection(("127.0.0.1", self.port)).close()

    def request(self, method, path, status, routes, headers=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_SECONDS)) as connection:
            connection.request(method, path, headers=headers or {})
            response = connection.getresponse()
            response.read()
        assert response.status == status, (self.name, path, response.status)
        self.statuses[routes[self.language]][str(response.status)] += 1

    def request_all(self):
        # Each kind has a different count, so that routes cannot be confused.
        for times, request in enumerate(REQUESTS, 1):
            for _ in range(times):
                self.request(*request)

    def check_counts(self, hourmark):
        expected = {route: (statuses.total(), statuses["500"], dict(statuses)) for route, statuses in self.statuses.items()}
        found = hourmark.routes(self.name)
        if sum(count for count, _, _ in found.values()) > sum(count for count, _, _ in expected.values()):
            raise SystemExit(f"{self.name}: too many requests were counted: expected {expected}, found {found}")
        assert found == expected, f"{self.name}: expected {expected}, found {found}"

    def check_attempted(self):
        assert self.proxy.attempts, f"{self.name} has not sent the export to port {self.proxy.target}"


def wait_for_counts(hourmark, services):
    for service in services:
        eventually(lambda service=service: service.check_counts(hourmark))


def check_versions(hourmark, services):
    """The services are the versions of one app."""
    top = json.loads(hourmark.get(f"/v1/top?app_id={services[0].name}&group_by=version&by=count&from=-2h"))
    found = {group["value"]: (group["count"], group["error_count"]) for group in top["groups"]}
    statuses = {service.version: sum(service.statuses.values(), Counter()) for service in services}
    expected = {version: (counts.total(), counts["500"]) for version, counts in statuses.items()}
    assert found == expected and top["count_without_label"] == 0, f"expected {expected}, found {top}"


def lose_responses(hourmark, services, node, kills):
    """`node` counts an export of each service, but its responses are lost. The retries go to another node."""
    other = hourmark.other_than(node)
    duplicates = hourmark.duplicates(other)
    for service in services:
        trace_id = os.urandom(16)
        service.proxy.switch_to(node.http)
        service.proxy.lose_response_to(trace_id)
        service.request(*REQUESTS[0], headers={"traceparent": f"00-{trace_id.hex()}-{os.urandom(8).hex()}-01"})
    wait_for_counts(hourmark, services)
    if kills:
        hourmark.kill(node)
    for service in services:
        service.check_attempted()
        service.proxy.switch_to(other.http)
    for service in services:
        eventually(service.check_attempted)
        # An SDK has one export in flight, so the retry has ended when these requests are counted.
        service.request_all()
    wait_for_counts(hourmark, services)
    recognized = hourmark.duplicates(other) - duplicates
    assert recognized >= len(services), f"{len(services)} exports were retried, but {recognized} spans were duplicates"


def run(stack, options, directory):
    commands = {language: install(language, options.tools) for language in options.languages}
    # With one partition, the node that is killed is the leader for all exports.
    cluster = stack.enter_context(harness.Cluster(3, options.port, str(directory), ["--partitions", "1"]))
    cluster.wait_highest_level()
    hourmark = Hourmark(cluster)
    ports = iter(range(options.port + 30, options.port + 50))
    kinds = [(language, protocol) for language in options.languages for protocol in PROTOCOLS[language]]
    direct = [Service(*kind, next(ports)) for kind in kinds]
    lossy = [Service(*kind, next(ports), LossyProxy(hourmark.nodes[0].http)) for kind in kinds if kind not in WITHOUT_RETRIES]
    deploys = [
        [Service(language, PROTOCOLS[language][0], next(ports), version=version) for version in ("1.4.0", "1.5.0")]
        for language in options.languages
    ]
    services = direct + lossy + [service for versions in deploys for service in versions]
    for service in services:
        service.start(stack, commands[service.language], hourmark, options.tools, directory)
    for service in services:
        eventually(service.check_listening)
        service.request_all()
    for _, new in deploys:
        new.request_all()

    wait_for_counts(hourmark, lossy)
    lose_responses(hourmark, lossy, hourmark.nodes[1], kills=False)
    print("ok: an export whose response is lost counts once", flush=True)

    wait_for_counts(hourmark, direct)
    print(f"ok: counts, errors, statuses and routes of {', '.join(service.name for service in direct)}", flush=True)

    for versions in deploys:
        eventually(lambda versions=versions: check_versions(hourmark, versions))
    print("ok: a service in two versions shows both", flush=True)

    lose_responses(hourmark, lossy, eventually(hourmark.leader), kills=True)
    wait_for_counts(hourmark, direct)
    print("ok: an export counts once if the leader is killed before it responds", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tools", type=lambda text: Path(text).resolve())
    parser.add_argument("--languages", type=lambda text: text.split(","), default=list(PROTOCOLS), help="default: all")
    parser.add_argument("--port", type=int, default=27600, help="the first of 50 ports")
    options = parser.parse_args()
    if not set(options.languages) <= set(PROTOCOLS):
        parser.error(f"the languages are {', '.join(PROTOCOLS)}")
    # A failure keeps the logs of the nodes and the services.
    directory = Path(tempfile.mkdtemp(prefix="hourmark-opentelemetry-"))
    with contextlib.ExitStack() as stack:
        run(stack, options, directory)
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
