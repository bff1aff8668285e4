"""Records the request histograms of real senders as the fixtures in tests/data/histograms (see the README there).

    tests/clients/run install
    ~/.cache/hourmark/clients/python/bin/python tests/clients/record_histograms.py [NAME...]

The senders have the settings of docs/guides/histograms.md, but export more often, and all but one send deltas. Needs npm, Java 25, Maven
and Go 1.27, but not Hourmark.
"""

import argparse
import base64
import contextlib
import functools
import gzip
import http.server
import json
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import opentelemetry_sdks
from framework_driver import ExportHandler
from google.protobuf import json_format
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from support import collector, histogram_shop
from support.histogram_shop import GUARD_SECONDS, INSTRUMENTED_PYTHON, PYTHON, SOURCES, TOOLS
from support.waiting import wait_until

FIXTURES = Path(__file__).resolve().parents[1] / "data" / "histograms"
PORT = 32100
METRICS = {"http.server.request.duration", "http.server.requests", "http_request_duration_seconds"}
FREQUENT_EXPORTS = {"OTEL_METRIC_EXPORT_INTERVAL": 2000, "OTEL_METRIC_EXPORT_TIMEOUT": 2000}
# What makes the guide's Collector and Spring Boot send deltas.
TO_DELTAS = {
    "\nservice:": "\nprocessors:\n  cumulative_to_delta:\n\nservice:",
    "receivers: [prometheus]": "receivers: [prometheus]\n      processors: [cumulative_to_delta]",
}
SPRING_DELTAS = "-Dmanagement.otlp.metrics.export.aggregation-temporality=delta"


class Export(NamedTuple):
    path: str
    is_json: bool
    body: bytes

    def request_count(self) -> int:
        """Returns the number of requests in the export's request histogram."""
        if self.path != "/v1/metrics":
            return 0
        message = ExportMetricsServiceRequest()
        if self.is_json:
            json_format.Parse(self.body, message)
        else:
            message.ParseFromString(self.body)
        metrics = [metric for resource in message.resource_metrics for scope in resource.scope_metrics for metric in scope.metrics]
        histograms = [getattr(metric, metric.WhichOneof("data")) for metric in metrics if metric.name in METRICS]
        return sum(point.count for histogram in histograms for point in histogram.data_points)


