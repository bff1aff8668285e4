"""Follows an incident to its cause, its objective and other tools. The tests use the events of dashboard_labels.py."""

import re
from urllib.parse import quote, urlencode

from browsing import DAY, MINUTE, Event, cells, chart, click, hourmark, iso, loaded, mock_problems, send, tile
from dashboard_incidents import link_state
from dashboard_labels import DEPLOY, END, ODD_POD, RANGE, START, table
from playwright.sync_api import expect

# The feature level of incidents.
LEVEL = 10


def a_past_incident_leads_to_its_cause(page, url):
    # Only live traffic gets recorded incidents.
    shared = {"app_id": "orders", "since": iso(DEPLOY), "until": iso(END), "ending": "recovered", "route": None}
    explained = {"cause": {"label": "instance", "value": ODD_POD}, "deploy": {"version": "1.10", "first_seen": iso(DEPLOY)}}
    explained |= {"origin": {"app_id": "orders", "target": "redis"}, "origin_detail": "calls to redis have 25% errors"}
    incidents = [
        {**shared, **explained, "problem": "failing", "detail": "25% errors"},
        {**shared, "problem": "quieter", "detail": "4 events a minute", "on_all_routes": True},
    ]
    page.route(re.compile("/v1/incidents"), lambda route: route.fulfill(json={"incidents": incidents, "truncated": False}))
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.reload()
    past = page.get_by_role("region", name="Past incidents").get_by_role("listitem")
    cause = f"caused by instance {ODD_POD} · version 1.10 deployed at {iso(DEPLOY)[11:16]}"
    expect(past).to_contain_text([cause, "a minute on all routes"])
    expect(past.first).to_contain_text("Origin: redis, which orders calls.")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Quieter orders"))
    click(past.first, f"instance {ODD_POD}")
    expect(tile(page, "Error rate")).to_have_text("25%")
    assert link_state(page)["from"] == iso(DEPLOY - 30 * MINUTE)


def a_fault_is_one_row_and_has_its_own_view(page, url):
    origin = {"app_id": "orders", "target": "<b>db"}
    shared = {"problem": "failing", "since": iso(DEPLOY), "until": None, "route": None, "origin": origin, "page": "a" * 16}
    first = {**shared, "id": "a" * 16, "app_id": "orders", "deploy": {"version": "1.10", "first_seen": iso(DEPLOY)}}
    incidents = [first, {**shared, "id": "b" * 16, "app_id": "web", "via": ["cart"]}]
    attention = {"at": iso(END), "app_count": 3, "flagged_count": 2, "apps": incidents}
    mock_problems(page, attention, incidents)
    page.route(re.compile("/v1/incidents/a"), lambda route: route.fulfill(json=first))
    page.goto(f"{url}/#{RANGE}")
    page.reload()
    expect(page.locator(".findings li")).to_have_text([re.compile("orders.*Also affected: web")])
    click(page, "Details")
    expect(page.locator(".chain bdi")).to_have_text(["web", "cart", "orders", "<b>db"])
    expect(page.locator(".history p")).to_have_text(["Version 1.10 deployed: orders", "Failing: orders, web"])
    expect(chart(page, "Errors")).to_be_visible()
    page.get_by_role("link", name="Details").last.click()
    expect(page.get_by_role("heading", name="Incident not found")).to_be_visible()


def an_incident_shows_its_own_error_the_blamed_calls_and_what_people_did(page, url):
    shared = {"app_id": "billing", "status": 500, "route": "/bill"}
    repaired = {**shared, "timestamp": START, "response_time_ms": 900, "error_message": "signing key has expired"}
    current = {**shared, "timestamp": DEPLOY + MINUTE, "response_time_ms": 7, "error_message": "<b>refused", "trace_id": "a1"}
    rare = {**current, "timestamp": END - 1, "response_time_ms": 3, "status": 502, "error_message": "reset"}
    others = [{**shared, "timestamp": DEPLOY + 6 * MINUTE, "response_time_ms": 2}] * 5
    assert page.request.post(f"{url}/v1/events", data=[repaired, current, rare, *others]).ok
    call = {"app_id": "billing", "target": "vault", "response_time_ms": 4}
    calls = [{**call, "timestamp": START, "error": False}, {**call, "timestamp": END - 1, "error": True}]
    assert page.request.post(f"{url}/v1/calls", data=calls).ok
    incident = {"id": "c" * 16, "app_id": "billing", "problem": "failing", "since": iso(DEPLOY), "route": "/bill", "of_route": True}
    incident |= {"until": iso(END), "ending": "dismissed", "origin": {"app_id": "billing", "target": "vault"}}
    incident["acknowledged"] = {"by": "<b>Ann", "at": iso(DEPLOY + 3 * MINUTE)}
    incident["notified"] = [{"at": iso(DEPLOY + MINUTE), "event": "opened"}, {"at": iso(END), "event": "closed"}]
    page.route(re.compile("/v1/incidents/c"), lambda route: route.fulfill(json=incident))
    page.goto(f"{url}/#incident={incident['id']}&{RANGE}")
    expect(page.get_by_role("region", name="What broke").locator(".error-text")).to_have_text("<b>refused")
    expect(page.get_by_role("heading", level=2)).to_contain_text(["What broke", "Why", "Who is affected", "Timeline"])
    expect(chart(page, "Errors: /bill of billing")).to_be_visible()
    expect(chart(page, "Errors: calls from billing to vault")).to_have_attribute("aria-valuetext", re.compile("Error rate 100%"))
    expect(page.get_by_role("list", name="Slowest requests").locator("b")).to_have_text(["7 ms", "3 ms"])
    expect(page.get_by_text("signing key")).to_have_count(0)
    history = ["Failing: billing", "new incident", "Acknowledged by <b>Ann", "Closed by an operator", "end of the incident"]
    expect(page.locator(".history p")).to_contain_text(history)


