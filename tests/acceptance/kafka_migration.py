#!/usr/bin/env python3
"""Runs the migration of docs/guides/kafka.md with three nodes and a real broker. Needs Java 25, Maven, curl and kcat.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_migration.py

Each block runs as one shell script while a service sends records. Only addresses and dates are replaced, and the flags of `hourmark start`
are used for a rolling restart. After each block that changes the cluster, every hour must have the count and the sum that were sent.
"""

import collections
import concurrent.futures
import csv
import datetime
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import threading

from kafka_source import ALL_TIME, HANG_GUARD_SECONDS, YESTERDAY, Driver, run_script, start_nodes
from support import harness, kafka_cluster
from support.harness import say
from support.waiting import wait_until

GUIDE = pathlib.Path(harness.ROOT) / "docs/guides/kafka.md"
TOPIC, PARTITIONS, APP, SOURCE = "requests", 2, "checkout", "shop"
RECORDS_PER_HOUR = 100
REPLAYED_FROM = f"{YESTERDAY}T20"


def kafka_address(node):
    return f"127.0.0.1:{node.http + 2}"


class Guide:
    """The blocks of commands that have not run yet."""

    def __init__(self, hourmark, directory):
        self.directory = directory
        nodes = hourmark.cluster.nodes
        replacements = {
            "127.0.0.1:9092": hourmark.kafka.bootstrap,
            "127.0.0.1:9192": kafka_address(nodes[0]),
            "http://127.0.0.1:3600": nodes[0].url,
            "2026-12-26": str(YESTERDAY),
            "2026-12-27": harness.next_day(str(YESTERDAY)),
        } | {f"10.0.0.{node.number}:9092": kafka_address(node) for node in nodes}
        section = GUIDE.read_text().split("\n## Migrate from Kafka, Spark and Cassandra\n")[1].split("\n## ")[0]
        text = re.sub("|".join(map(re.escape, replacements)), lambda found: replacements[found[0]], section)
        blocks = re.findall(r"```console\n(.*?)```", text.replace("\\\n", ""), re.DOTALL)
        self.scripts = collections.deque("\n".join(re.findall(r"^\$ (.*)", block, re.MULTILINE)) for block in blocks)
        self.producer_settings = re.search(r"```properties\n(.*?)```", text, re.DOTALL)[1].split()
        (directory / "hourmark").symlink_to(pathlib.Path(harness.BINARY).resolve())
        self.environment = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}", "HOURMARK_SERVER": nodes[0].url}

    def take(self, words):
        script = self.scripts.popleft()
        assert words in script, f"expected a block with `{words}`, but the guide continues with:\n{script}"
        return script

    def run_next(self, words):
        return self.run(self.take(words))

    def run(self, script):
        """Returns stdout and stderr."""
        command = ["bash", "-euo", "pipefail", "-c", f"exec 2>&1\n{script}"]
        ran = subprocess.run(command, cwd=self.directory, env=self.environment, capture_output=True, text=True, timeout=HANG_GUARD_SECONDS)
        say(f"{script}\n{ran.stdout}")
        assert ran.returncode == 0, f"the block exited with {ran.returncode}"
        return ran.stdout


class Service:
    """Sends records, and remembers the acknowledged ones. Holding `lock` suspends the live traffic."""

    def __init__(self, driver):
        self.driver = driver
        self.lock = threading.Lock()
        self.stopped = threading.Event()
        self.sent = []
        self.settings_after_move = None

    def run(self):
        while not self.stopped.wait(0.01):
            with self.lock:
                self.send(f"{datetime.datetime.now(datetime.UTC):%FT%TZ}", 10)

    def send(self, time, count):
        records = [
            {"service": APP, "ts": time, "duration_ms": 12.75 + number, "path": f"/cart/{number}", "status": 200 if number % 5 else 429}
            for number in range(len(self.sent), len(self.sent) + count)
        ]
        values = [json.dumps(record) for record in records]
        if self.settings_after_move:
            command = ["kcat", "-P", "-t", TOPIC, *(f"-X{setting}" for setting in self.settings_after_move)]
            subprocess.run(command, input="\n".join(values), text=True, check=True, timeout=HANG_GUARD_SECONDS)
        else:
            self.driver.send(TOPIC, values, partitions=PARTITIONS)
        self.sent += records

    def hours(self):
        """Returns the count and the sum of each hour."""
        durations = collections.defaultdict(list)
        for record in self.sent:
            durations[record["ts"][:13]].append(record["duration_ms"])
        return {hour: (len(values), sum(values)) for hour, values in durations.items()}

    def count_status_429(self, since=""):
        return sum(record["status"] == 429 and record["ts"] >= since for record in self.sent)