class Receiver(http.server.ThreadingHTTPServer):
    """An OTLP/HTTP endpoint that keeps each export."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.exports: list[Export] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Handler(ExportHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.read_body()
        if self.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        is_json = "json" in self.headers["Content-Type"]
        self.server.exports.append(Export(self.path, is_json, body))
        response = b"{}" if is_json else b""
        self.send_response(200)
        self.send_header("Content-Type", self.headers["Content-Type"])
        self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)


def python(directory: Path, endpoint: str, **changes: object) -> contextlib.AbstractContextManager[None]:
    settings = histogram_shop.sdk_settings(endpoint) | FREQUENT_EXPORTS | {"OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"}
    return histogram_shop.service(directory, PORT, [*INSTRUMENTED_PYTHON, SOURCES / "measured_shop.py"], settings | changes)


def node(directory: Path, endpoint: str, interval: dict[str, int] = FREQUENT_EXPORTS) -> contextlib.AbstractContextManager[None]:
    *command, _ = opentelemetry_sdks.install("node", TOOLS)
    settings = histogram_shop.sdk_settings(endpoint) | interval | opentelemetry_sdks.NO_CLOUD_DETECTORS
    settings |= {
        "NODE_PATH": TOOLS / "opentelemetry/node_modules",
        "OTEL_EXPORTER_OTLP_PROTOCOL": "http/json",
        "OTEL_NODE_ENABLED_INSTRUMENTATIONS": "http,express",
        "OTEL_NODE_RESOURCE_DETECTORS": "env",
        "OTEL_TRACES_SAMPLER": "always_off",
    }
    return histogram_shop.service(directory, PORT, [*command, SOURCES / "shop.cjs"], settings)


def spring(directory: Path, endpoint: str, *options: str, step: str = "2s") -> contextlib.AbstractContextManager[None]:
    libraries = directory / "libraries"
    copy = ["dependency:copy-dependencies", f"-DoutputDirectory={libraries}"]
    subprocess.run(["mvn", "--quiet", "--batch-mode", "--file", SOURCES / "pom.xml", *copy], check=True)
    subprocess.run(["javac", "-cp", f"{libraries}/*", "-d", directory, SOURCES / "Shop.java"], check=True)
    properties = histogram_shop.guides_block("Spring Boot", {"http://127.0.0.1:3600": endpoint, "step=15s": f"step={step}"})
    (directory / "application.properties").write_text(properties)
    # The other metrics describe the machine, and would be most of the recording.
    only_requests = ["-Dmanagement.metrics.enable.all=false", "-Dmanagement.metrics.enable.http=true"]
    jvm = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dserver.address=127.0.0.1", f"-Dserver.port={PORT}", *only_requests, *options]
    return histogram_shop.service(directory, PORT, ["java", *jvm, "-cp", f".:{libraries}/*", "shop.Shop"], {})


@contextlib.contextmanager
def scraped(directory: Path, endpoint: str) -> Iterator[None]:
    collector.build()
    with (
        histogram_shop.service(directory, PORT, [PYTHON, SOURCES / "prometheus_shop.py"], {}),
        histogram_shop.scraping_collector(directory, PORT, endpoint, TO_DELTAS),
    ):
        yield


class Sender(NamedTuple):
    # Takes a directory and the URL to export to.
    run: Callable[[Path, str], contextlib.AbstractContextManager[None]]
    request_count: int = 400
    is_cumulative: bool = False


SAMPLED_WITH_BOTH_METRICS = {
    "OTEL_SEMCONV_STABILITY_OPT_IN": "http/dup",
    "OTEL_TRACES_SAMPLER": "traceidratio",
    "OTEL_TRACES_SAMPLER_ARG": 0.05,
    "OTEL_BSP_SCHEDULE_DELAY": 500,
}
CUMULATIVE = {"OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE": "cumulative", "OTEL_TRACES_SAMPLER": "always_off"}
WITHOUT_BUCKETS = "-Dmanagement.metrics.distribution.percentiles-histogram.http.server.requests=false"
SENDERS = {
    "python-exponential": Sender(functools.partial(python, **SAMPLED_WITH_BOTH_METRICS)),
    "node-json": Sender(node),
    "spring-exponential": Sender(lambda directory, endpoint: spring(directory, endpoint, SPRING_DELTAS)),
    "collector-scrape": Sender(scraped),
    "python-cumulative": Sender(functools.partial(python, **CUMULATIVE), 20, is_cumulative=True),
    "spring-without-buckets": Sender(lambda directory, endpoint: spring(directory, endpoint, SPRING_DELTAS, WITHOUT_BUCKETS), 20),
}


def record(name: str, sender: Sender, directory: Path) -> None:
    requests = histogram_shop.draw_requests(sender.request_count, name)

    def exported() -> int:
        counts = [0, *(export.request_count() for export in receiver.exports)]
        return max(counts) if sender.is_cumulative else sum(counts)

    with Receiver() as receiver, sender.run(directory, receiver.url):
        histogram_shop.send_all(PORT, requests)
        measured = histogram_shop.measurements(directory, requests)
        wait_until(f"the exports of {name}", exported, lambda count: count == len(requests), seconds=GUARD_SECONDS)

    for path in FIXTURES.glob(f"{name}.*"):
        path.unlink()
    for export in receiver.exports:
        signal = export.path.removeprefix("/v1/")
        with (FIXTURES / f"{name}.{signal}.{'ndjson' if export.is_json else 'base64'}").open("ab") as file:
            file.write((export.body if export.is_json else base64.b64encode(export.body)) + b"\n")
    lines = [json.dumps(measurement._replace(duration_ms=round(measurement.duration_ms, 6))._asdict()) for measurement in measured]
    (FIXTURES / f"{name}.truth.ndjson").write_text("\n".join(lines) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(SENDERS)} (default: all)")
    names = parser.parse_args().names or list(SENDERS)
    if not set(names) <= set(SENDERS):
        parser.error(f"the names are {', '.join(SENDERS)}")
    for name in names:
        # A failure keeps the logs.
        directory = Path(tempfile.mkdtemp(prefix=f"hourmark-{name}-"))
        record(name, SENDERS[name], directory)
        shutil.rmtree(directory)
        print(f"recorded: {name}", flush=True)


if __name__ == "__main__":
    main()
