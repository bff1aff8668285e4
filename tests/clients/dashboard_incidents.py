"""Replays three incidents among 30 services with a week of history, and investigates them in the dashboard.

An absolute time range shows the attention list as it was at the range's end, so the tests do not depend on the clock.
"""

import csv
import random
import re
from urllib.parse import parse_qs, urlsplit

from browsing import DAY, HOUR, MINUTE, Event, cells, chart, click, iso, loaded, names, now, tile
from playwright.sync_api import expect

START = now() // HOUR * HOUR - 2 * HOUR + 20 * MINUTE
SLOW_FROM, SILENT_FROM, FAILING_FROM, END = (START + minutes * MINUTE for minutes in (0, 4, 8, 11))
# The events per minute of each route.
ROUTES = {
    "checkout": {"/quote": 8, "/order": 16},
    "cart": {"/cart/{id}": 10, "/cart": 2},
    "mail": {"/send": 10},
    **{f"service-{number:02}": {"/": 1} for number in range(27)},
}


def events():
    """Steady traffic in the hours that the attention list reads, and a sample of it every four hours for the rest of the week."""
    draw = random.Random(1)
    hour = START // HOUR * HOUR
    dense = [range(hour - ago - HOUR, hour - ago + HOUR, MINUTE) for ago in (7 * DAY, DAY)] + [range(hour - HOUR, END, MINUTE)]
    for minute in sorted({*range(hour - 7 * DAY, hour, 4 * HOUR), *(minute for minutes in dense for minute in minutes)}):
        for app, routes in ROUTES.items():
            for route, rate in routes.items():
                for index in range(0 if app == "mail" and minute >= SILENT_FROM else rate):
                    at = minute + draw.randrange(MINUTE)
                    took = round(100 * draw.lognormvariate(0, 0.3), 1)
                    if route == "/cart/{id}" and minute >= FAILING_FROM and index < 7 + minute // MINUTE % 2:
                        yield Event(app, at, 3, 500, route)
                    else:
                        yield Event(app, at, took * (6 if route == "/quote" and minute >= SLOW_FROM else 1), 200, route)


def hour_before(end):
    return f"tz=UTC&from={iso(end - HOUR)}&to={iso(end)}"


def link_state(page):
    return {name: value for name, [value] in parse_qs(urlsplit(page.url).fragment).items()}


def each_incident_is_on_top_within_three_minutes(page, url):
    findings = page.get_by_role("region", name="Needs attention").get_by_role("listitem")
    page.goto(f"{url}/#{hour_before(START)}")
    expect(page.get_by_role("region", name="Needs attention")).to_contain_text(re.compile("Nothing needs attention.*30 apps checked"))
    click(page, "checkout")
    expect(page.get_by_role("region", name="Needs attention")).to_contain_text("No problem is detected for this app at ")
    incidents = [(SLOW_FROM, "Slower", "checkout", "/quote"), (SILENT_FROM, "Silent", "mail", "/send")]
    for count, (began, problem, app, route) in enumerate([*incidents, (FAILING_FROM, "Failing", "cart", "/cart/{id}")], 1):
        page.goto(f"{url}/#{hour_before(began + 3 * MINUTE)}")
        expect(findings.first).to_contain_text(f"{problem}{app}")
        expect(findings.first).to_contain_text(f"since {iso(began)[11:16]}")
        expect(findings.first).to_be_in_viewport(ratio=1)
        expect(findings).to_have_count(count)
        findings.first.get_by_role("link", name=route, exact=True).click()
        expect(page.locator("h1 bdi")).to_have_text([app, route])
        expect(findings).to_contain_text([problem])
        expect(chart(page, "Response time heatmap")).to_be_visible()
        assert link_state(page)["to"] == iso(began + 3 * MINUTE)


