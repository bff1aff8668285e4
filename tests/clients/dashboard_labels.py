"""Finds a bad deploy in the dashboard, and tests filters, split charts and environments. dashboard.py runs the tests in order."""

import csv
import re
from urllib.parse import parse_qs, urlsplit

from browsing import DAY, HOUR, MINUTE, Event, chart, click, hourmark, iso, loaded, names, now, send, tile
from dashboard_incidents import link_state
from playwright.sync_api import expect

START = now() // HOUR * HOUR - HOUR
DEPLOY, END = START + 10 * MINUTE, START + 20 * MINUTE
RANGE = f"tz=UTC&from={iso(START)}&to={iso(END)}"
ODD_POD = "<b>pod</b>:80&x=1"


def events():
    """Version 1.10 of `orders` fails half of the requests to /pay, all on one pod. `restless` deploys every ten minutes for a day."""
    for number in range(144):
        for minute in range(10):
            yield Event("restless", START - DAY + (10 * number + minute) * MINUTE, 10, labels={"version": f"build-{number}"})
    for minute in range(START, END, MINUTE):
        yield Event("orders", minute, 100, 200, "/list")
        for route in "/pay", "/list":
            for pod, environment in ("pod-1", "production"), (ODD_POD, "staging"):
                labels = {"version": "1.10" if minute >= DEPLOY else "1.9", "instance": pod, "environment": environment}
                status = 500 if (labels["version"], route, pod) == ("1.10", "/pay", ODD_POD) else 200
                yield from [Event("orders", minute, 100, status, route, labels)] * 10
    # A value that is too long counts as (other).
    yield Event("orders", END - 1, 100, 200, "/list", {"instance": "x" * 300})


def table(page, name):
    return page.get_by_role("table", name=name, exact=True)


def downloaded_count(page, button):
    with page.expect_download() as download:
        page.get_by_role("button", name=button, exact=True).click()
    return sum(int(row["count"]) for row in csv.DictReader(download.value.path().read_text().splitlines()))


def a_click_filters_the_page_and_its_downloads(page, url):
    page.goto(f"{url}/#app=orders&by=name&{RANGE}")
    click(page, "Labels")
    expect(names(table(page, "By instance"))).to_have_text(["(other)", ODD_POD, "pod-1"])
    expect(page.get_by_text("20 requests had no instance.")).to_be_visible()
    click(page, ODD_POD)
    expect(tile(page, "Error rate")).to_have_text("25%")
    assert link_state(page)["label"] == f"instance:{ODD_POD}"
    expect(page.get_by_text("Only version can be combined with routes.")).to_be_visible()
    expect(table(page, "By hour")).to_be_visible()
    expect(table(page, "Routes")).to_have_count(0)
    assert downloaded_count(page, "Download CSV") == 400
    page.get_by_role("link", name="Remove the filter").click()
    click(page, "1.10")
    expect(tile(page, "Error rate")).to_have_text("25%")
    assert downloaded_count(page, "Download routes as CSV") == 400
    click(table(page, "Routes"), "/pay")
    expect(tile(page, "Error rate")).to_have_text("50%")
    click(page.get_by_role("navigation"), "Apps")
    expect(table(page, "Apps")).to_be_visible()
    assert "label" not in link_state(page)


def several_labels_filter_together(page, url):
    page.goto(f"{url}/#app=orders&tab=labels&{RANGE}")
    click(page, ODD_POD)
    expect(names(table(page, "By environment"))).to_have_text(["staging"])
    click(table(page, "By version"), "1.10")
    assert parse_qs(urlsplit(page.url).fragment)["label"] == [f"instance:{ODD_POD}", "version:1.10"]
    page.reload()
    expect(page.locator(".filter")).to_contain_text([f"instance: {ODD_POD}", "version: 1.10"])
    expect(tile(page, "Error rate")).to_have_text("50%")
    loaded(page)
    assert downloaded_count(page, "Download CSV") == 200
    # The table of a label applies only the other filters.
    assert downloaded_count(page, "Download the version table as CSV") == 400
    click(table(page, "By instance"), "pod-1")
    expect(page.locator(".filter")).to_contain_text(["instance: pod-1", "version: 1.10"])
    expect(tile(page, "Error rate")).to_have_text("0%")
    page.locator(".filter", has_text="instance").click()
    page.get_by_role("combobox", name="Split charts by").select_option("environment")
    click(page.locator(".lines"), "staging")
    expect(page.locator(".filter")).to_contain_text(["version: 1.10", "environment: staging"])
    page.goto(f"{page.url}&route=/pay")
    expect(page.locator(".filter")).to_contain_text(["version: 1.10"])
    expect(page.locator(".filter")).to_have_count(1)


