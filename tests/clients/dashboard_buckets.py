"""Tests that no number from histogram buckets passes for a measured one, and the advice for services that send histograms."""

import re
import shlex
import subprocess

from browsing import HOUR, MINUTE, Event, cells, chart, harness, hourmark, iso, loaded, mock_problems, now, send, tile
from dashboard_labels import table
from playwright.sync_api import expect

START = now() // HOUR * HOUR - 3 * HOUR
END = START + 10 * MINUTE
RANGE = f"from={iso(START)}&to={iso(END)}"
DELTA, CUMULATIVE = 1, 2
NOTE = "Response times with ≈ are estimated from histogram buckets."


def attributes(values):
    return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]


def send_histogram(page, url, app, at=START, ms=40, version="1", temporality=DELTA, has_sum=True, has_buckets=True):
    """Exports 50 equally slow requests in the minute from `at`, one of them with a trace."""
    start, seconds = at * 1_000_000, ms / 1000
    point = {"startTimeUnixNano": str(start), "timeUnixNano": str(start + MINUTE * 1_000_000), "count": 50, "sum": 50 * seconds}
    point |= {"min": seconds, "max": seconds, "explicitBounds": [0.01, 0.025, 0.05], "bucketCounts": [0, 50 * (ms < 25), 50 * (ms > 25), 0]}
    point["attributes"] = [*attributes({"http.route": "/pay"}), {"key": "http.response.status_code", "value": {"intValue": 200}}]
    point["exemplars"] = [{"timeUnixNano": str(start + 1), "asDouble": seconds, "traceId": "a1" * 16, "spanId": "b2" * 8}]
    if not has_sum:
        del point["sum"]
    if not has_buckets:
        point |= {"explicitBounds": [], "bucketCounts": [50]}
    histogram = {"aggregationTemporality": temporality, "dataPoints": [point]}
    metric = {"name": "http.server.request.duration", "unit": "s", "histogram": histogram}
    resource = {"attributes": attributes({"service.name": app, "service.version": version})}
    export = {"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [metric]}]}]}
    assert page.request.post(f"{url}/v1/metrics", data=export).ok


def send_traffic(page, url):
    """`metered` and `traced` have the same requests, which take twice as long as in the period before."""
    hourmark(url, "otlp", "histograms", "--app", "metered", "--from", iso(START - HOUR))
    for at, ms, version in (START - 10 * MINUTE, 20, "1"), (START, 40, "1"), (END - MINUTE, 40, "2"):
        send_histogram(page, url, "metered", at, ms, version)
        send(url, [Event("traced", at, ms, 200, "/pay", {"version": version})] * 50)


def open_page(page, link):
    """Without a new document, the previous view could pass for this one."""
    page.goto("about:blank")
    page.goto(link)
    loaded(page)


def cell_under(page, name, row, heading):
    headings = [text.strip() for text in table(page, name).locator("thead th").all_text_contents()]
    return table(page, name).get_by_role("row", name=row).locator("> *").nth(headings.index(heading))


def response_times_from_buckets_are_marked_and_exact_numbers_are_not(page, url):
    send_traffic(page, url)
    open_page(page, f"{url}/#app=metered&{RANGE}")
    expect(page.locator(".tile .value")).to_have_text([*["40 ms"] * 3, *["≈40 ms"] * 3, re.compile(r"^\d"), "0%"])
    expect(page.get_by_text(NOTE).first).to_be_visible()
    expect(page.get_by_text("The charts include response times that are estimated")).to_be_visible()
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("p99 ≈40 ms, p95 ≈40 ms, median ≈40 ms"))
    chart(page, "Response time heatmap").press("Home")
    expect(chart(page, "Response time heatmap")).to_have_attribute("aria-valuetext", re.compile("ms ≈50, All requests 50"))
    expect(table(page, "Routes").locator("td")).to_contain_text(["100", *["≈40 ms"] * 3, "≈2×"])
    expect(table(page, "By hour").locator("tbody tr").last.locator("td")).to_have_text(["100", "40 ms", "40 ms", "≈40 ms", "40 ms", "0%"])
    expect(table(page, "Version comparison").locator("tbody td").last).to_have_text("≈40 ms → ≈40 ms")
    for name in "Routes", "By hour", "Version comparison":
        expect(page.locator(".card", has=table(page, name))).to_contain_text(NOTE)
    expect(page.get_by_role("combobox", name="Split charts by").locator("option")).to_have_text(["Nothing", "version"])
    open_page(page, f"{url}/#app=metered&split=version&{RANGE}")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("2 ≈40 ms"))
    expect(chart(page, "Rate")).not_to_have_attribute("aria-valuetext", re.compile("≈"))
    page.get_by_role("link", name="Slowest requests").click()
    expect(page.get_by_role("list", name="Slowest requests").get_by_role("listitem").first).to_contain_text("≈40 msfrom buckets")


