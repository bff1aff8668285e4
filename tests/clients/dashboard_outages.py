"""Tests the dashboard while nodes fail or start. dashboard.py runs the tests in order on a cluster of three nodes."""

import re
import signal
import time

from browsing import Event, click, harness, names, now, send, skip_pause, tile
from playwright.sync_api import expect


def the_page_of_a_killed_node_links_to_the_others(page, nodes):
    first, second, _ = nodes.nodes
    page.goto(f"{first.url}/#view=cluster")
    expect(page.locator(".health")).to_have_text("Cluster healthy")
    first.kill()
    skip_pause(page)
    expect(page.get_by_role("status").get_by_role("link")).to_have_text(["Open node-2", "Open node-3"])
    expect(page.locator(".health")).to_have_text("No connection")
    expect(page.get_by_text("Cluster healthy")).to_have_count(0)
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    assert page.locator(".notice.outage > span").bounding_box()["width"] > 250, "the links squeeze the text"
    page.set_viewport_size(size)
    click(page, "Open node-2")
    expect(page).to_have_url(f"{second.url}/#view=cluster")
    expect(tile(page, "Nodes up")).to_have_text("2 of 3")
    first.start()
    expect(page.locator(".health")).to_have_text("Cluster healthy")


def outages_are_shown_and_numbers_stay(page, nodes):
    first, second, third = nodes.nodes
    send(first.url, [Event("checkout", now(), 300), Event("cart", now(), 20)])
    # A node's local data has the events only after a checkpoint, which needs a majority.
    deadline = time.monotonic() + 60
    while len(harness.get(f"{first.url}/v1/apps?consistency=local")[1].get("apps", [])) < 2:
        assert time.monotonic() < deadline, "the first node did not store the events"
        time.sleep(0.1)
    page.goto(f"{first.url}/#view=cluster")
    expect(tile(page, "Nodes up")).to_have_text("3 of 3")
    expect(page.locator(".health")).to_have_text("Cluster healthy")
    groups = page.get_by_role("table", name="Partitions").locator("tbody tr")
    expect(groups.last.get_by_role("rowheader")).to_have_text("metadata")
    for group in groups.first, groups.last:
        expect(group.locator(".chip")).to_have_text([re.compile(rf"node-{number}( leader)? at \d+") for number in (1, 2, 3)])
        expect(group.locator(".chip.leader")).to_have_count(1)
    third.kill()
    while all(node["alive"] for node in nodes.result("/v1/cluster")["nodes"]):
        time.sleep(0.1)
    skip_pause(page)
    expect(tile(page, "Nodes up")).to_have_text("2 of 3")
    expect(page.get_by_role("table", name="Nodes").get_by_role("row", name="node-3")).to_contain_text("down")
    second.process.send_signal(signal.SIGSTOP)
    click(page, "Apps")
    expect(page.get_by_role("status")).to_contain_text("2 of 3 nodes are down: new events are not accepted. Showing this node's local data")
    expect(names(page)).to_have_text(["checkout", "cart"])
    second.process.send_signal(signal.SIGCONT)
    expect(page.get_by_role("status")).to_be_empty()
    first.kill()
    skip_pause(page)
    expect(page.get_by_role("status")).to_contain_text("The node is not responding. Showing data from")
    expect(names(page)).to_have_text(["checkout", "cart"])


def a_starting_node_says_what_it_waits_for(page, nodes):
    newcomer = harness.Node(4, nodes.nodes[2].http + 10, f"{nodes.directory}/data-4", [f"127.0.0.1:{nodes.nodes[1].http + 1}"])
    nodes.nodes.append(newcomer)
    newcomer.start()
    deadline = time.monotonic() + 60
    while "opening its files" in (harness.get(f"{newcomer.url}/readyz")[1] or {"detail": "opening its files"})["detail"]:
        assert time.monotonic() < deadline, "the node did not start to join"
    page.goto(newcomer.url)
    expect(page.get_by_role("heading", name="The node is starting")).to_be_visible()


TESTS = [the_page_of_a_killed_node_links_to_the_others, outages_are_shown_and_numbers_stay, a_starting_node_says_what_it_waits_for]
