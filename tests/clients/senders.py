#!/usr/bin/env python3
"""Runs the background senders against a real node, behind a proxy that holds, loses and rejects requests.

    tests/clients/senders.py [--only python,node,go,java] [--port 27800]

Needs node, go, javac, java, and the binary that HOURMARK_BINARY names.

Each language has a program in sender_drivers/, with the arguments APP BUFFER_BYTES CLOSE_TIMEOUT_MS URL... It reads the commands
`record COUNT VALUE`, `flush`, `restore` and `close`, and prints the numbers of sent, pending and dropped events after each command.
`flush` first prints its result, as 1 or 0. `restore` stands for a start from a snapshot: all later random bytes are 0xab. In Python,
`fork COUNT VALUE` records in a child process, and waits until the child exits.
"""

import argparse
import contextlib
import itertools
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
from dataclasses import dataclass
from pathlib import Path

from examples import HOUR, KEY, PATIENCE, ROOT, TIMER_SLACK, Attempt, Cluster, Fault, Proxy, expect, say
from proxy import eventually
from support.waiting import wait_until

SOURCES = Path(ROOT, "docs/clients/background")
DRIVERS = Path(ROOT, "tests/clients/sender_drivers")
BATCH_BYTES = 512 * 1024
INTERVAL_SECONDS = 1
PERIODIC_EVENTS_MAX = 1000
ACCEPTED = Fault(200, body=b'{"rejected":0}')


@dataclass
class Driver:
    process: subprocess.Popen

    def run(self, command):
        print(command, file=self.process.stdin, flush=True)
        counts = self.process.stdout.readline()
        assert counts, f"the driver ended or hung at {command!r}: {self.process.stderr.read()}"
        return tuple(map(int, counts.split()))

    def exit(self):
        """Ends the input, and returns the log."""
        log = self.process.communicate()[1]
        assert self.process.returncode == 0, f"exit status {self.process.returncode}: {log}"
        return log