def a_shared_database_is_one_row_under_its_own_name(page, url):
    def finding(app, caller, target, **more):
        origin = {"app_id": caller, "target": target, "shared": target is not None}
        return {"app_id": app, "problem": "failing", "since": iso(DEPLOY), "route": None, "detail": "9% errors", "origin": origin, **more}

    load = "It gets 2.4 times its usual requests."
    apps = [finding("orders", "orders", "<b>db"), finding("stock", "stock", "<b>db"), finding("web", "stock", "<b>db")]
    apps += [finding("cart", "cart", "redis"), finding("login", "login", "redis"), finding("mail", "mail", None, load_detail=load)]
    attention = {"at": iso(END), "app_count": 6, "flagged_count": 6, "apps": apps}
    mock_problems(page, attention)
    page.goto(f"{url}/#{RANGE}")
    page.reload()
    expect(page.locator(".findings .app")).to_have_text(["<b>db", "redis", "mail"])
    expect(page.locator(".findings li")).to_contain_text(["orders: 9% errors. Also affected: stock, web", "Also affected: login", load])


def operations_are_beneath_their_target(page, url):
    numbers = {"count": 8, "error_rate": 0, "median_ms": 4, "quantiles": [{"value_ms": 9}], "calls_per_request": 2, "ms_per_request": 7}
    shared = {**numbers, "caller": "orders", "app_id": None, "app_ids": []}
    operations = [{**numbers, "operation": "SELECT <b>orders", "count": 5}]
    calls = [{**shared, "target": "db", "operations": operations, "more_operations": True}, {**shared, "target": "redis"}]
    page.route(re.compile(r"/v1/calls\?.*app_id"), lambda route: route.fulfill(json={"calls": calls}))
    page.goto(f"{url}/#app=orders&tab=calls&{RANGE}")
    page.reload()
    expect(table(page, "Calls").locator("tbody tr")).to_contain_text(["db8", "SELECT <b>orders5", "There are more", "redis8"])


def a_headline_says_what_it_covers_and_leads_to_the_same_number(page, url):
    finding = {"app_id": "orders", "problem": "failing", "since": iso(DEPLOY), "route": "/pay", "of_route": True, "detail": "50% errors"}
    finding |= {"cause": {"label": "instance", "value": ODD_POD}, "measured_at": iso(END)}
    attention = {"at": iso(END), "app_count": 1, "flagged_count": 1, "apps": [finding]}
    mock_problems(page, attention)
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.reload()
    expect(page.get_by_text(f"Measured on /pay, with every instance, in at most 5 minutes before {iso(END)[11:16]}.")).to_be_visible()
    expect(page.locator(".scope")).to_have_text(re.compile(f"All routes · .*{iso(START)[11:16]} – {iso(END)[11:16]}"))
    expect(tile(page, "Error rate")).to_have_text("12.2%")
    click(page, "Show these requests")
    expect(tile(page, "Error rate")).to_have_text("50%")


