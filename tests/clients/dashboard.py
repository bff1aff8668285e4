#!/usr/bin/env python3
"""Checks the types of the dashboard's scripts, and clicks through it in Chromium.

    TOOLS/python/bin/python tests/clients/dashboard.py TOOLS

TOOLS is where `tests/clients/run install` has put Playwright and TypeScript. Needs chromium, and the binary that HOURMARK_BINARY names.
"""
import re
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from email.message import Message
from pathlib import Path

from browsing import DAY, HOUR, chromium, cluster, harness, hourmark, now, send, tab
from playwright.sync_api import Browser, Locator, Page, expect

PORT = 21400
MARKUP = '<img src=x onerror="document.title=1">&amp; #/?'
# 2025-03-10T12:00:00Z, a Monday.
LONG_AGO = 1_741_608_000_000
SLOWEST_FIRST = ["checkout", "search", "cart", MARKUP]


def two_weeks(at: int) -> list[tuple[str, int, float]]:
    """Checkout takes three times as long as a week before, cart half as long, and search as long."""
    before_and_after = {"checkout": (100, 300), "cart": (40, 20), "search": (50, 50)}
    return [(app, at - weeks * 7 * DAY, times[1 - weeks]) for app, times in before_and_after.items() for weeks in (0, 1) for _ in range(40)]


def click(page: Page, name: str) -> None:
    page.get_by_role("link", name=name, exact=True).click()


def names(page: Page) -> Locator:
    return page.locator("tbody th a")


def tile(page: Page, label: str) -> Locator:
    return page.locator(".tile").filter(has=page.get_by_text(label, exact=True)).locator(".value")


def skip_pause(page: Page) -> None:
    """The page asks at once, as when its tab comes back into view."""
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")


def a_new_user_finds_what_got_slower_in_an_old_file(page: Page, url: str) -> None:
    page.goto(f"{url}/#tz=Europe/Paris")
    expect(page.locator(".message pre")).to_contain_text(f"curl -sS '{url}/v1/events'")
    expect(page.locator(".message")).to_contain_text(f"hourmark send --server {url}")
    send(url, two_weeks(LONG_AGO))
    skip_pause(page)
    click(page, "Go to the latest data (Mon 10 Mar 2025, 13:00)")
    expect(names(page)).to_have_text(SLOWEST_FIRST[:3])
    expect(page.locator(".coverage")).to_contain_text("Mon 3 Mar 2025, 14:00 – Mon 10 Mar 2025, 14:00 · Europe/Paris")
    click(page, "Which apps got slower this week?")
    expect(page.get_by_role("heading", name="1 of 3 apps got slower")).to_be_visible()
    expect(page.locator("tbody td")).to_have_text(["↑3× slower", "100 ms", "300 ms", "", "40", "40"])
    click(page, "Faster")
    expect(names(page)).to_have_text(["cart"])
    click(page, "24h")
    expect(page.get_by_role("heading", name="No earlier data to compare")).to_be_visible()


def ranges_are_those_of_the_zone(page: Page, url: str) -> None:
    page.goto(f"{url}/#range=24h&tz=Europe/Paris")
    # Clocks in Paris went forward on that day.
    page.get_by_label("End date").fill("2025-03-30")
    expect(page.locator(".coverage")).to_contain_text("Sat 29 Mar 2025, 23:00 – Mon 31 Mar 2025, 00:00")
    click(page, "Europe/Paris")
    expect(page.locator(".coverage")).to_contain_text("Sun 30 Mar 2025, 07:00 – Mon 31 Mar 2025, 07:00 · Asia/Tokyo")
    click(page, "Asia/Tokyo")
    click(page, "Earlier")
    expect(page.locator(".coverage")).to_contain_text("Fri 28 Mar 2025, 22:00 – Sat 29 Mar 2025, 22:00 · UTC")
    page.goto(f"{url}/#until=2025-03-10T12:20:00Z&tz=Asia/Kolkata")
    expect(page.locator(".coverage")).to_contain_text("Mon 10 Mar 2025, 17:30 – 18:30 · Asia/Kolkata · rounded to whole hours")


def apps_are_sorted_and_searched_and_links_keep_that(page: Page, url: str) -> None:
    send(url, [*two_weeks(now()), (MARKUP, now(), 12.75)])
    page.goto(f"{url}/#range=never&by=nothing&tz=Nowhere&until=x&rows=0")
    expect(names(page)).to_have_text(SLOWEST_FIRST)
    expect(page.locator("tbody tr").first.locator("td")).to_have_text(["40", *["300 ms"] * 4, "↑3× slower", ""])
    expect(tile(page, "Events")).to_have_text("121")
    click(page, "Median")
    expect(page.locator("th[aria-sort=descending]")).to_have_text("Median")
    page.keyboard.press("Enter")
    expect(names(page)).to_have_text(SLOWEST_FIRST[::-1])
    page.keyboard.press("/")
    page.keyboard.type("CH")
    expect(names(page)).to_have_text(["search", "checkout"])
    page.go_back()
    expect(page.get_by_role("searchbox")).to_have_value("")
    page.go_forward()
    click(page, "Switch to dark theme")
    page.reload()
    expect(names(page)).to_have_text(["search", "checkout"])
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    page.get_by_role("searchbox").fill("nobody")
    click(page, "Show all apps")
    page.get_by_label("Minimum number of events").select_option("30")
    expect(names(page)).to_have_text(["cart", "search", "checkout"])