def errors_and_the_budget_of_a_failing_app_are_shown(page, url):
    page.goto(f"{url}/#app=cart&from={iso(FAILING_FROM)}&to={iso(FAILING_FROM + 2 * MINUTE)}")
    expect(tile(page, "Error rate")).to_have_text("62.5%")
    expect(tile(page, "Rate")).to_have_text("12 /min")
    click(page, "Statuses")
    expect(page.locator(".statuses li")).to_have_text(["200 9 37.5%", "500 15 62.5%"])
    expect(cells(page, "/cart/{id}").nth(2)).to_have_text("75%")
    # Quick failures have lowered the median.
    expect(page.locator(".change.good")).to_have_count(0)
    click(page.locator(".tabs"), "Objectives")
    page.get_by_label("Objective in percent").fill("25")
    page.keyboard.press("Enter")
    expect(page.locator(".budget")).to_contain_text("16.7% of the error budget remains")
    page.get_by_label("Response time limit in ms").fill("10")
    page.keyboard.press("Enter")
    page.reload()
    expect(page.locator(".budget .bad").first).to_have_text("Missed")
    with page.expect_download() as download:
        page.get_by_role("button", name="Download CSV").click()
    rows = list(csv.DictReader(download.value.path().read_text().splitlines()))
    assert [(row["count"], row["error_count"]) for row in rows] == [("12", "7"), ("12", "8")], rows


def charts_share_a_cursor_and_zoom(page, url):
    page.goto(f"{url}/#{hour_before(END)}")
    loaded(page)
    whole_hour = link_state(page)
    area = chart(page, "Rate").locator(".u-over").bounding_box()

    def point_at(minute):
        page.mouse.move(area["x"] + area["width"] * (minute + 0.5) / 60, area["y"] + 50, steps=2)

    point_at(30)
    expect(page.locator(".tooltip p")).to_contain_text([iso(END - 30 * MINUTE)[11:16]] * 3)
    expect(chart(page, "Rate").locator(".tooltip")).to_contain_text("Requests 73")
    page.mouse.down()
    point_at(44)
    page.mouse.up()
    zoomed = {"tz": "UTC", "from": iso(END - 30 * MINUTE), "to": iso(END - 15 * MINUTE)}
    expect(cells(page, "checkout").first).to_have_text("360")
    assert link_state(page) == zoomed
    click(page, "checkout")
    expect(names(page)).to_have_text(["/order", "/quote"])
    assert link_state(page) == {**zoomed, "app": "checkout"}
    click(page, "Zoom out")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuemax", "30")
    page.get_by_role("button", name="Log", exact=True).click()
    expect(page.get_by_role("button", name="Log", exact=True)).to_have_attribute("aria-pressed", "true")
    for _ in range(4):
        page.go_back()
    expect(chart(page, "Rate")).to_have_attribute("aria-valuemax", "59")
    assert link_state(page) == whole_hour


def back_returns_to_the_same_row(page, url):
    page.goto(f"{url}/#by=name&{hour_before(END)}")
    loaded(page)
    row = page.get_by_role("link", name="service-20")
    row.click()
    expect(page.locator("h1 bdi")).to_have_text("service-20")
    page.go_back()
    expect(row).to_be_focused()
    expect(row).to_be_in_viewport()
    with page.expect_download() as download:
        page.get_by_role("button", name="Download CSV").click()
    assert [row["app_id"] for row in csv.DictReader(download.value.path().read_text().splitlines())] == sorted(ROUTES)


def the_step_follows_the_range(page, url):
    for name, step in ("6h", "5 min"), ("24h", "15 min"), ("7d", "1 h"), ("1y", "1 day"):
        page.goto(f"{url}/#app=mail&range={name}")
        expect(page.locator(".coverage")).to_contain_text(f"· {step} steps")
        expect(names(page)).to_have_text(["/send"])


def views_have_no_accessibility_violations(page, url, axe):
    for view in "rows=5", "app=cart&theme=dark&slo=99", "view=cluster":
        page.goto(f"{url}/#{view}&{hour_before(END)}")
        loaded(page)
        page.evaluate(f"window.axe || (() => {{ {axe}\n }})()")
        violations = page.evaluate("axe.run({resultTypes: ['violations']}).then(result => result.violations)")
        assert not violations, [(view, violation["id"], [node["html"] for node in violation["nodes"]]) for violation in violations]
    page.goto(f"{url}/#rows=5&{hour_before(END)}")
    page.reload()
    loaded(page)
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.locator(".findings a").first).to_be_focused()


TESTS = [
    each_incident_is_on_top_within_three_minutes,
    errors_and_the_budget_of_a_failing_app_are_shown,
    charts_share_a_cursor_and_zoom,
    back_returns_to_the_same_row,
    the_step_follows_the_range,
]
