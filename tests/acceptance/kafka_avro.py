#!/usr/bin/env python3
"""Tests an Avro source with three nodes, a real Kafka broker and Confluent's real serializer. Needs Java 25 and Maven.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_avro.py [--only TEST] [--speed [--against OLD_BINARY]]

The registry is the stand-in of kafka_registry.py, because Confluent's server is on neither Maven Central nor PyPI. kafka_references.py
uses a real registry.

exactness: producers mix three versions of a schema with logical timestamps and nullable unions. Meanwhile, the node that runs the reader
is killed several times, the registry goes down, and its password changes. After each step, every hour and every route of every app must
have the count, the sum and the errors that were sent.

lookups: schemas are found by a GUID in a header, in another context, and under a subject that is not named after the topic.

limits: schemas that would overflow the stack or never finish are rejected within a second of CPU time, by nodes with capped memory.

--speed instead prints the records per CPU second of a single node, for a JSON topic and an Avro topic with the same events.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any
from unittest import mock

from kafka_registry import DEFAULT_CONTEXT, USER, Registry, encode_login
from kafka_source import ALL_TIME, HANG_GUARD_SECONDS, PASSWORD, WRONG_PASSWORD, YESTERDAY, Hourmark, start_nodes
from support import harness, kafka_cluster
from support.harness import say
from support.waiting import wait_until

PACKAGES = ("confluent-kafka[avro]==2.16.2", "fastavro==1.16.0")
ENVIRONMENT = kafka_cluster.JARS.parent / "kafka-avro"
TOPIC = "requests"
PARTITIONS = 3
NEW_PASSWORD = "rotated-horse-battery"
APPS = ("cart", "checkout", "login", "search", "shipping")
ROUTES = ("/items", "/orders", "/users")
MIDNIGHT = datetime.datetime.combine(YESTERDAY, datetime.time(), datetime.UTC)
# A binary from before detection needs them.
FIELD_FLAGS = ("--app", "service", "--time", "ts", "--value", "duration_ms", "--route-field", "path", "--status-field", "status")
# The benchmark repeats this many events, because Python serializes slowly.
DISTINCT_EVENTS = 10_000
# What a node may allocate in addition to what it has at its start.
MEMORY_GROWTH_BYTES_MAX = 512 << 20
REJECTION_CPU_SECONDS_MAX = 1


def record_type(name: str, **types: object) -> dict[str, object]:
    """Returns the schema of a record. Unions that begin with null get it as their default."""
    fields = [
        {"name": field, "type": kind} | ({"default": None} if isinstance(kind, list) and kind[0] == "null" else {})
        for field, kind in types.items()
    ]
    return {"type": "record", "name": name, "namespace": "com.example", "fields": fields}


MILLISECONDS = {"type": "long", "logicalType": "timestamp-millis"}
MICROSECONDS = {"type": "long", "logicalType": "timestamp-micros"}
SCHEMAS = {
    1: record_type("Request", service="string", ts=MILLISECONDS, duration_ms="int", path=["null", "string"], status=["null", "int"]),
    # Adds a field before the others, and widens the duration.
    2: record_type(
        "Request",
        client=["null", record_type("Client", agent="string", hops={"type": "array", "items": "int"})],
        service="string",
        ts=MILLISECONDS,
        duration_ms="long",
        path=["null", "string"],
        status=["null", "int"],
    ),
    # Removes that field, reverses the fields and the unions, and changes the unit of the timestamp.
    3: record_type(
        "Request",
        status=["int", "null"],
        path=["string", "null"],
        duration_ms=["null", "double"],
        ts=["null", MICROSECONDS],
        service="string",
    ),
}


@dataclasses.dataclass(frozen=True)
class Request:
    """An event, with the field names of the schemas."""

    service: str
    ts: datetime.datetime
    duration_ms: int
    path: str | None
    status: int | None

    @staticmethod
    def choose(chooser: random.Random) -> Request:
        return Request(
            service=chooser.choice(APPS),
            ts=MIDNIGHT + datetime.timedelta(milliseconds=chooser.randrange(3 * 3_600_000)),
            duration_ms=chooser.randint(1, 10_000),
            path=chooser.choice((*ROUTES, None)),
            status=chooser.choice((200, 200, 200, 404, 503, None)),
        )

    def to_json(self) -> bytes:
        return json.dumps(vars(self) | {"ts": round(self.ts.timestamp() * 1000)}, separators=(",", ":")).encode()


class Client:
    """Confluent's producer and serializers. They can be imported only after `enter_environment`."""

    def __init__(self, kafka: kafka_cluster.KafkaCluster, registry_url: str) -> None:
        from confluent_kafka import Producer
        from confluent_kafka.schema_registry.avro import AvroSerializer
        from confluent_kafka.serialization import MessageField, SerializationContext

        self.failures: list[object] = []
        reports = {"delivery.report.only.error": True, "on_delivery": lambda error, _: self.failures.append(error)}
        self.producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": True} | reports)
        schemas = registry_client(registry_url)
        self.serializers = {version: AvroSerializer(schemas, json.dumps(schema)) for version, schema in SCHEMAS.items()}
        self.context = SerializationContext(TOPIC, MessageField.VALUE)

    def to_avro(self, request: Request, version: int) -> bytes:
        """The first use of a version registers it."""
        client = {"agent": 'a "quoted"\nnäme', "hops": [1, 2]} if request.duration_ms % 2 else None
        return self.serializers[version](vars(request) | {"client": client}, self.context)

    def send(self, topic: str, values: Sequence[bytes]) -> None:
        """Spreads the values over all partitions, and returns when the broker has them."""
        for number, value in enumerate(values):
            self.producer.produce(topic, value, partition=number % PARTITIONS)
        self.flush()

    def send_with(self, serializer: Callable[..., bytes], topic: str, records: Sequence[dict[str, Any]]) -> None:
        """Like `send`, with the headers that the serializer adds."""
        from confluent_kafka.serialization import MessageField, SerializationContext

        for number, record in enumerate(records):
            context = SerializationContext(topic, MessageField.VALUE, [])
            value = serializer(record, context)
            self.producer.produce(topic, value, partition=number % PARTITIONS, headers=context.headers)
        self.flush()

    def flush(self) -> None:
        assert self.producer.flush(HANG_GUARD_SECONDS) == 0 and not self.failures, self.failures


