"""Follows recorded incidents to their end, on a node whose clock the tests set. dashboard.py runs the tests in order.

The node has all events from the start, and its wall clock stands still between the steps, so the machine's speed changes nothing.
"""

import contextlib
import re
import tempfile
import urllib.request

from browsing import DAY, MINUTE, Event, click, faked_clock, harness, hourmark, iso, send, skip_pause
from dashboard_verdicts import problems, visit
from playwright.sync_api import expect
from support.waiting import wait_until

# 2026-03-11T13:00:00Z
START = 1_773_234_000_000
# The minutes after START at which the clock stops.
CLOSING, OUTAGE_END, REPAIRED, RECOVERED, RELAPSE_END, END = 8, 14, 17, 24, 30, 40
# The order of an app's records depends on their IDs, and must not matter. These two apps have opposite orders.
LIMITED = "api", "web"
CALLERS, DATABASE = ("orders", "stock"), "postgresql shop-db"
# The caller and the target of each call. `front` reaches the database only through `stock`.
HOPS = [*((app, DATABASE) for app in CALLERS), ("front", "stock")]
MINUTES = [*range(-DAY // MINUTE - 60, -DAY // MINUTE + 75), *range(-60, END)]


def at(minute):
    return START + minute * MINUTE


def limited_status(route, minute):
    """/ping responds with 429 from the start. Later all routes do, and then the other routes fail, each for six minutes."""
    if (route == "/ping" and minute >= 0) or CLOSING <= minute < OUTAGE_END:
        return 429
    return 500 if RECOVERED <= minute < RELAPSE_END else 200


def has_failed(minute, number):
    """The database fails 80% of its calls."""
    return CLOSING <= minute < OUTAGE_END and number % 5 > 0


def mail_failures(minute):
    """Returns the failures in 100 requests. They fall too little for the incident's record to follow."""
    return 100 if CLOSING <= minute < OUTAGE_END else 85 if OUTAGE_END <= minute < REPAIRED else 0


def events():
    for minute in MINUTES:
        # /ping has so few of the requests that an incident of the whole app can recover without it.
        for number, route in enumerate(["/ping"] * 6 + ["/pay", "/list"] * 72):
            yield from (Event(app, at(minute) + 400 * number, 20, limited_status(route, minute), route) for app in LIMITED)
        for number in range(40):
            for app, _ in HOPS:
                failure = {"status": 500, "error_message": f"{app} has failed"} if has_failed(minute, number) else {"status": 200}
                yield Event(app, at(minute) + 1500 * number, 20, route="/", **failure)
        for number in range(100):
            yield Event("mail", at(minute) + 600 * number, 20, 500 if number < mail_failures(minute) else 200, "/")


def calls():
    return [
        {"app_id": app, "target": target, "timestamp": at(minute) + 1500 * n, "response_time_ms": 4, "error": has_failed(minute, n)}
        for app, target in HOPS
        for minute in range(-60, END)
        for n in range(40)
    ]


class SteppedNode:
    """A single node that restarts at each new time."""

    def __init__(self, port, directory):
        self.cluster = harness.Cluster(1, port, directory, ["--max-future", "off"])
        [self.node] = self.cluster.nodes
        self.url = self.node.url

    def start_at(self, minute):
        self.stop()
        with faked_clock(iso(at(minute)).replace("T", " ").removesuffix("Z")):
            self.node.start()
        self.cluster.wait_whole()

    def check_at(self, minute):
        """Returns when a round of checks at this time has been recorded."""
        self.start_at(minute)
        wait_until("a round of checks", self.count_successful_rounds)

    def count_successful_rounds(self):
        with urllib.request.urlopen(f"{self.url}/metrics") as response:
            counts = dict(re.findall(r"^hourmark_node_evaluator_(rounds\w*)_total\S* (\d+)", response.read().decode(), re.MULTILINE))
        return int(counts["rounds"]) - int(counts["rounds_failed"])

    def incidents(self, app):
        """Returns the incidents of an app, oldest first."""
        return self.cluster.result(f"/v1/incidents?app_id={app}")["incidents"][::-1]

    def stop(self):
        if self.node.process:
            self.node.kill()


@contextlib.contextmanager
def stepped_node(port):
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        node = SteppedNode(port, directory)
        try:
            yield node
        finally:
            node.stop()


def the_overview_names_closed_incidents_whose_problems_last(page, node):
    # Today's events are still in the future, so a round that runs while they arrive finds nothing. A node stores minutes only up to the
    # end of the next hour, so its clock cannot be earlier.
    node.start_at(-60)
    node.cluster.wait_highest_level()
    send(node.url, events())
    assert page.request.post(f"{node.url}/v1/calls", data=calls()).ok
    node.check_at(CLOSING)
    visit(page, node.url)
    expect(problems(page).locator(".problem")).to_have_text(["Rejecting"] * len(LIMITED))
    for app in LIMITED:
        [incident] = node.incidents(app)
        assert page.request.post(f"{node.url}/v1/incidents/{incident['id']}/close", headers={"Hourmark-User": "Ann"}).ok
    skip_pause(page)
    expect(problems(page)).to_contain_text("No new problem is detected")
    expect(problems(page).get_by_role("listitem")).to_contain_text(["“Rejecting” of /ping was closed by Ann"] * len(LIMITED))
    click(problems(page), LIMITED[0])
    expect(problems(page)).to_contain_text("It stays closed while its problem lasts, so check the numbers below.")
    visit(page, f"{node.url}/#search=orders")
    expect(problems(page)).to_contain_text("Nothing needs attention")


def database_row(page):
    return problems(page).get_by_role("listitem").filter(has_text=DATABASE)


def a_shared_fault_says_how_many_of_its_apps_are_muted_or_acknowledged(page, node):
    node.check_at(OUTAGE_END)
    [incident] = node.incidents("orders")
    key = hourmark(node.url, "key", "create", "team", "--can", "respond", "--apps", "orders").strip()
    assert page.request.post(f"{node.url}/v1/incidents/{incident['id']}/acknowledge", headers={"Authorization": f"Bearer {key}"}).ok
    assert page.request.put(f"{node.url}/v1/mutes", data={"app_id": "orders"}).ok
    visit(page, f"{node.url}/#flagged=all")
    expect(database_row(page)).to_contain_text("1 of 3 acknowledged by key team. 1 of 3 muted.")
    click(database_row(page), "Details")
    page.get_by_text("Mute these problems").click()
    page.get_by_role("button", name="Until unmuted").click()
    expect(page.get_by_text("2 more mutes")).to_be_visible()
    page.get_by_role("button", name="Unmute all").click()
    expect(page.locator(".notice.action")).to_have_text("Removed 4 mutes.")
    assert node.cluster.result("/v1/mutes")["mutes"] == []


def an_incident_has_the_errors_of_its_own_chain(page, node):
    for app, witness in ("front", "stock"), ("stock", "stock"), ("orders", "orders"):
        [incident] = node.incidents(app)
        visit(page, f"{node.url}/#incident={incident['id']}")
        expect(page.locator(".error-text")).to_have_text([f"{witness} has failed"] * 2)


def a_repaired_database_no_longer_has_errors_in_its_headline(page, node):
    visit(page, f"{node.url}/#flagged=all")
    expect(database_row(page).locator(".evidence b")).to_contain_text("80% errors")
    node.check_at(REPAIRED)
    [incident] = node.incidents("orders")
    assert page.request.post(f"{node.url}/v1/incidents/{incident['id']}/acknowledge", headers={"Hourmark-User": "Bo"}).ok
    visit(page, f"{node.url}/#flagged=all")
    expect(database_row(page)).to_contain_text(re.compile("Recovering.*Acknowledged by .*Bo.*0% errors now"))
    expect(database_row(page).locator(".evidence b")).to_have_text("several apps had trouble with it")


def an_open_incident_has_its_current_number(page, node):
    [incident] = node.incidents("mail")
    assert incident["detail"].startswith("100% errors"), incident
    visit(page, f"{node.url}/#tz=UTC&incident={incident['id']}")
    story = page.get_by_role("region", name="What broke")
    expect(story.locator(".lead b")).to_have_text(re.compile("^85% errors"))
    expect(story).to_contain_text(re.compile(f"5 minutes before .*{iso(at(REPAIRED))[11:16]}"))
    page.route("**/v1/attention?*", lambda route: route.fulfill(status=500, json={"code": "internal"}))
    skip_pause(page)
    expect(story).to_contain_text(re.compile("100% errors.*when the incident was last updated"))


def a_range_that_ends_in_an_outage_agrees_with_the_map_and_has_no_later_acknowledgement(page, node):
    node.check_at(RECOVERED)
    period = f"from={iso(at(-30))}&to={iso(at(OUTAGE_END))}"
    visit(page, f"{node.url}/#view=map&{period}")
    expect(page.locator(".box", has_text=DATABASE)).to_contain_text("80% errors")
    visit(page, f"{node.url}/#flagged=all&{period}")
    expect(database_row(page)).to_contain_text("Failing")
    assert set(re.findall(r"([\d.]+)% errors", database_row(page).text_content())) == {"80"}, database_row(page).text_content()
    expect(database_row(page)).not_to_contain_text("Bo")
    past = page.get_by_role("region", name="Past incidents").get_by_role("listitem").filter(has_text=DATABASE)
    expect(past).to_have_text([re.compile("several apps had trouble with it.*Also affected: (orders|stock), front")])


def a_closed_incident_stays_closed_after_restarts_and_the_recovery_of_two_others(page, node):
    node.check_at(RELAPSE_END)
    node.check_at(END)
    # A problem can return only in the round after the last recovery.
    node.check_at(END)
    expected = [("rejecting", "dismissed"), ("rejecting", "recovered"), ("failing", "recovered")]
    endings = {app: [(one["problem"], one.get("ending")) for one in node.incidents(app)] for app in LIMITED}
    assert endings == dict.fromkeys(LIMITED, expected), endings
    orders = {closed["id"] < recovered["id"] for closed, recovered, _ in map(node.incidents, LIMITED)}
    assert orders == {True, False}, "both apps have their records in the same order: choose other names for LIMITED"
    visit(page, f"{node.url}/#app={LIMITED[0]}&route=/ping")
    expect(problems(page)).to_contain_text("“Rejecting” of /ping was closed by Ann")
    visit(page, node.url)
    expect(problems(page).get_by_role("listitem")).to_contain_text(["“Rejecting” of /ping was closed by Ann"] * len(LIMITED))


def a_past_list_from_the_records_lacks_the_numbers_of_the_recovery(page, node):
    hourmark(node.url, "settings", "--minute-retention", "off", "--yes")
    visit(page, f"{node.url}/#app=orders&from={iso(at(-30))}&to={iso(at(OUTAGE_END))}")
    expect(problems(page).locator(".evidence b")).to_have_text(re.compile("^80% errors"))


TESTS = [
    the_overview_names_closed_incidents_whose_problems_last,
    a_shared_fault_says_how_many_of_its_apps_are_muted_or_acknowledged,
    an_incident_has_the_errors_of_its_own_chain,
    a_repaired_database_no_longer_has_errors_in_its_headline,
    an_open_incident_has_its_current_number,
    a_range_that_ends_in_an_outage_agrees_with_the_map_and_has_no_later_acknowledgement,
    a_closed_incident_stays_closed_after_restarts_and_the_recovery_of_two_others,
    a_past_list_from_the_records_lacks_the_numbers_of_the_recovery,
]