def an_app_of_one_event_and_any_name_is_live(page: Page, url: str) -> None:
    page.clock.install()
    page.goto(url)
    click(page, MARKUP)
    expect(page).to_have_title(f"{MARKUP} · Hourmark")
    expect(page.locator("h1 bdi")).to_have_text(MARKUP)
    expect(page.locator("img")).to_have_count(0)
    expect(tile(page, "p99")).to_have_text("12.8 ms")
    page.get_by_role("slider").focus()
    send(url, [(MARKUP, now() - 3 * HOUR, 2500)])
    page.clock.fast_forward("02:00")
    expect(tile(page, "Events")).to_have_text("2")
    page.keyboard.press("Home")
    expect(page.get_by_role("slider")).to_have_attribute("aria-valuetext", re.compile("median 2.5 s, p95 2.5 s, p99 2.5 s, 1 event$"))
    page.get_by_role("slider").hover(position={"x": 1200, "y": 50})
    expect(page.locator("figcaption")).to_contain_text("Median 12.8 ms")
    expect(page.get_by_role("table", name="Hours").locator("tbody tr")).to_have_count(2)
    page.goto(f"{url}/#app=checkout&range=7d&until=2025-03-11&tz=Europe/Paris")
    expect(page.locator("figcaption")).to_contain_text("p95 last week 100 ms")
    click(page, "Mon 10 Mar 2025")
    expect(page.locator("tbody th")).to_have_text(["Mon 10 Mar 2025, 13:00 – 14:00"])
    page.goto(f"{url}/#app=check")
    expect(page.get_by_role("heading", name="App not found")).to_be_visible()


def long_lists_grow_and_all_views_fit_a_phone(page: Page, url: str) -> None:
    send(url, [(f"{'long-' * 30}{number}", now(), 1) for number in range(40)])
    page.set_viewport_size({"width": 360, "height": 700})
    page.goto(url)
    expect(names(page)).to_have_count(25)
    click(page, "Show more")
    expect(names(page)).to_have_count(44)
    for place, table in ("", "Apps"), ("view=changes", "Changes"), (f"app={'long-' * 30}0", "Hours"), ("view=cluster", "Nodes"):
        page.goto(f"{url}/#{place}")
        expect(page.get_by_role("table", name=table)).to_be_visible()
        assert page.evaluate("document.documentElement.scrollWidth") == 360, place


def quarantined_entries_are_listed(page: Page, url: str) -> None:
    # No event that a node accepts gets there.
    entry = {"partition": 1, "offset": 77, "events": 3, "bytes": 90, "reason": MARKUP}
    page.route("**/v1/quarantine", lambda route: route.fulfill(json={"entries": [entry]}))
    page.goto(f"{url}/#view=cluster")
    expect(page.get_by_role("table", name="Quarantine").locator("td")).to_have_text(["1", "77", "3", MARKUP])
    expect(page.get_by_text("3 events not counted")).to_be_visible()


def numbers_beside_old_nodes_are_called_this_nodes_own(page: Page, url: str) -> None:
    confirmed = re.compile(r"/v1/(top|series)\?(?!.*consistency=local)")
    page.route(confirmed, lambda route: route.fulfill(status=503, json={"code": "unavailable", "detail": "some nodes are too old for this query"}))
    page.goto(url)
    expect(names(page).first).to_be_visible()
    expect(page.get_by_role("status")).to_contain_text("Up-to-date results are unavailable. Showing this node's local data")
    page.unroute(confirmed)
    expect(page.get_by_role("status")).to_be_empty()


def refusal_of(url: str, headers: dict[str, str]) -> tuple[int, Message, bytes]:
    try:
        urllib.request.urlopen(urllib.request.Request(url, headers=headers))
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()
    raise AssertionError(f"{url} answers without a key")


def sign_in(page: Page, key: str) -> None:
    page.get_by_label("API key", exact=True).fill(key)
    page.keyboard.press("Enter")