def the_version_card_shows_the_verdict_of_the_node_and_the_average(page, url):
    hourmark(url, "otlp", "histograms", "--app", "deployed", "--from", iso(START - 2 * HOUR))
    start = START - 2 * HOUR
    # All requests stay in one bucket, so only the exact average shows the slowdown.
    for minute, (version, ms) in enumerate([("1", 27), ("2", 48), ("3", 48)]):
        send_histogram(page, url, "deployed", start + minute * MINUTE, ms, version)
    link = f"{url}/#app=deployed&from={iso(start)}&to={iso(start + 10 * MINUTE)}"
    open_page(page, f"{link}&version=2&baseline=1")
    expect(page.get_by_text("2 is worse than 1 on 1 route.")).to_be_visible()
    total = table(page, "Version comparison").get_by_role("row", name="All requests").locator("td")
    expect(total.nth(2)).to_have_text("worse 27 ms → 48 ms")
    expect(total.last).to_have_attribute("title", "Undecided: the histogram buckets are too coarse")
    open_page(page, f"{link}&version=3&baseline=2")
    expect(page.get_by_text("the histogram buckets are too coarse to rule out a difference between 3 and 2.")).to_be_visible()


def other_apps_have_no_marks(page, url):
    open_page(page, f"{url}/#{RANGE}")
    expect(cells(page, "metered").nth(4)).to_have_text("≈40 ms")
    expect(cells(page, "traced").nth(4)).to_have_text("40 ms")
    open_page(page, f"{url}/#app=traced&{RANGE}")
    expect(tile(page, "p95")).to_have_text("40 ms")
    expect(page.locator("main")).not_to_contain_text(re.compile("≈|buckets"))


def an_average_and_a_total_time_without_a_sum_are_marked(page, url):
    hourmark(url, "otlp", "histograms", "--app", "unsummed", "--from", iso(START - HOUR))
    send_histogram(page, url, "unsummed", has_sum=False)
    send_histogram(page, url, "unsummed", START + MINUTE, version="2", has_sum=False)
    open_page(page, f"{url}/#app=unsummed&{RANGE}")
    expect(tile(page, "Average")).to_have_text("≈40 ms")
    expect(page.locator(".tiles")).to_contain_text("≈4 s in total")
    expect(cell_under(page, "Routes", "/pay", "Total time")).to_have_text("≈4 s")
    expect(table(page, "By hour").locator("tbody td").nth(1)).to_have_text("≈40 ms")
    expect(cell_under(page, "Version comparison", "All requests", "Average")).to_have_text("≈40 ms → ≈40 ms")
    open_page(page, f"{url}/#{RANGE}")
    expect(cell_under(page, "Apps", "unsummed", "Total time")).to_have_text("≈4 s")
    expect(cell_under(page, "Apps", "metered", "Total time")).to_have_text("4 s")
    call = {"app_id": "traced", "target": "unsummed", "timestamp": START, "response_time_ms": 4}
    assert page.request.post(f"{url}/v1/calls", data=[call]).ok
    open_page(page, f"{url}/#view=map&from={iso(START)}&to={iso(START + 2 * MINUTE)}")
    expect(page.locator(".box small")).to_contain_text(["avg 40 ms", "avg ≈40 ms"])


def a_budget_with_a_limit_above_the_reported_maximum_is_exact(page, url):
    hourmark(url, "slo", "set", "metered", "--objective", "90", "--below", "1000")
    hourmark(url, "slo", "set", "metered", "--route", "/pay", "--objective", "80")
    open_page(page, f"{url}/#view=objectives&{RANGE}")
    expect(page.get_by_role("row", name="All routes").locator("td")).to_have_text(["90% under 1 s", "100%", "100", "0", "100%"])
    expect(page.get_by_role("row", name="/pay").locator("td")).to_have_text(["80%", "100%", "100", "0", "100%"])
    open_page(page, f"{url}/#app=metered&slo=99&{RANGE}")
    for words in "for this range", "Whole app", "/pay":
        expect(page.locator(".budget", has_text=words).locator("strong")).to_have_text("100%")


def an_incident_says_that_it_is_from_buckets(page, url):
    # Only live traffic gets recorded incidents.
    incident = {"id": "a" * 16, "app_id": "metered", "problem": "slower", "since": iso(START), "until": None, "route": None}
    incident |= {"detail": "p95 40 ms, usually 20 ms", "from_buckets": True}
    attention = {"at": iso(END), "app_count": 2, "flagged_count": 1, "apps": [incident]}
    mock_problems(page, attention)
    page.route(re.compile("/v1/incidents/a"), lambda route: route.fulfill(json=incident))
    open_page(page, f"{url}/#{RANGE}")
    expect(page.locator(".findings .tag")).to_have_text("from buckets")
    page.get_by_role("link", name="Details").click()
    story = page.get_by_role("region", name="What broke")
    expect(story).to_contain_text("Estimated from histogram buckets for all routes of metered")
    expect(story.locator("figcaption .tag")).to_have_text("from buckets")