def hours_that_a_combination_lacks_are_named_and_are_not_zero(page, url):
    # In the middle hour, the instances are too many to be stored together with the region.
    first = START - 4 * HOUR
    pods = [(0, 1), (1, 300), (2, 1)]
    labels = [(hour, {"region": "eu", "instance": f"pod-{number}"}) for hour, count in pods for number in range(count)]
    send(url, [Event("crowded", first + hour * HOUR, 5, 200, labels=own) for hour, own in labels] * 3)
    left_out = re.compile(f"Left out: .*{iso(first + HOUR)[11:16]} – .*when “instance” was not stored together")
    link = f"{url}/#app=crowded&tz=UTC&label=region:eu"
    period = f"from={iso(first)}&to={iso(first + 3 * HOUR)}"

    def read_middle_hour():
        loaded(page)
        area = chart(page, "Rate").locator(".u-over")
        area.hover(position={"x": area.bounding_box()["width"] / 2, "y": 20})
        return chart(page, "Rate").locator(".tooltip")

    page.goto(f"{link}&label=instance:pod-0&date={iso(first + HOUR)[:10]}&{period}")
    expect(page.locator(".notice.lacks")).to_have_text(left_out)
    expect(page.locator(".hours")).to_contain_text(left_out)
    expect(read_middle_hour()).to_contain_text(re.compile(r"\(incomplete\).*Requests –"))
    page.goto(f"{link}&split=instance&{period}")
    for place in page.locator(".charts ~ .lines"), page.locator(".card", has=table(page, "By instance")):
        expect(place).to_contain_text(left_out)
    expect(read_middle_hour()).to_contain_text("pod-0 –")
    page.goto(f"{link}&label=instance:pod-0&from={iso(first + HOUR)}&to={iso(first + 2 * HOUR)}")
    expect(page.get_by_role("heading", name="No results for these labels")).to_be_visible()
    expect(page.locator(".notice.lacks")).to_have_text(left_out)


def a_link_without_a_tab_opens_the_one_that_it_is_about(page, url):
    tabs = page.get_by_role("group", name="More details")
    links = ("", "Distribution"), ("slo=90", "Objectives"), ("split=version", "Labels"), ("tab=calls", "Distribution")
    for parameters, name in *links, ("below=5", "Objectives"), ("label=version:1.9", "Labels"), ("slo=90&tab=statuses", "Statuses"):
        page.goto(f"{url}/#app=orders&{parameters}&{RANGE}")
        expect(tabs.locator("[aria-current]")).to_have_text(name)
    expect(tabs.get_by_role("link", name="Calls")).to_have_count(0)
    tabs.get_by_role("link", name="Distribution").press("Enter")
    expect(chart(page, "Response time heatmap")).to_be_visible()
    expect(tabs.get_by_role("link", name="Distribution")).to_be_focused()
    page.goto(f"{url}/#app=orders&wall=on&{RANGE}")
    expect(page.locator("h2")).to_contain_text(["Heatmap", "Statuses", "By version", "Objective"])


def the_newest_version_is_compared_with_the_previous_one(page, url):
    page.goto(f"{url}/#app=orders&{RANGE}")
    expect(page.get_by_text("1.10 is worse than 1.9 on 1 route.")).to_be_visible()
    comparison = table(page, "Version comparison")
    expect(comparison.get_by_role("row", name="/pay")).to_contain_text("worse 0% → 50%")
    expect(comparison.get_by_role("row", name="/list").locator(".change")).to_have_count(0)
    page.get_by_label("New version").select_option("1.9")
    expect(page.get_by_text("1.9 is better than 1.10 on 1 route.")).to_be_visible()


def a_canary_is_the_new_version_long_after_its_deploy(page, url):
    # The canary has the name that sorts first, and is three days old.
    old = [Event("canary", START - hours * HOUR, 100, 200, "/", {"version": "e41b7c2"}) for hours in range(96)] * 9
    new = [Event("canary", START - hours * HOUR, 400, 200, "/", {"version": "2d90f11"}) for hours in range(72)]
    send(url, old + new + [old[0]] * 900 + [new[0]] * 100)
    page.goto(f"{url}/#app=canary&{RANGE}")
    expect(page.get_by_text("2d90f11 is worse than e41b7c2 on 1 route.")).to_be_visible()


