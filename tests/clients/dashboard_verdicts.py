"""Tests that the dashboard lists every open incident, and claims no more than it knows. The tests use the events of dashboard_labels.py.

Only live traffic gets recorded incidents, so those are mocked.
"""

import re

from browsing import MINUTE, chart, click, iso, loaded, mock_problems, now
from dashboard_labels import DEPLOY, END, RANGE
from playwright.sync_api import expect


def incident(letter, app, **more):
    found = {"id": letter * 16, "app_id": app, "problem": "failing", "since": iso(DEPLOY), "until": None, "route": None}
    return {**found, "severity": "warning", "detail": f"problem {letter}", **more}


def mock(page, incidents, listed):
    """`listed` are the incidents that `/v1/attention` has in `apps`, which is one of each app."""
    others = [one for one in incidents if one not in listed and not one["until"]]
    attention = {"at": iso(END), "app_count": 9, "flagged_count": len(listed), "apps": listed, "others": others}
    mock_problems(page, attention, incidents)
    by_id = {one["id"]: one for one in incidents}
    page.route(re.compile(r"/v1/incidents/\w+$"), lambda route: route.fulfill(json=by_id[route.request.url[-16:]]))


def visit(page, address):
    page.goto("about:blank")
    page.goto(address)
    loaded(page)


def problems(page):
    return page.get_by_role("region", name="Needs attention")


def the_second_incident_of_an_app_is_on_the_list_its_app_and_its_route(page, url):
    origin = {"app_id": "orders", "target": None}
    first = incident("a", "orders", route="/me", origin=origin, muted=True)
    second = incident("b", "orders", route="/pay", origin=origin, severity="critical")
    mock(page, [second, first], [first])
    for view in "", "app=orders":
        visit(page, f"{url}/#{view}")
        expect(problems(page).locator(".evidence")).to_have_text(["Criticalproblem b on /pay", "problem a on /meMuted. "])
    visit(page, f"{url}/#app=orders&route=/other&{RANGE}")
    expect(page.get_by_text("No problem is detected")).to_have_count(0)
    visit(page, f"{url}/#app=orders&route=/pay&{RANGE}")
    click(problems(page), "Details")
    expect(page.locator(".coverage")).to_contain_text(f"incident {second['id']}")
    page.route("**/v1/attention?*", lambda route: route.fulfill(status=500, json={"code": "internal", "detail": "it broke"}))
    visit(page, f"{url}/#app=orders&route=/pay")
    expect(problems(page)).to_contain_text(re.compile("Cannot check for problems: it broke.*problem b"))


def a_list_says_what_it_cannot_show(page, url):
    def hide(route):
        route.fulfill(json={"incidents": [], "calls": [], "truncated": False, "gaps": [{"reason": "scope", "detail": "Out of sight."}]})

    page.route("**/v1/incidents?*", hide)
    page.route("**/v1/calls?*callee=*", hide)
    visit(page, f"{url}/#app=orders&tab=calls&{RANGE}")
    expect(page.locator("#content > .stack > .gaps")).to_have_text("Out of sight.")
    expect(page.locator(".card", has=page.get_by_role("heading", name="Callers", exact=True))).to_contain_text("Out of sight.")

    hidden = {"objectives": [], "gaps": [{"reason": "scope", "detail": "Out of sight."}]}
    page.route("**/v1/objectives?*", lambda route: route.fulfill(json={**route.fetch().json(), **hidden}))
    visit(page, f"{url}/#view=objectives&{RANGE}")
    expect(page.locator(".message")).to_contain_text(re.compile("No visible objectives.*Out of sight"))