def a_headline_about_one_instance_leads_to_the_number_of_that_instance(page, url):
    detail = f"{ODD_POD} fails 50% of its requests, the other instances none"
    finding = {"app_id": "orders", "problem": "failing", "since": iso(DEPLOY), "route": "/pay", "of_route": True, "detail": detail}
    finding |= {"cause": {"label": "instance", "value": ODD_POD}, "contrast": {"share": 0.5, "others_share": 0}, "measured_at": iso(END)}
    attention = {"at": iso(END), "app_count": 1, "flagged_count": 1, "apps": [finding]}
    mock_problems(page, attention)
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.reload()
    expect(page.locator(".findings .evidence")).to_have_text(f"{detail} · instance {ODD_POD} on /pay")
    expect(page.get_by_text(f"Measured on all routes of instance {ODD_POD}, in at most 5 minutes before")).to_be_visible()
    expect(page.locator(".tile dt")).to_have_text(["Average", "Minimum", "Maximum", "Median", "p95", "p99", "Rate", "Error rate"])
    click(page, "Show these requests")
    expect(tile(page, "Error rate")).to_have_text("50%")


def an_incident_charts_the_series_of_its_headline(page, url):
    incident = {"id": "d" * 16, "app_id": "orders", "problem": "failing", "since": iso(DEPLOY), "route": "/pay", "of_route": True}
    page.route(re.compile("/v1/incidents/d"), lambda route: route.fulfill(json=incident))
    contrasted = {"cause": {"label": "instance", "value": "pod-1"}, "contrast": {"share": 0, "others_share": 0.5}}
    cases = [
        ({}, "Errors: /pay of orders", "Error rate 50%"),
        (contrasted, "Errors: all routes on instance pod-1", "Error rate 0%"),
        ({"problem": "silent", "contrast": None}, "Rate: all routes on instance pod-1", "Requests 20"),
    ]
    for changes, name, value in cases:
        incident |= changes
        page.goto(f"{url}/#incident={incident['id']}&from={iso(START)}&to={iso(END - MINUTE)}")
        page.reload()
        expect(chart(page.get_by_role("region", name="What broke"), name)).to_have_attribute("aria-valuetext", re.compile(value))
        expect(page.get_by_role("region", name="Why").get_by_role("slider")).to_have_count(0)


def the_future_is_not_part_of_an_incident(page, url):
    incident = {"app_id": "orders", "problem": "failing", "since": iso(DEPLOY), "until": None, "route": None}
    page.route(re.compile("/v1/incidents"), lambda route: route.fulfill(json={"incidents": [incident], "truncated": False}))
    page.goto(f"{url}/#app=orders&from={iso(END - MINUTE)}&to={iso(END + DAY)}")
    page.reload()
    loaded(page)
    chart(page, "Rate").press("Home")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Failing orders$"))
    chart(page, "Rate").press("End")
    expect(chart(page, "Rate")).to_have_attribute("aria-valuetext", re.compile("Requests 0$"))


def a_flood_of_401s_is_no_improvement(page, url):
    usual = [Event("login", END - MINUTE - DAY, 100, 200)] * 1000
    send(url, usual + [Event("login", END - MINUTE, 2, 401)] * 270 + [Event("login", END - MINUTE, 100, 200)] * 30)
    page.goto(f"{url}/#search=login&compare=day&{RANGE}")
    expect(cells(page, "login").locator(".warn")).to_have_text(["↓70% lower", "90%"])
    click(table(page, "Apps"), "login")
    click(page, "Statuses")
    expect(chart(page, "Statuses")).to_have_attribute("aria-valuetext", re.compile(r"200 10% \(30\), 401 90% \(270\)"))
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("p95, day before 100 ms"))
    expect(page.locator("main .good")).to_have_count(0)


def an_app_has_its_objectives_and_links(page, url):
    hourmark(url, "slo", "set", "orders", "--route", "/pay", "--objective", "50")
    hourmark(url, "link", "set", "Logs", f"{url}/logs?q={{app}}+{{label}}:{{value}}&from={{from_ms}}&keep={{other}}")
    page.goto(f"{url}/#app=orders&slo=90&{urlencode({'label': f'instance:{ODD_POD}'})}&{RANGE}")
    page.reload()
    # All its failures are in staging.
    expect(page.locator(".budget", has_text="/pay")).to_contain_text("≈100% of the error budget remains")
    filled = f"{url}/logs?q=orders+instance:{quote(ODD_POD, safe='')}&from={START}&keep={{other}}"
    expect(page.get_by_role("link", name="Logs")).to_have_attribute("href", filled)
    click(page.get_by_role("navigation"), "Apps")
    expect(table(page, "Apps")).to_be_visible()
    assert "slo" not in link_state(page)


