#!/usr/bin/env python3
"""Takes screenshots of the dashboard with the data of `hourmark dev --demo`, and of a simulation's timeline.

    ~/.cache/hourmark/clients/python/bin/python tests/clients/dashboard_pictures.py DIRECTORY

Needs `tests/clients/run install`, the binary that HOURMARK_BINARY names, and a free port 3600. overview.png, incident.png, map.png,
app.png and failover.png are the sources of docs/dashboard-*.png, and timeline.png of docs/simulation-timeline.png.
Compress them with pngquant.
"""

import argparse
import itertools
import os
import re
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from browsing import chromium, cluster, demo, harness, loaded, tab, tile
from playwright.sync_api import Browser, expect

PORT = 21500
APP_PAGE_PX_MAX = 2200
PHONE: dict[str, Any] = {"height": 844, "device_scale_factor": 2, "is_mobile": True}
RECORD_OUTAGES = """
window.outages = new Set();
const outage = /No app is sending|Silent|Quieter|Telemetry|No events|no recent events|No connection|unavailable/g;
new MutationObserver(() => document.body?.innerText.match(outage)?.forEach(text => window.outages.add(text)))
  .observe(document, { subtree: true, childList: true, characterData: true });
"""


def screenshot(browser: Browser, path: Path, url: str, **options: Any) -> None:
    with tab(browser, **options) as page:
        page.goto(url)
        loaded(page)
        # An incident's charts arrive after its text.
        expect(page.locator(".pending")).to_have_count(0)
        page.screenshot(path=path.with_suffix(".png"))


def timeline_screenshot(browser: Browser, directory: Path) -> None:
    """Runs the plan that the guide shows."""
    plan, page_file = directory / "plan.jsonl", directory / "run.html"
    guide = Path(harness.ROOT, "docs/guides/simulating.md").read_text()
    plan.write_text(re.findall(r"echo '(.*?)' > plan.jsonl", guide, re.DOTALL)[0])
    subprocess.run([harness.BINARY, "simulate", "--schedule", plan, "--html", page_file], check=True)
    with tab(browser, width=1440, height=800) as page:
        page.goto(page_file.resolve().as_uri())
        page.screenshot(path=directory / "timeline.png")


def check_split_timeline(browser: Browser, directory: Path) -> None:
    """Fails if the README's simulation, which passes, shows red or two working leaders of one group."""
    page_file = directory / "split.html"
    subprocess.run([harness.BINARY, "simulate", "--scenario", "split-and-crash", "--seed", "7", "--html", page_file], check=True)
    for width in 1440, 390:
        with tab(browser, width=width, height=800) as page:
            page.goto(page_file.resolve().as_uri())
            page.screenshot(path=directory / f"split-{width}.png")
            expect(page.locator("#chart [fill='var(--bad)']")).to_have_count(0)
            tips = page.locator("#chart rect[data-tip]").evaluate_all("bars => bars.map(bar => bar.dataset.tip)")
            assert any("cannot commit" in tip for tip in tips), "no leader is shown as replaced"
            terms = [found.groups() for tip in tips if (found := re.fullmatch(r"n\d leads (.+), (\S+) s to (\S+) s", tip))]
            ordered = sorted((group, float(start), float(end)) for group, start, end in terms)
            assert ordered and all(one[0] != later[0] or one[2] <= later[1] for one, later in itertools.pairwise(ordered)), ordered


def check_demo_start(browser: Browser, directory: Path, url: str) -> None:
    """Keeps the overview open from the demo's first response until its staged faults are listed. Fails if it ever shows an outage."""
    with tab(browser, width=1440) as page:
        page.add_init_script(RECORD_OUTAGES)
        page.goto(url)
        expect(page.locator("main")).to_contain_text("Loading the demo")
        page.screenshot(path=directory / "loading.png")
        for problem in "Failing", "Slower":
            page.locator(".findings li", has_text=problem).get_by_role("link", name="Details").first.wait_for(timeout=600_000)
        outages = page.evaluate("[...window.outages]")
        assert not outages, outages