def a_history_has_every_action_and_who_has_closed(page, url):
    deeds = [("acknowledged", "Ann"), ("muted", None), ("unmuted", None), ("acknowledged", "Bo"), ("closed", "Cy")]
    actions = [{"at": iso(DEPLOY + (place + 1) * MINUTE), "action": action, "by": by} for place, (action, by) in enumerate(deeds)]
    closed = incident("a", "orders", until=iso(DEPLOY + 5 * MINUTE), ending="dismissed", actions=actions)
    mock(page, [closed], [])
    visit(page, f"{url}/#incident={closed['id']}")
    told = ["Failing", "Acknowledged by Ann", "Mute began", "Mute ended", "Acknowledged by Bo", "Closed by Cy"]
    expect(page.locator(".history p")).to_contain_text(told)


def a_closed_incident_is_named_only_where_its_problem_may_last(page, url):
    closed = incident("a", "orders", route="/pay", until=iso(DEPLOY + MINUTE), ending="dismissed")
    later = {**closed, "id": "b" * 16, "since": iso(DEPLOY + 2 * MINUTE), "until": iso(DEPLOY + 3 * MINUTE), "ending": "recovered"}
    cases = [
        ([closed], "The incident “Failing” of /pay was closed on "),
        ([{**closed, "route": None}], "The incident “Failing” was closed on "),
        ([{**closed, "route": "/other"}], "No problem is detected for this route"),
        ([later, closed], "No problem is detected for this route"),
    ]
    for incidents, words in cases:
        mock(page, incidents, [])
        visit(page, f"{url}/#app=orders&route=/pay&{RANGE}")
        expect(problems(page)).to_contain_text(words)
    page.route("**/v1/incidents?*", lambda route: route.fulfill(status=503, json={"code": "unavailable"}))
    visit(page, f"{url}/#app=orders&{RANGE}")
    expect(problems(page)).to_contain_text("but the incidents cannot be loaded")


def a_past_time_without_checks_is_not_green(page, url):
    mock(page, [], [])
    gap = {"reason": "outage", "detail": "Checks could not run."}
    page.route("**/v1/incidents?*", lambda route: route.fulfill(json={"incidents": [], "truncated": False, "gaps": [gap]}))
    visit(page, f"{url}/#from={iso(END - 60 * MINUTE)}&to={iso(END - 30 * MINUTE)}")
    expect(problems(page)).to_contain_text("Checks could not run at this time")
    expect(page.locator(".calm.good")).to_have_count(0)


def the_overview_is_green_only_if_no_closed_incident_can_hide_a_problem(page, url):
    def show(view, **week):
        mock(page, [], [])
        page.route(re.compile(r"/v1/incidents\?(?!.*(open|from|last)=)"), lambda route: route.fulfill(**week))
        visit(page, f"{url}/#{view}")

    def history(incidents, truncated=False):
        return {"incidents": incidents, "truncated": truncated}

    closed = [incident(letter, f"app-{letter}", until=iso(DEPLOY + MINUTE), ending="dismissed") for letter in "123456"]
    recovered = {**closed[0], "id": "b" * 16, "since": iso(DEPLOY + 2 * MINUTE), "until": iso(DEPLOY + 3 * MINUTE), "ending": "recovered"}
    for view in "range=6h", RANGE:
        show(view, json=history(closed))
        expect(problems(page)).to_contain_text("No new problem is detected at ")
        expect(problems(page).locator(".good")).to_have_count(0)
        expect(problems(page).get_by_role("listitem")).to_have_count(5)
        click(problems(page), "Show more incidents")
        expect(problems(page).get_by_role("listitem").last).to_contain_text("app-6: The incident “Failing” was closed on ")
    for week in {"status": 503, "json": {"code": "unavailable"}}, {"json": history([recovered], truncated=True)}:
        show("range=6h", **week)
        expect(problems(page)).to_contain_text("but the incidents cannot be loaded in full")
    show("range=6h", json=history([recovered, closed[0]]))
    expect(problems(page).locator(".good")).to_contain_text("Nothing needs attention")