def the_map_leads_to_the_calls_of_an_app_and_shows_a_neighborhood_of_a_large_graph(page, url):
    shared = {"timestamp": END - MINUTE, "response_time_ms": 4}

    def send_calls(pairs):
        assert page.request.post(f"{url}/v1/calls", data=[{**shared, "app_id": app, "target": target} for app, target in pairs]).ok
        page.goto(f"{url}/#view=map&{RANGE}")
        page.reload()

    assert page.request.post(f"{url}/v1/events", data=[{**shared, "app_id": "ledger"}]).ok
    send_calls([("nightly", "ledger:8080"), ("ledger", "<b>db"), ("ledger", "<b>db")])
    expect(page.locator(".graph path")).to_have_count(2)
    expect(page.get_by_label("ledger calls <b>db")).to_be_attached()
    page.locator(".graph").get_by_role("link", name="ledger").click()
    click(page, "Calls")
    expect(table(page, "Calls").locator("tbody tr > *").last).to_contain_text("8")
    expect(table(page, "Callers").get_by_role("link")).to_have_text(["nightly"])
    send_calls((f"job-{number}", "ledger") for number in range(1000))
    expect(page.get_by_text("Showing 30 of 1,002 dependencies")).to_be_visible()
    page.get_by_label("Center the map on").select_option("job-999")
    expect(page.locator(".graph bdi")).to_have_text(["job-999", "ledger", "<b>db"])


