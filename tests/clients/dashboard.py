#!/usr/bin/env python3
"""Runs the dashboard's tests in Node.js and Chromium.

    TOOLS/python/bin/python tests/clients/dashboard.py TOOLS [--layout]

TOOLS is where `tests/clients/run install` has put Playwright and axe-core. Needs chromium, nginx, libfaketime, and the binary
that HOURMARK_BINARY names. With --layout, only the test of dashboard_layout.py runs.
"""

import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial, update_wrapper
from pathlib import Path

import dashboard_actions
import dashboard_buckets
import dashboard_calls
import dashboard_causes
import dashboard_endings
import dashboard_hours
import dashboard_incidents
import dashboard_labels
import dashboard_layout
import dashboard_outages
import dashboard_overviews
import dashboard_report
import dashboard_verdicts
import dashboard_views
from browsing import chromium, cluster, harness, send, tab
from dashboard_incidents import views_have_no_accessibility_violations
from playwright.sync_api import Browser

PORT = 21400


def run(browser: Browser, tests: Iterable[Callable[..., None]], *arguments: object) -> None:
    """Runs tests in one tab, because opening a tab takes as long as a test."""
    # Tokyo has no daylight saving time, so a week is always 168 hours.
    with tab(browser, timezone_id="Asia/Tokyo") as page:
        for test in tests:
            began = time.monotonic()
            test(page, *arguments)
            page.unroute_all(behavior="ignoreErrors")
            harness.say(f"{test.__name__}: passed in {time.monotonic() - began:.1f} s")


def run_layout(browser: Browser, axe: str) -> None:
    with cluster(1, PORT + 70) as single:
        single.wait_highest_level()
        run(browser, [dashboard_layout.every_view_fits_and_is_accessible], single.urls[0], axe)


def run_behavior(browser: Browser, axe: str) -> None:
    with cluster(1, PORT + 60) as shop, ThreadPoolExecutor() as pool:
        # The outage tests mostly wait, so the history loads meanwhile.
        history = pool.submit(send, shop.urls[0], dashboard_incidents.events())
        with cluster(3, PORT + 10, "--request-deadline", "2s") as nodes:
            run(browser, dashboard_outages.TESTS, nodes)
        with cluster(3, PORT + 120, "--request-deadline", "2s") as nodes:
            run(browser, dashboard_outages.TESTS_WITH_KEYS, nodes)
        run(browser, dashboard_report.TESTS)
        history.result()
        accessibility = update_wrapper(partial(views_have_no_accessibility_violations, axe=axe), views_have_no_accessibility_violations)
        run(browser, [*dashboard_incidents.TESTS, accessibility], shop.urls[0])
        shop.wait_level(dashboard_causes.LEVEL)
        send(shop.urls[0], dashboard_labels.events())
        run(browser, [*dashboard_labels.TESTS, *dashboard_causes.TESTS, *dashboard_verdicts.TESTS], shop.urls[0])
    with cluster(1, PORT + 80) as single:
        single.wait_highest_level()
        send(single.urls[0], dashboard_hours.events())
        run(browser, [*dashboard_hours.TESTS, *dashboard_buckets.TESTS], single.urls[0])
    with cluster(1, PORT + 90) as single:
        single.wait_highest_level()
        send(single.urls[0], dashboard_overviews.events())
        run(browser, [*dashboard_overviews.TESTS, *dashboard_calls.TESTS], single.urls[0])
    with cluster(1, PORT + 100) as single:
        single.wait_highest_level()
        send(single.urls[0], dashboard_actions.events())
        run(browser, dashboard_actions.TESTS, single.urls[0])
    with dashboard_endings.stepped_node(PORT + 110) as node:
        run(browser, dashboard_endings.TESTS, node)
    with cluster(1, PORT) as single:
        for tests in dashboard_views.TESTS_BY_TAB:
            run(browser, tests, single.urls[0])


def main() -> None:
    tools = Path(sys.argv[1])
    axe = (tools / "node_modules/axe-core/axe.min.js").read_text()
    with chromium() as browser:
        run_layout(browser, axe)
        if "--layout" not in sys.argv:
            subprocess.run(["node", "--test", Path(__file__).with_name("dashboard_queries.mjs")], check=True)
            run_behavior(browser, axe)


if __name__ == "__main__":
    main()
