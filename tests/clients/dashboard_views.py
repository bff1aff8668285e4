"""Tests the dashboard from an empty node to one with API keys. dashboard.py runs the tests in order on the same node."""

import csv
import json
import re
import subprocess
import tempfile
import urllib.error
import urllib.request

from browsing import (
    DAY,
    HOUR,
    MINUTE,
    Event,
    cells,
    chart,
    click,
    hourmark,
    iso,
    loaded,
    names,
    ndjson,
    now,
    send,
    sign_in,
    skip_pause,
    tile,
)
from playwright.sync_api import expect
from support import harness

MARKUP = '<img src=x onerror="document.title=1">&amp; #/?'
# 2025-03-10T12:00:00Z, a Monday.
LONG_AGO = 1_741_608_000_000
SLOWEST_FIRST = ["checkout", "search", "cart", MARKUP]

DROP = """([name, text, copies]) => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([text.repeat(copies)], name));
  document.body.dispatchEvent(new DragEvent("drop", {dataTransfer, bubbles: true, cancelable: true}));
}"""


def two_weeks(at, count):
    """Checkout takes three times as long as a week before, cart half as long, and search as long."""
    times = {"checkout": (300, 100), "cart": (20, 40), "search": (50, 50)}
    return [Event(app, at - weeks * 7 * DAY, times[app][weeks]) for app in times for weeks in (0, 1) for _ in range(count)]


def a_new_user_drops_an_old_file(page, url):
    page.goto(f"{url}/#tz=Europe/Paris")
    for command in f"curl -sS '{url}/v1/events'", f"hourmark send --server {url}", "hourmark dev --demo", f"OTLP_ENDPOINT={url} ":
        expect(page.locator(".message")).to_contain_text(command)
    expect(page.locator(".message")).to_contain_text("-H 'Idempotency-Key: ")
    page.evaluate(DROP, ["big.log", "x" * 1024, 16 * 1024 + 1])
    expect(page.get_by_role("status")).to_contain_text(re.compile("big.log is larger than .*hourmark send"))
    page.evaluate(DROP, ["notes.txt", "not an event\n", 1])
    expect(page.get_by_role("status")).to_contain_text(re.compile("Cannot import notes.txt.*hourmark send"))
    text = ndjson(two_weeks(LONG_AGO, 300))
    page.evaluate(DROP, ["old.ndjson", text, 1])
    expect(page.get_by_role("status")).to_contain_text("Imported 1,800 events from old.ndjson")
    expect(names(page)).to_have_text(SLOWEST_FIRST[:3])
    expect(page.locator(".coverage")).to_contain_text("Mon 3 Mar 2025, 13:00 – Mon 10 Mar 2025, 14:00 · Europe/Paris")
    click(page, "1h")
    page.locator("input[type=file]").set_input_files({"name": "copy.ndjson", "mimeType": "text/plain", "buffer": text.encode()})
    expect(page.get_by_role("status")).to_contain_text("copy.ndjson was imported before")
    click(page, "1h")
    click(page, "Go to the latest data")
    expect(cells(page, "checkout").first).to_have_text("600")


def the_order_by_change_shows_what_got_slower(page, url):
    page.goto(f"{url}/#by=p95_change&min=30&from=2025-03-03T13:00:00Z&to=2025-03-10T13:00:00Z")
    expect(page.locator("th[aria-sort=descending]")).to_have_text("p95 change")
    expect(names(page)).to_have_text(["checkout", "search", "cart"])
    expect(page.locator("td .change")).to_have_text(["↑3× higher", "same", "↓50% lower"])
    expect(page.locator("td .change")).to_have_class(["change bad", "change plain", "change good"])
    page.goto(f"{url}/#by=p95_change&min=30&from=2025-03-09T13:00:00Z&to=2025-03-10T13:00:00Z")
    expect(page.locator("td .change")).to_have_text(["–"] * 3)