def registry_client(url: str) -> Any:
    """Returns Confluent's client of a registry."""
    from confluent_kafka.schema_registry import SchemaRegistryClient

    return SchemaRegistryClient({"url": url, "basic.auth.user.info": f"{USER}:{PASSWORD}"})


def check_exact(hourmark: Hourmark, source: str, sent: Sequence[Request], copies: int = 1) -> None:
    """Waits for the source, and compares each hour and each route of each app with what was sent."""
    hourmark.expect_count(source, None, len(sent) * copies)
    selections = collections.defaultdict(list)
    for request in sent:
        hour = f"from={request.ts:%FT%H}:00:00Z&to={request.ts + datetime.timedelta(hours=1):%FT%H}:00:00Z"
        selections[f"app_id={request.service}&{hour}"].append(request)
        if request.path:
            selections[f"app_id={request.service}&route={request.path}&{ALL_TIME}"].append(request)
    for selection, requests in selections.items():
        summary = hourmark.cluster.result(f"/v1/summary?{selection}")
        expected = {
            "count": copies * len(requests),
            "sum_ms": copies * sum(request.duration_ms for request in requests),
            "error_count": copies * sum(request.status == 503 for request in requests),
        }
        assert expected.items() <= summary.items(), (selection, expected, summary)


def registry_flags(registry: Registry, path: str = "") -> list[str]:
    return ["--schema-registry", registry.url + path, "--schema-registry-user", USER, "--schema-registry-password-file", "/dev/stdin"]