def a_version_that_returns_is_not_new(page, url):
    send(url, [Event("undone", START + minute * MINUTE, 5, labels={"version": name}) for minute, name in enumerate("aabbaa")] * 100)
    page.goto(f"{url}/#app=undone&{RANGE}")
    expect(page.get_by_text(re.compile(f"b .* a\\. First seen .*{iso(START + 2 * MINUTE)[11:16]}"))).to_be_visible()
    page.get_by_label("New version").select_option("a")
    expect(page.get_by_text(re.compile(f"Returned in a rollback .*{iso(START + 4 * MINUTE)[11:16]}"))).to_be_visible()


def a_copied_link_opens_at_the_name_and_the_filter(page, url):
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    page.goto("about:blank")
    page.goto(f"{url}/#app=orders&label=version:1.10&version=1.10&baseline=1.9&tab=labels&{RANGE}")
    loaded(page)
    expect(page.locator(".filter")).to_be_in_viewport(ratio=1)
    tops = table(page, "Version comparison").locator("thead .number").evaluate_all("all => all.map(one => one.offsetTop)")
    assert len(set(tops)) == 1, "a column of the comparison is on a line of its own"
    page.set_viewport_size(size)


def charts_are_split_and_name_their_deploys(page, url):
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.get_by_role("combobox", name="Split charts by").select_option("version")
    expect(page.locator(".lines a")).to_have_text(["1.9", "1.10"])
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("1.9 0/min, 1.10 40/min"))
    loaded(page)
    for key in ["Home", *["ArrowRight"] * 10]:
        chart(page, "Errors").press(key)
    expect(chart(page, "Errors")).to_have_attribute("aria-valuetext", re.compile(f"1.10 25%, Deploy at {iso(DEPLOY)[11:16]} 1.10"))
    page.goto(f"{url}/#app=restless&from={iso(START - DAY)}&to={iso(START)}")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Deploy at .* build-143"))
    expect(page.get_by_label("Baseline version")).to_have_value("build-142")


def pages_work_while_label_queries_fail(page, url):
    problem = {"code": "overloaded", "detail": "too many queries are running"}
    about_labels = re.compile(r"/v1/(labels|deploys|compare|.*[?&](label=|group_by=(?!route)))")
    page.route(about_labels, lambda route: route.fulfill(status=503, json=problem))
    page.goto(f"{url}/#app=orders&label=version:1.9&{RANGE}")
    page.reload()
    click(page, "Remove the filter")
    expect(table(page, "Routes")).to_be_visible()
    page.goto(f"{url}/#app=orders&split=version&{RANGE}")
    expect(page.get_by_text("The charts are not split")).to_be_visible()
    expect(chart(page, "Rate")).to_be_visible()
    expect(table(page, "By hour")).to_be_visible()
    expect(page.get_by_role("table")).to_have_count(2)
    assert not page.get_by_role("status").text_content()


def mixed_environments_are_reported_and_split_ones_can_be_selected(page, url):
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.reload()
    expect(page.get_by_text("This app mixes environments: production, staging.")).to_be_visible()
    hourmark(url, "settings", "--split-environments", "on")
    send(url, [Event("orders", START, 100, labels={"environment": name}) for name in ("production", "staging")])
    page.goto(f"{url}/#{RANGE}")
    page.get_by_role("combobox", name="Environment").select_option("staging")
    expect(names(page)).to_have_text(["staging/orders"])
    assert downloaded_count(page, "Download CSV") == 1


TESTS = [
    a_click_filters_the_page_and_its_downloads,
    several_labels_filter_together,
    hours_that_a_combination_lacks_are_named_and_are_not_zero,
    a_link_without_a_tab_opens_the_one_that_it_is_about,
    the_newest_version_is_compared_with_the_previous_one,
    a_canary_is_the_new_version_long_after_its_deploy,
    a_version_that_returns_is_not_new,
    a_copied_link_opens_at_the_name_and_the_filter,
    charts_are_split_and_name_their_deploys,
    pages_work_while_label_queries_fail,
    mixed_environments_are_reported_and_split_ones_can_be_selected,
]
