"""Builds a real OpenTelemetry Collector from `tests/clients/collector`. Needs Go."""

import os
import pathlib
import subprocess

from support import harness

ROOT = pathlib.Path(harness.ROOT)
COLLECTOR = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "hourmark/collector"


def build() -> pathlib.Path:
    """Returns the Collector's binary, which is built if it is out of date."""
    # With the commit stamped into the binary, every commit would link it again.
    # The tag leaves out Prometheus's service discovery, which has the SDK of every cloud provider.
    flags = ["-buildvcs=false", "-tags", "remove_all_sd"]
    subprocess.run(["go", "build", *flags, "-o", COLLECTOR, "."], cwd=ROOT / "tests/clients/collector", check=True)
    return COLLECTOR
