"""Tests the ranking of all routes and the list of all objectives. dashboard.py runs the tests in order, in the time zone of Tokyo."""

import re

from browsing import DAY, HOUR, MINUTE, Event, cells, click, hourmark, iso, loaded, now, send
from dashboard_incidents import link_state
from dashboard_labels import downloaded_count, table
from dashboard_verdicts import visit
from playwright.sync_api import expect

# 2025-03-01T00:00:00+09:00.
MARCH = 1_740_754_800_000
START = MARCH + 10 * DAY
RANGE = f"from={iso(START)}&to={iso(START + HOUR)}"
ODD_ROUTE = "/<b>export"

# Returns whether each line of a link's text is within the screen, and within every element that could cut it.
IS_WHOLE = """link => {
  const range = new Range();
  range.selectNodeContents(link);
  const frames = [{ left: 0, right: innerWidth, bottom: Infinity }];
  for (let element = link; element; element = element.parentElement)
    if (getComputedStyle(element).overflow !== "visible") frames.push(element.getBoundingClientRect());
  const isInside = (line, frame) => line.left >= frame.left - 1 && line.right <= frame.right + 1 && line.bottom <= frame.bottom + 1;
  return [...range.getClientRects()].every(line => frames.every(frame => isInside(line, frame)));
}"""


def events():
    """Both apps have a route /list. The small route of `books` triples its time. Each side of March has one failure of `films`."""
    for at, export_ms in (START - HOUR, 10), (START, 30):
        yield from [Event("books", at, 50, 200, "/list")] * 2000
        yield from [Event("books", at, export_ms, 200, ODD_ROUTE)] * 100
        yield from [Event("films", at, 40, 200, "/list")] * 190 + [Event("films", at, 40, 500, "/list")] * 10
    yield from [Event("books", START + DAY, 50, 200, "/list")] * 5000
    yield from (Event("films", at, 40, 500, "/list") for at in (MARCH - 1, MARCH + 31 * DAY))


def row_names(page, name):
    return table(page, name).get_by_role("rowheader")


def the_routes_of_all_apps_are_ranked(page, url):
    page.goto(f"{url}/#{RANGE}")
    click(page, "Routes")
    expect(row_names(page, "Routes")).to_have_text(["/listbooks", "/listfilms", f"{ODD_ROUTE}books"])
    assert downloaded_count(page, "Download CSV") == 2300
    choices = page.get_by_role("group", name="Rank by")
    click(choices, "Errors")
    expect(row_names(page, "Routes").first).to_have_text("/listfilms")
    click(choices, "Got slower")
    expect(row_names(page, "Routes").first).to_have_text(f"{ODD_ROUTE}books")
    expect(cells(page, ODD_ROUTE).locator(".change").last).to_have_text("↑3× higher")
    expect(page.locator(".incomplete")).to_have_count(0)
    table(page, "Routes").get_by_role("row", name="films").get_by_role("link", name="/list").click()
    expect(page.locator("h1 bdi")).to_have_text(["films", "/list"])


def a_new_slow_route_is_among_those_that_got_slower(page, url):
    start = START + 40 * DAY
    old = [Event("music", at, ms, 200, f"/old-{number}") for number in range(30) for at, ms in ((start - HOUR, 40), (start, 30))]
    send(url, old * 10 + [Event("music", start, 900, 200, "/new")] * 200)
    page.goto(f"{url}/#view=routes&by=p95_change&from={iso(start)}&to={iso(start + HOUR)}")
    expect(row_names(page, "Routes").first).to_have_text("/newmusic")
    page.get_by_label("Minimum number of requests").select_option("1000")
    expect(page.get_by_role("heading", name="0 routes")).to_be_visible()
    click(page, "Apps")
    expect(row_names(page, "Apps")).to_have_text(["music"])


