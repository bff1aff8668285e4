"""Tests what the dashboard's buttons store and report. dashboard.py runs the tests in order, on a node that records live incidents."""

import json
import re

from browsing import HOUR, MINUTE, Event, click, harness, hourmark, loaded, now, send, sign_in, skip_pause
from playwright.sync_api import expect
from support.waiting import wait_until

FAILING = "mail", "cart", "search"


def events():
    failures = [Event(app, now() - 2 * MINUTE, 5, 500, "/me") for app in FAILING]
    return (failures + [Event("shop", now() - MINUTE, 50, 200, "/pay", {"environment": "production"})]) * 100


def press(scope, name):
    scope.get_by_role("button", name=name, exact=True).click()


def outcome(page):
    return page.locator(".notice.action")


def stored(url):
    objectives = harness.get(f"{url}/v1/objectives")[1]["objectives"]
    return {(one["route"], one.get("environment")): (one["objective"], one["below_ms"]) for one in objectives if one["app_id"]}


def objective_fields(page):
    return page.get_by_label("Objective in percent"), page.get_by_label("Response time limit in ms")


def an_objective_is_stored_as_typed_or_not_at_all(page, url):
    page.goto(f"{url}/#app=shop&tab=objectives")
    percent, limit = objective_fields(page)
    expect(page.locator(".tabs")).to_be_in_viewport()
    for text in "100", "":
        percent.fill(text)
        limit.focus()
        with page.expect_response(re.compile("/v1/top")):
            skip_pause(page)
        press(page, "Save objective")
        expect(percent).to_be_focused()
        expect(percent).to_have_value(text)
    assert stored(url) == {}
    # The numbers of each value arrive only while the next one is being typed.
    held = []
    page.route("**/v1/top?*", lambda route: held.append(route))
    percent.fill("99.12345")
    limit.fill("1234.5")
    press(page, "Save objective")
    expect(outcome(page)).to_have_text("Saved. Whole app: 99.12345% of requests succeed in under 1234.5 ms.")
    expect(outcome(page)).to_be_in_viewport(ratio=1)
    assert stored(url) == {(None, None): (99.12345, 1234.5)}
    limit.fill("")
    page.route("**/v1/top?*", lambda route: route.continue_())
    for route in held:
        route.continue_()
    expect(page.locator(".stale")).to_have_count(0)
    expect(page.get_by_text("This replaces “99.12345%")).to_be_visible()
    press(page, "Save objective")
    expect(outcome(page)).to_have_text("Saved. Whole app: 99.12345% of requests succeed.")
    assert stored(url) == {(None, None): (99.12345, None)}
    page.go_back()
    expect(limit).to_have_value("1234.5")


def each_objective_is_edited_and_removed_by_itself(page, url):
    hourmark(url, "slo", "set", "shop", "--route", "/pay", "--objective", "95", "--below", "300")
    hourmark(url, "slo", "set", "shop", "--environment", "production", "--objective", "90")
    percent, limit = objective_fields(page)
    cases = [("/pay", "95", "300"), ("Whole app in production", "90", ""), ("Whole app:", "99.12345", "")]
    for scope, old_percent, old_limit in cases:
        page.goto(f"{url}/#app=shop&tab=objectives")
        page.reload()
        click(page.locator(".budget", has_text=scope), "Edit")
        expect(percent).to_have_value(old_percent)
        expect(limit).to_have_value(old_limit)
        percent.fill("80")
        press(page, "Save objective")
        expect(outcome(page)).to_contain_text(f"Saved. {scope}")
    assert stored(url) == {("/pay", None): (80, 300), (None, "production"): (80, None), (None, None): (80, None)}
    for left, (scope, _, _) in zip((2, 1, 0), cases, strict=True):
        page.once("dialog", lambda dialog: dialog.accept())
        press(page.locator(".budget", has_text=scope), "Remove")
        expect(page.get_by_role("button", name="Remove", exact=True)).to_have_count(left)
        assert len(stored(url)) == left


def an_objective_that_somebody_else_has_changed_is_neither_replaced_nor_removed(page, url):
    refusal = "Nothing was changed, because the objective was"
    page.goto(f"{url}/#app=shop&slo=99.5&below=300.5")
    page.reload()
    loaded(page)
    hourmark(url, "slo", "set", "shop", "--objective", "80")
    press(page, "Save objective")
    expect(outcome(page)).to_have_text(f"{refusal} set in the meantime. Whole app: 80% of requests succeed.")
    assert stored(url) == {(None, None): (80, None)}
    expect(page.get_by_text("This replaces “80% of requests succeed”.")).to_be_visible()
    press(page, "Save objective")
    expect(page.locator(".budget", has_text="Whole app: 99.5% of requests succeed in under 300.5 ms")).to_be_visible()

    def remove_during(*command):
        def overtake(dialog):
            hourmark(url, "slo", *command)
            dialog.accept()

        page.once("dialog", overtake)
        press(page, "Remove")

    remove_during("set", "shop", "--objective", "90")
    expect(outcome(page)).to_have_text(f"{refusal} set in the meantime. Whole app: 90% of requests succeed.")
    assert stored(url) == {(None, None): (90, None)}
    expect(page.locator(".budget", has_text="Whole app: 90%")).to_be_visible()
    remove_during("remove", "shop")
    expect(outcome(page)).to_have_text(f"{refusal} removed in the meantime.")
    expect(page.get_by_role("button", name="Remove", exact=True)).to_have_count(0)