class Story:
    """The steps of the test, which build on each other."""

    def __init__(self, hourmark: Hourmark, client: Client, registry: Registry, seed: int) -> None:
        self.hourmark = hourmark
        self.client = client
        self.registry = registry
        self.chooser = random.Random(seed)
        self.sent: list[Request] = []

    def adding_needs_the_login(self) -> None:
        self.send(300, [1])
        for flags in (["--schema-registry", self.registry.url], registry_flags(self.registry)):
            error = self.hourmark.add(TOPIC, *flags, stdin=WRONG_PASSWORD, code=1)
            assert "rejected the login" in error, error
        assert not self.hourmark.sources()
        self.hourmark.add(TOPIC, *registry_flags(self.registry), stdin=PASSWORD + "\n")

    def schema_evolves_while_leaders_are_killed(self) -> None:
        with self.traffic([1, 2]):
            for _ in range(3):
                self.wait_for_progress()
                with self.reader_killed():
                    self.wait_for_progress()

    def new_schema_waits_for_the_registry(self) -> None:
        # Only the producer knows this version.
        self.client.to_avro(self.sent[0], 3)
        self.registry.stop()
        counted = len(self.sent)
        self.send(PARTITIONS, [3])
        self.send(300, [1, 2, 3])
        self.expect_waiting("cannot reach the schema registry", counted)
        with self.reader_killed():
            self.expect_waiting("cannot reach the schema registry", counted)
        self.registry.start()

    def leader_is_killed_under_load_during_an_outage(self) -> None:
        with self.traffic([1, 2, 3]):
            self.wait_for_progress()
            self.registry.stop()
            with self.reader_killed():
                self.wait_for_error("cannot reach the schema registry")
                self.registry.start()
                self.wait_for_progress()

    def new_password_keeps_the_offsets(self) -> None:
        self.registry.password = NEW_PASSWORD
        counted = len(self.sent)
        # The next reader must fetch the schemas again.
        with self.reader_killed():
            self.send(300, [1, 2, 3])
            self.expect_waiting("rejected the login", counted)
        self.hourmark.add(TOPIC, *registry_flags(self.registry), stdin=NEW_PASSWORD)

    def send(self, count: int, versions: Sequence[int]) -> None:
        requests = [Request.choose(self.chooser) for _ in range(count)]
        self.client.send(TOPIC, [self.client.to_avro(request, self.chooser.choice(versions)) for request in requests])
        self.sent += requests

    @contextlib.contextmanager
    def traffic(self, versions: Sequence[int]) -> Iterator[None]:
        """Sends records during a block."""
        stopped = threading.Event()

        def produce() -> None:
            while not stopped.wait(0.03):
                self.send(6, versions)

        with concurrent.futures.ThreadPoolExecutor(1) as executor:
            producing = executor.submit(produce)
            try:
                yield
            finally:
                stopped.set()
                producing.result()

    @contextlib.contextmanager
    def reader_killed(self) -> Iterator[None]:
        """Keeps the reader's node down during a block. That node is always the leader of a partition."""
        cluster = self.hourmark.cluster
        reader_id = wait_until("a reader", lambda: self.source()["node"], lambda node: node is not None)
        name = next(node["name"] for node in cluster.result("/v1/cluster")["nodes"] if node["id"] == reader_id)
        victim = next(node for node in cluster.nodes if name == f"node-{node.number}")
        say(f"killing {name} after {len(self.sent)} records")
        victim.kill()
        wait_until("another reader", self.source, lambda source: source["node"] not in (None, reader_id))
        yield
        victim.start()
        cluster.wait_highest_level()
        cluster.wait_whole()

    def source(self) -> dict[str, Any]:
        return self.hourmark.wait_for_source(TOPIC, topic=TOPIC)

    def wait_for_progress(self) -> None:
        target = len(self.sent) + 100
        wait_until(f"{target} events", lambda: self.hourmark.summary()["count"], lambda count: count >= target)

    def wait_for_error(self, error: str) -> None:
        wait_until(f"the error `{error}`", self.source, lambda source: source["state"] == "retrying" and error in (source["error"] or ""))

    def expect_waiting(self, error: str, counted: int) -> None:
        """Checks that the source reports an error, and has neither counted nor skipped any record after the first `counted`."""
        self.wait_for_error(error)
        self.hourmark.wait_for_source(TOPIC, state="retrying", lag_records=len(self.sent) - counted)
        assert self.hourmark.summary()["count"] == counted, (counted, self.hourmark.summary())