def critical_incidents_come_first_and_only_they_are_red(page, url):
    minor = [incident(letter, f"app-{letter}") for letter in "1234"]
    recovering = incident("5", "app-5", severity="critical", recovering_since=iso(END - MINUTE))
    critical = [incident(letter, f"app-{letter}", severity="critical", problem="slower") for letter in "67"]
    incidents = [recovering, *minor, *critical]
    mock(page, incidents, incidents)
    visit(page, f"{url}/#{RANGE}")
    rows = problems(page).get_by_role("listitem")
    expect(rows.locator(".app")).to_have_text([f"app-{letter}" for letter in "67123"])
    expect(rows).to_have_class(["bad", "bad", "warn", "warn", "warn"])
    # The record does not say whether they were critical at the end of the range already.
    expect(rows.locator(".critical")).to_have_text(["Critical at worst"] * 2)
    click(page, "Show more problems")
    expect(rows.last).to_contain_text("Recovering")


def a_shared_row_is_as_urgent_as_its_worst_member(page, url):
    recovered, failing = (incident(app, app, origin={"app_id": app, "target": "db", "shared": True}) for app in "ab")
    recovered["recovering_since"] = iso(END - MINUTE)
    mock(page, [recovered, failing], [recovered, failing])
    visit(page, f"{url}/#{RANGE}")
    expect(problems(page).get_by_role("listitem")).to_contain_text([re.compile("^Failingdb.*b: problem b. Also affected: a")])


def notifications_are_in_the_order_of_their_first_delivery(page, url):
    def notified(*events):
        return [{"at": iso(DEPLOY + MINUTE + 1000 * second), "event": event} for second, event in events]

    late = incident("a", "orders", page="a" * 16, notified=notified((40, "opened")))
    early = incident("b", "web", page="a" * 16, notified=notified((10, "opened"), (20, "updated")))
    mock(page, [late, early], [])
    visit(page, f"{url}/#incident={late['id']}")
    expect(page.locator(".history p")).to_contain_text(["Failing", "(new incident): web, orders", "(update): web"])


def banners_about_other_apps_and_other_times_stay_away(page, url):
    rejected = {"code": "senders_rejected", "detail": "the points of payroll are rejected"}
    page.route("**/v1/cluster/warnings?*", lambda route: route.fulfill(json={"warnings": [rejected]}))
    long_ago = "from=2025-03-10T00:00:00Z&to=2025-03-11T00:00:00Z"
    assert "no minutes" in page.request.get(f"{url}/v1/attention?at=2025-03-11T00:00:00Z").json()["unavailable"]
    for view, banner in ("range=6h", "payroll"), ("app=orders&range=6h", "^$"), (long_ago, "^$"), (f"app=orders&{long_ago}", "^$"):
        visit(page, f"{url}/#{view}")
        expect(page.locator(".health")).to_have_text("Writes are rejected")
        expect(page.get_by_role("status")).to_have_text(re.compile(banner))
    expect(problems(page)).to_be_hidden()


def the_link_of_a_notice_leads_to_its_acknowledgement(page, url):
    notice = incident("c", "(hourmark)", problem="silent", notice="no_telemetry", detail="no app has sent events")
    mock(page, [notice], [])
    visit(page, f"{url}/#{RANGE}&notice={notice['id']}")
    expect(page.get_by_role("region", name="What broke")).to_contain_text("No app has sent events.")
    expect(page.get_by_role("button", name="Acknowledge")).to_be_visible()


def why_names_a_known_cause_and_charts_its_symptom(page, url):
    # The version has had its errors since before the incident, so they do not rise.
    failing = incident("d", "orders", since=iso(END - 2 * MINUTE), cause={"label": "version", "value": "1.10"})
    mock(page, [failing], [failing])
    visit(page, f"{url}/#incident={failing['id']}&{RANGE}")
    why = page.get_by_role("region", name="Why")
    expect(why.locator(".lead")).to_have_text("The cause is in version 1.10")
    expect(chart(why, "Errors: all routes on version 1.10")).to_be_visible()


