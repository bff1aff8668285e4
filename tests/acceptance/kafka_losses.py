#!/usr/bin/env python3
"""Tests that a source notices when real Kafka brokers lose records, and only then. Needs Java 25 and Maven.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_losses.py

Three brokers compact a topic, recreate topics, and elect leaders with and without a loss. The affected sources must stop, also in clusters
that are restored from backups of before and after the loss. After --accept-loss, every record that was sent must count once.
"""

import collections

from kafka_source import QUICK_FAILOVER, Driver, event, run_script, start_nodes
from support import kafka_cluster
from support.harness import say
from support.waiting import wait_until

# A "running" source sees a log that ends before its offset. A "paused" one sees the log only after it has grown beyond that offset.
RECREATED = ("recreated-running", "recreated-paused")
UNCLEAN = ("unclean-running", "unclean-paused")
# The brokers of the topics that lose nothing, starting with the leader.
INTACT = {"clean-election": "1,2", "restarted": "1"}
REASONS = dict.fromkeys(RECREATED, "deleted and recreated") | dict.fromkeys(
    UNCLEAN, "read up to offset 150, but Kafka has lost its records from offset 100 on"
)


class Topics:
    """Remembers what was sent. A topic, its source and its app have the same name."""

    def __init__(self, driver):
        self.driver = driver
        self.sent = collections.Counter()

    def create(self, topic, brokers, *settings):
        self.driver.run("create-on", topic, brokers, "min.insync.replicas=1", *settings)

    def send(self, topics, count):
        """Numbers the records, so that the sum tells a lost record and a repeated one from two correct ones."""
        for topic in topics:
            self.driver.send(topic, [event(topic, self.sent[topic] + number) for number in range(count)])
            self.sent[topic] += count
        # A producer's sequence numbers do not fit a log that has lost records.
        self.driver.run("close", "none")

    def expect_counted_once(self, hourmark, topics):
        for topic in topics:
            hourmark.expect_count(topic, topic, self.sent[topic])
            assert hourmark.summary(topic)["sum_ms"] == sum(range(self.sent[topic])), (topic, hourmark.summary(topic))


