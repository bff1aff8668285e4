"""Follows a slow route to the query that it repeats. dashboard.py runs the tests in order, on a node with the highest feature level."""

import re

from browsing import HOUR, MINUTE, cells, chart, click, iso, loaded, now, tile
from dashboard_incidents import link_state
from dashboard_labels import table
from playwright.sync_api import expect

START = now() // HOUR * HOUR - 2 * HOUR
RANGE = f"from={iso(START)}&to={iso(START + 10 * MINUTE)}"
DATABASE, QUERY = "db.<b>example", "SELECT items"
CAVEAT = "A slow route may make further calls that could not be attributed."


def send_traffic(page, url):
    """Each request to /orders runs a query 35 times. `mailer` names no route in its calls, and `static` makes no calls."""
    routes = ("store", "/orders"), ("store", "/health"), ("mailer", "/send"), ("static", "/logo")
    events = [{"app_id": app, "route": route, "timestamp": START, "response_time_ms": 90} for app, route in routes] * 4
    call = {"target": DATABASE, "timestamp": START, "response_time_ms": 2, "error": False}
    calls = [{**call, "app_id": "store", "route": "/orders", "operation": QUERY}] * 140
    calls += [{**call, "app_id": "store", "route": "/orders", "target": "static"}] * 4
    calls += [{**call, "app_id": "mailer"}] * 4
    for path, body in ("events", events), ("calls", calls):
        assert page.request.post(f"{url}/v1/{path}", data=body).ok


def route_card(page):
    return page.locator(".card", has=page.get_by_role("heading", name="Calls of this route"))


def a_route_leads_to_the_charts_of_the_query_that_it_repeats(page, url):
    send_traffic(page, url)
    page.goto(f"{url}/#app=store&route=/orders&{RANGE}")
    expect(cells(page, QUERY)).to_have_text(["35", "70 ms", "–", "140", "0%", "2 ms", "2 ms"])
    expect(route_card(page)).not_to_contain_text("attributed")
    click(page, QUERY)
    expect(page.locator("h1 bdi")).to_have_text(["store", DATABASE, QUERY])
    expect(tile(page, "Calls")).to_have_text("140")
    expect(tile(page, "Time per request")).to_have_text("35 ms")
    chart(page, "Rate").press("Home")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Calls 140$"))
    click(page, DATABASE)
    expect(table(page, "Operations").get_by_role("link")).to_have_text([QUERY])
    click(page, "store")
    expect(table(page, "Routes")).to_be_visible()
    assert not {"view", "target", "operation"} & set(link_state(page))


def a_filtered_route_keeps_its_calls(page, url):
    event = {"app_id": "store", "route": "/health", "timestamp": START, "response_time_ms": 90, "labels": {"version": "2"}}
    assert page.request.post(f"{url}/v1/events", data=[event]).ok
    page.goto(f"{url}/#app=store&route=/health&label=version:2&{RANGE}")
    expect(route_card(page)).to_contain_text("These calls ignore the filter.")


def a_target_that_is_an_app_leads_to_its_charts_and_to_the_app(page, url):
    page.goto(f"{url}/#app=store&{RANGE}")
    click(page, "Calls")
    click(table(page, "Calls"), "static")
    expect(tile(page, "Calls")).to_have_text("4")
    click(page.locator("#content"), "static")
    expect(page.locator("h1 bdi")).to_have_text(["static"])


def a_database_on_the_map_leads_to_the_charts_of_each_caller(page, url):
    page.goto(f"{url}/#view=map&{RANGE}")
    page.locator(".graph").get_by_role("link", name=DATABASE).click()
    expect(tile(page, "Calls")).to_have_text("140")
    click(table(page, "Other callers"), "mailer")
    expect(tile(page, "Calls")).to_have_text("4")
    click(page, "Earlier")
    expect(page.get_by_role("heading", name="No calls in this time range")).to_be_visible()


def a_route_without_calls_says_why(page, url):
    page.goto(f"{url}/#app=store&route=/health&{RANGE}")
    expect(route_card(page)).to_contain_text("No calls were attributed to this route.")
    page.goto(f"{url}/#app=mailer&route=/send&{RANGE}")
    expect(route_card(page)).to_contain_text("No calls of this app could be attributed to a route.")
    click(page, "Show all calls of the app")
    expect(table(page, "Calls").get_by_role("link")).to_have_text([DATABASE])
    page.goto(f"{url}/#app=static&route=/logo&{RANGE}")
    page.reload()
    loaded(page)
    expect(route_card(page)).to_have_count(0)


def unattributed_calls_are_stated_and_their_estimates_are_marked(page, url):
    call = {"app_id": "store", "target": DATABASE, "operation": QUERY, "timestamp": START, "response_time_ms": 2}

    def add_unattributed(count):
        assert page.request.post(f"{url}/v1/calls", data=[call] * count).ok
        page.goto(f"{url}/#app=store&route=/orders&{RANGE}")
        page.reload()
        expect(route_card(page)).to_contain_text(CAVEAT)

    add_unattributed(1)
    expect(route_card(page)).not_to_contain_text(re.compile("≈|of this app’s calls"))
    add_unattributed(15)
    expect(route_card(page)).to_contain_text("10% of this app’s calls could not be attributed to a route.")
    expect(cells(page, QUERY)).to_have_text(["≈35", "≈70 ms", "–", "140", "0%", "2 ms", "2 ms"])
    expect(cells(page, "static").first).to_have_text("1")


def the_query_that_got_slower_is_first(page, url):
    request = {"app_id": "ledger", "route": "/book"}
    events, calls = [], []
    for at, changed_ms in (START - 5 * MINUTE, 5), (START, 200):
        events += [{**request, "timestamp": at, "response_time_ms": 300 + changed_ms}] * 4
        times = {"SELECT constant": 300, "SELECT changed": changed_ms}
        calls += [{**request, "target": "pg", "operation": name, "timestamp": at, "response_time_ms": ms} for name, ms in times.items()] * 4
    for path, body in ("events", events), ("calls", calls):
        assert page.request.post(f"{url}/v1/{path}", data=body).ok
    page.goto(f"{url}/#view=routes&by=p95_change&{RANGE}")
    click(page, "/book")
    expect(table(page, "Calls of this route").get_by_role("link")).to_have_text(["pg", "SELECT changed", "SELECT constant"])
    expect(table(page, "Calls of this route").locator("td:nth-child(4)")).to_have_text(["+195 ms", "+195 ms", "±0 ms"])
    # The list is compared before it is cut.
    [listed] = page.request.get(f"{url}/v1/calls?app_id=ledger&route=/book&compare=previous&operations=1&{RANGE}").json()["calls"]
    assert [(one["operation"], one["earlier_ms_per_request"]) for one in listed["operations"]] == [("SELECT changed", 5)], listed
    assert listed["more_operations"]
    assert page.request.get(f"{url}/v1/calls?app_id=ledger&compare=previous").status == 400


TESTS = [
    a_route_leads_to_the_charts_of_the_query_that_it_repeats,
    a_target_that_is_an_app_leads_to_its_charts_and_to_the_app,
    a_database_on_the_map_leads_to_the_charts_of_each_caller,
    a_route_without_calls_says_why,
    a_filtered_route_keeps_its_calls,
    unattributed_calls_are_stated_and_their_estimates_are_marked,
    the_query_that_got_slower_is_first,
]
