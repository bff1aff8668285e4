#!/usr/bin/env python3
"""Compares three Hourmark nodes with Kafka as the target of a producer, and with Spark as the reader of a topic.

    tests/benches/kafka.py [--only produce|read] [--records 4M] [--rounds 2] [--times live] [--binary target/dist/hourmark]
    tests/benches/kafka.py --only read --times day --routes 20

Runs alternate, and all processes share the machine's cores. Each record is one JSON event from `hourmark bench --save`.

produce: Kafka's kafka-producer-perf-test, with its defaults and acks=all, sends to three brokers (replication 3, at least 2 in sync) and to
three nodes. Both topics have the same number of partitions. Kafka acknowledges before it fsyncs; Hourmark fsyncs on a majority, and also
parses and aggregates the records. A first producer warms the servers up. The rate is that of a second producer after its own warm-up. The
producer takes CPU time from the servers, so `cpu_us` shows the servers' CPU time per record, and `producer_cpu_us` the producer's.
Needs Java 17 and Maven.

read: kcat fills a topic on three brokers. The Spark job of chain.py aggregates it into Cassandra, after a warm-up on another topic. Its
time runs from the start of the query until Cassandra has acknowledged the last row. Hourmark's runs from `hourmark source add` on a new
cluster until a query counts every record. `cpu_us` is that of the three nodes, or of Spark and Cassandra, without the brokers.
With --routes, both sides also group by route and count errors. Spark computes only hours, and Hourmark also minutes.
Needs the same as chain.py.

Every run verifies its counts.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import chain
import side_by_side
from side_by_side import TIMES, Results, count, cpu, harness, kafka_cluster

if TYPE_CHECKING:
    from cassandra.cluster import Session

TOPIC, WARM_UP_TOPIC = "events", "warm-up"
# The producer keeps its payloads in memory, and picks one at random for each record.
PAYLOADS = 100_000
HANG_GUARD_SECONDS = 600

Run = dict[str, float]
# The events and the errors by app, route and hour (YYYY-MM-DDThh).
Routes = dict[tuple[str, str, str], tuple[int, int]]
Expected = chain.Hours | Routes


def warm_up_records(options: argparse.Namespace) -> int:
    return options.records // 4


def cpu_of(processes: list[int]) -> float:
    return sum(map(cpu, processes))


def wait_until(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + HANG_GUARD_SECONDS
    while not is_done():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.02)


@contextlib.contextmanager
def start_nodes(options: argparse.Namespace, flags: Callable[[harness.Node], list[str]]) -> Iterator[harness.Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        cluster = harness.Cluster(3, options.base_port + 10, directory)
        for node in cluster.nodes:
            node.extra = flags(node)
        with cluster:
            cluster.wait_highest_level()
            yield cluster


def count_events(cluster: harness.Cluster) -> int:
    total = cluster.result("/v1/top?from=2000-01-01&to=2200-01-01&by=count&limit=1")["total"]
    return total["count"] if total else 0


def run_producer(options: argparse.Namespace, payloads: pathlib.Path, bootstrap: str, records: int, *flags: object) -> str:
    """Returns the last line of the producer's report."""
    arguments = ["--bootstrap-server", bootstrap, "--topic", TOPIC, "--num-records", records, "--throughput", -1, *flags]
    arguments += ["--payload-file", payloads, "--command-property", "acks=all", *options.producer_property]
    command = kafka_cluster.java("org.apache.kafka.tools.ProducerPerformance", *arguments, jvm=kafka_cluster.JVM_FOR_BENCHMARKS)
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()[-1]


def produce(options: argparse.Namespace, payloads: pathlib.Path, bootstrap: str, servers: list[int], stored: Callable[[], int]) -> Run:
    warm_up = warm_up_records(options)
    records = warm_up + options.records
    run_producer(options, payloads, bootstrap, warm_up)
    servers_before, producer_before = cpu_of(servers), sum(os.times()[2:4])
    report = run_producer(options, payloads, bootstrap, records, "--warmup-records", warm_up)
    producer_seconds = sum(os.times()[2:4]) - producer_before
    # The count comes first, so that the CPU time includes Hourmark's aggregation.
    wrong = abs(stored() - warm_up - records)
    server_seconds = cpu_of(servers) - servers_before
    steady = re.search(r"steady state records sent, ([\d.]+) records/sec.* (\d+) ms 50th.* (\d+) ms 99th", report)
    if not steady:
        raise SystemExit(f"cannot parse the producer's report: {report}")
    return {
        "records_per_s": float(steady[1]),
        "cpu_us": server_seconds / records * 1e6,
        "producer_cpu_us": producer_seconds / records * 1e6,
        "p50_ms": int(steady[2]),
        "p99_ms": int(steady[3]),
        "wrong": wrong,
    }