def the_advice_of_the_node_is_shown_and_its_command_switches_the_app(page, url):
    # An app with sampled spans does not count from its histograms by itself.
    hourmark(url, "otlp", "sampling", "10%", "--app", "new shop")
    send_histogram(page, url, "new shop", now() - MINUTE)
    send_histogram(page, url, "bucketless", now() - MINUTE, has_buckets=False)
    open_page(page, url)
    expect(page.locator(".notice", has_text="“bucketless”")).to_contain_text("percentiles-histogram")
    subprocess.run([harness.BINARY, *shlex.split(page.locator(".command").text_content())[1:]], capture_output=True, check=True)
    open_page(page, url)
    expect(page.locator(".notice", has_text="“new shop”")).to_contain_text("will appear here")


def an_app_without_spans_appears_with_no_command_and_no_notice(page, url):
    apps = {"deltas": DELTA, "cumulative": CUMULATIVE}
    for app, temporality in apps.items():
        send_histogram(page, url, app, now() - MINUTE, temporality=temporality)
    open_page(page, url)
    for app in apps:
        expect(cell_under(page, "Apps", app, "Total time")).to_have_text("2 s")
        expect(cells(page, app).nth(4)).to_contain_text("≈")
        expect(page.locator(".notice", has_text=f"“{app}”")).to_have_count(0)


def many_services_and_odd_names_get_their_next_step(page, url):
    ready = ["shop", "it's $(echo odd) `echo too`", "-x", "two  spaces\u202e'"]
    advice = "Its points have no buckets."
    histograms = {app: {"switched": False, "advice": None} for app in ready}
    histograms |= {app: {"switched": app == "metered", "advice": advice} for app in ("a", "b", "c", "d", "metered")}
    histograms["soon"] = {"switched": True, "advice": None}
    histograms["counted"] = {"switched": True, "advice": advice}
    listed = {"apps": [*ready, *"abcd", "metered", "constructor"], "apps_with_spans": ["soon"], "histograms": histograms}
    page.route("**/v1/otlp/metrics-only", lambda route: route.fulfill(json=listed))
    open_page(page, f"{url}/#{RANGE}")
    notices = page.locator("#heading .notice")
    rejected = [*(f"“{app}”: {advice}" for app in ("metered", "a", "b")), "2 more apps"]
    expect(notices).to_contain_text([*rejected, "To count them, run", "“soon” has sent request", "“constructor” has sent metrics"])
    expect(notices).to_have_count(7)
    script = "\n".join(["hourmark() { printf '%s\\n' \"${*:5}\"; }", *page.locator(".command").all_text_contents()])
    arguments = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True).stdout.splitlines()
    assert arguments == [f"--app{'=' if app == '-x' else ' '}{app}" for app in ready], arguments
    page.goto(f"{url}/#app=metered&{RANGE}")
    expect(notices).to_have_text([f"“metered”: {advice}"])


def lost_requests_are_shown_also_for_an_app_without_events(page, url):
    def with_losses(route):
        top = route.fetch().json()
        coverage = {"lost": 1200, "lost_by_reason": {"histogram": 1200}}
        for row in top["apps"]:
            row["coverage"] = coverage
        route.fulfill(json=top | {"coverage": coverage | {"lost_by_app": {"<b>gone</b>": 1000}}})

    page.route(re.compile("/v1/top"), with_losses)
    open_page(page, f"{url}/#{RANGE}")
    notice = page.locator(".notice.lacks")
    expect(notice).to_contain_text("could not count 1,200 requests because of rejected telemetry")
    expect(notice).to_contain_text("“<b>gone</b>” (1,000), other apps (200)")
    expect(page.locator("th.name .chip", has_text="lost").first).to_be_visible()
    page.goto(f"{url}/#app=gone&{RANGE}")
    expect(page.get_by_text("App not found")).to_be_visible()
    expect(notice).to_contain_text("could not count 1,200 requests")
    page.unroute_all(behavior="ignoreErrors")


TESTS = [
    response_times_from_buckets_are_marked_and_exact_numbers_are_not,
    other_apps_have_no_marks,
    the_version_card_shows_the_verdict_of_the_node_and_the_average,
    a_budget_with_a_limit_above_the_reported_maximum_is_exact,
    an_average_and_a_total_time_without_a_sum_are_marked,
    an_incident_says_that_it_is_from_buckets,
    lost_requests_are_shown_also_for_an_app_without_events,
    the_advice_of_the_node_is_shown_and_its_command_switches_the_app,
    an_app_without_spans_appears_with_no_command_and_no_notice,
    many_services_and_odd_names_get_their_next_step,
]