def check_compaction_warns(hourmark, topics):
    topics.create("compacted", "2", "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
    topics.send(["compacted"], 1)
    hourmark.add("compacted")
    assert "the topic is compacted" in hourmark.output[-1], hourmark.output[-1]
    topics.expect_counted_once(hourmark, ["compacted"])
    hourmark.pause("compacted")
    # All records have the same key. The cleaner keeps the active segment, and the last record before it.
    topics.send(["compacted"], 50)
    topics.send(["compacted"], 1)
    wait_until("the cleaner", lambda: topics.driver.run("count-committed", "compacted"), "2".__eq__)
    hourmark.run("source", "resume", "compacted")
    hourmark.expect_count("compacted", "compacted", 3)
    for command in (["source", "list"], ["status", "--check"]):
        output = hourmark.run(*command, "-o", "table") + hourmark.output[-1]
        assert "compaction removed 49 records" in output, output
    assert has_metrics(hourmark, "compacted")
    hourmark.run("source", "remove", "compacted")
    wait_until("the source to leave the metrics", lambda: not has_metrics(hourmark, "compacted"))
    say("ok: a compacted topic warns")


def has_metrics(hourmark, source):
    return any(f'source="{source}"' in hourmark.get(node, "/metrics") for node in hourmark.cluster.nodes)


def check_replay_keeps_its_start(hourmark, topics):
    topics.create("replayed", "2")
    hourmark.add("replayed", "--since", "2099-01-01T00")
    hourmark.pause("replayed")
    topics.send(["replayed"], 10)
    assert "resume it first" in hourmark.add("replayed", "--change-fields", code=1)
    hourmark.run("source", "resume", "replayed")
    hourmark.add("replayed", "--change-fields")
    topics.send(["replayed"], 3)
    hourmark.expect_count("replayed", "replayed", 3)
    hourmark.run("source", "remove", "replayed")
    say("ok: a replay keeps --since until it has caught up")


def add_sources(hourmark, topics):
    replicas = INTACT | dict.fromkeys(RECREATED, "2") | dict.fromkeys(UNCLEAN, "0,1")
    for topic, brokers in replicas.items():
        topics.create(topic, brokers, f"unclean.leader.election.enable={topic in UNCLEAN}")
    topics.send(replicas, 100)
    for topic in replicas:
        hourmark.add(topic)
        assert "warning" not in hourmark.output[-1], hourmark.output[-1]
    topics.expect_counted_once(hourmark, replicas)
    wait_until("the followers", lambda: all(topics.driver.run("count-in-sync", topic) == "2" for topic in [*UNCLEAN, "clean-election"]))


def read_records_that_broker_1_lacks(hourmark, topics):
    hourmark.kafka.brokers[1].kill()
    topics.send([*UNCLEAN, "clean-election"], 50)
    topics.expect_counted_once(hourmark, [*UNCLEAN, "clean-election"])
    say("ok: a source continues after a clean election")


def lose_records(hourmark, topics):
    paused = ("recreated-paused", "unclean-paused")
    for topic in paused:
        hourmark.pause(topic)
    for topic in RECREATED:
        topics.driver.run("delete", topic)
        topics.create(topic, "2")
    hourmark.kafka.brokers[0].kill()
    hourmark.kafka.brokers[1].start()
    for topic in ("recreated-running", "unclean-running"):
        hourmark.wait_for_source(topic, state="stopped")
    topics.send([*REASONS, *INTACT], 170)
    for topic in paused:
        hourmark.run("source", "resume", topic)


def check_loss_must_be_accepted(hourmark):
    for topic, reason in REASONS.items():
        error = hourmark.wait_for_source(topic, state="stopped")["error"]
        assert reason in error and "--accept-loss" in error, error
        hourmark.run("source", "pause", topic)
        for flags in ([], ["--skip-missing"]):
            assert "--accept-loss" in hourmark.run("source", "resume", topic, *flags, code=1)
        assert hourmark.summary(topic)["count"] == (150 if topic in UNCLEAN else 100), (topic, hourmark.summary(topic))
    assert "diverged" in hourmark.run("status", "--check", "-o", "table", code=1)


def check_accepted_loss_is_exact(hourmark, topics):
    # Repeating the command must not read anything again.
    for _ in range(2):
        for topic in REASONS:
            hourmark.run("source", "resume", topic, "--accept-loss")
        topics.send([*REASONS, *INTACT], 5)
        topics.expect_counted_once(hourmark, [*REASONS, *INTACT])


def test_losses(directory, port):
    settings = QUICK_FAILOVER | {"log.cleaner.backoff.ms": 200, "unclean.leader.election.interval.ms": 1000}
    with kafka_cluster.KafkaCluster(directory, port, 3, settings=settings) as kafka, Driver(kafka, directory) as driver:
        kafka.create_topic("ready", 1)
        wait_until("all brokers to be in sync", lambda: driver.run("count-in-sync", "ready") == "3")
        topics = Topics(driver)
        with start_nodes(directory / "original", port + 10, kafka, "--partitions", "3") as hourmark:
            hourmark.cluster.wait_highest_level()
            add_sources(hourmark, topics)
            check_compaction_warns(hourmark, topics)
            check_replay_keeps_its_start(hourmark, topics)
            read_records_that_broker_1_lacks(hourmark, topics)
            hourmark.run("backup", directory / "before")
            lose_records(hourmark, topics)
            check_loss_must_be_accepted(hourmark)
            hourmark.run("backup", directory / "after")
            check_accepted_loss_is_exact(hourmark, topics)
            say("ok: unclean elections and recreated topics stop a source, and a broker's restart does not")
        for backup in ("before", "after"):
            with start_nodes(directory / f"restored-{backup}", port + 10, kafka, "--partitions", "2") as restored:
                restored.cluster.wait_highest_level()
                restored.run("restore", directory / backup)
                # A paused source finds the loss when it is resumed.
                for name, source in restored.sources().items():
                    assert source["state"] == ("stopped" if backup == "after" and name in REASONS else "paused"), source
                    if source["state"] == "paused":
                        restored.run("source", "resume", name)
                check_loss_must_be_accepted(restored)
                check_accepted_loss_is_exact(restored, topics)
                say(f"ok: the same holds for a backup from {backup} the loss")


if __name__ == "__main__":
    run_script(test_losses, __doc__, 25450)
