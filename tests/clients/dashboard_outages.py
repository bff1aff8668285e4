"""Tests the dashboard while nodes fail or start. dashboard.py runs the tests in order on a cluster of three nodes."""

import signal
import time

from browsing import Event, click, harness, names, now, send, skip_pause, tile
from playwright.sync_api import expect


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


TESTS = [outages_are_shown_and_numbers_stay, a_starting_node_says_what_it_waits_for]
