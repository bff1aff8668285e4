"""Tests the dashboard while nodes fail or start. dashboard.py runs each list of tests in order on a cluster of three nodes."""

import contextlib
import re
import signal
import time
from pathlib import Path

from browsing import Event, click, faked_clock, harness, hourmark, iso, mock_problems, names, now, send, sign_in, skip_pause, tab, tile
from dashboard_verdicts import incident, problems
from playwright.sync_api import expect
from proxy import eventually, is_listening, running

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log error.log; events {{}}
http {{
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
  # The node has no admin key, so nginx must pass for a local client.
  proxy_http_version 1.1; proxy_ignore_headers X-Accel-Redirect;
  server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass {node}; }} }}
}}
"""

# Records each moment in which the header and the Cluster view have different verdicts.
WATCH_VERDICTS = """() => {
  window.disagreements = [];
  window.watcher = new MutationObserver(() => {
    const texts = [".health", ".coverage"].map(selector => document.querySelector(selector).textContent);
    if (texts[0] !== texts[1]) disagreements.push(texts);
  });
  watcher.observe(document.body, { subtree: true, childList: true, characterData: true });
}"""

# Records each moment in which the page has no banner, or calls the apps healthy.
WATCH_FOR_ALL_CLEAR = """() => {
  window.allClears = [];
  new MutationObserver(() => {
    if (!document.querySelector(".notice.outage") || document.querySelector(".calm.good")) allClears.push(document.body.innerText);
  }).observe(document.body, { subtree: true, childList: true, characterData: true });
}"""

KEYS = {"reader": "--can read", "prefix": "--can read --apps ca*", "responder": "--can respond --apps cart"}
LOST_MAJORITY = "2 of 3 nodes are down: new events are not accepted."


@contextlib.contextmanager
def nginx_before(node, directory):
    """Yields the URL of an nginx with its default timeouts and error pages."""
    port = node.http + 5
    Path(directory, "nginx.conf").write_text(NGINX.format(port=port, node=node.url))
    with running(["nginx", "-p", directory, "-c", "nginx.conf", "-e", "error.log"]):
        eventually("nginx", lambda: is_listening(port))
        yield f"http://127.0.0.1:{port}"


def expect_no_connection(page, cause):
    expect(page.locator(".health")).to_have_text(re.compile(r"No connection since \d\d:\d\d"))
    expect(page.get_by_role("status")).to_contain_text(f"{cause}. Showing data from")
    expect(page.get_by_text("Cluster healthy")).to_have_count(0)
    expect(page.locator("#content")).to_have_css("filter", "grayscale(1)")


def behind_a_proxy_a_frozen_or_dead_node_is_not_healthy(page, nodes):
    first = nodes.nodes[0]
    with nginx_before(first, nodes.directory) as url:
        page.goto(f"{url}/#view=cluster")
        expect(page.locator(".health")).to_have_text("Cluster healthy")
        page.evaluate(WATCH_VERDICTS)
        # The view's own queries would fail too, but only after a minute.
        with page.expect_event("requestfailed") as failure:
            first.process.send_signal(signal.SIGSTOP)
        assert failure.value.url in (f"{url}/v1/availability", f"{url}/v1/cluster")
        expect_no_connection(page, "The node is not responding")
        first.kill()
        expect_no_connection(page, "The proxy cannot reach the node (HTTP 502)")
        first.start()
        expect(page.locator(".health")).to_have_text("Cluster healthy")
        expect(page.get_by_role("status")).to_be_empty()
        assert page.evaluate("disagreements") == []
        page.goto("about:blank")


def the_page_of_a_killed_node_links_to_the_others(page, nodes):
    first, second, _ = nodes.nodes
    page.goto(f"{first.url}/#view=cluster")
    expect(page.locator(".health")).to_have_text("Cluster healthy")
    first.kill()
    skip_pause(page)
    expect(page.get_by_role("status").get_by_role("link")).to_have_text(["Open node-2", "Open node-3"])
    expect_no_connection(page, "The node is not responding")
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    assert page.locator(".notice.outage > span").bounding_box()["width"] > 250, "the links squeeze the text"
    page.set_viewport_size(size)
    click(page, "Open node-2")
    expect(page).to_have_url(f"{second.url}/#view=cluster")
    expect(tile(page, "Nodes up")).to_have_text("2 of 3")
    first.start()
    expect(page.locator(".health")).to_have_text("Cluster healthy")


def expect_no_verdict_without_a_majority(page, url):
    click(page, "Cluster")
    expect(page.get_by_role("table", name="Nodes").locator("td:last-child")).to_have_text(["3"] * 3)
    chips = page.get_by_role("table", name="Partitions").locator("tbody tr").first.locator(".chip")
    expect(chips).to_have_text(["no leader", re.compile("node-1"), "node-2 down", "node-3 down"])
    page.route("**/v1/objectives?*", lambda route: route.fulfill(status=503, json={"code": "unavailable", "detail": "no majority"}))
    click(page, "Objectives")
    expect(page.get_by_role("heading", name="Data unavailable")).to_be_visible()
    expect(page.get_by_role("status")).to_have_text(LOST_MAJORITY)
    # The node returns an empty list only after minutes, when it no longer expects the apps' events.
    attention = {"at": iso(now()), "app_count": 2, "flagged_count": 0, "apps": []}
    mock_problems(page, attention)
    for view in "app=cart", "range=6h":
        page.goto(f"{url}/#{view}")
        expect(page.locator(".scope")).to_contain_text("All routes" if view == "app=cart" else "All apps")
        expect(page.get_by_role("region", name="Needs attention")).to_contain_text("Problems cannot be checked")


def store_events(first):
    """A node's local data has the events only after a checkpoint, which needs a majority."""
    send(first.url, [Event("checkout", now(), 300), Event("cart", now(), 20)])
    deadline = time.monotonic() + 60
    while len(harness.get(f"{first.url}/v1/apps?consistency=local")[1].get("apps", [])) < 2:
        assert time.monotonic() < deadline, "the first node did not store the events"
        time.sleep(0.1)