def an_incomplete_earlier_period_is_named_and_a_mostly_empty_one_shows_no_changes(page, url):
    changes = page.locator(".change").filter(has_text=re.compile("higher|lower|same"))
    for view in "search=books", "app=books":
        page.goto(f"{url}/#{view}&from={iso(START)}&to={iso(START + DAY)}")
        page.reload()
        expect(page.locator(".incomplete")).to_contain_text("is incomplete, because the data begins on Mon 10 Mar 2025, 23:00.")
        expect(changes.first).to_be_visible()
        # This range has more than three times the requests of the earlier one.
        page.goto(f"{url}/#{view}&from={iso(START)}&to={iso(START + 2 * DAY)}")
        expect(page.locator(".incomplete")).to_contain_text("is mostly empty, because the data begins on Mon 10 Mar 2025, 23:00.")
        expect(changes).to_have_count(0)
    page.goto(f"{url}/#view=routes&from={iso(MARCH - HOUR)}&to={iso(MARCH)}")
    expect(page.locator(".incomplete")).to_contain_text("There is no earlier period")

    def with_expired_data(route):
        response = route.fetch()
        expired = {"compared_incomplete": {"reason": "retention", "data_from": iso(START)}}
        route.fulfill(status=response.status, json=response.json() | expired)

    page.route(re.compile(r"/v1/top\?"), with_expired_data)
    page.goto(f"{url}/#view=routes&{RANGE}")
    page.reload()
    expect(page.locator(".incomplete")).to_contain_text("data from before Tue 11 Mar 2025, 00:00 has expired")


def objectives_have_their_budgets_for_any_range_or_month(page, url):
    page.goto(url)
    click(page, "Objectives")
    expect(page.get_by_role("heading", name="No objectives yet")).to_be_visible()
    expect(page.locator(".picker summary")).to_have_text("Last 30 days")
    hourmark(url, "slo", "set", "films", "--objective", "90")
    hourmark(url, "slo", "set", "books", "--route", ODD_ROUTE, "--objective", "99", "--below", "20")
    assert page.request.put(f"{url}/v1/objectives", data={"prefix": "music-", "objective": 99}).ok
    page.goto(f"{url}/#view=objectives&from={iso(MARCH)}&to={iso(MARCH + 31 * DAY)}")
    expect(page.get_by_label("Calendar month")).to_have_value("2025-03")
    expect(page.get_by_role("heading", name="3 objectives, 1 missed")).to_be_visible()
    expect(row_names(page, "Objectives")).to_have_text([f"books {ODD_ROUTE}", "films All routes", "music-* All routes"])
    expect(cells(page, "books")).to_have_text(["99% under 20 ms", "50%", "200", "100", "Missed 50× spent"])
    expect(cells(page, "films")).to_have_text(["90%", "95%", "400", "20", "50%"])
    page.goto(f"{url}/#view=objectives&from={iso(START + 10 * MINUTE)}&to={iso(START + 20 * MINUTE)}")
    expect(page.locator(".coverage")).to_contain_text("00:00 – 01:00 · Asia/Tokyo · rounded to whole hours")
    expect(cells(page, "films")).to_have_text(["90%", "95%", "200", "10", "50%"])
    click(page, "books")
    expect(page.locator("h1 bdi")).to_have_text(["books", ODD_ROUTE])
    expect(page.locator(".budget")).to_contain_text("99% of requests succeed in under 20 ms")


def a_chosen_month_begins_at_midnight_in_the_time_zone(page, url):
    page.goto(f"{url}/#view=objectives")
    page.reload()
    loaded(page)
    page.get_by_label("Calendar month").select_option(index=2)
    expect(page.locator(".coverage")).to_contain_text(re.compile(r"\w+ 1 [\w ]+, 00:00 – \w+ 1 [\w ]+, 00:00 · Asia/Tokyo"))
    expect(cells(page, "films").last).to_have_text("No requests")
    assert link_state(page)["from"].endswith("T15:00:00Z")