def a_closed_cluster_asks_for_a_key(page: Page, url: str) -> None:
    def create(arguments: str) -> str:
        return hourmark(url, "key", "create", *arguments.split()).strip()

    with urllib.request.urlopen(url) as answer:
        policy, open_page = answer.headers["Content-Security-Policy"], answer.read()
    writer, tenant = create("writer --can write"), create("tenant --can read --apps ca*")
    reader, admin = create("reader --can read"), create("ops --can admin")
    status, headers, body = refusal_of(url, {"Accept": "text/html"})
    assert (status, headers.get_all("WWW-Authenticate"), headers["Content-Security-Policy"], body) == (401, ["Bearer"], policy, open_page)
    assert refusal_of(f"{url}/v1/top", {"X-Requested-With": "fetch"})[1].get_all("WWW-Authenticate") == ["Bearer"]
    assert refusal_of(f"{url}/v1/top", {"Accept": "text/html"})[1]["WWW-Authenticate"].startswith("Basic")

    page.goto(url)
    for key, words in ("wrong", "The API key is invalid"), (writer, "lacks the required permission: read"):
        sign_in(page, key)
        expect(page.get_by_role("alert")).to_contain_text(words)
    sign_in(page, tenant)
    expect(names(page)).to_have_text(["cart"])
    click(page, "Cluster")
    page.reload()
    expect(page.get_by_role("heading", name="This API key cannot view the cluster")).to_be_visible()
    assert page.evaluate("localStorage.length") == 0 and tenant not in page.url
    page.get_by_role("button", name="Sign out").click()
    page.get_by_label("Remember the key on this device").check()
    sign_in(page, reader)
    expect(page.get_by_text("Viewing quarantined entries requires an admin key")).to_be_visible()
    assert page.evaluate("localStorage.length") == 1
    hourmark(url, "key", "remove", "reader", "--key", admin)
    skip_pause(page)
    sign_in(page, admin)
    expect(page.get_by_text("This node has no quarantined log entries")).to_be_visible()
    assert page.evaluate("localStorage.length") == 0


def failures_are_shown_and_numbers_stay(page: Page, nodes: harness.Cluster) -> None:
    first, second, third = nodes.nodes
    send(first.url, two_weeks(now()))
    page.goto(f"{first.url}/#view=cluster")
    expect(tile(page, "Nodes up")).to_have_text("3 of 3")
    expect(page.locator(".health")).to_have_text("Cluster healthy")
    third.kill()
    expect(tile(page, "Nodes up")).to_have_text("2 of 3")
    expect(page.get_by_role("table", name="Nodes").get_by_role("row", name="node-3")).to_contain_text("down")
    second.process.send_signal(signal.SIGSTOP)
    click(page, "Apps")
    expect(page.get_by_role("status")).to_contain_text("2 of 3 nodes are down: new events are not accepted. Showing this node's local data")
    expect(names(page)).to_have_text(SLOWEST_FIRST[:3])
    second.process.send_signal(signal.SIGCONT)
    expect(page.get_by_role("status")).to_be_empty()
    first.kill()
    skip_pause(page)
    expect(page.get_by_role("status")).to_contain_text("The node is not responding. Showing data from")
    expect(names(page)).to_have_text(SLOWEST_FIRST[:3])


def a_starting_node_says_what_it_waits_for(page: Page, nodes: harness.Cluster) -> None:
    newcomer = harness.Node(4, PORT + 40, f"{nodes.directory}/data-4", [f"127.0.0.1:{nodes.nodes[1].http + 1}"])
    nodes.nodes.append(newcomer)
    newcomer.start()
    deadline = time.monotonic() + 60
    while "opening its files" in (harness.get(f"{newcomer.url}/readyz")[1] or {"detail": "opening its files"})["detail"]:
        assert time.monotonic() < deadline, "the node does not come as far as joining"
    page.goto(newcomer.url)
    expect(page.get_by_role("heading", name="The node is starting")).to_be_visible()


def click_through(browser: Browser) -> None:
    with cluster(1, PORT) as alone:
        for check in (a_new_user_finds_what_got_slower_in_an_old_file, ranges_are_those_of_the_zone,
                      apps_are_sorted_and_searched_and_links_keep_that, an_app_of_one_event_and_any_name_is_live,
                      long_lists_grow_and_all_views_fit_a_phone, quarantined_entries_are_listed,
                      numbers_beside_old_nodes_are_called_this_nodes_own, a_closed_cluster_asks_for_a_key):
            # Where clocks are never changed, a week before now is always 168 hours before.
            with tab(browser, timezone_id="Asia/Tokyo") as page:
                check(page, alone.urls[0])
            harness.say(f"{check.__name__}: holds")
    with cluster(3, PORT + 10, "--request-deadline", "2s") as nodes:
        for failure in failures_are_shown_and_numbers_stay, a_starting_node_says_what_it_waits_for:
            with tab(browser) as page:
                failure(page, nodes)
            harness.say(f"{failure.__name__}: holds")


def main() -> None:
    [project] = Path(harness.ROOT, "src").glob("**/dashboard/page/jsconfig.json")
    with subprocess.Popen([Path(sys.argv[1], "node_modules/.bin/tsc"), "--project", project]) as types, chromium() as browser:
        click_through(browser)
    assert types.returncode == 0, "the types of the scripts do not hold"


if __name__ == "__main__":
    main()