def outages_are_shown_and_numbers_stay(page, nodes):
    first, second, third = nodes.nodes
    store_events(first)
    page.goto(f"{first.url}/#view=cluster")
    expect(tile(page, "Nodes up")).to_have_text("3 of 3")
    expect(page.locator(".health")).to_have_text("Cluster healthy")
    groups = page.get_by_role("table", name="Partitions").locator("tbody tr")
    expect(groups.last.get_by_role("rowheader")).to_have_text("metadata")
    for group in groups.first, groups.last:
        expect(group.locator(".chip")).to_have_text([re.compile(rf"node-{number}( leader)? at \d+") for number in (1, 2, 3)])
        expect(group.locator(".chip.leader")).to_have_count(1)
    page.evaluate(WATCH_VERDICTS)
    third.kill()
    while all(node["alive"] for node in nodes.result("/v1/cluster")["nodes"]):
        time.sleep(0.1)
    skip_pause(page)
    expect(tile(page, "Nodes up")).to_have_text("2 of 3")
    expect(page.get_by_role("table", name="Nodes").get_by_role("row", name="node-3")).to_contain_text("down")
    assert page.evaluate("watcher.disconnect(), disagreements") == []
    second.process.send_signal(signal.SIGSTOP)
    click(page, "Apps")
    expect(page.get_by_role("status")).to_contain_text(f"{LOST_MAJORITY} Showing this node's local data")
    expect(names(page)).to_have_text(["checkout", "cart"])
    expect_no_verdict_without_a_majority(page, first.url)
    second.process.send_signal(signal.SIGCONT)
    expect(page.get_by_role("status")).to_be_empty()
    first.kill()
    skip_pause(page)
    expect(page.get_by_role("status")).to_contain_text("The node is not responding. Showing data from")
    expect(names(page)).to_have_text(["checkout", "cart"])
    expect(page.get_by_role("region", name="Needs attention")).to_contain_text("Problems have not been checked since")


