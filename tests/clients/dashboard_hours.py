"""Tests the dashboard's table by hour against the API. dashboard.py runs the tests in a browser whose time zone is not UTC."""

import csv
import re

from browsing import DAY, HOUR, Event, click, iso, loaded
from dashboard_incidents import link_state
from dashboard_labels import downloaded_count, table
from playwright.sync_api import expect

# 2025-03-10T00:00:00Z.
START = 1_741_564_800_000
RANGE = f"from={iso(START + 23 * HOUR)}&to={iso(START + DAY)}"
WHOLE_DAY = f"app_id=shop&from={iso(START)}&to={iso(START + DAY)}"
DURATIONS = "average_ms", "min_ms", "median_ms", "max_ms"


def events():
    """No two statistics of an hour are equal. The days before and after have one event each, as close to midnight as possible."""
    yield Event("shop", START - 1, 7)
    yield Event("shop", START + DAY, 9)
    for hour in 0, 9, 23:
        at = START + hour * HOUR
        yield from (Event("shop", at, ms + hour, 200, "/list", {"version": "1"}) for ms in (10, 20, 30, 140))
        yield Event("shop", at, 800 + hour, 500, "/pay", {"version": "2"})
    yield from (Event("steady", START + hour * HOUR, 5) for hour in range(26))


def hour_cells(page):
    return table(page, "By hour").locator("tbody tr > *")


def download_button(page):
    return page.get_by_role("button", name="Download hours as CSV")


def check_table_and_csv(page, hours, start_field):
    assert [hour[start_field] for hour in hours] == [iso(START + hour * HOUR) for hour in (0, 9, 23)]
    texts = []
    for hour in hours:
        durations = [f"{hour[name]:.3g} ms" for name in DURATIONS]
        texts += [hour[start_field][11:16], str(hour["count"]), *durations, f"{hour['error_rate']:.0%}"]
    expect(hour_cells(page)).to_have_text(texts)
    loaded(page)
    with page.expect_download() as download:
        download_button(page).click()
    assert download.value.suggested_filename.startswith("hourmark-2025-03-10-shop")
    for row, hour in zip(csv.DictReader(download.value.path().read_text().splitlines()), hours, strict=True):
        assert row["from"].replace(" ", "T") + "Z" == hour[start_field], row
        for name in "count", "error_count", *DURATIONS:
            assert float(row[name]) == hour[name], (name, row, hour)


def the_hours_and_their_csv_equal_the_api(page, url):
    page.goto(f"{url}/#app=shop&{RANGE}")
    expect(table(page, "By hour").locator("thead th")).to_have_text(["Hour", "Count", "Average", "Min", "Median", "Max", "Errors"])
    check_table_and_csv(page, page.request.get(f"{url}/v1/hours?{WHOLE_DAY}").json()["hours"], "hour")
    for selection in "route=/list", "label=version:2":
        page.goto(f"{url}/#app=shop&{selection}&{RANGE}")
        check_table_and_csv(page, page.request.get(f"{url}/v1/series?{WHOLE_DAY}&step=hour&{selection}").json()["points"], "from")


def routes_versions_and_hours_follow_the_charts(page, url):
    page.goto(f"{url}/#app=shop&{RANGE}")
    headings = page.locator(".tiles ~ .charts ~ * h2:visible")
    expect(headings).to_have_text(["2 routes", "Compare versions", "By hour (UTC)", "Heatmap", "Histogram"])
    expect(page.locator(".gaps")).to_have_text(re.compile(r"No check for incidents|incidents begins at \w+ \d+ \w+, \d\d:\d\d,"))


def six_hours_end_with_the_range_and_lead_to_the_whole_day(page, url):
    hours = table(page, "By hour").get_by_role("rowheader")
    for end, first in (24, 18), (10, 4), (2, 0):
        page.goto(f"{url}/#app=steady&from={iso(START + (end - 1) * HOUR)}&to={iso(START + end * HOUR)}")
        expect(hours).to_have_text([f"{hour:02}:00" for hour in range(first, first + 6)])
    loaded(page)
    assert downloaded_count(page, "Download hours as CSV") == 24
    click(page, "Show all 24 hours")
    expect(hours).to_have_count(24)
    assert link_state(page)["date"] == "2025-03-10"


def a_local_day_has_all_its_hours(page, url):
    page.goto(f"{url}/#app=steady&tz=America/Los_Angeles&from={iso(START + 7 * HOUR)}&to={iso(START + DAY + 7 * HOUR)}")
    expect(table(page, "By hour").get_by_role("rowheader")).to_have_text([f"{hour % 24:02}:00" for hour in range(7, 26)])
    expect(page.get_by_text("All hours with requests in the time range.")).to_be_visible()
    expect(page.get_by_label("Date", exact=True)).to_have_value("")
    loaded(page)
    assert downloaded_count(page, "Download hours as CSV") == 19


def links_keep_the_chosen_date(page, url):
    date = page.get_by_label("Date", exact=True)
    page.goto(f"{url}/#app=shop&date=2025-02-30&{RANGE}")
    page.reload()
    loaded(page)
    expect(date).to_have_value("2025-03-10")
    click(page, "Previous day")
    expect(hour_cells(page)).to_have_text(["23:00", "1", *["7 ms"] * 4, "–"])
    date.fill("0002-03-11")
    assert link_state(page)["date"] == "2025-03-09"
    date.fill("2025-03-11")
    expect(hour_cells(page)).to_have_text(["00:00", "1", *["9 ms"] * 4, "–"])
    expect(date).to_be_focused()
    page.reload()
    loaded(page)
    expect(date).to_have_value("2025-03-11")
    click(page, "Next day")
    expect(page.get_by_text("No requests on 2025-03-12.")).to_be_visible()
    expect(download_button(page)).to_be_disabled()
    page.go_back()
    expect(date).to_have_value("2025-03-11")


def a_date_needs_no_events_in_the_time_range(page, url):
    page.goto(f"{url}/#app=shop&date=2025-03-10")
    expect(page.get_by_role("link", name="Go to the latest data")).to_be_visible()
    expect(table(page, "By hour").get_by_role("rowheader")).to_have_text(["00:00", "09:00", "23:00"])


def a_failed_query_is_not_a_day_without_requests(page, url):
    page.route(re.compile(r"/v1/series\?.*from=2025-03-01"), lambda route: route.fulfill(status=500, json={}))
    page.goto(f"{url}/#app=shop&date=2025-03-01&{RANGE}")
    expect(page.get_by_text("The hours are unavailable")).to_be_visible()
    expect(table(page, "Routes")).to_be_visible()


TESTS = [
    the_hours_and_their_csv_equal_the_api,
    routes_versions_and_hours_follow_the_charts,
    six_hours_end_with_the_range_and_lead_to_the_whole_day,
    a_local_day_has_all_its_hours,
    links_keep_the_chosen_date,
    a_date_needs_no_events_in_the_time_range,
    a_failed_query_is_not_a_day_without_requests,
]
