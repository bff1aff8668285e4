"""Browser tests of the page that `hourmark report --html` writes. They need no server."""

import re
import subprocess
import tempfile
from pathlib import Path

from browsing import Event, cells, chart, click, harness, names, ndjson, tile
from playwright.sync_api import Page, expect

MARKUP = '</script><!--<img src=x onerror="document.title=1">&amp; #/?'
# 2025-03-10T12:00:00Z
START = 1_741_608_000_000


def load_test(checkout_ms: int) -> str:
    checkout = [Event("checkout", START + 100 * n, checkout_ms, 500 if n % 20 == 0 else 200, f"/cart/{n}") for n in range(1201)]
    return ndjson([*checkout, Event(MARKUP, START, 12.75, 200, MARKUP)])


def a_report_is_one_file_with_charts_in_seconds_and_a_comparison(page: Page) -> None:
    requested = []
    page.on("request", lambda request: requested.append(request.url))
    with tempfile.TemporaryDirectory() as directory:
        baseline, html = Path(directory, "old.ndjson"), Path(directory, "report.html")
        baseline.write_text(load_test(100))
        command = [harness.BINARY, "report", "--baseline", baseline, "--html", html, "--fail-if", "p95>200ms"]
        assert subprocess.run(command, input=load_test(300), capture_output=True, text=True, check=False).returncode == 1
        page.goto(html.as_uri())
    expect(tile(page, "p95")).to_have_text("300 ms")
    expect(tile(page, "Rate")).to_have_text("10 /s")
    expect(page.locator(".conditions")).to_contain_text("Failed --fail-if 'p95>200ms'")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuemax", "120")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("p95, baseline 100 ms"))
    expect(chart(page, "Response time heatmap")).to_be_visible()
    expect(page.get_by_role("heading", name="3 differences beyond chance")).to_be_visible()
    expect(names(page)).to_have_text(["checkout", MARKUP])
    click(page, "p95")
    click(page, "checkout")
    expect(cells(page, "/cart/{id}").first).to_have_text("1,201")
    click(page, "All apps")
    click(page, MARKUP)
    expect(page.locator("h1 bdi")).to_have_text(MARKUP)
    expect(page.locator("img")).to_have_count(0)
    assert requested == [html.as_uri()]


TESTS = [a_report_is_one_file_with_charts_in_seconds_and_a_comparison]