@dataclass
class Case:
    app: str
    command: list
    proxy: Proxy
    cluster: Cluster
    closed_url: str
    cleanup: contextlib.ExitStack

    def start(self, *urls, buffer_bytes=1 << 24, close_ms=2000 * PATIENCE):
        command = [*self.command, self.app, str(buffer_bytes), str(close_ms), *(urls or [self.proxy.url])]
        env = {**os.environ, "HOURMARK_KEY": KEY, "PYTHONPATH": SOURCES}
        process = subprocess.Popen(command, env=env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        hang_guard = threading.Timer(PATIENCE, process.kill)
        hang_guard.start()
        self.cleanup.callback(hang_guard.cancel)
        return Driver(process)

    def begin_outage(self, driver):
        """Leaves one event in flight without a response. Returns the function that ends the outage."""
        ended = threading.Event()
        self.cleanup.callback(ended.set)
        # An attempt takes ten seconds, so these faults outlast the hang guard.
        self.proxy.faults += [Fault(hold=ended)] * PATIENCE
        driver.run("record 1 1.5")
        assert self.proxy.holding.wait(PATIENCE), "nothing was sent in the background"

        def end():
            self.proxy.faults.clear()
            ended.set()

        return end

    def await_batch(self, sequence: int) -> Attempt:
        """Returns the first attempt to send the batch with this sequence number."""
        return wait_until(f"batch {sequence}", lambda: next((one for one in self.proxy.attempts if one.sequence == sequence), None))

    def expect_counted(self, count):
        expect("counted events", self.cluster.result(f"/v1/hours/{HOUR}?app_id={self.app}")["count"], count)


def logged_drops(log):
    return [int(count) for count in re.findall(r"dropped (\d+) events", log)]


def exit_flushes_past_a_node_that_is_down(case):
    for _ in range(2):
        driver = case.start(case.closed_url, case.proxy.url)
        driver.run("record 3 1.5")
        driver.exit()
    # Both processes sent the same events, which only their producer IDs tell apart.
    case.expect_counted(6)
    event = json.loads(case.proxy.attempts[0].body.splitlines()[0])
    expect("fields", (event["response_time_ms"], event["route"], event["labels"]), (1.5, '/größe "x"', {"version": "1"}))
    assert "time" in event["error"].lower(), event


def a_full_buffer_drops_events_and_drains_in_batches(case):
    driver = case.start(buffer_bytes=2 * BATCH_BYTES)
    end_outage = case.begin_outage(driver)
    line_bytes = len(case.proxy.attempts[0].body)
    kept = 1 + 2 * BATCH_BYTES // line_bytes
    expect("counts in the outage", driver.run("record 9999 1.5"), (0, kept, 10_000 - kept))
    end_outage()
    expect("counts after the outage", driver.run("close"), (kept, 0, 10_000 - kept))
    expect("logged drops", sum(logged_drops(driver.exit())), 10_000 - kept)
    assert max(len(attempt.body) for attempt in case.proxy.attempts) < BATCH_BYTES + line_bytes
    case.expect_counted(kept)


def a_process_killed_in_an_outage_has_logged_its_drops(case):
    releases = [threading.Event() for _ in range(4)]
    for release in releases:
        case.cleanup.callback(release.set)
        case.proxy.faults.append(Fault(503, hold=release))
    driver = case.start(buffer_bytes=250)
    driver.run("record 1 1.5")
    assert case.proxy.holding.wait(PATIENCE), "nothing was sent in the background"
    expect("counts with a full buffer", driver.run("record 1 1.5"), (0, 2, 0))
    for drops, release in zip([5, 0, 3], releases[:-1], strict=True):
        driver.run(f"record {drops} 1.5")
        case.proxy.holding.clear()
        release.set()
        assert case.proxy.holding.wait(PATIENCE), "the batch was not retried"
    driver.process.kill()
    expect("one line for each attempt with new drops", logged_drops(driver.process.communicate()[1]), [5, 3])


def sending_frees_the_buffer(case):
    driver = case.start(buffer_bytes=250)
    end_outage = case.begin_outage(driver)
    expect("counts with room for one event", driver.run("record 2 1.5"), (0, 2, 1))
    end_outage()
    expect("counts", driver.run("close"), (2, 0, 1))


def retries_count_once(case):
    lost_responses = [Fault(taken=True), Fault(503, taken=True), Fault(200)]
    for faults in lost_responses, [Fault(408), Fault(400, body=b'{"code":"incomplete_body"}')]:
        case.proxy.faults += faults
        driver = case.start()
        driver.run("record 5 1.5")
        expect("counts", driver.run("close"), (5, 0, 0))
        expect("unused faults", list(case.proxy.faults), [])
    case.expect_counted(10)


def a_retry_waits_for_retry_after(case):
    case.proxy.faults.append(Fault(429, retry_after=1))
    driver = case.start()
    driver.run("record 1 1.5")
    expect("counts", driver.run("close"), (1, 0, 0))
    first, retry, *_ = case.proxy.attempts
    assert retry.arrived - first.answered > 0.5


def invalid_and_rejected_events_are_dropped(case):
    driver = case.start()
    expect("counts after NaN", driver.run("record 1 NaN"), (0, 0, 1))
    driver.run("record 2 -1")
    driver.run("record 4 1.5")
    expect("counts", driver.run("close"), (4, 0, 3))
    expect("counts of a closed sender", driver.run("record 1 1.5"), (4, 0, 4))
    assert '"negative"' in driver.exit()
    case.expect_counted(4)


def a_final_status_drops_the_batch(case):
    for status in 307, 409:
        case.proxy.faults.append(Fault(status))
        driver = case.start()
        driver.run("record 1 1.5")
        expect("counts", driver.run("close"), (0, 0, 1))
        assert f"rejected: {status}" in driver.exit()


def close_gives_up_on_a_node_that_hangs(case):
    driver = case.start(close_ms=1)
    case.begin_outage(driver)
    driver.run("record 2 1.5")
    expect("counts", driver.run("close"), (0, 0, 3))
    expect("counts after closing again", driver.run("close"), (0, 0, 3))
    driver.exit()


def exit_gives_up_in_an_outage(case):
    driver = case.start(case.closed_url, close_ms=1)
    driver.run("record 1 1.5")
    assert " 1 events" in driver.exit()


def flushed_events_survive_a_kill(case: Case) -> None:
    case.proxy.faults.append(Fault(503, taken=True))
    driver = case.start()
    expect("a flush without events", driver.run("flush"), (1, 0, 0, 0))
    driver.run("record 9000 1.5")
    expect("a flush of several batches", driver.run("flush"), (1, 9000, 0, 0))
    driver.run("record 2 -1")
    driver.run("record 3 1.5")
    expect("a flush with rejected events", driver.run("flush"), (1, 9003, 0, 2))
    driver.process.kill()
    case.expect_counted(9003)
    expect("producers", len({attempt.producer for attempt in case.proxy.attempts}), 1)


def flush_does_not_wait_for_the_interval(case: Case) -> None:
    # With a second for each flush, the hang guard would end the driver.
    flushes = PATIENCE + 5
    case.proxy.faults += [ACCEPTED] * flushes
    driver = case.start()
    for sent in range(1, flushes + 1):
        driver.run("record 1 1.5")
        expect("the result and the counts", driver.run("flush"), (1, sent, 0, 0))


def a_flush_that_times_out_keeps_its_events(case: Case) -> None:
    driver = case.start(close_ms=1)
    end_outage = case.begin_outage(driver)
    driver.run("record 2 1.5")
    expect("a flush in the outage", driver.run("flush"), (0, 0, 3, 0))
    end_outage()
    eventually("a flush after the outage", lambda: driver.run("flush") == (1, 3, 0, 0))
    case.expect_counted(3)


def the_first_batch_chooses_the_producer_id(case: Case) -> None:
    driver = case.start()
    # An invalid event starts Python's thread, but makes no batch.
    driver.run("record 1 NaN")
    driver.run("flush")
    driver.run("restore")
    driver.run("record 1 1.5")
    driver.run("flush")
    assert case.proxy.attempts[0].producer.startswith("abababab"), case.proxy.attempts[0]


def a_timed_batch_is_periodic_but_its_retries_are_not(case: Case) -> None:
    case.proxy.faults += [Fault(503, taken=True), Fault()]
    driver = case.start()
    for sequence in 1, 2:
        driver.run("record 1 1.5")
        expect(f"the header of batch {sequence}", case.await_batch(sequence).periodic, "true")
    expect("counts", driver.run("close"), (2, 0, 0))
    expect("periodic attempts", [attempt.sequence for attempt in case.proxy.attempts if attempt.periodic], [1, 2])
    case.expect_counted(2)


def a_periodic_batch_has_at_most_a_thousand_events(case: Case) -> None:
    for events, header in (PERIODIC_EVENTS_MAX, "true"), (PERIODIC_EVENTS_MAX + 1, None):
        driver = case.start()
        end_outage = case.begin_outage(driver)
        driver.run(f"record {events} 1.5")
        end_outage()
        attempt = case.await_batch(2)
        expect("the events and the header", (attempt.body.count(b"\n"), attempt.periodic), (events, header))
        driver.exit()
        case.proxy.attempts.clear()
        case.proxy.holding.clear()


def a_backlog_is_not_periodic(case: Case) -> None:
    # With this name, a full batch has few enough events to be periodic.
    case.app = "x" * 1000
    driver = case.start()
    end_outage = case.begin_outage(driver)
    driver.run(f"record {3 * BATCH_BYTES // 1000} 1.5")
    end_outage()
    expect("the headers of full batches", [case.await_batch(sequence).periodic for sequence in (2, 3)], [None, None])


def flush_close_and_exit_are_not_periodic(case: Case) -> None:
    for ending in "flush", "close", None:
        driver = case.start()
        for command in "record 1 1.5", "flush", "record 1 1.5", ending:
            if command:
                driver.run(command)
        driver.exit()
    # On a slow machine, the timer may send a batch before the command arrives.
    for earlier, attempt in itertools.pairwise(case.proxy.attempts):
        if attempt.periodic and attempt.producer == earlier.producer:
            assert attempt.arrived - earlier.arrived > INTERVAL_SECONDS - TIMER_SLACK, f"the timer did not send {attempt}"
    case.expect_counted(6)


def a_sender_that_cannot_afford_to_wait_is_not_periodic(case: Case) -> None:
    for buffer_bytes, close_ms, header in (4 * BATCH_BYTES, 3000, "true"), (4 * BATCH_BYTES - 1, 3000, None), (1 << 24, 2999, None):
        driver = case.start(buffer_bytes=buffer_bytes, close_ms=close_ms)
        driver.run("record 1 1.5")
        expect(f"the header with {buffer_bytes} bytes and {close_ms} ms", case.await_batch(1).periodic, header)
        wait_until("the acknowledgement", lambda driver=driver: driver.run("flush") == (1, 1, 0, 0))
        case.proxy.attempts.clear()


def batches_reuse_their_connection(case: Case) -> None:
    batches = 12
    case.proxy.faults += [ACCEPTED] * batches
    driver = case.start()
    for sequence in range(1, batches + 1):
        driver.run("record 1 1.5")
        # The last batches follow a pause.
        if sequence > batches - 2:
            case.await_batch(sequence)
        driver.run("flush")
    # Node.js alternates between two connections, and closes one that a slow machine leaves idle for four seconds.
    ports = [attempt.client_port for attempt in case.proxy.attempts]
    assert len(set(ports)) <= batches // 2, ports


def a_closed_idle_connection_is_not_a_failure(case: Case) -> None:
    case.proxy.faults += [Fault(200, body=ACCEPTED.body, hangs_up=True)] * 3
    driver = case.start(case.proxy.url, case.closed_url)
    for sent in 1, 2, 3:
        driver.run("record 1 1.5")
        expect("the result and the counts", driver.run("flush"), (1, sent, 0, 0))
    expect("the log", driver.exit(), "")


def a_forked_child_sends_only_its_own_events(case):
    driver = case.start()
    end_outage = case.begin_outage(driver)
    driver.run("record 2 1.5")
    # The proxy still holds the parent's request, but lets the children through.
    case.proxy.faults.clear()
    driver.run("fork 10 1.5")
    driver.run("fork 10 1.5")
    end_outage()
    expect("the parent's counts", driver.run("close"), (3, 0, 0))
    case.expect_counted(23)


def a_forked_child_has_its_own_connection(case: Case) -> None:
    driver = case.start()
    for command in "record 1 1.5", "flush", "fork 1 1.5", "record 1 1.5":
        driver.run(command)
    expect("the parent's counts", driver.run("close"), (2, 0, 0))
    parent = case.proxy.attempts[0]
    producers = {attempt.producer for attempt in case.proxy.attempts if attempt.client_port == parent.client_port}
    expect("producers on the parent's connection", producers, {parent.producer})
    case.expect_counted(3)


SCENARIOS = [
    exit_flushes_past_a_node_that_is_down,
    a_full_buffer_drops_events_and_drains_in_batches,
    a_process_killed_in_an_outage_has_logged_its_drops,
    sending_frees_the_buffer,
    retries_count_once,
    a_retry_waits_for_retry_after,
    invalid_and_rejected_events_are_dropped,
    a_final_status_drops_the_batch,
    close_gives_up_on_a_node_that_hangs,
    exit_gives_up_in_an_outage,
    flushed_events_survive_a_kill,
    flush_does_not_wait_for_the_interval,
    a_flush_that_times_out_keeps_its_events,
    the_first_batch_chooses_the_producer_id,
    a_timed_batch_is_periodic_but_its_retries_are_not,
    a_periodic_batch_has_at_most_a_thousand_events,
    a_backlog_is_not_periodic,
    flush_close_and_exit_are_not_periodic,
    a_sender_that_cannot_afford_to_wait_is_not_periodic,
    batches_reuse_their_connection,
]
# The other languages have no fork, and their HTTP libraries manage the connections.
PYTHON_SCENARIOS = [
    a_closed_idle_connection_is_not_a_failure,
    a_forked_child_sends_only_its_own_events,
    a_forked_child_has_its_own_connection,
]


def build(language, directory):
    """Returns the command that runs the driver."""
    if language == "go":
        subprocess.run(["go", "build", "-buildvcs=false", "-o", f"{directory}/driver"], cwd=DRIVERS, check=True)
        return [f"{directory}/driver"]
    if language == "java":
        sources = [SOURCES / "HourmarkSender.java", DRIVERS / "Driver.java"]
        subprocess.run(["javac", "--release", "25", "-encoding", "UTF-8", "-Xlint:all", "-Werror", "-d", directory, *sources], check=True)
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", directory, "Driver"]
    return {"python": [sys.executable, DRIVERS / "driver.py"], "node": ["node", DRIVERS / "driver.mjs"]}[language]


def check(language, cluster, proxy_port, closed_url):
    command = build(language, cluster.directory)
    for scenario in SCENARIOS + (PYTHON_SCENARIOS if language == "python" else []):
        name = f"{language}-{scenario.__name__}"
        say(name)
        with Proxy(proxy_port, cluster.nodes[0].http) as proxy, contextlib.ExitStack() as cleanup:
            threading.Thread(target=proxy.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
            cleanup.callback(proxy.shutdown)
            scenario(Case(name, command, proxy, cluster, closed_url, cleanup))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="python,node,go,java", help="languages, with commas")
    parser.add_argument("--port", type=int, default=27800, help="the first of four ports")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, Cluster(1, options.port, directory) as cluster, socket.socket() as closed:
        # A port that is bound but not listening rejects connections.
        closed.bind(("127.0.0.1", options.port + 2))
        for language in options.only.split(","):
            check(language, cluster, options.port + 3, f"http://127.0.0.1:{options.port + 2}")
    say("senders: passed")


if __name__ == "__main__":
    main()
