"""Runs a real Prometheus 2 or 3 for the tests of Prometheus sources, and gives it generated history.

`prometheus` and `promtool` come from the PATH, or else from the tools that `tests/clients/run install` unpacks.
"""

import dataclasses
import itertools
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Self

from support.histogram_shop import GUARD_SECONDS, TOOLS
from support.waiting import wait_until

METRIC = "http_request_duration_seconds"
# The default buckets of the Go and Node.js clients.
BOUNDS = ["0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "2.5", "5", "10", "+Inf"]
# The duration of a generated request in each bucket.
DURATIONS = [0.003, 0.008, 0.02, 0.04, 0.08, 0.2, 0.4, 0.8, 2, 4, 8, 12]


def tool(name: str, package: str = "prometheus") -> str:
    path = shutil.which(name, path=f"{os.environ['PATH']}:{TOOLS / package / 'usr/bin'}")
    assert path, f"{name} is missing: run tests/clients/run install"
    return path


def version() -> str:
    """Returns "unknown" for a plain `go build`."""
    result = subprocess.run([tool("prometheus"), "--version"], capture_output=True, text=True, check=True)
    return re.findall(r"version (\S*)", result.stdout + result.stderr)[0] or "unknown"


@dataclasses.dataclass
class Prometheus:
    """A server that runs during a `with` block. `tls` and `headers` are what this test needs to query it."""

    directory: pathlib.Path
    port: int
    config: Mapping[str, object] = dataclasses.field(default_factory=dict)
    flags: Sequence[str] = ()
    tls: ssl.SSLContext | None = None
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    process: subprocess.Popen = dataclasses.field(init=False)

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def command(self) -> list[str]:
        (self.directory / "prometheus.yml").write_text(json.dumps(self.config))
        # Debian's build has other default paths.
        paths = ["--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        return [tool("prometheus"), *paths, f"--web.listen-address=127.0.0.1:{self.port}", *self.flags]

    def start(self) -> None:
        """Returns when the server responds to queries."""
        self.directory.mkdir(exist_ok=True)
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command(), cwd=self.directory, stdout=log, stderr=log)
        try:
            wait_until("Prometheus", lambda: self.process.poll() is not None or self.query("vector(1)"), seconds=GUARD_SECONDS)
            assert self.process.poll() is None, f"Prometheus has exited: see its log in {self.directory}"
        except BaseException:
            self.kill()
            raise

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def query(self, expression: str) -> list[dict]:
        """Returns the series of an instant query, or none if the server does not respond."""
        request = urllib.request.Request(f"{self.url}/api/v1/query?{urllib.parse.urlencode({'query': expression})}", headers=self.headers)
        try:
            with urllib.request.urlopen(request, timeout=GUARD_SECONDS, context=self.tls) as response:
                return json.load(response)["data"]["result"]
        except OSError:
            return []


@dataclasses.dataclass
class Process:
    """A generated process with a classic histogram. Times are Unix seconds."""

    target: Mapping[str, str]
    started: float
    scrapes: Sequence[float]
    # For the labels of each series, the requests that each scrape adds, as the indexes of their buckets. A series appears with its
    # first request.
    requests: Mapping[str, Sequence[Sequence[int]]]

    def lines(self) -> Iterator[str]:
        """Yields the samples in the OpenMetrics format, one series at a time."""
        target = ",".join(f'{name}="{value}"' for name, value in self.target.items())
        times = [f" {time:.3f}\n" for time in self.scrapes]
        yield "".join(f"up{{{target}}} 1{time}process_start_time_seconds{{{target}}} {self.started}{time}" for time in times)
        for labels, added in self.requests.items():
            first = next(index for index, buckets in enumerate(added) if buckets)
            names = [f'{METRIC}_bucket{{{target},{labels},le="{bound}"}} ' for bound in BOUNDS]
            names += [f"{METRIC}_count{{{target},{labels}}} ", f"{METRIC}_sum{{{target},{labels}}} "]
            counts, rows = [0] * len(BOUNDS), []
            for buckets in added[first:]:
                for bucket in buckets:
                    counts[bucket] += 1
                seconds = sum(count * duration for count, duration in zip(counts, DURATIONS, strict=True))
                rows.append([*itertools.accumulate(counts), sum(counts), round(seconds, 3)])
            for name, values in zip(names, zip(*rows, strict=True), strict=True):
                yield "".join(f"{name}{value}{time}" for value, time in zip(values, times[first:], strict=True))


def backfill(directory: pathlib.Path, lines: Iterable[str]) -> None:
    """Stores samples for a Prometheus that will run in this directory. A query sees a sample of the future once its time has come."""
    directory.mkdir(exist_ok=True)
    path = directory / "samples.txt"
    with path.open("w") as file:
        file.writelines(itertools.chain(lines, ["# EOF\n"]))
    subprocess.run([tool("promtool"), "tsdb", "create-blocks-from", "openmetrics", "--quiet", path, directory / "data"], check=True)
    path.unlink()