def ranges_follow_the_time_zone_and_fall_back_to_hours(page, url):
    page.goto(f"{url}/#tz=Europe/Paris")
    page.locator("summary").click()
    # Clocks in Paris went forward on that day.
    page.get_by_label("From", exact=True).fill("2025-03-29T23:00")
    page.get_by_label("To", exact=True).fill("2025-03-31T00:00")
    page.get_by_role("button", name="Apply").click()
    expect(page.locator(".coverage")).to_contain_text("Sat 29 Mar 2025, 23:00 – Mon 31 Mar 2025, 00:00")
    click(page, "Europe/Paris")
    expect(page.locator(".coverage")).to_contain_text("Sun 30 Mar 2025, 07:00 – Mon 31 Mar 2025, 07:00 · Asia/Tokyo")
    click(page, "Asia/Tokyo")
    click(page, "Earlier")
    expect(page.locator(".coverage")).to_contain_text("Fri 28 Mar 2025, 22:00 – Sat 29 Mar 2025, 22:00 · UTC")
    for view in "", "app=cart":
        page.goto(f"{url}/#{view}&from=2025-03-10T12:10:00Z&to=2025-03-10T12:20:00Z&tz=Asia/Kolkata")
        expect(page.locator(".coverage")).to_contain_text("Mon 10 Mar 2025, 17:30 – 18:30 · Asia/Kolkata · rounded to whole hours · 1 h")
        expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Requests (900|300)$"))


def apps_are_sorted_and_searched_and_links_keep_that(page, url):
    send(url, [*two_weeks(now() - MINUTE, 40), Event(MARKUP, now(), 12.75)])
    page.goto(f"{url}/#range=never&by=nothing&tz=Nowhere&until=x&from=x&rows=0&compare=week")
    expect(names(page)).to_have_text(SLOWEST_FIRST)
    expect(cells(page, "checkout")).to_have_text(["40", re.compile(r" /min"), "–", *["300 ms"] * 3, "12 s", "↑3× higher", ""])
    # Forty events say too little about p95.
    expect(page.locator("td .change.bad")).to_have_count(0)
    expect(page.get_by_text("121 total")).to_be_visible()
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
    page.get_by_label("Minimum number of requests").select_option("30")
    expect(names(page)).to_have_text(["cart", "search", "checkout"])
    page.get_by_role("searchbox").fill("check")
    page.keyboard.press("Enter")
    expect(page.locator("h1 bdi")).to_have_text("checkout")


def an_app_with_one_event_and_any_name_is_live(page, url):
    page.goto("about:blank")
    page.clock.install()
    page.goto(f"{url}/#range=6h")
    click(page, MARKUP)
    expect(page).to_have_title(f"{MARKUP} · Hourmark")
    expect(page.locator("h1 bdi")).to_have_text(MARKUP)
    expect(tile(page, "p99")).to_have_text("12.8 ms")
    chart(page, "Response time").focus()
    earliest = now() // (5 * MINUTE) * (5 * MINUTE) - 3 * HOUR
    send(url, [Event(MARKUP, earliest, 2500, 200, f"/{MARKUP[:38]}"), Event("abc\u202edef ", earliest, 1)])
    page.clock.fast_forward("02:00")
    expect(page.locator(".tiles")).to_contain_text("2.51 s in total")
    expect(chart(page, "Response time")).to_be_focused()
    expect(names(page)).to_contain_text(["<img"])
    expect(page.locator("img")).to_have_count(0)
    page.goto(f"{url}/#from={iso(earliest)}&to={iso(earliest + 5 * MINUTE)}")
    expect(names(page)).to_have_text([MARKUP, "abc‹U+202E›def␣"])
    click(page, MARKUP)
    chart(page, "Response time").press("Home")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("p99 2.5 s, p95 2.5 s, median 2.5 s$"))
    page.goto(f"{url}/#app=check")
    expect(page.get_by_role("heading", name="App not found")).to_be_visible()


def a_load_test_has_its_true_rate_in_any_range(page, url):
    # Ten minutes at two requests per second, across the end of an hour and not in whole minutes.
    start = now() // HOUR * HOUR - 4 * HOUR - 3 * MINUTE - 30_000
    send(url, [Event("load", start + 500 * number, 80, 200, "/run") for number in range(1200)])
    for name in "6h", "1y":
        page.goto(f"{url}/#range={name}")
        loaded(page)
        expect(cells(page, "load").nth(1)).to_contain_text("2 /s")
        click(page, "load")
        expect(tile(page, "Rate")).to_have_text("2 /s")
        expect(cells(page, "/run").nth(1)).to_have_text("2 /s")


