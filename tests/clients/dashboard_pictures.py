#!/usr/bin/env python3
"""Takes pictures of the dashboard in all its states, and times its first view with 10,000 apps.

    ~/.cache/hourmark/clients/python/bin/python tests/clients/dashboard_pictures.py DIRECTORY

Needs `tests/clients/run install`, and the binary that HOURMARK_BINARY names. Fails if the median is a second or more.
"""
import argparse
import math
import random
import statistics
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from browsing import DAY, HOUR, Event, chromium, cluster, now, send, tab
from playwright.sync_api import Browser

PORT = 21500
MANY_APPS = 10_000
LOADS = 9

# Each with its median in ms, its events an hour, and by how much it has slowed down in the last four days.
SERVICES = {
    "checkout": (180, 260, 1.9), "search": (95, 500, 1.0), "cart": (38, 320, 0.6), "payments/authorize": (310, 120, 1.04),
    "recommendations": (140, 240, 1.35), "login": (62, 160, 1.0), "catalog": (21, 420, 1.0), "inventory": (12, 200, 1.16),
    "shipping/quote": (240, 90, 0.8), "thumbnails": (48, 280, 1.0), "reviews": (29, 130, 1.0), "geo-ip": (1.4, 300, 1.0),
}
PHONE: dict[str, Any] = {"width": 390, "height": 844, "device_scale_factor": 2, "is_mobile": True}
WALL: dict[str, Any] = {"width": 1920, "height": 1080, "color_scheme": "dark"}

# Notes when the frame with the first row of the table has been drawn, in ms since the navigation began.
STOPWATCH = """
window.firstView = new Promise(done => new MutationObserver((_, observer) => {
  if (!document.querySelector("tbody tr")) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => done(performance.now())));
}).observe(document, {childList: true, subtree: true}));"""


def services(names: list[str]) -> Iterator[Event]:
    """Two weeks in which load and response times follow the time of day."""
    draw, end = random.Random(1), now()
    for hour in range(end // HOUR * HOUR - 15 * DAY, end, HOUR):
        for number, name in enumerate(names):
            median, rate, slowdown = SERVICES[name]
            load = 1 + 0.5 * math.sin(2 * math.pi * (hour / DAY + number / 9))
            typical = median * (0.7 + 0.3 * load) * (slowdown if end - hour < 4 * DAY else 1) * draw.uniform(0.96, 1.04)
            times = (hour + draw.randrange(HOUR) for _ in range(int(rate * load)))
            yield from ((name, at, round(typical * draw.lognormvariate(0, 0.45), 2)) for at in times if at < end)


def many_apps() -> Iterator[Event]:
    """Every app in every hour that the first view reads: the last day, and the same hours a week ago."""
    draw, end = random.Random(2), now()
    medians = {f"{draw.choice(list(SERVICES))}-{number:04}": draw.lognormvariate(3.5, 1) for number in range(MANY_APPS)}
    for hours_ago in [169, 168, *range(24, -1, -1)]:
        for app, median in medians.items():
            for _ in range(10 if hours_ago % 168 < 2 else 2):
                yield app, end - hours_ago * HOUR, round(median * draw.lognormvariate(0, 0.3), 2)


def picture(browser: Browser, path: Path, address: str, awaited: str, **options: Any) -> None:
    with tab(browser, **options) as page:
        page.goto(address)
        page.locator(awaited).first.wait_for()
        page.screenshot(path=path.with_suffix(".png"))


def few_apps(browser: Browser, folder: Path) -> None:
    with cluster(3, PORT) as nodes:
        url = nodes.urls[0]
        picture(browser, folder / "empty", url, ".message")
        send(url, services(list(SERVICES)[:3]))
        picture(browser, folder / "three-apps", url, ".plot")
        send(url, services(list(SERVICES)[3:]))
        screens: dict[str, dict[str, Any]] = {"desktop": {}, "dark": {"color_scheme": "dark"}, "phone": PHONE, "wall": WALL}
        views = {"apps": ("", ".plot"), "app": ("app=checkout&range=7d", ".plot"), "changes": ("view=changes", "table"),
                 "cluster": ("view=cluster", "table")}
        for screen, options in screens.items():
            for view, (place, awaited) in views.items():
                picture(browser, folder / f"{view}-{screen}", f"{url}/#{place}{'&wall=on' * (screen == 'wall')}", awaited, **options)
        send(url, [("once", now(), 12.75)])
        picture(browser, folder / "one-event", f"{url}/#app=once", ".plot")
        nodes.nodes[2].kill()
        picture(browser, folder / "dead-node", f"{url}/#view=cluster", "td .status.bad")
        nodes.nodes[1].kill()
        picture(browser, folder / "no-majority", url, "body:has(.notice) .plot")


def first_view_ms(browser: Browser, url: str) -> tuple[float, float]:
    """The time until the table is drawn, and how much of it the node took to answer."""
    with tab(browser) as page:
        page.add_init_script(STOPWATCH)
        page.goto(url)
        shown = float(page.evaluate("window.firstView"))
        waited = float(page.evaluate("performance.getEntriesByType('resource').find(each => each.name.includes('/v1/top')).duration"))
        # The node would else still work on this curve during the next load.
        page.locator(".plot").wait_for()
        return shown, waited


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--only-many", action="store_true", help="only the cluster with 10,000 apps")
    given = parser.parse_args()
    with chromium() as browser:
        if not given.only_many:
            few_apps(browser, given.directory)
        with cluster(3, PORT) as nodes:
            send(nodes.urls[0], many_apps())
            nodes.digests_agree(seconds=300)
            times, waits = zip(*[first_view_ms(browser, nodes.urls[0]) for _ in range(LOADS)])
            picture(browser, given.directory / "many-apps", nodes.urls[0], ".plot")
    print(f"first view with {MANY_APPS} apps, {LOADS} loads without a browser cache: first {times[0]:.0f} ms, "
          f"median {statistics.median(times):.0f} ms, slowest {max(times):.0f} ms; "
          f"median of /v1/top in it {statistics.median(waits):.0f} ms")
    raise SystemExit(statistics.median(times) >= 1000)


if __name__ == "__main__":
    main()
