#!/usr/bin/env python3
"""Tests `hourmark settings --split-environments` while a source reads from a real Kafka broker. Needs Java 25 and Maven.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_environments.py

The setting changes several times under load. Each record must count once, for APP or for ENVIRONMENT/APP, and keep its label. Records that
are produced after the command has returned must get the new names.
"""

import collections
import concurrent.futures
import json
import random
import threading

from kafka_source import ALL_TIME, HANG_GUARD_SECONDS, Driver, event, run_script, start_nodes
from support import harness, kafka_cluster
from support.harness import say
from support.waiting import wait_until

TOPIC, PARTITIONS = "requests", 4
APPS = [f"app-{number}" for number in range(10)]
ENVIRONMENTS = ("production", "staging")


def record(app, environment, value=1):
    return json.dumps(json.loads(event(app, value)) | ({"stage": environment} if environment else {}))


def produce(driver, stopped):
    """Returns the values that were sent, by app and environment."""
    chooser, sent = random.Random(1), collections.defaultdict(list)
    while not stopped.wait(0.005):
        records = [(chooser.choice(APPS), chooser.choice((*ENVIRONMENTS, None)), chooser.randint(1, 100_000)) for _ in range(200)]
        driver.send(TOPIC, [record(*fields) for fields in records], partitions=PARTITIONS)
        for app, environment, value in records:
            sent[app, environment].append(value)
    return sent


def wait_for_progress(hourmark):
    target = hourmark.summary()["count"] + 3000
    wait_until(f"{target} events", lambda: hourmark.summary()["count"], lambda count: count >= target)


def check_counted_once(hourmark, sent):
    for app in APPS:
        for environment in ENVIRONMENTS:
            query = f"/v1/summary?{ALL_TIME}&label=environment:{environment}&app_id="
            mixed, split = (hourmark.cluster.result(query + name) for name in (app, f"{environment}/{app}"))
            assert mixed["count"] > 0 and split["count"] > 0, (mixed, split)
            values = sent[app, environment]
            assert (mixed["count"] + split["count"], mixed["sum_ms"] + split["sum_ms"]) == (len(values), sum(values)), (mixed, split)


def test_environments(directory, port):
    with (
        kafka_cluster.KafkaCluster(directory, port) as kafka,
        start_nodes(directory, port + 10, kafka) as hourmark,
        concurrent.futures.ThreadPoolExecutor(1) as executor,
        Driver(kafka, directory) as driver,
    ):
        hourmark.cluster.wait_level(harness.LEVEL_LABELS)
        kafka.create_topic(TOPIC, PARTITIONS)
        hourmark.add(TOPIC, "--label", "environment=stage")
        stopped, markers = threading.Event(), []
        producing = executor.submit(produce, driver, stopped)
        for number, setting in enumerate(("on", "off") * 3):
            wait_for_progress(hourmark)
            hourmark.run("settings", "--split-environments", setting)
            app = f"marker-{number}"
            driver.send(TOPIC, [record(app, "staging")])
            markers.append(f"staging/{app}" if setting == "on" else app)
            wait_until(f"the event of {markers[-1]}", lambda: hourmark.summary(markers[-1])["count"])
            say(f"ok: the source follows the setting {setting}")
        stopped.set()
        sent = producing.result(HANG_GUARD_SECONDS)

        total = sum(map(len, sent.values())) + len(markers)
        hourmark.expect_count(TOPIC, None, total)
        check_counted_once(hourmark, sent)
        hourmark.cluster.digests_agree()
        say(f"ok: {total} records were counted once")


if __name__ == "__main__":
    run_script(test_environments, __doc__, 25500)