def the_map_shows_the_last_minutes_and_the_origin(page, url):
    end = START - DAY
    hops = [("edge", "gateway"), ("gateway", "shop"), ("shop", "redis baskets"), ("stock", "redis baskets")]
    calls = [
        {"app_id": app, "target": target, "timestamp": at, "response_time_ms": 4, "error": "redis" in target and at >= end - 3 * MINUTE}
        for app, target in hops
        for at in range(end - 20 * MINUTE, end, MINUTE // 6)
    ]
    calls.append({"app_id": "stock", "target": "postgresql", "timestamp": end - 10 * MINUTE, "response_time_ms": 4})
    assert page.request.post(f"{url}/v1/calls", data=calls).ok
    send(url, [Event(app, end - MINUTE, 8, 500) for app in ("gateway", "shop")] * 4)
    finding = {"app_id": "shop", "problem": "failing", "since": iso(end - 3 * MINUTE)}
    finding["origin"] = {"app_id": "shop", "target": "redis baskets"}
    calling = {"app_id": "stock", "problem": "failing", "since": finding["since"], "target": "redis baskets"}
    mock_problems(page, {"at": iso(end), "apps": [finding, calling]})
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    page.goto(f"{url}/#view=map&tz=UTC&from={iso(end - 20 * MINUTE)}&to={iso(end)}")
    origin = page.locator(".box", has_text="Origin")
    expect(origin.locator("> *")).to_have_text(["redis baskets", "12/min · avg 4 ms", "100% errors", "Origin"])
    expect(origin).to_be_in_viewport(ratio=1)
    expect(page.locator("a.box", has_text="shop").locator("small")).to_have_text(["2/min · avg 8 ms", "Failing · 100% errors"])
    expect(page.locator("a.box", has_text="stock").locator(".trouble")).to_have_text("Calls failing")
    expect(page.get_by_label("stock calls redis baskets, 6/min, 100% errors")).to_be_attached()
    expect(page.get_by_label("stock calls postgresql, no calls")).to_be_attached()
    expect(page.locator(".period")).to_contain_text(f"{iso(end - 2 * MINUTE)[11:16]} – {iso(end)[11:16]}")
    page.set_viewport_size(size)


def the_map_joins_what_the_node_says_is_shared_and_shows_queues(page, url):
    shared = {"count": 1, "sum_ms": 4, "app_ids": [], "target": "postgresql"}
    calls = [{**shared, "caller": caller, "shared_as": group} for caller, group in (("a", "one"), ("b", "one"), ("c", "two"))]
    calls.append({**shared, "caller": "a", "target": "kafka orders", "app_ids": ["b"]})
    page.route(re.compile("/v1/calls"), lambda route: route.fulfill(json={"calls": calls, "from": iso(START), "to": iso(END)}))
    page.goto(f"{url}/#view=map&{RANGE}")
    page.reload()
    expect(page.locator(".graph .target bdi")).to_have_text(["kafka orders", "postgresql", "postgresql"])
    expect(page.get_by_label("kafka orders feeds b")).to_be_attached()


def failures_show_their_messages_as_text_and_link_their_traces(page, url):
    shared = {"app_id": "signing", "timestamp": END - MINUTE, "status": 500}
    messages = ["<b>key</b> 1 has expired", "<b>key</b> 22 has expired", "no stock"]
    events = [
        {**shared, "route": f"/{route}", "response_time_ms": ms, "trace_id": f"{route}+1", "error_message": message}
        for route, ms, message in zip("abc", [5, 900, 7], messages, strict=True)
    ]
    assert page.request.post(f"{url}/v1/events", data=events).ok
    hourmark(url, "link", "set", "Trace", f"{url}/trace/{{trace_id}}?route={{route}}")
    page.goto(f"{url}/#app=signing&{RANGE}")
    page.reload()
    failures = page.get_by_role("list", name="Example failures").locator(".error-text")
    expect(failures).to_have_text([messages[0], "no stock"])
    click(page, "Slowest requests")
    slowest = page.get_by_role("list", name="Slowest requests").get_by_role("link")
    expect(slowest.first).to_have_attribute("href", f"{url}/trace/b%2B1?route=%2Fb")
    expect(page.get_by_role("link", name="Trace", exact=True)).to_have_count(0)
    click(table(page, "Routes"), "/c")
    expect(failures).to_have_text(["no stock"])


def the_search_finds_routes(page, url):
    page.goto(f"{url}/#range=6h")
    page.get_by_role("searchbox").fill("T/{id")
    click(page, "cart /cart/{id}")
    expect(page.locator("h1 bdi")).to_have_text(["cart", "/cart/{id}"])


def failing_receivers_are_listed(page, url):
    failing = [{"name": "on-call", "since": iso(START), "pending": 3, "error": "status 500"}]
    health = {"open_incidents": 1, "receivers": 2, "failing": failing, "muted": False}
    page.route("**/v1/notifications", lambda route: route.fulfill(json=health))
    page.goto(f"{url}/#view=cluster")
    expect(table(page, "Failing receivers").get_by_role("row", name="on-call")).to_contain_text("status 500")


def services_that_send_only_metrics_are_named(page, url):
    page.route("**/v1/otlp/metrics-only", lambda route: route.fulfill(json={"apps": ["<b>mail</b>"], "apps_with_spans": ["jobs"]}))
    for view in (RANGE, "range=1h"):
        page.goto(f"{url}/#{view}")
        page.reload()
        expect(page.get_by_text("“<b>mail</b>” has sent metrics")).to_be_visible()
        expect(page.get_by_text("“jobs” has sent spans, but no requests")).to_be_visible()


def unchecked_apps_are_named(page, url):
    warning = {"detail": "app <b>import</b> cannot be checked"}
    attention = {"at": iso(END), "app_count": 3, "flagged_count": 0, "apps": [], "unchecked": warning}
    health = {"open_incidents": 0, "receivers": 1, "failing": [], "muted": False, "detection": [warning]}
    mock_problems(page, attention)
    page.route("**/v1/notifications", lambda route: route.fulfill(json=health))
    for view in (RANGE, f"app=orders&{RANGE}", "view=cluster"):
        page.goto(f"{url}/#{view}")
        page.reload()
        expect(page.get_by_text("<b>import</b> cannot be checked")).to_be_visible()
        expect(page.get_by_text("Nothing needs attention")).to_have_count(0)


def pages_work_without_the_routes_for_incidents(page, url):
    page.route(re.compile("/v1/incidents"), lambda route: route.fulfill(status=503, json={"code": "unavailable"}))
    page.route(re.compile("/v1/objectives"), lambda route: route.fulfill(status=403, json={"code": "not_allowed"}))
    page.route(re.compile("/v1/links"), lambda route: route.fulfill(status=404))
    page.goto(f"{url}/#app=orders&{RANGE}")
    page.reload()
    loaded(page)
    expect(table(page, "Routes")).to_be_visible()
    assert not page.get_by_role("status").text_content()


TESTS = [
    a_past_incident_leads_to_its_cause,
    a_fault_is_one_row_and_has_its_own_view,
    a_shared_database_is_one_row_under_its_own_name,
    operations_are_beneath_their_target,
    a_headline_says_what_it_covers_and_leads_to_the_same_number,
    a_headline_about_one_instance_leads_to_the_number_of_that_instance,
    an_incident_charts_the_series_of_its_headline,
    the_future_is_not_part_of_an_incident,
    a_flood_of_401s_is_no_improvement,
    an_app_has_its_objectives_and_links,
    the_search_finds_routes,
    failures_show_their_messages_as_text_and_link_their_traces,
    the_map_leads_to_the_calls_of_an_app_and_shows_a_neighborhood_of_a_large_graph,
    the_map_shows_the_last_minutes_and_the_origin,
    the_map_joins_what_the_node_says_is_shared_and_shows_queues,
    an_incident_shows_its_own_error_the_blamed_calls_and_what_people_did,
    failing_receivers_are_listed,
    services_that_send_only_metrics_are_named,
    unchecked_apps_are_named,
    pages_work_without_the_routes_for_incidents,
]