def check_no_password_is_shown(hourmark: Hourmark, directory: pathlib.Path) -> None:
    for command in (["source", "list"], ["status"], ["audit"]):
        hourmark.run(*command, "-o", "json")
    texts = hourmark.output + [path.read_text() for path in directory.glob("node-*.log")]
    for password in (PASSWORD, WRONG_PASSWORD, NEW_PASSWORD):
        leaks = [line for text in texts for line in text.splitlines() if password in line or encode_login(password) in line]
        assert not leaks, leaks[0]


def test_exactness(directory: pathlib.Path, kafka: kafka_cluster.KafkaCluster, registry: Registry, options: argparse.Namespace) -> None:
    with start_nodes(directory, options.base_port + 10, kafka, "--partitions", "3") as hourmark:
        hourmark.cluster.wait_highest_level()
        story = Story(hourmark, Client(kafka, registry.url), registry, options.seed)
        for step in (
            story.adding_needs_the_login,
            story.schema_evolves_while_leaders_are_killed,
            story.new_schema_waits_for_the_registry,
            story.leader_is_killed_under_load_during_an_outage,
            story.new_password_keeps_the_offsets,
        ):
            step()
            check_exact(hourmark, TOPIC, story.sent)
            say(f"ok {step.__name__}: {len(story.sent)} records were counted once")
        assert len(registry.contexts[DEFAULT_CONTEXT]) == len(SCHEMAS), registry.contexts
        hourmark.cluster.digests_agree()
        check_no_password_is_shown(hourmark, directory)


def test_lookups(directory: pathlib.Path, kafka: kafka_cluster.KafkaCluster, registry: Registry, options: argparse.Namespace) -> None:
    from confluent_kafka.schema_registry import header_schema_id_serializer, record_subject_name_strategy
    from confluent_kafka.schema_registry.avro import AvroSerializer

    # Each topic has the path of its producer's URL, that of its source's URL, and the settings of its serializer.
    topics = {
        "guid-in-header": ("", "", {"schema.id.serializer": header_schema_id_serializer}),
        "subject-of-record": ("", "", {"subject.name.strategy": record_subject_name_strategy}),
        "context-of-subject": ("/contexts/.eu", "", {}),
        "context-in-url": ("/contexts/.us", "/contexts/.us", {"subject.name.strategy": record_subject_name_strategy}),
    }
    # The first schema of each other context has the same ID.
    registry.register("unrelated-value", {"schema": json.dumps(SCHEMAS[3])})
    client = Client(kafka, registry.url)
    chooser = random.Random(options.seed)
    sent: list[Request] = []
    with start_nodes(directory, options.base_port + 10, kafka, "--partitions", "3") as hourmark:
        hourmark.cluster.wait_highest_level()
        for topic, (producer_path, source_path, settings) in topics.items():
            kafka.create_topic(topic, PARTITIONS)
            # The first field is null, so a value without a prefix begins with the same byte as a prefix.
            serializer = AvroSerializer(registry_client(registry.url + producer_path), json.dumps(SCHEMAS[2]), conf=settings)
            requests = [Request.choose(chooser) for _ in range(100)]
            client.send_with(serializer, topic, [vars(request) for request in requests])
            sent += requests
            hourmark.add(topic, *registry_flags(registry, source_path), stdin=PASSWORD)
            check_exact(hourmark, topic, sent)
            say(f"ok {topic}")


def excessive_schemas() -> Iterator[tuple[str, dict[str, object], str]]:
    """Yields a name, a schema, and the limit that it exceeds."""

    def with_unused(types: list[dict[str, object]]) -> dict[str, object]:
        return record_type("Request", unused=["null", *types])

    def record(number: int, *types: str) -> dict[str, object]:
        fields = [{"name": f"f{position}", "type": kind} for position, kind in enumerate(types)]
        return {"type": "record", "name": f"T{number}", "fields": fields}

    chain = [record(number, f"T{number + 1}") for number in range(29_999)] + [record(29_999, "int")]
    yield "chain", with_unused(chain), "limit of 256 levels"
    doubling = [record(0, "int", "int")] + [record(number, f"T{number - 1}", f"T{number - 1}") for number in range(1, 50)]
    yield "doubling", with_unused(doubling), "limit of 1000000 fields"


