"""The scraped services of prometheus_source.py: real clients, the requests that they have served, and two Prometheus servers.

Both servers scrape every service. One is open. The other needs a password and a client certificate, and allows only small queries.
"""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support import histogram_shop, prometheus_server
from support.histogram_shop import GUARD_SECONDS, PYTHON, TOOLS, Request
from support.prometheus_server import Prometheus
from support.waiting import wait_until

SOURCES = pathlib.Path(__file__).resolve().parent / "prometheus_services"
BUILT = TOOLS / "prometheus-services"
FLASK = [PYTHON, histogram_shop.SOURCES / "prometheus_shop.py"]
NODE = ["node", SOURCES / "shop.cjs"]
GO, GO_NATIVE, GO_SUMMARY = ([BUILT / "shop", kind] for kind in ("classic", "native", "summary"))

SCRAPE_SECONDS = 15
USER, PASSWORD = "hourmark", "password-for-this-test-only"
PASSWORD_BCRYPT = "$2b$04$hiZ60iHJvY91/JsthCG3c.LUvDCE7aHXiZQKJu9qch9JVGxiN/R.q"
# Far fewer than the history has, so a source must halve its queries.
SECURED_SAMPLES_MAX = 20_000


def build() -> None:
    BUILT.mkdir(exist_ok=True)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", BUILT / "shop", "."], cwd=SOURCES, check=True)
    shutil.copy(SOURCES / "package.json", BUILT)
    flags = ["--loglevel", "error", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]
    subprocess.run(["npm", "install", *flags], cwd=BUILT, check=True, stdout=subprocess.DEVNULL)


class Fleet:
    """Starts the two servers with this history. `stack` stops them, and all services."""

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, base_port: int, history: Iterable[str]) -> None:
        self.stack, self.directory, self.ports = stack, directory, itertools.count(base_port)
        (directory / "targets").mkdir()
        prometheus_server.backfill(directory / "open", history)
        shutil.copytree(directory / "open", directory / "secured")
        config, flags = self.scrape_settings()
        self.open = stack.enter_context(Prometheus(directory / "open", next(self.ports), config, flags))
        flags = [*flags, f"--web.config.file={self.write_web_config()}", f"--query.max-samples={SECURED_SAMPLES_MAX}"]
        tls = ssl.create_default_context(cafile=directory / "ca.pem")
        tls.load_cert_chain(directory / "client.pem", directory / "client.key")
        headers = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
        self.secured = stack.enter_context(Prometheus(directory / "secured", next(self.ports), config, flags, tls, headers))
        self.servers = [self.open, self.secured]

    def scrape_settings(self) -> tuple[dict, list[str]]:
        """Returns the configuration and the flags of both servers."""
        drop = {"source_labels": ["__name__", "app"], "regex": "process_start_time_seconds;.*-no-start-time", "action": "drop"}
        job = {"job_name": "pods", "file_sd_configs": [{"files": [f"{self.directory}/targets/*.json"]}], "metric_relabel_configs": [drop]}
        times = {"scrape_interval": f"{SCRAPE_SECONDS}s", "scrape_timeout": f"{SCRAPE_SECONDS - 1}s"}
        if prometheus_server.version().startswith("2."):
            return {"global": times, "scrape_configs": [job]}, ["--enable-feature=native-histograms"]
        return {"global": times, "scrape_configs": [job | {"scrape_native_histograms": True}]}, []

    def write_web_config(self) -> pathlib.Path:
        """Also writes a CA, and the certificates and keys of the server and a client."""
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        signed = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
        for name, options in ("ca", "-addext keyUsage=keyCertSign"), ("server", signed), ("client", signed):
            command = f"{new} -subj /CN={name} -keyout {name}.key -out {name}.pem {options}"
            subprocess.run(command.split(), cwd=self.directory, check=True, capture_output=True)
        files = {"cert_file": "server.pem", "key_file": "server.key", "client_ca_file": "ca.pem"}
        tls = {key: str(self.directory / name) for key, name in files.items()} | {"client_auth_type": "RequireAndVerifyClientCert"}
        path = self.directory / "web.yml"
        path.write_text(json.dumps({"tls_server_config": tls, "basic_auth_users": {USER: PASSWORD_BCRYPT}}))
        return path

    def wait_scraped(self, port: int, labels: Mapping[str, str]) -> None:
        """Waits until both servers have stored a successful scrape of this target that began after the call."""
        matchers = ",".join(f'{name}="{value}"' for name, value in {"instance": f"127.0.0.1:{port}", **labels}.items())
        # Prometheus moves the time of a scrape by a few milliseconds.
        query = f"timestamp(up{{{matchers}}}) > {time.time() + 0.1:.3f} and up == 1"
        for server in self.servers:
            wait_until(f"a scrape of {matchers}", lambda server=server: server.query(query), seconds=GUARD_SECONDS, pause_seconds=1)