def open_budgets(page, url, app, percent, below, requests):
    """Stores an objective, and opens the form with the same values beside it. `requests` are the events' times and statuses."""
    send(url, [Event(app, now() - 10 * MINUTE, ms, status) for ms, status in requests])
    hourmark(url, "slo", "set", app, "--objective", percent, "--below", below)
    visit(page, f"{url}/#app={app}&slo={percent}&below={below}")
    expect(page.locator(".budget")).to_have_count(2)
    return page.locator(".budget").all()


def a_budget_with_requests_near_its_limit_is_an_estimate_with_bounds(page, url):
    # The times rise evenly across the limit, and 444 of them reach it.
    requests = [(50, 200)] * 59_156 + [(300 + number / 10, 200) for number in range(-400, 444)]
    estimates = set()
    for budget in open_budgets(page, url, "spread", "99", "300", requests):
        expect(budget.locator(".chip")).to_have_text("Met")
        found = re.search(r"^.*≈(\S+%) of the error budget.*≈(\d+) of 60,000.*between (\d+) and (\d+)", budget.text_content())
        assert found and int(found[3]) < 444 < int(found[4]) and abs(int(found[2]) - 444) <= 5, budget.text_content()
        estimates.add(found.groups())
    [(left, bad, _, _)] = estimates
    visit(page, f"{url}/#view=objectives")
    expect(cells(page, "spread")).to_contain_text([f"≈{bad}", f"≈{left}"])


def a_budget_that_may_be_spent_five_times_is_not_met(page, url):
    requests = [(50, 200)] * 949 + [(301, 200)] * 50 + [(900, 200)]
    for budget in open_budgets(page, url, "near", "99", "300", requests):
        expect(budget.locator(".chip")).to_have_text("Undecided")
        expect(budget).to_contain_text("The true number is between 1 and 51.")
        expect(budget).not_to_contain_text("remains")
    visit(page, f"{url}/#view=objectives")
    expect(cells(page, "near").last).to_have_text("Undecided The estimate is not precise enough")


def an_objective_that_is_met_exactly_is_met(page, url):
    for budget in open_budgets(page, url, "exact", "99.9", "300", [(50, 200)] * 999 + [(50, 500)]):
        expect(budget.locator(".chip")).to_have_text("Met")
        expect(budget.locator("strong")).to_have_text("0%")
    visit(page, f"{url}/#view=objectives")
    expect(cells(page, "exact")).to_have_text(["99.9% under 300 ms", "99.9%", "1,000", "1", "0%"])
    assert "-0" not in hourmark(url, "slo", "list", "-o", "table")


def routes_that_differ_only_at_their_end_are_whole_on_a_phone(page, url):
    routes = [f"GET /storefront/catalog/departments/products/recommendations/{end}" for end in ("popular", "similar")]
    send(url, [Event("store-front", now() - 10 * MINUTE, 5, 200, route, {"version": version}) for route in routes for version in "12"])
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    for view, name in ("view=routes", "Routes"), ("app=store-front", "Routes"), ("app=store-front", "Version comparison"):
        visit(page, f"{url}/#{view}")
        for route in routes:
            assert table(page, name).get_by_role("link", name=route).evaluate(IS_WHOLE), (view, name, route)
    page.set_viewport_size(size)


TESTS = [
    the_routes_of_all_apps_are_ranked,
    a_new_slow_route_is_among_those_that_got_slower,
    an_incomplete_earlier_period_is_named_and_a_mostly_empty_one_shows_no_changes,
    objectives_have_their_budgets_for_any_range_or_month,
    a_chosen_month_begins_at_midnight_in_the_time_zone,
    a_budget_with_requests_near_its_limit_is_an_estimate_with_bounds,
    a_budget_that_may_be_spent_five_times_is_not_met,
    an_objective_that_is_met_exactly_is_met,
    routes_that_differ_only_at_their_end_are_whole_on_a_phone,
]