def the_objective_of_an_app_overrides_that_of_a_prefix(page, url):
    hourmark(url, "slo", "set", "--prefix", "sh", "--objective", "95")
    page.goto(f"{url}/#app=shop&tab=objectives")
    page.reload()
    click(page, "Add")
    expect(page.get_by_text("For this app, this overrides the objective of sh*, “95% of requests succeed”.")).to_be_visible()
    press(page, "Save objective")
    expect(outcome(page)).to_contain_text("Saved. Whole app: 99%")
    page.goto(f"{url}/#view=objectives")
    expect(page.get_by_role("row", name="sh*").locator("td").last).to_have_text("Applies to no requests")
    hourmark(url, "slo", "remove", "--prefix", "sh")
    hourmark(url, "slo", "remove", "shop")


def an_objective_leads_to_its_buttons_even_without_recent_events(page, url):
    send(url, [Event("shop", now() - 5 * HOUR, 50, 200, "/nightly")])
    hourmark(url, "slo", "set", "shop", "--route", "/nightly", "--objective", "95")
    page.goto(f"{url}/#view=objectives")
    page.reload()
    click(page, "shop")
    expect(page.locator(".picker summary")).to_have_text("Last 30 days")
    expect(page.get_by_role("button", name="Remove", exact=True)).to_be_in_viewport()
    click(page, "1h")
    expect(page.get_by_role("heading", name="No events for this route")).to_be_visible()
    click(page, "Edit")
    expect(objective_fields(page)[0]).to_have_value("95")
    expect(page.get_by_role("button", name="Remove", exact=True)).to_be_visible()


def open_incident(page, url, app):
    [incident] = wait_until("an incident", lambda: harness.get(f"{url}/v1/incidents?app_id={app}")[1]["incidents"])
    page.goto(f"{url}/#app={app}")
    row = page.get_by_role("region", name="Needs attention").get_by_role("listitem")
    expect(row.locator(".critical")).to_have_text("Critical")
    expect(row).to_have_count(1)
    click(row, "Details")
    expect(page.get_by_label("Your name")).to_be_visible()
    return incident


def a_mute_of_one_problem_is_named_and_promises_nothing_about_others(page, url):
    open_incident(page, url, "cart")
    page.get_by_text("Mute", exact=True).click()
    press(page, "For 1 hour")
    expect(outcome(page)).to_have_text("Muted cart for 1 hour.")
    page.get_by_text("Mute this problem").click()
    press(page, "Until unmuted")
    expect(outcome(page)).to_have_text("Muted this problem until unmuted.")
    mutes = page.locator(".notice.muted > span")
    expect(mutes).to_contain_text(["for cart are muted until", "for the problem “failing” of /me of cart are muted."])
    for left in 1, 0:
        page.locator(".notice.muted").first.get_by_role("button", name="Unmute").dblclick()
        expect(outcome(page)).to_have_text("Removed 1 mute.")
        expect(mutes).to_have_count(left)


def enter_acknowledges_and_the_focus_stays_with_the_buttons(page, url):
    open_incident(page, url, "mail")
    page.get_by_label("Your name").fill("Ann")
    page.keyboard.press("Enter")
    expect(outcome(page)).to_have_text("The incident is acknowledged by Ann (no key), and stays open.")
    expect(page.get_by_label("Your name")).to_have_count(0)
    expect(page.locator(".actions summary").first).to_be_focused()
    page.once("dialog", lambda dialog: dialog.accept())
    press(page, "Close")
    expect(outcome(page)).to_have_text("1 incident is closed.")
    expect(page.locator(".history p")).to_contain_text(["Failing", "Acknowledged by Ann", "Closed by Ann"])


def an_app_and_its_route_say_that_their_incident_was_closed(page, url):
    closed = r"^The incident “Failing” of /me was closed by Ann \(no key\) on .+\d\d:\d\d\. It stays closed while its problem lasts"
    for view in "app=mail", "app=mail&route=/me":
        page.goto(f"{url}/#{view}")
        page.reload()
        expect(page.get_by_role("region", name="Needs attention")).to_have_text(re.compile(closed))