class Service:
    """A process of one app, which can restart or move to another port. It records each request that it has answered."""

    def __init__(self, fleet: Fleet, name: str, command: Sequence[object], settings: Mapping[str, object] | None = None) -> None:
        self.fleet, self.name, self.command, self.settings = fleet, name, command, settings or {}
        self.port = next(fleet.ports)
        self.gate: Gate | None = None
        self.targets: list[dict[str, str]] = [{"app": name}]
        self.served: list[Request] = []
        # Its holder keeps all other requests away from the service.
        self.exclusive = threading.RLock()
        self.running = fleet.stack.enter_context(contextlib.ExitStack())

    @property
    def scraped_port(self) -> int:
        return self.gate.server_port if self.gate else self.port

    def start(self) -> None:
        def is_listening() -> bool:
            assert process.poll() is None, f"{self.name} has exited: see its log in {self.fleet.directory}"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        settings = {"MEASUREMENTS": "/dev/null", "NODE_PATH": BUILT / "node_modules", **self.settings}
        process = self.running.enter_context(histogram_shop.running(self.name, self.fleet.directory, [*self.command, self.port], settings))
        wait_until(f"the port of {self.name}", is_listening, seconds=GUARD_SECONDS)

    def stop(self) -> None:
        """Stops the process after a last scrape. The caller holds `exclusive`, so Prometheus has every request."""
        self.wait_scraped()
        self.running.close()

    def publish(self) -> None:
        """Tells both servers about `targets`."""
        path = self.fleet.directory / "targets" / f"{self.name}.new"
        path.write_text(json.dumps([{"targets": [f"127.0.0.1:{self.scraped_port}"], "labels": labels} for labels in self.targets]))
        path.replace(path.with_suffix(".json"))

    def wait_scraped(self) -> None:
        self.fleet.wait_scraped(self.scraped_port, self.targets[0])

    def serve(self, requests: Iterable[Request]) -> None:
        with self.exclusive:
            for request in requests:
                histogram_shop.send(self.port, request)
                self.served.append(request)

    def statuses(self) -> collections.Counter[str]:
        return collections.Counter(str(request.status) for request in list(self.served))

    def add_gate(self) -> Gate:
        self.gate = self.fleet.stack.enter_context(Gate(next(self.fleet.ports), self.port))
        self.fleet.stack.callback(self.gate.shutdown)
        return self.gate


class Gate(ThreadingHTTPServer):
    """Passes scrapes to a service, in the text format. It can fail them, delay them, or drop the lines that match a pattern."""

    def __init__(self, port: int, service_port: int) -> None:
        super().__init__(("127.0.0.1", port), GateHandler)
        self.service_port = service_port
        self.is_open = True
        self.delay_seconds = 0
        self.dropped: str | None = None
        self.failed_scrapes = self.dropped_lines = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()


class GateHandler(BaseHTTPRequestHandler):
    server: Gate

    def do_GET(self) -> None:
        gate = self.server
        with contextlib.suppress(OSError, http.client.HTTPException):
            if not gate.is_open:
                gate.failed_scrapes += 1
                self.respond(503, b"")
                return
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gate.service_port, timeout=GUARD_SECONDS)) as connection:
                connection.request("GET", "/metrics")
                lines = connection.getresponse().read().decode().splitlines(keepends=True)
            dropped = gate.dropped
            kept = [line for line in lines if not (dropped and re.search(dropped, line))]
            gate.dropped_lines += len(lines) - len(kept)
            time.sleep(gate.delay_seconds)
            self.respond(200, "".join(kept).encode())

    def respond(self, status: int, body: bytes) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
