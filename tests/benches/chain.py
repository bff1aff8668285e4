#!/usr/bin/env python3
"""Side by side: Kafka, Spark Structured Streaming and Cassandra one after the other; three Hourmark nodes do the work of all three.

    tests/benches/chain.py [--events 5M] [--rounds 3] [--message-events 1] [--times live]

Needs Java 17, Maven and kcat (Debian: apt-get install openjdk-17-jre-headless maven kcat), `pip install pyspark==4.3.0 cassandra-driver`
and 8 GiB of free memory. Maven fetches Kafka and Cassandra once, into ~/.cache/hourmark/jars. Both get the same file, a fifth more
events than are measured: those come first and warm up. Hourmark's come in whole requests, so --events should be a multiple of 250k.

The chain: kcat sends to three brokers, Spark aggregates the events by hour, and its driver writes the results to Cassandra. Its time runs
from the first send until Cassandra has acked the last row. The settings below are the fastest we know. A message has one event, or
--message-events, which makes the chain faster. Nothing is fsynced before an ack, and only Kafka keeps copies. Hourmark fsyncs on a
majority of three nodes before it acks, keeps three copies of everything, and runs with its defaults; its time ends when an answer has
every event. Hourmark also stores minutes, unless --times is old.

Every number of both is compared with what was sent: count, minimum, maximum and average by app and hour must be right, Spark's median
within 3 % of rank. CPU is that of all servers and the client, memory the sum of the servers' peaks.
"""
from __future__ import annotations

import array
import collections
import contextlib
import itertools
import json
import math
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import IO, TYPE_CHECKING

from support import kafka_cluster, side_by_side
from support.side_by_side import TIMES, Processes, Results, aggregated, bench, builds, count, cpu

if TYPE_CHECKING:
    import argparse

    from cassandra.cluster import Session
    from pyspark.sql import DataFrame, SparkSession

Hours = dict[tuple[str, str, int], Sequence[float]]  # by app, date and hour

CORES = os.cpu_count() or 1
PIP = "pip install pyspark==4.3.0 cassandra-driver"
JARS = {
    "cassandra": ["org.apache.cassandra:cassandra-all:5.0.9"],
    "spark": ["org.apache.spark:spark-sql-kafka-0-10_2.13:4.3.0"],
}

# kcat sends large, compressed batches, with many messages in transit.
KCAT = {"acks": "all", "enable.idempotence": "true", "linger.ms": 20, "batch.size": 1_000_000, "queue.buffering.max.messages": 500_000,
        "compression.codec": "lz4"}
END = b"\x1e"  # of a message, in the files that kcat reads

# One node. Its log is synced every ten seconds, as Cassandra does by default. Writes get more time, because Spark shares its cores.
CASSANDRA = """
cluster_name: bench
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
endpoint_snitch: SimpleSnitch
listen_address: 127.0.0.1
rpc_address: 127.0.0.1
storage_port: {storage}
native_transport_port: {client}
seed_provider: [{{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{{seeds: "127.0.0.1:{storage}"}}]}}]
commitlog_sync: periodic
commitlog_sync_period: 10000ms
write_request_timeout: 60s
"""
CASSANDRA_JAVA = ["-Xms2g", "-Xmx2g", "-Xss256k", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=300", "-Djdk.attach.allowAttachSelf=true",
                  "-Dio.netty.tryReflectionSetAccessible=true"]
# The packages that Cassandra's own options for Java 17 open to it.
CASSANDRA_OPENS = """
java.base/java.io java.base/java.lang java.base/java.lang.module java.base/java.lang.reflect java.base/java.math
java.base/java.nio java.base/java.util java.base/java.util.concurrent java.base/java.util.concurrent.atomic java.base/jdk.internal.loader
java.base/jdk.internal.math java.base/jdk.internal.misc java.base/jdk.internal.module java.base/jdk.internal.ref
java.base/jdk.internal.reflect java.base/jdk.internal.util java.base/jdk.internal.util.jar java.base/sun.nio.ch
java.management.rmi/com.sun.jmx.remote.internal.rmi java.rmi/sun.rmi.registry java.rmi/sun.rmi.server java.sql/java.sql
jdk.management/com.sun.management.internal
"""
LOGBACK = """<configuration><appender name="OUT" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %p %c{0} %m%n</pattern>
</encoder></appender><root level="WARN"><appender-ref ref="OUT"/></root></configuration>"""
TABLE = """CREATE TABLE bench.rollups (app text, date text, hour int, count bigint, average double, min double, max double, median double,
PRIMARY KEY ((app, date), hour))"""
COLUMNS = "app, date, hour, count, average, min, max, median"