def check_app_pages(browser: Browser, url: str) -> None:
    """Fails if the page of one of the demo's apps is longer than about two screens."""
    for app in harness.get(f"{url}/v1/apps")[1]["apps"]:
        with tab(browser, width=1440) as page:
            page.goto(f"{url}/#app={app['app_id']}")
            loaded(page)
            height = page.evaluate("document.documentElement.scrollHeight")
            assert height <= APP_PAGE_PX_MAX, f"the page of {app['app_id']} is {height} px long"


def failover_screenshot(browser: Browser, path: Path, url: str, keys: int) -> None:
    """Kills the second node by typing on `keys`, and stays on the page of the first."""
    with tab(browser, height=726) as page:
        page.goto(f"{url}/#view=cluster")
        loaded(page)
        os.write(keys, b"kill 2\n")
        expect(tile(page, "Nodes up")).to_have_text("2 of 3")
        expect(tile(page, "Partitions with a leader")).to_have_text("3 of 3")
        expect(page.locator(".chip.leader")).to_have_count(4)
        expect(page.get_by_role("status")).to_be_empty()
        page.screenshot(path=path)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path)
    directory = parser.parse_args().directory
    keys, keyboard = os.openpty()
    with chromium() as browser:
        timeline_screenshot(browser, directory)
        check_split_timeline(browser, directory)
        with cluster(1, PORT) as empty:
            screenshot(browser, directory / "empty", empty.urls[0])
        with demo(keyboard) as url:
            check_demo_start(browser, directory, url)
            findings = {finding["problem"]: finding for finding in reversed(harness.get(f"{url}/v1/attention")[1]["apps"])}
            slower, failing = findings["slower"], findings["failing"]
            views: dict[str, tuple[dict[str, str], dict[str, Any]]] = {
                "overview": ({}, {"height": 1080}),
                "map": ({"view": "map"}, {"height": 900}),
                "routes": ({"view": "routes", "by": "p95_change"}, {}),
                "objectives": ({"view": "objectives"}, {}),
                "app": ({"app": slower["app_id"]}, {"height": 1240}),
                "route": ({"app": slower["app_id"], "route": slower["route"] or "", "scale": "log"}, {"height": 1040}),
                "incident": ({"incident": failing["id"]}, {"height": 822}),
                "phone-incident": ({"incident": failing["id"]}, {**PHONE, "width": 360, "height": 1400}),
                "objective": ({"app": failing["app_id"], "range": "30m", "slo": "99.9", "below": "500"}, {"height": 1900}),
                "deploy": ({"app": slower["app_id"], "split": "version"}, {"height": 1900}),
                "deploys": ({"app": slower["app_id"], "range": "7d"}, {"height": 1900, "color_scheme": "dark"}),
                "instances": ({"app": failing["app_id"], "split": "instance"}, {"height": 1600}),
                "filter": ({"app": "payments", "label": "instance:payments-2"}, {"height": 1300}),
                "phone-deploy": ({"app": slower["app_id"], "split": "version"}, {**PHONE, "width": 360, "height": 2600}),
                "dark": ({"range": "7d"}, {"color_scheme": "dark"}),
                "phone": ({}, {"width": 390, **PHONE}),
                "phone-app": ({"app": slower["app_id"]}, {"width": 360, **PHONE}),
                "wall": ({"wall": "on"}, {"width": 1920, "height": 1080, "color_scheme": "dark"}),
                "cluster": ({"view": "cluster"}, {}),
            }
            for name, (state, options) in views.items():
                screenshot(browser, directory / name, f"{url}/#{urlencode(state)}", **options)
            check_app_pages(browser, url)
            failover_screenshot(browser, directory / "failover.png", url, keys)


if __name__ == "__main__":
    main()
