"""What the dashboard's tests and its pictures share: a browser, clusters, and events."""
import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser, Page, expect, sync_playwright

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "acceptance"))
import harness

HOUR = 3_600_000
DAY = 24 * HOUR
WAIT_MS = 60_000

# An app, a time in ms since 1970, and a response time in ms.
Event = tuple[str, int, float]


def now() -> int:
    return int(time.time() * 1000)


def hourmark(url: str, *arguments: str, given: str = "") -> str:
    return subprocess.run([harness.BINARY, *arguments, "--server", url], input=given, capture_output=True, text=True, check=True).stdout


def send(url: str, events: Iterable[Event]) -> None:
    lines = (json.dumps({"app_id": app, "timestamp": at, "response_time_ms": ms}) + "\n" for app, at, ms in events)
    hourmark(url, "send", given="".join(lines))


@contextlib.contextmanager
def cluster(nodes: int, port: int, *flags: str) -> Iterator[harness.Cluster]:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        made = harness.Cluster(nodes, port, directory, flags)
        try:
            yield made.__enter__()
        finally:
            # An orderly stop without a majority would take its time.
            for node in made.nodes:
                if node.process:
                    node.kill()


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """The system's Chromium, which finds no host but this one."""
    expect.set_options(timeout=WAIT_MS)
    flags = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags) as browser:
        yield browser


@contextlib.contextmanager
def tab(browser: Browser, width: int = 1360, height: int = 860, **options: Any) -> Iterator[Page]:
    """A page with storage of its own. Fails if a script throws or the page's policy blocks something."""
    faults: list[str] = []
    with browser.new_context(viewport={"width": width, "height": height}, **options) as context:
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error)))
        # The browser also logs each refusal of the node, with which the page deals.
        page.on("console", lambda line: faults.append(line.text) if line.type == "error" and "Failed to load" not in line.text else None)
        try:
            yield page
        finally:
            assert not faults, faults