SPARK = {
    "spark.driver.memory": "4g", "spark.sql.shuffle.partitions": CORES, "spark.default.parallelism": CORES,
    # Hash aggregation for any number of groups.
    "spark.sql.objectHashAggregate.sortBased.fallbackThreshold": 10_000_000,
    # No batches without events, and plain files as checkpoints: without these three a small batch took 43 % longer.
    "spark.sql.streaming.noDataMicroBatches.enabled": "false", "spark.sql.streaming.checkpoint.fileChecksum.enabled": "false",
    "spark.sql.streaming.checkpointFileManagerClass":
        "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager",
    "spark.sql.session.timeZone": "UTC", "spark.ui.enabled": "false", "spark.ui.showConsoleProgress": "false", "spark.log.level": "ERROR",
    "spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1",
}


def jars(name: str) -> pathlib.Path:
    """The folder with the jars of Cassandra, or with those that Spark needs for Kafka."""
    return kafka_cluster.install(name, JARS[name])


def install() -> None:
    """Checks that the programs and Python modules are there, and lets Maven download the missing jars."""
    side_by_side.program("java", "Debian: apt-get install openjdk-17-jre-headless")
    side_by_side.program("mvn", "Debian: apt-get install maven")
    side_by_side.program("kcat", "Debian: apt-get install kcat")
    side_by_side.module("cassandra", PIP)
    if side_by_side.module("pyspark", PIP).__version__ != "4.3.0":
        side_by_side.skip("PySpark 4.3.0, which fits the other versions,", PIP)
    for name in JARS:
        jars(name)


def exact(path: pathlib.Path) -> Hours:
    """The sorted response times by app, date and hour."""
    hours = collections.defaultdict(lambda: array.array("d"))
    with path.open() as lines:
        for event in map(json.loads, lines):
            hours[event["app_id"], event["timestamp"][:10], int(event["timestamp"][11:13])].append(event["response_time_ms"])
    return {key: array.array("d", sorted(values)) for key, values in hours.items()}


def wrong(rows: Iterable[tuple], hours: Hours) -> int:
    """How many of Cassandra's rows are wrong, missing or superfluous."""
    found = {tuple(row[:3]): row[3:] for row in rows}

    def right(values: Sequence[float], events: int, average: float, least: float, most: float, median: float) -> bool:
        number = len(values)
        return ((events, least, most) == (number, values[0], values[-1]) and math.isclose(average, math.fsum(values) / number)
                and values[int(0.47 * number)] <= median <= values[int(0.53 * number)])

    return len(found.keys() ^ hours.keys()) + sum(not right(hours[key], *found[key]) for key in found.keys() & hours.keys())


def write_messages(events: IO[bytes], number: int, size: int, path: pathlib.Path) -> None:
    """Writes the next events to a file for kcat, `size` of them in a message."""
    with path.open("wb") as file:
        for left in range(number, 0, -size):
            file.write(b"".join(itertools.islice(events, min(size, left)))[:-1] + END)


class Servers(Processes):
    """Java processes with one log and one scratch folder."""

    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__()
        self.directory, self.log = directory, directory / "log"
        # So that a killed process leaves no files elsewhere.
        self.scratch = ["-XX:+PerfDisableSharedMem", f"-Djava.io.tmpdir={directory}"]

    def java(self, name: str, *arguments: object) -> list[str]:
        """The command for a program of the jars in a folder."""
        return ["java", *self.scratch, "-cp", f"{jars(name)}/*", *map(str, arguments)]

    def wait(self, what: str, ready: Callable[[], object]) -> None:
        deadline = time.monotonic() + 300
        while not ready():
            if time.monotonic() > deadline or any(process.poll() is not None for process in self.running):
                raise SystemExit(f"{what} does not start: {self.log.read_text()[-3000:]}")
            time.sleep(0.2)


def three_brokers(directory: pathlib.Path, base_port: int) -> kafka_cluster.KafkaCluster:
    """A message has three copies, of which two at least are there when it is acked."""
    return kafka_cluster.KafkaCluster(directory, base_port + 1, 3, jvm=kafka_cluster.JVM_FOR_BENCHMARKS)