def produce_to_kafka(options: argparse.Namespace, payloads: pathlib.Path) -> Run:
    with tempfile.TemporaryDirectory() as directory, chain.three_brokers(pathlib.Path(directory), options.base_port) as kafka:
        kafka.create_topic(TOPIC, options.partitions)

        def stored() -> int:
            command = kafka_cluster.java("org.apache.kafka.tools.GetOffsetShell", "--bootstrap-server", kafka.bootstrap, "--topic", TOPIC)
            ends = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
            return sum(int(line.rsplit(":", 1)[1]) for line in ends.splitlines())

        return produce(options, payloads, kafka.bootstrap, kafka.pids, stored)


def produce_to_hourmark(options: argparse.Namespace, payloads: pathlib.Path) -> Run:
    def address(node: harness.Node) -> str:
        return f"127.0.0.1:{node.http + 2}"

    flags = ["--kafka-topics", TOPIC, "--kafka-partitions", str(options.partitions)]
    with start_nodes(options, lambda node: ["--kafka-addr", address(node), *flags]) as cluster:
        bootstrap = ",".join(map(address, cluster.nodes))
        return produce(options, payloads, bootstrap, [node.process.pid for node in cluster.nodes], lambda: count_events(cluster))


def compare_producing(options: argparse.Namespace, directory: pathlib.Path, results: Results) -> None:
    payloads = directory / "payloads"
    side_by_side.save(options.binary, payloads, PAYLOADS, "--prefix", "service", "--routes", options.routes, *TIMES[options.times])
    results.turns(
        {"kafka": lambda: produce_to_kafka(options, payloads), "hourmark-listener": lambda: produce_to_hourmark(options, payloads)}
    )
    results.ratio_goal("the same producer", "hourmark-listener", "kafka", "records_per_s", 2)


def exact_routes(path: pathlib.Path) -> Routes:
    routes: Routes = {}
    with path.open() as lines:
        for event in map(json.loads, lines):
            key = event["app_id"], f"{event['method']} {event['route']}", event["timestamp"][:13]
            events, errors = routes.get(key, (0, 0))
            routes[key] = events + 1, errors + event["error"]
    return routes


def differences(found: dict, expected: dict) -> int:
    return sum(found.get(key) != expected.get(key) for key in found.keys() | expected.keys())


def wrong_in_cassandra(options: argparse.Namespace, table: Session, expected: Expected) -> int:
    if not options.routes:
        return chain.wrong(table.execute(f"SELECT {chain.COLUMNS} FROM bench.rollups"), expected)
    rows = table.execute("SELECT app, route, date, hour, count, errors FROM bench.routes")
    return differences({(app, route, f"{date}T{hour:02}"): (events, errors) for app, route, date, hour, events, errors in rows}, expected)


def wrong_in_hourmark(options: argparse.Namespace, cluster: harness.Cluster, expected: Expected) -> int:
    if not options.routes:
        counts = {(row["app_id"], row["date"], row["hour"]): row["count"] for row in harness.answers(cluster, levels=("hour",))}
        return sum(counts.get(hour, 0) != len(expected.get(hour, ())) for hour in counts.keys() | expected.keys())
    dates = {hour[:10] for _, _, hour in expected}
    url = f"{cluster.urls[0]}/v1/export?from={min(dates)}&to={harness.next_day(max(dates))}&step=hour&group_by=route&format=ndjson"
    with urllib.request.urlopen(url, timeout=HANG_GUARD_SECONDS) as lines:
        found = {(row["app_id"], row["route"], row["from"][:13]): (row["count"], row["error_count"]) for row in map(json.loads, lines)}
    return differences(found, expected)


def read_with_spark(options: argparse.Namespace, servers: chain.Servers, bootstrap: str, table: Session, expected: Expected) -> Run:
    has_routes = options.routes > 0
    with chain.start_spark(servers) as spark:
        processes = [os.getpid(), spark.sparkContext._gateway.proc.pid, *(process.pid for process in servers.running)]

        def read(topic: str) -> Run:
            table.execute("TRUNCATE bench.routes" if has_routes else "TRUNCATE bench.rollups")
            acks: list[float] = []
            job = chain.rollups(spark, bootstrap, topic, in_lines=False, has_routes=has_routes).writeStream.outputMode("update")
            job = job.foreachBatch(chain.storing(table, acks, has_routes))
            job = job.option("checkpointLocation", tempfile.mkdtemp(dir=servers.directory))
            cpu_before, started = cpu_of(processes), time.monotonic()
            job.trigger(availableNow=True).start().awaitTermination()
            cpu_seconds = cpu_of(processes) - cpu_before
            return {"records_per_s": options.records / (acks[-1] - started), "cpu_us": cpu_seconds / options.records * 1e6}

        read(WARM_UP_TOPIC)
        run = read(TOPIC)
    return run | {"wrong": wrong_in_cassandra(options, table, expected)}