def the_back_button_resets_a_focused_control(page, url):
    visit(page, f"{url}/#app=orders&{RANGE}")
    for label, value in ("Date", "2025-03-10"), ("Compare with", "week"), ("New version", "1.9"):
        control = page.get_by_label(label, exact=True)
        before = control.input_value()
        control.focus()
        if label == "Date":
            control.fill(value)
        else:
            control.select_option(value)
        expect(page).to_have_url(re.compile(value))
        loaded(page)
        page.go_back()
        expect(control).to_have_value(before)


def the_latest_data_is_that_of_the_route(page, url):
    events = [{"app_id": "archive", "route": "/old", "timestamp": "2025-03-10T12:00:00Z", "response_time_ms": 7}]
    events.append({"app_id": "archive", "route": "/new", "timestamp": now() - 60 * MINUTE, "response_time_ms": 9})
    assert page.request.post(f"{url}/v1/events", data=events).ok
    visit(page, f"{url}/#app=archive&route=/old&range=5m")
    click(page, "Go to the latest data")
    expect(page.locator(".tiles")).to_contain_text("7 ms in total")
    visit(page, f"{url}/#app=archive&route=/never")
    expect(page.get_by_role("heading", name="No events for this route at any time")).to_be_visible()


def an_insecure_node_says_so_in_every_view(page, url):
    def insecure(route):
        cluster = route.fetch().json()
        cluster["security"] |= {"insecure": True, "warnings": ["Every host can join."]}
        route.fulfill(json=cluster)

    page.route("**/v1/cluster", insecure)
    for view in RANGE, "view=cluster":
        visit(page, f"{url}/#{view}")
        expect(page.get_by_role("status")).to_contain_text("This node runs with --insecure")
    expect(page.get_by_text("Every host can join.")).to_be_visible()


def results_that_may_lack_quarantined_events_say_so(page, url):
    marked = {"Content-Type": "application/json", "Hourmark-Lacks-Quarantined": "true"}
    page.route(re.compile(r"/v1/top\?.*app_id=orders"), lambda route: route.fulfill(body=route.fetch().body(), headers=marked))
    visit(page, f"{url}/#app=orders&{RANGE}")
    expect(page.get_by_role("status")).to_contain_text("These results may lack quarantined events.")
    page.goto(f"{url}/#app=archive&{RANGE}")
    expect(page.get_by_role("status")).to_be_empty()


def a_node_without_an_admin_key_says_how_to_create_one(page, url):
    problem = {"code": "admin_key_required", "detail": "run `hourmark key create` on a node"}
    page.route("**/v1/**", lambda route: route.fulfill(status=403, json=problem))
    for view in "", "view=cluster":
        visit(page, f"{url}/#{view}")
        expect(page.locator(".message")).to_have_text("This cluster has no admin key yetRun hourmark key create on a node.")


TESTS = [
    the_second_incident_of_an_app_is_on_the_list_its_app_and_its_route,
    a_list_says_what_it_cannot_show,
    a_history_has_every_action_and_who_has_closed,
    a_closed_incident_is_named_only_where_its_problem_may_last,
    a_past_time_without_checks_is_not_green,
    the_overview_is_green_only_if_no_closed_incident_can_hide_a_problem,
    critical_incidents_come_first_and_only_they_are_red,
    a_shared_row_is_as_urgent_as_its_worst_member,
    notifications_are_in_the_order_of_their_first_delivery,
    banners_about_other_apps_and_other_times_stay_away,
    the_link_of_a_notice_leads_to_its_acknowledgement,
    why_names_a_known_cause_and_charts_its_symptom,
    the_back_button_resets_a_focused_control,
    the_latest_data_is_that_of_the_route,
    an_insecure_node_says_so_in_every_view,
    results_that_may_lack_quarantined_events_say_so,
    a_node_without_an_admin_key_says_how_to_create_one,
]
