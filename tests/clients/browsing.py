"""What the dashboard's tests and screenshots share: a browser, clusters, events and locators."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright
from support import harness

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR
WAIT_MS = 60_000


class Event(NamedTuple):
    app_id: str
    timestamp: int
    response_time_ms: float
    status: int | None = None
    route: str | None = None
    labels: dict[str, str] | None = None
    error_message: str | None = None


def now() -> int:
    return int(time.time() * 1000)


def iso(ms: int) -> str:
    return datetime.fromtimestamp(ms / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def hourmark(url: str, *arguments: str, given: str = "") -> str:
    return subprocess.run([harness.BINARY, *arguments, "--server", url], input=given, capture_output=True, text=True, check=True).stdout


def ndjson(events: Iterable[Event]) -> str:
    return "".join(json.dumps({name: value for name, value in event._asdict().items() if value is not None}) + "\n" for event in events)


def send(url: str, events: Iterable[Event]) -> None:
    hourmark(url, "send", given=ndjson(events))


def faked_clock(time_or_offset: str) -> Any:
    """Returns a context in which new processes get another wall clock, written as for libfaketime."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    assert library, "libfaketime is missing: apt-get install faketime"
    return mock.patch.dict(os.environ, LD_PRELOAD=str(library), FAKETIME=time_or_offset, FAKETIME_DONT_FAKE_MONOTONIC="1", TZ="UTC")


@contextlib.contextmanager
def cluster(nodes: int, port: int, *flags: str) -> Iterator[harness.Cluster]:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        made = harness.Cluster(nodes, port, directory, flags)
        try:
            made.__enter__()
            # Routes and outcomes are ignored at lower levels.
            made.wait_level(5)
            yield made
        finally:
            # A graceful stop without a majority would be slow.
            for node in made.nodes:
                if node.process:
                    node.kill()


@contextlib.contextmanager
def demo(keyboard: int = subprocess.DEVNULL) -> Iterator[str]:
    """Starts `hourmark dev --demo` on its default port, and yields its URL as soon as the first node responds.

    `keyboard` is the file descriptor of a terminal from which the demo reads commands such as `kill 2`.
    """
    url = "http://127.0.0.1:3600"
    if harness.get(f"{url}/healthz")[0]:
        raise SystemExit(f"{url} is in use: stop that server first")
    command = [harness.BINARY, "dev", "--demo"]
    with subprocess.Popen(command, stdin=keyboard, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            while harness.get(f"{url}/v1/cluster")[0] != 200:
                if process.poll() is not None:
                    raise SystemExit("hourmark dev --demo failed: run it to see why")
                time.sleep(0.05)
            yield url
        finally:
            process.terminate()


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """Starts the system's Chromium, which can reach no host but this one."""
    expect.set_options(timeout=WAIT_MS)
    # Without a GPU, emulating one is slower than drawing in software.
    flags = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    # In another locale, Chromium cannot name a download in Chinese.
    options = {"executable_path": shutil.which("chromium"), "args": flags, "env": {**os.environ, "LC_ALL": "C.UTF-8"}}
    with sync_playwright() as playwright, playwright.chromium.launch(**options) as browser:
        yield browser


@contextlib.contextmanager
def tab(browser: Browser, width: int = 1360, height: int = 860, **options: Any) -> Iterator[Page]:
    """Opens a page with its own storage. Fails if a script throws or the content security policy blocks something."""
    faults: list[str] = []
    with browser.new_context(viewport={"width": width, "height": height}, **options) as context:
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error)))
        # The browser also logs each error response, which the page handles.
        page.on("console", lambda line: faults.append(line.text) if line.type == "error" and "Failed to load" not in line.text else None)
        try:
            yield page
        finally:
            assert not faults, faults


def click(page: Page, name: str) -> None:
    page.get_by_role("link", name=name, exact=True).click()


def names(page: Page) -> Locator:
    return page.locator("tbody th a")


def cells(page: Page, name: str) -> Locator:
    return page.locator("tbody tr").filter(has=page.get_by_role("link", name=name, exact=True)).locator("td")


def tile(page: Page, label: str) -> Locator:
    return page.locator(".tile").filter(has=page.get_by_text(label, exact=True)).locator(".value")


def chart(page: Page, label: str) -> Locator:
    return page.get_by_role("slider", name=label, exact=True)


def sign_in(page: Page, key: str) -> None:
    page.get_by_label("API key", exact=True).fill(key)
    page.keyboard.press("Enter")


def loaded(page: Page) -> None:
    page.locator("main[aria-busy=false]").wait_for()


def mock_problems(page: Page, attention: dict[str, Any], incidents: Iterable[dict[str, Any]] = ()) -> None:
    """Replaces both sources of the list of problems, because the node may record incidents for a test's events at any time."""
    listed = {"incidents": list(incidents), "truncated": False}
    page.route("**/v1/attention?*", lambda route: route.fulfill(json=attention))
    page.route("**/v1/incidents?*", lambda route: route.fulfill(json=listed))


def skip_pause(page: Page) -> None:
    """Makes the page refresh immediately, as when its tab becomes visible."""
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