@contextlib.contextmanager
def start_cassandra(servers: Servers, storage: int, client: int) -> Iterator[Session]:
    """One node with the table of rollups, and a session with it."""
    config, logback = servers.directory / "cassandra.yaml", servers.directory / "logback.xml"
    config.write_text(CASSANDRA.format(storage=storage, client=client))
    logback.write_text(LOGBACK)
    opens = [f"--add-opens={package}=ALL-UNNAMED" for package in CASSANDRA_OPENS.split()]
    agent = next(jars("cassandra").glob("jamm-*.jar"))
    with servers.log.open("ab") as log:
        servers.start(servers.java("cassandra", *CASSANDRA_JAVA, *opens, f"-javaagent:{agent}", f"-Dcassandra.config=file://{config}",
                                   f"-Dcassandra.storagedir={servers.directory}/cassandra", f"-Dlogback.configurationFile={logback}",
                                   "-Dcassandra-foreground=yes", "org.apache.cassandra.service.CassandraDaemon"), log)

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", client)) == 0
    servers.wait("Cassandra", listens)
    session = side_by_side.module("cassandra.cluster", PIP).Cluster(["127.0.0.1"], port=client).connect()
    session.default_timeout = 60
    session.execute("CREATE KEYSPACE bench WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
    session.execute(TABLE)
    try:
        yield session
    finally:
        session.cluster.shutdown()


@contextlib.contextmanager
def start_spark(servers: Servers) -> Iterator[SparkSession]:
    """A session with its own JVM, which ends with it."""
    pyspark = side_by_side.module("pyspark", PIP)
    needed = ("spark-sql-kafka", "spark-token", "kafka-clients", "commons-pool2")  # The others come with PySpark.
    class_path = ":".join(str(jar) for jar in jars("spark").iterdir() if jar.name.startswith(needed))
    builder = side_by_side.module("pyspark.sql", PIP).SparkSession.builder.master(f"local[{CORES}]").appName("bench")
    places = {"spark.driver.extraClassPath": class_path, "spark.local.dir": servers.directory,
              "spark.sql.warehouse.dir": servers.directory / "spark",
              "spark.driver.extraJavaOptions": " ".join(servers.scratch)}
    for name, value in (SPARK | places).items():
        builder = builder.config(name, str(value))
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    with contextlib.chdir(servers.directory):
        session = builder.getOrCreate()
    try:
        yield session
    finally:
        gateway = pyspark.SparkContext._gateway
        session.stop()
        gateway.shutdown()
        gateway.proc.stdin.close()
        gateway.proc.wait()
        pyspark.SparkContext._gateway = pyspark.SparkContext._jvm = None


def rollups(spark: SparkSession, brokers: str, topic: str, in_lines: bool) -> DataFrame:
    """The job: events of the topic to numbers by app and hour, in the order of the table's columns."""
    f = side_by_side.module("pyspark.sql.functions", PIP)
    text = f.col("value").cast("string")
    line = f.explode(f.split(text, "\n")) if in_lines else text
    schema = "app_id STRING, timestamp TIMESTAMP, response_time_ms DOUBLE"
    event = f.from_json("line", schema)
    value = f.col("response_time_ms")
    return (
        spark.readStream.format("kafka").option("kafka.bootstrap.servers", brokers).option("subscribe", topic)
        .option("startingOffsets", "earliest").load()
        .select(line.alias("line")).select(event.alias("event")).select("event.*")
        .withWatermark("timestamp", "1 day").groupBy("app_id", f.window("timestamp", "1 hour").alias("window"))
        .agg(f.count("*").alias("count"), f.avg(value).alias("average"), f.min(value).alias("min"), f.max(value).alias("max"),
             f.percentile_approx(value, 0.5, 100).alias("median"))
        .select("app_id", f.date_format("window.start", "yyyy-MM-dd"), f.hour("window.start"), "count", "average", "min", "max", "median")
    )


def storing(table: Session, acks: list[float]) -> Callable[[DataFrame, int], None]:
    """What Spark does with the changed rows of a batch; the time of each last ack is appended to `acks`."""
    query, concurrent = (side_by_side.module(f"cassandra.{name}", PIP) for name in ("query", "concurrent"))
    insert = table.prepare(f"INSERT INTO bench.rollups ({COLUMNS}) VALUES ({', '.join('?' for _ in COLUMNS.split())})")

    def store(batch: DataFrame, _: int) -> None:
        """Overwrites old numbers, so it can be repeated. Sends one request for each app and date, which are the partitions of the table."""
        requests = []
        for _, hours in itertools.groupby(sorted(map(tuple, batch.collect())), key=lambda row: row[:2]):
            request = query.BatchStatement(query.BatchType.UNLOGGED)
            for row in hours:
                request.add(insert, row)
            requests.append((request, ()))
        concurrent.execute_concurrent(table, requests, concurrency=128, raise_on_first_error=True)
        acks.append(time.monotonic())
    return store


def send(path: pathlib.Path, brokers: str, topic: str) -> None:
    """Returns when all messages are acked."""
    settings = itertools.chain.from_iterable(("-X", f"{name}={value}") for name, value in KCAT.items())
    command = ["kcat", "-P", "-b", brokers, "-t", topic, "-D", END, *settings, "-l", path]
    sent = subprocess.run(command, capture_output=True, text=True, check=False)
    if sent.returncode or "failed" in sent.stderr:
        raise SystemExit(f"kcat: {sent.stderr[-3000:]}")


def chain(options: argparse.Namespace, files: list[pathlib.Path], hours: Hours) -> dict[str, float]:
    """One run with empty folders: the first file is the warm-up, the second is measured."""
    with (tempfile.TemporaryDirectory() as directory, Servers(pathlib.Path(directory)) as servers,
          three_brokers(servers.directory, options.base_port) as kafka):
        kafka.create_topic("events", CORES)
        brokers = kafka.bootstrap
        with start_cassandra(servers, options.base_port + 7, options.base_port + 8) as table, start_spark(servers) as spark:
            processes, acks = [*kafka.pids, *(process.pid for process in servers.running), spark.sparkContext._gateway.proc.pid], []
            query = (rollups(spark, brokers, "events", options.message_events > 1).writeStream.outputMode("update")
                     .foreachBatch(storing(table, acks)).option("checkpointLocation", f"{directory}/checkpoint").start())

            def used() -> float:
                return sum(map(cpu, processes)) + sum(os.times()[:4])  # This process, which is Spark's driver, and kcat.

            send(files[0], brokers, "events")
            query.processAllAvailable()
            before, begun = used(), time.monotonic()
            send(files[1], brokers, "events")
            acked = time.monotonic()
            query.processAllAvailable()
            cpu_s, memory = used() - before, sum(map(memory_max, processes))
            query.stop()
            rows = list(table.execute(f"SELECT {COLUMNS} FROM bench.rollups"))
    return {"events": options.events, "events_per_s": options.events / (acks[-1] - begun), "cpu_us": cpu_s / options.events * 1e6,
            "acked_per_s": options.events / (acked - begun), "servers_mib": memory >> 20, "wrong": wrong(rows, hours)}


def memory_max(process: int) -> int:
    """The largest amount of memory that a process has used so far, in bytes."""
    status = pathlib.Path(f"/proc/{process}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) << 10


def hourmark(options: argparse.Namespace, events: pathlib.Path) -> dict[str, float]:
    report = bench(options.binary, "--spawn", 3, "--base-port", options.base_port + 10, "--replay", events, "--warm-up", options.events // 5)
    return aggregated(report) | {"servers_mib": sum(node["memory_bytes_max"] for node in report["nodes"]) >> 20}


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25040)
    side_by_side.add_comparison(parser)
    parser.add_argument("--events", type=count, default="5M")
    parser.add_argument("--message-events", type=int, default=1, help="events in a message of Kafka")
    parser.add_argument("--times", choices=TIMES, default="live", help="the last minute, the last 24 hours, or a day too old for minutes")
    options = parser.parse_args()
    side_by_side.hourmark(options.binary)
    install()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # This also ends the servers and removes the folders.
    results = Results(options)
    with tempfile.TemporaryDirectory() as directory:
        events, *files = (pathlib.Path(directory, name) for name in ("events", "warm-up", "measured"))
        side_by_side.save(options.binary, events, options.events + options.events // 5, "--prefix", "chain", *TIMES[options.times])
        with events.open("rb") as source:
            for path, number in zip(files, (options.events // 5, options.events)):
                write_messages(source, number, options.message_events, path)
        hours = exact(events)
        ours = builds("hourmark", lambda own: hourmark(own, events), options)
        results.turns({"chain": lambda: chain(options, files, hours)} | ours)
        results.check_regressions(ours, ["events_per_s", "cpu_us", "servers_mib"])
    results.report_speed("the same events until every answer has them", "hourmark", "chain", 30)
    for measure, goal in {"cpu_us": 25, "servers_mib": 10}.items():
        results.report_goal(f"{measure} of chain / hourmark", results.ratio("chain", "hourmark", measure), at_least=goal)
    results.check_limit("wrong numbers", sum(run["wrong"] for runs in results.runs.values() for run in runs), 0)
    results.finish()


if __name__ == "__main__":
    main()
