"""Runs the services of tests/clients/histogram_services with the settings of the guide to histograms, and sends them requests.

The Python services need the environment that `tests/clients/run install` creates.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from support import harness
from support.collector import COLLECTOR
from support.waiting import wait_until

SOURCES = pathlib.Path(harness.ROOT) / "tests/clients/histogram_services"
GUIDE = pathlib.Path(harness.ROOT) / "docs/guides/histograms.md"
TOOLS = COLLECTOR.parent / "clients"
PYTHON = TOOLS / "python/bin/python"
INSTRUMENTED_PYTHON = [TOOLS / "python/bin/opentelemetry-instrument", PYTHON]
# The app in the guide's configurations.
APP = "shop-cart"
# Only ends a run that hangs.
GUARD_SECONDS = 300


class Request(NamedTuple):
    method: str
    path: str
    status: int
    sleep_ms: int


class Measurement(NamedTuple):
    """A value that a service has recorded in its histogram."""

    end_ms: int
    route: str
    status: int
    duration_ms: float


def guides_block(heading: str, replacements: Mapping[str, str]) -> str:
    """Returns the first code block under a heading of the guide. Each text to replace must occur in it."""
    section = GUIDE.read_text().split(f"\n## {heading}\n")[1]
    block = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[0]
    for old, new in replacements.items():
        assert old in block, f'"{old}" is no longer in the section "{heading}" of {GUIDE}'
        block = block.replace(old, new)
    return block


def sdk_settings(endpoint: str) -> dict[str, str]:
    """Returns the guide's variables for an SDK that exports to this URL."""
    variables = dict(re.findall(r"export (\w+)=(\S+)", guides_block("OpenTelemetry SDKs", {})))
    return variables | {"OTEL_EXPORTER_OTLP_ENDPOINT": endpoint, "OTEL_SERVICE_NAME": APP, "OTEL_LOGS_EXPORTER": "none"}


@contextlib.contextmanager
def running(name: str, directory: pathlib.Path, command: Sequence[object], settings: Mapping[str, object]) -> Iterator[subprocess.Popen]:
    """Runs a command during the block. It writes NAME.log in the directory."""
    # Nothing else is inherited, so that the user's OTEL_* and proxy settings have no effect.
    environment = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"} | {key: str(value) for key, value in settings.items()}
    with (directory / f"{name}.log").open("ab") as log:
        process = subprocess.Popen([str(part) for part in command], env=environment, cwd=directory, stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def service(directory: pathlib.Path, port: int, command: Sequence[object], settings: Mapping[str, object]) -> Iterator[None]:
    """Runs a shop, which listens on the port when the block begins."""

    def is_listening() -> bool:
        assert process.poll() is None, f"the shop has exited: see its log in {directory}"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with running("shop", directory, [*command, port], {"MEASUREMENTS": directory / "measurements.ndjson", **settings}) as process:
        wait_until("the shop's port", is_listening, seconds=GUARD_SECONDS)
        yield


@contextlib.contextmanager
def scraping_collector(directory: pathlib.Path, shop_port: int, endpoint: str, changes: Mapping[str, str] | None = None) -> Iterator[None]:
    """Runs a Collector with the guide's configuration, but with these addresses, a scrape every second, and further replacements."""
    replacements = {"127.0.0.1:8000": f"127.0.0.1:{shop_port}", "http://127.0.0.1:3600": endpoint, "interval: 15s": "interval: 1s"}
    (directory / "collector.yaml").write_text(guides_block("Prometheus clients", {**replacements, **(changes or {})}))
    log = directory / "collector.log"
    log.unlink(missing_ok=True)

    def is_ready() -> bool:
        assert process.poll() is None, f"the Collector has exited: see {log}"
        return "Everything is ready" in log.read_text()

    with running("collector", directory, [COLLECTOR, "--config", "collector.yaml"], {}) as process:
        wait_until("the Collector's start", is_ready, seconds=GUARD_SECONDS)
        yield


def draw_requests(count: int, seed: str) -> list[Request]:
    """Returns requests of two routes with log-normal durations. Of every 20 requests, one fails and one gets a 404."""
    draw = random.Random(seed)
    requests = []
    for number in range(count):
        if number % 4 == 0:
            requests.append(Request("POST", "/orders", 500 if number % 20 == 0 else 201, round(draw.lognormvariate(5.0, 0.7))))
        else:
            slug = draw.choice(["apple", "pear", "quince"])
            requests.append(Request("GET", f"/items/{slug}", 404 if number % 20 == 1 else 200, round(draw.lognormvariate(3.5, 1.0))))
    return requests


def send(port: int, request: Request) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=GUARD_SECONDS)) as connection:
        connection.request(request.method, request.path, headers={"Sleep-Ms": str(request.sleep_ms), "Status": str(request.status)})
        response = connection.getresponse()
        response.read()
    assert response.status == request.status, (request, response.status)


def send_all(port: int, requests: Sequence[Request]) -> None:
    with concurrent.futures.ThreadPoolExecutor(max_workers=4) as pool:
        list(pool.map(lambda request: send(port, request), requests))


def measurements(directory: pathlib.Path, requests: Sequence[Request]) -> list[Measurement]:
    """Waits until the shop has measured these requests, and checks that it agrees with its client about their statuses."""
    path = directory / "measurements.ndjson"
    text = wait_until("the shop's measurements", path.read_text, lambda text: text.count("\n") >= len(requests), seconds=GUARD_SECONDS)
    measured = sorted(Measurement(**json.loads(line)) for line in text.splitlines())
    found = collections.Counter((measurement.route.split()[0], measurement.status) for measurement in measured)
    expected = collections.Counter((request.method, request.status) for request in requests)
    assert found == expected, f"the shop has measured {found} instead of {expected}"
    return measured
