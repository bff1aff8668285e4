"""The pair that `span_metrics.py` compares with: an OpenTelemetry Collector with the span metrics connector, and Prometheus."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Iterator

from fleet import fetch
from span_traffic import Summary
from support import collector, side_by_side
from support.side_by_side import Processes, cpu, say
from support.waiting import wait_until

GUARD_SECONDS = 300
CONNECTOR = {
    "dimensions": [{"name": name} for name in ("http.route", "http.response.status_code", "service.version")],
    # Otherwise each start of the Collector would create new series.
    "exclude_dimensions": ["collector.instance.id"],
    # The default of 1,000 resources would lose the counts of 2,000 pods.
    "resource_metrics_cache_size": 10_000,
}
EXPONENTIAL = {"histogram": {"exponential": {"max_size": 160}}}
# What each variant adds to the connector's settings.
VARIANTS = {
    "exponential": EXPONENTIAL,
    "buckets": {},
    "no-instances": EXPONENTIAL | {"resource_metrics_key_attributes": ["service.name"]},
}


def prometheus_binary() -> str:
    """Returns an installed Prometheus, or unpacks Debian's where tests/clients/run does. Installing the package would start a service."""
    directory = collector.COLLECTOR.parent / "clients/prometheus"
    unpacked = directory / "usr/bin/prometheus"
    if found := shutil.which("prometheus") or shutil.which(unpacked):
        return str(found)
    side_by_side.program("apt-get", "put Prometheus on the PATH")
    directory.mkdir(parents=True, exist_ok=True)
    if os.geteuid() == 0:
        subprocess.run(["apt-get", "update", "-qq"], check=True)
    subprocess.run(["apt-get", "download", "-qq", "prometheus"], cwd=directory, check=True)
    for package in directory.glob("prometheus_*.deb"):
        subprocess.run(["dpkg", "-x", package, directory], check=True)
    return str(unpacked)


def install(collector_binary: str | None) -> str:
    """Returns the given Collector, or else builds one."""
    prometheus_binary()
    if collector_binary:
        return side_by_side.program(collector_binary, "leave out --collector to build one")
    side_by_side.program("go", "install Go, which builds the Collector")
    say("building the Collector, which takes several minutes the first time")
    return str(collector.build())


class Pair:
    """Prometheus runs throughout, and each `begin` starts a new Collector."""

    def __init__(self, variant: str, base_port: int, collector_binary: str, directory: pathlib.Path, processes: Processes) -> None:
        self.collector_binary = collector_binary
        self.connector = CONNECTOR | VARIANTS[variant]
        self.ports = [base_port]
        self.directory = directory
        self.processes = processes
        address = f"127.0.0.1:{base_port + 1}"
        self.url = f"http://{address}"
        flags = [f"--config.file={os.devnull}", f"--storage.tsdb.path={directory}/data", f"--web.listen-address={address}"]
        flags += ["--web.enable-remote-write-receiver", "--enable-feature=native-histograms"]
        self.prometheus = self.start("prometheus", [prometheus_binary(), *flags], "Server is ready")

    def begin(self, flush_seconds: int) -> None:
        """Starts a Collector, whose counters begin at zero and continue the series of the previous Collector."""
        configuration = {
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": f"127.0.0.1:{self.ports[0]}"}}}},
            "connectors": {"span_metrics": self.connector | {"metrics_flush_interval": f"{flush_seconds}s"}},
            "processors": {"batch": {"send_batch_size": 2000, "send_batch_max_size": 2000}},
            "exporters": {"prometheus_remote_write": {"http": {"endpoint": self.url + "/api/v1/write"}, "timeout": "60s"}},
            "service": {
                "pipelines": {
                    "traces": {"receivers": ["otlp"], "exporters": ["span_metrics"]},
                    "metrics": {"receivers": ["span_metrics"], "processors": ["batch"], "exporters": ["prometheus_remote_write"]},
                }
            },
        }
        path = self.directory / "collector.yaml"
        path.write_text(json.dumps(configuration))
        self.collector = self.start("collector", [self.collector_binary, "--config", str(path)], "Everything is ready")
        self.begun = time.time()
        self.flush_seconds = flush_seconds

    def flush(self) -> int:
        """Waits for the connector's next flush, and returns the number of flushes before it.

        The Collector then sends its queue and exits, so that no further flush can overtake a slow Prometheus.
        """
        earlier, elapsed_seconds = divmod(time.time() - self.begun, self.flush_seconds)
        time.sleep(self.flush_seconds - elapsed_seconds + 0.3)
        self.collector.terminate()
        # The process is not reaped, so that its CPU time can still be read.
        flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
        wait_until("the Collector to send its queue", lambda: os.waitid(os.P_PID, self.collector.pid, flags), seconds=GUARD_SECONDS)
        return int(earlier)

    def finish_warm_up(self) -> None:
        self.flush()

    def cpu_seconds(self) -> list[float]:
        return [cpu(self.collector.pid), cpu(self.prometheus.pid)]

    def rank(self) -> dict[str, float]:
        return self.quantiles(0.99)

    def summaries(self) -> dict[str, Summary]:
        """Reads the raw counters, because rate() and increase() lose the first sample of a series, and extrapolate."""
        requests = self.counts("")
        failures = self.counts(',status_code="STATUS_CODE_ERROR"')
        medians = self.quantiles(0.5)
        return {name: Summary(int(requests[name]), int(failures.get(name, 0)), medians[name], p99) for name, p99 in self.rank().items()}

    def counts(self, matchers: str) -> dict[str, float]:
        """Returns the histograms' counts, because the connector's own counter is 0 in its first flush."""
        series = self.select("_count", matchers)
        counts = f"histogram_count({series})" if "histogram" in self.connector else series
        # In a short run, all requests of a pod's route can fail. The series of its successes then keeps the count of the warm-up.
        return self.query(f"sum by (service_name) ({counts} and timestamp({series}) > {self.begun})")

    def quantiles(self, quantile: float) -> dict[str, float]:
        return self.query(f"histogram_quantile({quantile}, sum by (service_name, le) ({self.select('_bucket')}))")

    def select(self, suffix: str, matchers: str = "") -> str:
        """Selects the server spans. An exponential histogram is one series, and has no suffix."""
        name = "traces_span_metrics_duration_milliseconds" + ("" if "histogram" in self.connector else suffix)
        return f'{name}{{span_kind="SPAN_KIND_SERVER"{matchers}}}'

    def query(self, text: str) -> dict[str, float]:
        rows = json.loads(fetch(f"{self.url}/api/v1/query?query={urllib.parse.quote(text)}"))["data"]["result"]
        return {row["metric"]["service_name"]: float(row["value"][1]) for row in rows}

    def start(self, name: str, command: list[str], ready_text: str) -> subprocess.Popen:
        path = self.directory / f"{name}.log"
        with path.open("wb") as log:
            process = self.processes.start(command, log)
        wait_until(f"the start of {name}", lambda: process.poll() is not None or ready_text in path.read_text(), seconds=GUARD_SECONDS)
        if process.poll() is not None:
            raise SystemExit(f"{name} did not start: {path.read_text()[-2000:]}")
        return process


@contextlib.contextmanager
def running(variant: str, base_port: int, collector_binary: str) -> Iterator[Pair]:
    with tempfile.TemporaryDirectory() as directory, Processes() as processes:
        yield Pair(variant, base_port, collector_binary, pathlib.Path(directory), processes)