def read_with_hourmark(options: argparse.Namespace, bootstrap: str, expected: Expected) -> Run:
    with start_nodes(options, lambda _: []) as cluster:
        processes = [node.process.pid for node in cluster.nodes]
        cpu_before, started = cpu_of(processes), time.monotonic()
        add = ["source", "add", "bench", "--kafka", bootstrap, "--topic", TOPIC, "--server", cluster.urls[0]]
        subprocess.run([options.binary, *add], check=True)
        # Polling the lag takes less CPU time from the reader than polling a query.
        wait_until("the lag to reach 0", lambda: [s["lag_records"] for s in cluster.result("/v1/cluster/sources")["sources"]] == [0])
        wait_until("all records to be counted", lambda: count_events(cluster) >= options.records)
        seconds, cpu_seconds = time.monotonic() - started, cpu_of(processes) - cpu_before
        wrong = wrong_in_hourmark(options, cluster, expected)
    return {"records_per_s": options.records / seconds, "cpu_us": cpu_seconds / options.records * 1e6, "wrong": wrong}


def fill_topic(options: argparse.Namespace, kafka: kafka_cluster.KafkaCluster, topic: str, records: int, events: pathlib.Path) -> None:
    """Leaves the topic's events in the file `events`."""
    messages = events.with_name("messages")
    side_by_side.save(options.binary, events, records, "--prefix", "service", "--routes", options.routes, *TIMES[options.times])
    with events.open("rb") as source:
        chain.write_messages(source, records, 1, messages)
    kafka.create_topic(topic, chain.CORES)
    chain.send(messages, kafka.bootstrap, topic)
    messages.unlink()


def compare_reading(options: argparse.Namespace, directory: pathlib.Path, results: Results) -> None:
    events = directory / "events"
    with (
        chain.three_brokers(directory, options.base_port) as kafka,
        chain.Servers(directory) as servers,
        chain.start_cassandra(servers, options.base_port + 7, options.base_port + 8) as table,
    ):
        fill_topic(options, kafka, WARM_UP_TOPIC, warm_up_records(options), events)
        fill_topic(options, kafka, TOPIC, options.records, events)
        expected = exact_routes(events) if options.routes else chain.exact(events)
        events.unlink()
        # Otherwise, writing the brokers' files back would delay the first run's fsyncs.
        os.sync()
        results.turns(
            {
                "spark": lambda: read_with_spark(options, servers, kafka.bootstrap, table, expected),
                "hourmark-source": lambda: read_with_hourmark(options, kafka.bootstrap, expected),
            }
        )
    results.ratio_goal("reading a topic", "hourmark-source", "spark", "records_per_s", 10)


def main() -> None:
    comparisons = {"produce": compare_producing, "read": compare_reading}
    parser = side_by_side.parser(__doc__, base_port=25500, rounds=2)
    parser.add_argument("--only", choices=comparisons)
    parser.add_argument("--records", type=count, default="4M", help="measured records of each run")
    parser.add_argument("--partitions", type=int, default=6, help="produce: partitions of the topic, in Kafka and in Hourmark")
    parser.add_argument("--producer-property", nargs="+", default=[], metavar="NAME=VALUE", help="produce: such as batch.size=262144")
    parser.add_argument("--times", choices=TIMES, default="live", help="the last minute, the last 24 hours, or a day too old for minutes")
    parser.add_argument("--routes", type=int, default=0, help="routes of each app; with 0, events have no routes or errors")
    options = parser.parse_args()
    harness.BINARY = side_by_side.hourmark(options.binary)
    side_by_side.program("java", "Debian: apt-get install openjdk-17-jre-headless")
    side_by_side.program("mvn", "Debian: apt-get install maven")
    if options.only != "produce":
        chain.install()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers and removes their files.
    results = Results(options)
    for name in [options.only] if options.only else comparisons:
        with tempfile.TemporaryDirectory() as directory:
            comparisons[name](options, pathlib.Path(directory), results)
    results.goal("wrong counts", sum(run["wrong"] for runs in results.runs.values() for run in runs), 0, is_at_least=False)
    results.finish()


if __name__ == "__main__":
    main()
