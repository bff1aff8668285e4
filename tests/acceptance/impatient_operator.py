#!/usr/bin/env python3
"""Runs each administrative command as soon as the previous one has returned, with three real nodes. Needs Java 25 and Maven.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/impatient_operator.py [--only nodes|sources] [--rounds 10]

nodes: two nodes are removed with --force, and each is killed when its command returns. The third accepts writes and has every event.

sources: while a producer runs, a source is removed, its events are erased, and it is added again. Every record counts once. Then the steps
of "After a restore" in docs/operations/restore-and-recovery.md keep erased data erased.
"""

import argparse
import itertools
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kafka_source import HANG_GUARD_SECONDS, Driver, Hourmark, event, start_nodes
from support.harness import BINARY, Node, say
from support.kafka_cluster import KafkaCluster
from support.waiting import wait_until

VARIANTS = ("in sequence", "one node dead", "in parallel", "through the removed node", "in parallel through the removed node")
APPS = 100  # Enough to write to every partition.
TOPIC = "requests"
TOPIC_PARTITIONS = 2
BATCH_RECORDS = 20


def run(server: Node, *arguments: str, stdin: str = "") -> None:
    """Runs a command that must succeed, and that knows the address of only one node."""
    command = [BINARY, *arguments, "--server", server.url]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=HANG_GUARD_SECONDS, check=False)
    assert result.returncode == 0, f"{command} exited with {result.returncode}: {result.stderr}"


def send_to_every_app(server: Node, value: int) -> None:
    run(server, "send", "-", stdin="".join(event(f"app-{number}", value) + "\n" for number in range(APPS)))


def check_two_removals(hourmark: Hourmark, survivor: Node, variant: str) -> None:
    def remove(node: Node) -> None:
        run(node if "through the removed node" in variant else survivor, "remove", f"node-{node.number}", "--force", "--yes")
        node.kill()

    removed = [node for node in hourmark.cluster.nodes if node is not survivor]
    send_to_every_app(removed[0], 1)
    if variant == "one node dead":
        removed[0].kill()
    with ThreadPoolExecutor(2 if "in parallel" in variant else 1) as executor:
        list(executor.map(remove, removed))
    send_to_every_app(survivor, 2)
    summary = hourmark.summary()
    assert (summary["count"], summary["sum_ms"]) == (2 * APPS, 3 * APPS), summary


def test_nodes(directory: Path, options: argparse.Namespace) -> None:
    for number, variant in zip(range(options.rounds), itertools.cycle(VARIANTS)):
        with start_nodes(directory / f"round-{number}", options.base_port + 10, None) as hourmark:
            hourmark.cluster.wait_highest_level()
            check_two_removals(hourmark, hourmark.cluster.nodes[number % 3], variant)
        say(f"ok two removals, {variant}")


def produce(driver: Driver, app: str, stopped: threading.Event) -> int:
    """Sends records until it is stopped, and returns their number."""
    count = 0
    while not stopped.wait(0.005):
        driver.send(TOPIC, [event(app)] * BATCH_RECORDS, partitions=TOPIC_PARTITIONS)
        count += BATCH_RECORDS
    return count


def check_replacing_a_source(hourmark: Hourmark, driver: Driver) -> None:
    before = hourmark.summary("checkout")["count"]
    stopped = threading.Event()
    with ThreadPoolExecutor(1) as executor:
        producing = executor.submit(produce, driver, "checkout", stopped)
        try:
            wait_until("the source to read", lambda: producing.done() or hourmark.summary("checkout")["count"] > before)
            hourmark.run("source", "remove", TOPIC)
            hourmark.run("erase", "checkout", "--yes")
            hourmark.add(TOPIC)
        finally:
            stopped.set()
    total = before + producing.result()
    wait_until("the end of the topic", lambda: sum(hourmark.offsets(TOPIC)) == total)
    hourmark.expect_count(TOPIC, "checkout", total)
    say(f"ok remove, erase and add: {total} records")


def check_a_second_source_needs_the_flag(hourmark: Hourmark) -> None:
    assert "another name" not in hourmark.add(TOPIC, "--fixed-app", "copy", code=1)
    assert "count twice" in hourmark.add("second", "--fixed-app", "copy", topic=TOPIC, code=1)
    assert list(hourmark.sources()) == [TOPIC]
    hourmark.add("second", "--fixed-app", "copy", "--allow-same-topic", topic=TOPIC)
    hourmark.expect_count("second", "copy", hourmark.summary("checkout")["count"])
    hourmark.run("source", "remove", "second")
    say("ok a second source needs --allow-same-topic")


def erase_after_a_backup(hourmark: Hourmark, driver: Driver, target: Path) -> None:
    driver.send(TOPIC, [event("acme")] * 100, partitions=TOPIC_PARTITIONS)
    hourmark.expect_count(TOPIC, "acme", 100)
    hourmark.run("backup", target)
    driver.send(TOPIC, [event("acme")] * 400, partitions=TOPIC_PARTITIONS)
    hourmark.expect_count(TOPIC, "acme", 500)
    hourmark.run("erase", "acme", "--yes")


def check_the_steps_after_a_restore(hourmark: Hourmark, driver: Driver, target: Path) -> None:
    hourmark.run("restore", target)
    assert hourmark.summary("acme")["count"] == 100
    hourmark.run("source", "resume", TOPIC)
    wait_until("a lag of 0", lambda: hourmark.sources()[TOPIC].get("lag_records") == 0)
    hourmark.run("erase", "acme", "--yes")
    # Once these records count, the source has passed every erased record.
    driver.send(TOPIC, [event("marker")] * TOPIC_PARTITIONS, partitions=TOPIC_PARTITIONS)
    hourmark.expect_count(TOPIC, "marker", TOPIC_PARTITIONS)
    assert hourmark.summary("acme")["count"] == 0
    say("ok erased data stays erased after a restore")


def test_sources(directory: Path, options: argparse.Namespace) -> None:
    with KafkaCluster(directory, options.base_port) as kafka, Driver(kafka, directory) as driver:
        kafka.create_topic(TOPIC, TOPIC_PARTITIONS)
        with start_nodes(directory / "original", options.base_port + 10, kafka) as original:
            original.cluster.wait_highest_level()
            original.add(TOPIC)
            for _ in range(options.rounds):
                check_replacing_a_source(original, driver)
            check_a_second_source_needs_the_flag(original)
            erase_after_a_backup(original, driver, directory / "backup")
        with start_nodes(directory / "restored", options.base_port + 10, kafka) as restored:
            restored.cluster.wait_highest_level()
            check_the_steps_after_a_restore(restored, driver, directory / "backup")


def main() -> None:
    tests = {"nodes": test_nodes, "sources": test_sources}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tests)
    parser.add_argument("--rounds", type=int, default=10, help="how often nodes are removed, and how often the source is replaced")
    parser.add_argument("--base-port", type=int, default=26300, help="first of the 40 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for name in [options.only] if options.only else tests:
        # A failure leaves the directory, which has the logs.
        directory = Path(tempfile.mkdtemp(prefix=f"hourmark-operator-{name}-"))
        tests[name](directory, options)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