def cap_memory(node: harness.Node) -> None:
    """Makes the node's allocations fail once it has grown by MEMORY_GROWTH_BYTES_MAX."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    cap = int(re.findall(r"VmData:\s*(\d+) kB", status)[0]) * 1024 + MEMORY_GROWTH_BYTES_MAX
    resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (cap, cap))


def test_limits(directory: pathlib.Path, kafka: kafka_cluster.KafkaCluster, registry: Registry, options: argparse.Namespace) -> None:
    with start_nodes(directory, options.base_port + 10, kafka, "--partitions", "3") as hourmark:
        cluster = hourmark.cluster
        cluster.wait_highest_level()
        for node in cluster.nodes:
            cap_memory(node)
        story = Story(hourmark, Client(kafka, registry.url), registry, options.seed)
        story.send(300, [1])
        hourmark.add(TOPIC, *registry_flags(registry), stdin=PASSWORD)
        check_exact(hourmark, TOPIC, story.sent)

        for name, schema, limit in excessive_schemas():
            schema_id = registry.register(f"{TOPIC}-value", {"schema": json.dumps(schema, separators=(",", ":"))})["id"]
            offset = hourmark.offsets(TOPIC)[0]
            started, cpu_before = time.monotonic(), cpu_seconds(cluster)
            # The prefix is followed by the null of the only field.
            story.client.send(TOPIC, [b"\0" + schema_id.to_bytes(4, "big") + b"\0"])
            story.wait_for_error(f"schema {schema_id} cannot be used")
            elapsed, cpu = time.monotonic() - started, cpu_seconds(cluster) - cpu_before
            error = hourmark.sources()[TOPIC]["error"]
            assert limit in error and f"--skip-to 0:{offset + 1}" in error, error
            # Unlike the elapsed time, the CPU time does not depend on the other load of the machine.
            assert cpu < REJECTION_CPU_SECONDS_MAX, f"the nodes needed {cpu:.2f} CPU seconds to reject {name}"

            # Only the partition with that record waits.
            story.send(300, [1])
            wait_until("the other partitions", hourmark.summary, lambda total: total["count"] == len(story.sent) - 300 // PARTITIONS)
            for node in cluster.nodes:
                assert node.process.poll() is None, f"node {node.number} has ended; its log is in {directory}"
                assert json.loads(hourmark.get(node, f"/v1/top?{ALL_TIME}"))["total"]["count"] > 0
            hourmark.run("source", "resume", TOPIC, "--skip-to", f"0:{offset + 1}")
            check_exact(hourmark, TOPIC, story.sent)
            say(f"ok {name}: rejected after {elapsed:.2f} s, and {cpu:.2f} CPU seconds of all nodes: {error}")
        cluster.digests_agree()


def cpu_seconds(cluster: harness.Cluster) -> float:
    """Reads Linux's CPU clock of each process (see clock_getcpuclockid), because /proc counts only hundredths of a second."""
    return sum(time.clock_gettime(~node.process.pid << 3 | 2) for node in cluster.nodes)


def catch_up(hourmark: Hourmark, count: int) -> float:
    """Runs the source until `count` events are stored, and pauses it. Returns the CPU seconds."""
    before = cpu_seconds(hourmark.cluster)
    hourmark.run("source", "resume", TOPIC)
    wait_until(
        f"{count} records",
        lambda: hourmark.wait_for_source(TOPIC, state="running")["partitions"],
        lambda partitions: sum(partition["offset"] for partition in partitions) == count,
    )
    # A query waits for the aggregation.
    hourmark.expect_count(TOPIC, None, count)
    seconds = cpu_seconds(hourmark.cluster) - before
    hourmark.pause(TOPIC)
    return seconds