def a_button_reports_what_somebody_else_has_done_first(page, url):
    cases = [("cart", "close", "The incident has already ended."), ("search", "acknowledge", "The incident is acknowledged by Bob")]
    for app, action, words in cases:
        path = f"{url}/v1/incidents/{open_incident(page, url, app)['id']}"

        def overtake(route, _request, other=f"{path}/{action}"):
            assert page.request.post(other, headers={"Hourmark-User": "Bob"}).ok
            route.continue_()

        page.route(f"{path}/acknowledge", overtake)
        press(page, "Acknowledge")
        expect(outcome(page)).to_contain_text(words)


def a_missing_permission_is_named_and_no_other(page, url):
    responder = hourmark(url, "key", "create", "on-call", "--can", "respond").strip()
    page.evaluate("key => sessionStorage.setItem('hourmark-key:/', key)", responder)
    page.goto(f"{url}/#app=shop&tab=objectives")
    page.reload()
    page.once("dialog", lambda dialog: dialog.accept())
    press(page, "Remove")
    advice = "Sign in with a key that has this permission."
    expect(outcome(page)).to_have_text(f"API key on-call lacks the required permission: admin for all apps. {advice}")
    page.evaluate("sessionStorage.clear()")


def all_that_a_key_has_shown_ends_with_it_in_every_tab(page, url):
    admin = hourmark(url, "key", "create", "ops", "--can", "admin").strip()

    def create(arguments):
        return hourmark(url, "key", "create", *arguments.split(), "--key", admin).strip()

    everything, tenant = create("everything --can read"), create("tenant --can read --apps shop")
    rejected = {"code": "senders_rejected", "node": "node-1", "detail": "the key payroll may not write"}
    page.route("**/v1/cluster/warnings?*", lambda route: route.fulfill(json={"warnings": [rejected]}))
    page.goto("about:blank")
    page.goto(url)
    sign_in(page, everything)
    expect(page.get_by_role("status")).to_contain_text("payroll")
    with page.expect_download() as download:
        click(page, "/v1/apps")
    assert len(json.loads(download.value.path().read_text())["apps"]) == len(FAILING) + 1
    page.route("**/v1/settings", lambda route: route.abort())
    click(page, "/v1/settings")
    expect(outcome(page)).to_contain_text("The download failed.")
    expect(outcome(page)).to_be_in_viewport(ratio=1)
    notice, link = outcome(page).bounding_box(), page.get_by_role("link", name="OpenAPI").bounding_box()
    assert notice["y"] + notice["height"] <= link["y"], "the notice covers the footer"
    hourmark(url, "key", "remove", "everything", "--key", admin)
    skip_pause(page)
    expect(page.get_by_role("alert")).to_contain_text("The API key is invalid")
    expect(page.get_by_text("payroll")).to_have_count(0)
    page.get_by_label("Remember the key on this device").check()
    sign_in(page, tenant)
    expect(page.locator("tbody th a")).to_have_text(["shop"])
    expect(page.get_by_role("status")).to_be_empty()
    with page.context.new_page() as other:
        other.goto(url)
        expect(other.locator("tbody th a")).to_have_text(["shop"])
        press(page, "Sign out")
        for one in page, other:
            expect(one.get_by_label("API key", exact=True)).to_be_visible()
            assert one.evaluate("localStorage.getItem('hourmark-key:/') ?? sessionStorage.getItem('hourmark-key:/')") is None


def a_tab_that_shows_the_form_leaves_the_remembered_key_of_another(page, url):
    with page.context.new_page() as other:
        other.goto(url)
        field = other.get_by_label("API key", exact=True)
        field.blur()
        other.evaluate("localStorage.setItem('hourmark-key:/', 'remembered')")
        other.goto(f"{url}/#view=routes")
        # The form takes the focus when the node has asked for a key again.
        expect(field).to_be_focused()
        assert other.evaluate("localStorage.getItem('hourmark-key:/')") == "remembered"


TESTS = [
    an_objective_is_stored_as_typed_or_not_at_all,
    each_objective_is_edited_and_removed_by_itself,
    an_objective_that_somebody_else_has_changed_is_neither_replaced_nor_removed,
    the_objective_of_an_app_overrides_that_of_a_prefix,
    an_objective_leads_to_its_buttons_even_without_recent_events,
    a_mute_of_one_problem_is_named_and_promises_nothing_about_others,
    enter_acknowledges_and_the_focus_stays_with_the_buttons,
    an_app_and_its_route_say_that_their_incident_was_closed,
    a_button_reports_what_somebody_else_has_done_first,
    a_missing_permission_is_named_and_no_other,
    all_that_a_key_has_shown_ends_with_it_in_every_tab,
    a_tab_that_shows_the_form_leaves_the_remembered_key_of_another,
]