def two_load_tests_have_their_true_rate(page, url):
    starts = [now() // HOUR * HOUR - hours * HOUR - 5 * MINUTE for hours in (5, 30)]
    send(url, [Event("twice", start + 500 * number, 80) for start in starts for number in range(1200)])
    for name in "2d", "7d", "1y":
        page.goto(f"{url}/#app=twice&range={name}")
        loaded(page)
        expect(tile(page, "Rate")).to_have_text("2 /s")


def files_are_dropped_together_or_on_any_view_and_all_their_time_is_shown(page, url):
    def file(app):
        events = ndjson(Event(app, LONG_AGO - days * DAY, 10) for days in (100, 190))
        return {"name": f"{app}.ndjson", "mimeType": "text/plain", "buffer": events.encode()}

    page.goto(f"{url}/#from=2020-01-01T00:00:00Z&to=2020-01-02T00:00:00Z")
    page.locator("input[type=file]").set_input_files([file("支付服务"), file("second")])
    expect(page.get_by_role("status")).to_have_text("Imported 2 events from 支付服务.ndjson. Imported 2 events from second.ndjson.")
    expect(cells(page, "second").first).to_have_text("2")
    page.once("dialog", lambda dialog: dialog.accept())
    page.evaluate(DROP, ["third.ndjson", file("third")["buffer"].decode(), 1])
    expect(page.get_by_role("status")).to_have_text("Imported 2 events from third.ndjson.")
    expect(cells(page, "third").first).to_have_text("2")
    click(page, "支付服务")
    expect(page.locator("h1 bdi")).to_have_text("支付服务")
    with page.expect_download() as download:
        page.get_by_role("button", name="Download CSV").click()
    assert download.value.suggested_filename == "hourmark-支付服务.csv", download.value.suggested_filename


def a_keyboard_imports_a_file_beside_other_events_and_each_error_is_said_once(page, url):
    def choose(text):
        with page.expect_file_chooser() as chooser:
            page.get_by_label("Import files").press("Enter")
        chooser.value.set_files({"name": "run.ndjson", "mimeType": "text/plain", "buffer": text.encode()})

    page.goto(f"{url}/#min=1000&range=1y")
    expect(page.get_by_role("table", name="Apps")).to_be_visible()
    choose('{"timestamp": "2025-01-01T00:00:00Z", "response_time_ms": 3}')
    expect(page.get_by_role("status")).to_contain_text("no events were accepted: app_id is missing. For options", ignore_case=True)
    choose('{"app_id": "keyed", "timestamp": "2025-01-01T00:00:00Z", "duration": 3}')
    expect(page.get_by_role("status")).to_contain_text(re.compile("pass --unit .*hourmark send FILE"))
    choose(ndjson([Event("keyed", LONG_AGO - 300 * DAY, 3)]))
    expect(names(page)).to_have_text(["keyed"])


def a_dropped_file_counts_once_after_it_has_grown_was_corrected_or_is_sent(page, url):
    lines = ndjson(Event("redropped", LONG_AGO + 1000 * number, 5) for number in range(200)).splitlines(keepends=True)
    draft = "".join([*lines[:9], "not an event\n", *lines[10:100]])

    def drop(name, text, status):
        page.goto(f"{url}/#from=2020-01-01T00:00:00Z&to=2020-01-02T00:00:00Z")
        page.locator("input[type=file]").set_input_files({"name": name, "mimeType": "text/plain", "buffer": text.encode()})
        expect(page.get_by_role("status")).to_contain_text(re.compile(status))

    drop("empty.log", "", "empty.log has no events")
    drop("draft.log", draft, "Imported 99 events from draft.log.*--lines")
    drop("corrected.log", "".join(lines[:100]), "corrected.log: .* nothing was counted.*--lines")
    drop("grown.log", draft + "".join(lines[100:]), "grown.log: .* nothing was counted.*--lines")
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(draft)
        file.flush()
        sent = subprocess.run([harness.BINARY, "send", file.name, "--server", url, "-o", "json"], capture_output=True, check=False)
    assert json.loads(sent.stdout)["duplicate"] == 99, sent
    drop("again.log", draft, "again.log was imported before")
    expect(cells(page, "redropped").first).to_have_text("99")


def a_dropped_file_is_shown_without_the_other_runs_of_its_app(page, url):
    start = now() // HOUR * HOUR - 20 * HOUR
    send(url, [Event("runs", start + minutes * MINUTE, 5) for minutes in (-300, 5, 50, 300)])
    page.goto(f"{url}/#from=2020-01-01T00:00:00Z&to=2020-01-02T00:00:00Z")
    run = ndjson(Event("runs", start + minutes * MINUTE, 5) for minutes in (20, 25, 30))
    page.locator("input[type=file]").set_input_files({"name": "run.ndjson", "mimeType": "text/plain", "buffer": run.encode()})
    expect(page.get_by_role("status")).to_have_text("Imported 3 events from run.ndjson.")
    expect(cells(page, "runs").first).to_have_text("3")


def sampled_spans_are_counted_as_an_estimate(page, url):
    start = now() // HOUR * HOUR - 22 * HOUR
    times = {"startTimeUnixNano": str(start * 1_000_000), "endTimeUnixNano": str((start + 5) * 1_000_000)}
    ids = [{"traceId": f"{number:032x}", "spanId": f"{number:016x}"} for number in range(1, 101)]
    spans = [{"name": "work", "kind": 2, "traceState": "ot=th:e6666666666666", **times, **own} for own in ids]
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "sampled"}}]}
    assert page.request.post(f"{url}/v1/traces", data={"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}).ok
    selection = f"from={iso(start)}&to={iso(start + HOUR)}"
    page.goto(f"{url}/#{selection}")
    expect(cells(page, "sampled").first).to_have_text("≈1,000")
    expect(page.locator(".charts")).to_contain_text("≈1,000 total")
    page.goto(f"{url}/#app=sampled&{selection}")
    expect(page.locator("main")).to_contain_text("about 1,000 requests")


def the_rates_of_the_rows_add_up_to_the_total(page, url):
    start = now() // HOUR * HOUR - 8 * HOUR
    send(url, [Event("rate-long", start + 1000 * number, 5) for number in range(1200)])
    send(url, [Event("rate-short", start + 200 * number, 5) for number in range(1200)])
    page.goto(f"{url}/#search=rate-&from={iso(start - 10 * MINUTE)}&to={iso(start + 30 * MINUTE)}")
    expect(page.locator(".charts strong").first).to_have_text("2 /s")
    expect(cells(page, "rate-long").nth(1)).to_have_text("1 /s")
    expect(cells(page, "rate-short").nth(1)).to_have_text("1 /s 5 /s for 4 min")


def the_end_of_a_dropped_file_is_not_a_silence(page, url):
    end = now() // HOUR * HOUR - 3 * DAY + 20 * MINUTE
    for app, hours in ("short", 2), ("long", 7):
        page.goto(f"{url}/#from=2020-01-01T00:00:00Z&to=2020-01-02T00:00:00Z")
        expect(page.locator(".dropzone")).to_be_visible()
        page.evaluate(DROP, [app, ndjson(Event(app, at, 10) for at in range(end - hours * HOUR, end, MINUTE // 2)), 1])
        expect(page).to_have_url(re.compile(f"to={iso(end)}"))
        expect(page.get_by_role("region", name="Needs attention")).to_contain_text("Nothing needs attention")


def the_running_minute_is_not_a_drop_in_traffic(page, url):
    page.goto(f"{url}/#app=checkout&range=15m")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile(r"\(in progress\): Requests 0$"))


def long_lists_grow_and_all_views_fit_a_phone(page, url):
    long = "long-" * 30
    send(url, [Event(f"{long}{number}", now(), 1, 200, f"/{long}") for number in range(40)])
    page.route("**/v1/cluster", lambda route: route.fulfill(json={**route.fetch().json(), "notice": MARKUP}))
    page.set_viewport_size({"width": 360, "height": 700})
    page.goto(url)
    expect(names(page)).to_have_count(25)
    click(page, "Show more")
    expect(names(page)).to_have_count(44)
    for view, table in ("", "Apps"), (f"app={long}0", "Routes"), ("view=cluster", "Nodes"):
        page.goto(f"{url}/#{view}")
        expect(page.get_by_role("table", name=table)).to_be_visible()
        expect(page.get_by_role("banner")).to_contain_text(MARKUP)
        expect(page.locator(".health .status")).to_be_in_viewport(ratio=1)
        if view != "view=cluster":
            expect(page.get_by_role("link", name="Copy link")).to_be_in_viewport(ratio=1)
        assert page.evaluate("document.documentElement.scrollWidth") == 360, view


def quarantined_entries_are_listed(page, url):
    # No event that a node accepts gets quarantined.
    entry = {"partition": 1, "offset": 77, "events": 3, "bytes": 90, "reason": MARKUP}
    page.route("**/v1/quarantine", lambda route: route.fulfill(json={"entries": [entry]}))
    page.goto(f"{url}/#view=cluster")
    expect(page.get_by_role("table", name="Quarantine").locator("td")).to_have_text(["1", "77", "3", MARKUP])
    expect(page.get_by_text("3 events not counted")).to_be_visible()


def the_cluster_view_has_names_in_its_csv_and_topics_only_for_kafka(page, url):
    status = {"lag_seconds": 5, "history_percent": None, "skipped": [], "left_out": [], "advice": []}
    source = {"name": "metrics", "topic": "", "state": "running", "accepted": 1, "rejected": 0, "prometheus": status}
    page.route("**/v1/cluster/sources", lambda route: route.fulfill(json={"sources": [source]}))
    page.goto(f"{url}/#view=cluster")
    page.reload()
    headings = page.get_by_role("table", name="Sources").get_by_role("columnheader")
    expect(headings).to_have_text(["Source", "State", "Node", "Lag", "Accepted", "Rejected"])
    with page.expect_download() as download:
        page.get_by_role("button", name="Download CSV").click()
    rows = csv.DictReader(download.value.path().read_text().splitlines())
    assert {(row["leader"], row["replicas"]) for row in rows} == {("node-1", "node-1")}


def local_data_is_labeled_until_queries_work_again(page, url):
    linearizable = re.compile(r"/v1/(top|series)\?(?!.*consistency=local)")
    problem = {"code": "unavailable", "detail": "no majority"}
    page.route(linearizable, lambda route: route.fulfill(status=503, json=problem))
    # A slow page pauses long between refreshes. Here every pause is too long, so only the health check can remove the banner.
    page.add_init_script("{ let calls = 0; performance.now = () => 1e6 * calls++; }")
    page.goto(url)
    loaded(page)
    skip_pause(page)
    expect(names(page).first).to_be_visible()
    expect(page.get_by_role("status")).to_contain_text("Up-to-date results are unavailable. Showing this node's local data")
    page.unroute(linearizable)
    expect(page.get_by_role("status")).to_be_empty()


def error_response(url, headers):
    try:
        urllib.request.urlopen(urllib.request.Request(url, headers=headers))
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()
    raise AssertionError(f"{url} responds without a key")


def a_cluster_with_keys_asks_for_one(page, url):
    def create(arguments):
        return hourmark(url, "key", "create", *arguments.split()).strip()

    with urllib.request.urlopen(url) as response:
        policy, open_page = response.headers["Content-Security-Policy"], response.read()
    writer, tenant = create("writer --can write"), create("tenant --can read --apps ca*")
    reader, admin = create("reader --can read"), create("ops --can admin")
    status, headers, body = error_response(url, {"Accept": "text/html"})
    assert (status, headers.get_all("WWW-Authenticate"), headers["Content-Security-Policy"], body) == (401, ["Bearer"], policy, open_page)
    assert error_response(f"{url}/v1/top", {"X-Requested-With": "fetch"})[1].get_all("WWW-Authenticate") == ["Bearer"]
    assert error_response(f"{url}/v1/top", {"Accept": "text/html"})[1]["WWW-Authenticate"].startswith("Basic")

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


# A test that replaces a clock is the last one in its tab.
TESTS_BY_TAB = [
    [
        a_new_user_drops_an_old_file,
        the_order_by_change_shows_what_got_slower,
        ranges_follow_the_time_zone_and_fall_back_to_hours,
        apps_are_sorted_and_searched_and_links_keep_that,
        the_running_minute_is_not_a_drop_in_traffic,
        an_app_with_one_event_and_any_name_is_live,
    ],
    [
        a_load_test_has_its_true_rate_in_any_range,
        two_load_tests_have_their_true_rate,
        the_end_of_a_dropped_file_is_not_a_silence,
        files_are_dropped_together_or_on_any_view_and_all_their_time_is_shown,
        a_keyboard_imports_a_file_beside_other_events_and_each_error_is_said_once,
        a_dropped_file_counts_once_after_it_has_grown_was_corrected_or_is_sent,
        a_dropped_file_is_shown_without_the_other_runs_of_its_app,
        sampled_spans_are_counted_as_an_estimate,
        the_rates_of_the_rows_add_up_to_the_total,
        quarantined_entries_are_listed,
        the_cluster_view_has_names_in_its_csv_and_topics_only_for_kafka,
        long_lists_grow_and_all_views_fit_a_phone,
        local_data_is_labeled_until_queries_work_again,
    ],
    [a_cluster_with_keys_asks_for_one],
]