def measure_speed(directory: pathlib.Path, kafka: kafka_cluster.KafkaCluster, registry: Registry, options: argparse.Namespace) -> None:
    kafka.create_topic("json", PARTITIONS)
    client = Client(kafka, registry.url)
    chooser = random.Random(options.seed)
    requests = sorted((Request.choose(chooser) for _ in range(DISTINCT_EVENTS)), key=lambda request: request.ts)
    values = {"json": [request.to_json() for request in requests], TOPIC: [client.to_avro(request, 1) for request in requests]}
    variants = [("JSON", harness.BINARY, "json", []), ("Avro", harness.BINARY, TOPIC, registry_flags(registry))]
    if options.against:
        variants.append(("JSON, old binary", options.against, "json", []))
    for topic in values:
        client.send(topic, values[topic])

    copies = 1
    copies_per_round = max(1, options.records // DISTINCT_EVENTS)
    rates = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        clusters: collections.deque[tuple[str, Hourmark]] = collections.deque()
        for number, (name, binary, topic, flags) in enumerate(variants, 1):
            with mock.patch.object(harness, "BINARY", binary):
                cluster = harness.Cluster(1, options.base_port + 10 * number, tempfile.mkdtemp(dir=directory), ["--partitions", "3"])
                hourmark = Hourmark(stack.enter_context(cluster), kafka)
                cluster.wait_highest_level()
                hourmark.add(TOPIC, *FIELD_FLAGS, *flags, topic=topic, stdin=PASSWORD)
            catch_up(hourmark, DISTINCT_EVENTS)
            clusters.append((name, hourmark))
        for _ in range(options.rounds):
            for topic in list(values) * copies_per_round:
                client.send(topic, values[topic])
            copies += copies_per_round
            for name, hourmark in clusters:
                rates[name].append(copies_per_round * DISTINCT_EVENTS / catch_up(hourmark, copies * DISTINCT_EVENTS))
            clusters.rotate()
        for _, hourmark in clusters:
            hourmark.run("source", "resume", TOPIC)
            check_exact(hourmark, TOPIC, requests, copies)
    for name, runs in rates.items():
        median = statistics.median(runs)
        share = median / statistics.median(rates["JSON"])
        print(f"{name}: {median:,.0f} records per CPU second, {share:.0%} of JSON (runs from {min(runs):,.0f} to {max(runs):,.0f})")


def enter_environment() -> None:
    """Installs Confluent's client in a virtual environment, and restarts this script there."""
    if pathlib.Path(sys.prefix).resolve() == ENVIRONMENT.resolve():
        return
    python = ENVIRONMENT / "bin/python"
    if not (ENVIRONMENT / "bin/pip").exists():
        subprocess.run([sys.executable, "-m", "venv", ENVIRONMENT], check=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", *PACKAGES], check=True)
    os.execv(python, [python, *sys.argv])


def main() -> None:
    tests = {"exactness": test_exactness, "lookups": test_lookups, "limits": test_limits}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tests, help="run only this test")
    parser.add_argument("--speed", action="store_true", help="measure instead of testing")
    parser.add_argument("--against", metavar="OLD_BINARY", help="with --speed, also read the JSON topic with this binary")
    parser.add_argument("--records", type=int, default=300_000, help="with --speed, the records of each run")
    parser.add_argument("--rounds", type=int, default=5, help="with --speed, the runs whose median is printed")
    parser.add_argument("--seed", type=int, default=1, help="selects the records")
    parser.add_argument("--base-port", type=int, default=25550, help="first of the 40 ports that are used")
    options = parser.parse_args()
    if options.against and not options.speed:
        parser.error("--against needs --speed")
    enter_environment()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    selected = [test for name, test in tests.items() if options.only in (None, name)]
    for run in [measure_speed] if options.speed else selected:
        # A failure leaves the directory, which has the logs.
        directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-kafka-avro-"))
        with kafka_cluster.KafkaCluster(directory, options.base_port) as kafka, Registry(options.base_port + 2, PASSWORD) as registry:
            kafka.create_topic(TOPIC, PARTITIONS)
            run(directory, kafka, registry, options)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