class Migration:
    """The steps of the guide."""

    def __init__(self, hourmark, guide, service, sending):
        self.hourmark, self.guide, self.service, self.sending = hourmark, guide, service, sending

    def read_the_topic(self):
        output = self.guide.run_next("source add")
        assert f"{YESTERDAY}T00:15:03.123Z, app checkout, 12.75 ms, route /cart/" in output, output
        self.check_counts()
        assert "missing_response_time" in self.guide.run_next("bad-records")
        assert self.hourmark.summary(APP)["error_count"] == 0

    def correct_the_mapping(self):
        change_fields = self.guide.take("--change-fields")
        self.guide.run(change_fields)
        self.check_counts()
        assert 0 < self.hourmark.summary(APP)["error_count"] <= self.service.count_status_429(harness.next_day(str(YESTERDAY)))

        # Kafka keeps half of hour 18 and all of hour 19, which the replay must not count again.
        self.delete_hours(18.5)
        preview = self.guide.take("--dry-run")
        assert "may be incomplete" not in self.guide.run(preview)
        self.guide.run_next("erase")
        self.check_counts_and_errors()
        self.delete_hours(20.5)
        assert "may be incomplete" in self.guide.run(preview)

        self.guide.run(change_fields)
        with self.service.lock:
            self.service.send(f"{YESTERDAY}T03:00:00Z", 10)
        self.check_counts()

    def compare_the_results(self):
        expected = self.service.hours()
        hour = json.loads(self.guide.run_next("curl"))
        assert (hour["count"], hour["sum_ms"]) == expected[REPLAYED_FROM], hour
        self.guide.run_next("export")
        counts = [int(row["count"]) for row in csv.DictReader((self.guide.directory / "day.csv").read_text().splitlines())]
        assert counts == [expected[f"{YESTERDAY}T{hour:02}"][0] for hour in range(24)], counts

    def move_the_producers(self):
        cluster = self.hourmark.cluster
        flags = self.guide.take("hourmark start").removeprefix("hourmark start --data-dir data")
        for node in cluster.nodes:
            node.kill(signal.SIGTERM)
            node.extra += shlex.split(flags.replace(kafka_address(cluster.nodes[0]), kafka_address(node)))
            node.start()
            cluster.wait_highest_level()
            cluster.wait_whole()
        self.guide.run_next("kcat")
        assert self.hourmark.summary("trial")["count"] == 1
        self.service.settings_after_move = self.guide.producer_settings
        self.check_counts()
        self.guide.run_next("source remove")
        self.check_counts_and_errors()

    def delete_hours(self, hours):
        for partition in range(PARTITIONS):
            self.service.driver.run("delete-before", TOPIC, partition, int(hours * RECORDS_PER_HOUR / PARTITIONS))

    def wait_for_traffic(self):
        target = len(self.service.sent) + 50
        wait_until("the service", lambda: self.sending.done() or len(self.service.sent) >= target)
        assert not self.sending.done(), self.sending.exception()

    def check_counts(self):
        """Returns the errors in Hourmark and the records with status 429, both since the first replayed hour."""
        self.wait_for_traffic()
        with self.service.lock:
            if self.hourmark.sources():
                self.hourmark.expect_count(SOURCE, APP, len(self.service.sent))
            hours = self.hourmark.cluster.result(f"/v1/apps/{APP}/hours?{ALL_TIME}")["hours"]
            counted = {hour["hour"][:13]: (hour["count"], hour["sum_ms"]) for hour in hours}
            assert counted == self.service.hours(), (counted, self.service.hours())
            say(f"ok: {len(self.service.sent)} records were counted once")
            expected = self.service.count_status_429(REPLAYED_FROM)
        self.wait_for_traffic()
        return sum(hour["error_count"] for hour in hours if hour["hour"] >= REPLAYED_FROM), expected

    def check_counts_and_errors(self):
        errors, expected = self.check_counts()
        assert errors == expected, f"{errors} errors for {expected} records with status 429"


def test_migration(directory, port):
    with (
        kafka_cluster.KafkaCluster(directory, port) as kafka,
        start_nodes(directory, port + 10, kafka, "--partitions", "3") as hourmark,
        concurrent.futures.ThreadPoolExecutor(1) as executor,
        Driver(kafka, directory) as driver,
    ):
        hourmark.cluster.wait_highest_level()
        kafka.create_topic(TOPIC, PARTITIONS)
        service = Service(driver)
        for hour in range(24):
            service.send(f"{YESTERDAY}T{hour:02}:15:03.123Z", RECORDS_PER_HOUR)
        driver.send(TOPIC, [json.dumps({"service": APP, "ts": f"{YESTERDAY}T23:59:59Z"})])
        guide = Guide(hourmark, directory)
        migration = Migration(hourmark, guide, service, executor.submit(service.run))
        try:
            migration.read_the_topic()
            migration.correct_the_mapping()
            migration.compare_the_results()
            migration.move_the_producers()
        finally:
            service.stopped.set()
        assert not guide.scripts, f"these blocks did not run: {guide.scripts}"


if __name__ == "__main__":
    run_script(test_migration, __doc__, 25350)