def a_starting_node_says_what_it_waits_for(page, nodes):
    newcomer = harness.Node(4, nodes.nodes[2].http + 10, f"{nodes.directory}/data-4", [f"127.0.0.1:{nodes.nodes[1].http + 1}"])
    nodes.nodes.append(newcomer)
    newcomer.start()
    deadline = time.monotonic() + 60
    while "opening its files" in (harness.get(f"{newcomer.url}/readyz")[1] or {"detail": "opening its files"})["detail"]:
        assert time.monotonic() < deadline, "the node did not start to join"
    page.goto(newcomer.url)
    expect(page.get_by_role("heading", name="The node is starting")).to_be_visible()


def slow_queries_leave_connections_for_the_health_check(page, nodes):
    held = []
    page.route(re.compile("/v1/(?!availability|cluster)"), lambda route: held.append(route))
    page.goto(f"{nodes.urls[0]}/#app=cart")
    for _ in range(2):
        with page.expect_response("**/v1/availability"):
            pass
    # A browser has six connections to a host, and the health check makes two requests.
    assert len(held) == 4, [route.request.url for route in held]
    page.goto("about:blank")


def expect_lasting_warning(page):
    expect(page.get_by_role("status")).to_contain_text(f"{LOST_MAJORITY} Showing this node's local data")
    expect(problems(page)).to_contain_text("Problems cannot be checked")
    page.evaluate(WATCH_FOR_ALL_CLEAR)
    for path in "availability", "attention?*", "availability":
        with page.expect_response(f"**/v1/{path}"):
            skip_pause(page)
    click(page, "Cluster")
    expect(page.locator(".coverage")).to_have_text("2 of 3 nodes are down")
    assert page.evaluate("allClears") == []


def expect_no_count_of_problems(page):
    listed = [incident(letter, "cart") for letter in "ab"]
    mock_problems(page, {"at": iso(now()), "app_count": 5, "flagged_count": 2, "apps": listed})
    click(page, "Apps")
    expect(problems(page).get_by_role("listitem")).to_have_count(2)
    expect(problems(page)).to_contain_text("Problems cannot be checked")
    expect(problems(page)).not_to_contain_text("2 of 5 apps")


def every_kind_of_key_is_told_of_an_outage_and_its_cause(page, nodes):
    first, *others = nodes.nodes
    store_events(first)
    keys = [hourmark(first.url, "key", "create", name, *rights.split()).strip() for name, rights in KEYS.items()]
    admin = hourmark(first.url, "key", "create", "ops", "--can", "admin").strip()
    with contextlib.ExitStack() as stack:
        tabs = [page, *(stack.enter_context(tab(page.context.browser)) for _ in keys)]
        for one, key in zip(tabs, [admin, *keys], strict=True):
            one.goto(first.url)
            sign_in(one, key)
            expect(problems(one)).to_contain_text("Nothing needs attention")
        for node in others:
            node.kill()
        for one in tabs:
            expect_lasting_warning(one)
            expect_no_count_of_problems(one)
        first.kill()
        for one in tabs:
            expect_no_connection(one, "The node is not responding")
    # The node has been off for an hour, so its clock is correct, but no other node can confirm that.
    with faked_clock("+1h"):
        first.start()
    click(page, "Cluster")
    warnings = page.locator(".card", has=page.get_by_role("heading", name="Warnings"))
    expect(warnings.locator(".remark").first).to_contain_text("no leader with a majority")
    expect(warnings).not_to_contain_text("clock")


TESTS_WITH_KEYS = [every_kind_of_key_is_told_of_an_outage_and_its_cause]

TESTS = [
    slow_queries_leave_connections_for_the_health_check,
    behind_a_proxy_a_frozen_or_dead_node_is_not_healthy,
    the_page_of_a_killed_node_links_to_the_others,
    outages_are_shown_and_numbers_stay,
    a_starting_node_says_what_it_waits_for,
]
