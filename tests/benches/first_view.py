#!/usr/bin/env python3
"""Measures the time from `hourmark dev --demo` to a full dashboard, and the dashboard's first view with 10,000 apps.

    ~/.cache/hourmark/clients/python/bin/python tests/benches/first_view.py [--apps 10000] [--only demo|apps]

Needs `tests/clients/run install`, the binary that HOURMARK_BINARY names, and a free port 3600. Fails if the demo takes 10 s or more, or if
the median first view takes a second or more. The first view is the attention list and the table of apps, which has whole hours
at first. The times of the exact table and of the charts are reported too.
"""

import argparse
import random
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from playwright.sync_api import Browser

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "clients"))
from browsing import DAY, HOUR, MINUTE, Event, chromium, cluster, demo, now, send, skip_pause, tab

PORT = 21500
LOADS = 9
PARTS = {
    "table": "tbody tr",
    "attention": ".attention:is(:has(.findings), :has(.calm.good))",
    "exact table": "tbody .sparkline path[d^=M]",
    "charts": "hourmark-chart canvas",
}

# Returns when the first frame with each part was drawn, in ms since the navigation began.
STOPWATCH = """
window.drawn = Promise.all(SELECTORS.map(selector => new Promise(done => new MutationObserver((_, observer) => {
  if (!document.querySelector(selector)) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => done(performance.now())));
}).observe(document, {childList: true, subtree: true, attributes: true}))));""".replace("SELECTORS", str(list(PARTS.values())))


def demo_seconds(browser: Browser) -> float:
    with tab(browser) as page:
        began = time.monotonic()
        with demo() as url:
            page.goto(url)
            while not page.locator("main[aria-busy=false]:has(.findings):has(tbody tr):has(canvas)").count():
                if time.monotonic() - began > 120:
                    raise SystemExit("the demo shows no incident after two minutes")
                page.wait_for_timeout(500)
                if page.locator("main[aria-busy=false]").count():
                    skip_pause(page)
            return time.monotonic() - began


def events(apps: int, minutes_apart: int) -> Iterator[Event]:
    """Every app has events in all hours that the first view reads: the last three, and two each of yesterday and last week."""
    draw = random.Random(2)
    end = now()
    medians = [draw.lognormvariate(3.5, 1) for _ in range(apps)]
    periods = [(end - ago - HOUR, end - ago + HOUR) for ago in (7 * DAY, DAY)] + [(end - 3 * HOUR, end)]
    for start, stop in periods:
        for minute in range(start // MINUTE, stop // MINUTE + 1):
            for app in range(minute % minutes_apart, apps, minutes_apart):
                yield Event(f"service-{app:05}", minute * MINUTE, round(medians[app] * draw.lognormvariate(0, 0.3), 2), 200, "/")


def first_view_ms(browser: Browser, url: str) -> list[float]:
    with tab(browser) as page:
        page.add_init_script(STOPWATCH)
        page.goto(url)
        return list(page.evaluate("Promise.race([window.drawn, new Promise((_, fail) => setTimeout(fail, 60000, 'a part is missing'))])"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--apps", type=int, default=10_000)
    parser.add_argument("--minutes-apart", type=int, default=3, help="the time between two events of an app")
    parser.add_argument("--only", choices=["demo", "apps"])
    options = parser.parse_args()
    is_slow = False
    with chromium() as browser:
        if options.only != "apps":
            seconds = demo_seconds(browser)
            print(f"from dev --demo to a full dashboard: {seconds:.1f} s")
            is_slow |= seconds >= 10
        if options.only != "demo":
            with cluster(3, PORT) as nodes:
                send(nodes.urls[0], events(options.apps, options.minutes_apart))
                nodes.digests_agree(seconds=300)
                loads = [first_view_ms(browser, nodes.urls[0]) for _ in range(LOADS)]
            for part, times in zip(PARTS, zip(*loads, strict=True), strict=True):
                median = statistics.median(times)
                print(f"{part} with {options.apps} apps: first {times[0]:.0f} ms, median {median:.0f} ms, slowest {max(times):.0f} ms")
                is_slow |= part in ("table", "attention") and median >= 1000
    raise SystemExit(is_slow)


if __name__ == "__main__":
    main()
