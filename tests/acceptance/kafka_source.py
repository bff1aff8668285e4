#!/usr/bin/env python3
"""Tests `hourmark source` with three nodes and real Kafka brokers. Needs Java 25, Maven and openssl.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_source.py [--only features|kills|restore] [--rounds 1] [--seed 1]

features: one broker. Codecs, transactions, added partitions, TLS, SASL, deleted records, field mapping, the commands, lag and API keys.

kills: three brokers. Producers commit and abort interleaved transactions. Meanwhile, each round kills and restarts the node that runs the
reader, a broker, another node, the reader's node together with a broker, all nodes, and all brokers. At the end, the count and the sum of
every app must be those of the committed records.

restore: one broker and the same producers. A backup is taken while the source reads, and restored into more partitions.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import datetime
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

from support import harness, kafka_cluster
from support.harness import say
from support.waiting import wait_until

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
MECHANISMS = ("plain", "scram-sha-256", "scram-sha-512")
USER, PASSWORD, WRONG_PASSWORD = "reader", "correct-horse-battery", "wrong-horse-battery"
YESTERDAY = datetime.datetime.now(datetime.UTC).date() - datetime.timedelta(days=1)
ALL_TIME = "from=2000-01-01&to=2200-01-01"
HANG_GUARD_SECONDS = 180
# A killed broker is replaced, and can register again, only after its session has expired.
QUICK_FAILOVER = {"broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}


def event(app, value=1):
    return json.dumps({"app_id": app, "timestamp": f"{YESTERDAY}T12:00:00Z", "response_time_ms": value})


class Driver(contextlib.AbstractContextManager):
    """Kafka's own Java clients. KafkaDriver.java has the commands."""

    def __init__(self, kafka, directory):
        self.log, self.lock = directory / "driver.log", threading.Lock()
        source = pathlib.Path(__file__).with_name("KafkaDriver.java")
        command = kafka_cluster.java(f"-Djava.io.tmpdir={directory}", source, kafka.bootstrap)
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def run(self, *words):
        with self.lock:
            print(*words, sep="\t", file=self.process.stdin, flush=True)
            response = self.process.stdout.readline()
        assert response, f"{words[:2]} failed: {self.log.read_text()[-3000:]}"
        return response.strip()

    def send(self, topic, values, producer="none", partitions=1, key="key"):
        self.run("send", producer, topic, partitions, key, *values)


class Hourmark:
    """The commands and routes of a cluster. Keeps all their output, to search it for passwords."""

    def __init__(self, cluster, kafka):
        self.cluster, self.kafka, self.key, self.output = cluster, kafka, None, []

    def run(self, *arguments, code=0, key=None, stdin=""):
        """Returns stdout, or stdout and stderr if a failure is expected."""
        environment = os.environ | {"HOURMARK_SERVER": ",".join(self.cluster.urls)}
        if key := key or self.key:
            environment["HOURMARK_KEY"] = key
        command = [harness.BINARY, *map(str, arguments)]
        result = subprocess.run(command, env=environment, input=stdin, capture_output=True, text=True, check=False)
        self.output += [result.stdout, result.stderr]
        assert result.returncode == code, f"{arguments} exited with {result.returncode}: {result.stdout}{result.stderr}"
        return result.stdout if code == 0 else result.stdout + result.stderr

    def get(self, node, path):
        request = urllib.request.Request(node.url + path, headers={"Authorization": f"Bearer {self.key}"} if self.key else {})
        with urllib.request.urlopen(request, timeout=HANG_GUARD_SECONDS) as response:
            self.output.append(response.read().decode())
        return self.output[-1]

    def add(self, name, *flags, topic=None, brokers=None, **options):
        return self.run("source", "add", name, "--kafka", brokers or self.kafka.bootstrap, "--topic", topic or name, *flags, **options)

    def sources(self):
        return {source["name"]: source for source in json.loads(self.run("source", "list", "-o", "json"))["sources"]}

    def offsets(self, name):
        return [partition["offset"] for partition in self.sources()[name]["partitions"]]

    def wait_for_source(self, name, **expected):
        def observe():
            return next((source for source in self.cluster.result("/v1/sources")["sources"] if source["name"] == name), {})

        return wait_until(f"source {name} to have {expected}", observe, lambda source: expected.items() <= source.items())

    def wait_for_metric(self, name, source, value):
        """Only the reader's node reports a source."""

        def observe():
            lines = [line for node in self.cluster.nodes for line in self.get(node, "/metrics").splitlines()]
            return [float(line.split()[1]) for line in lines if line.startswith(f'hourmark_source_{name}{{source="{source}"}}')]

        wait_until(f"the metric {name} of {source} to be {value}", observe, lambda values: values == [value])

    def summary(self, app=None):
        """Returns the statistics of one app, or of all apps."""
        selection = f"app_id={app}" if app else "limit=1"
        status, body = self.cluster.ask(f"/v1/top?{ALL_TIME}&{selection}")
        assert status in (200, 404), body
        return body.get("total") or {"count": 0}

    def expect_count(self, source, app, count):
        """Waits until the source has read its whole topic, and checks the count of an app."""
        wait_until(f"{count} events of {app}", lambda: self.summary(app)["count"], lambda counted: counted >= count)
        self.wait_for_source(source, state="running", lag_records=0)
        assert self.summary(app)["count"] == count, (app, count, self.summary(app))

    def pause(self, name):
        """Returns when the reader has ended."""
        self.run("source", "pause", name)
        self.wait_for_metric("paused", name, 1)


@contextlib.contextmanager
def start_nodes(directory, port, kafka, *flags):
    directory.mkdir(exist_ok=True)
    with harness.Cluster(3, port, str(directory), flags) as cluster:
        cluster.wait_level(harness.LEVEL_KAFKA)
        yield Hourmark(cluster, kafka)


def run_script(test, description, base_port):
    """Parses the command line of a script that has one test, and calls it with a directory and a port."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base-port", type=int, default=base_port, help="first of the 40 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    # A failure leaves the directory, which has the logs.
    directory = pathlib.Path(tempfile.mkdtemp(prefix=f"hourmark-{test.__name__}-"))
    test(directory, options.base_port)
    shutil.rmtree(directory)


def check_codecs(hourmark, driver):
    driver.run("create", "codecs", 2)
    for codec in CODECS:
        driver.send("codecs", [event(codec, value) for value in range(3000)], producer=codec, partitions=2)
    driver.send("codecs", ["not JSON", event("after-bad-record")])
    hourmark.add("codecs")
    for codec in CODECS:
        hourmark.expect_count("codecs", codec, 3000)
        assert hourmark.summary(codec)["sum_ms"] == sum(range(3000)), codec
    hourmark.expect_count("codecs", "after-bad-record", 1)


def check_lag_behind_an_open_transaction(hourmark, driver):
    driver.run("create", "lag", 1)
    hourmark.add("lag")
    driver.send("lag", [event("lag")] * 70, producer="transactional-none")
    driver.send("lag", [event("lag")] * 7)
    hourmark.wait_for_source("lag", state="running", lag_records=77)
    assert hourmark.summary("lag")["count"] == 0

    assert hourmark.sources()["lag"]["lag_records"] == 77
    for command in (["status", "--check"], ["source", "list"]):
        rows = [line.split() for line in hourmark.run(*command, "-o", "table").splitlines()]
        assert any(row[:3] == ["lag", "lag", "running"] and row[4] == "77" for row in rows), rows
    hourmark.wait_for_metric("lag_records", "lag", 77)
    hourmark.wait_for_metric("running", "lag", 1)
    # The dashboard reads this route from the node that serves it.
    dashboards = [hourmark.get(node, "/v1/cluster/sources") for node in hourmark.cluster.nodes]
    for text in (hourmark.run("status", "-o", "json"), *dashboards):
        assert [source["lag_records"] for source in json.loads(text)["sources"] if source["name"] == "lag"] == [77], text

    driver.run("abort", "transactional-none")
    hourmark.expect_count("lag", "lag", 7)
    driver.send("lag", [event("lag")] * 30, producer="transactional-none")
    driver.run("commit", "transactional-none")
    hourmark.expect_count("lag", "lag", 37)
    hourmark.wait_for_metric("lag_records", "lag", 0)


def check_latest_and_added_partitions(hourmark, driver):
    driver.run("create", "latest", 2)
    driver.send("latest", [event("latest")] * 100, partitions=2)
    hourmark.add("latest", "--from", "latest")
    driver.send("latest", [event("latest")] * 10, partitions=2)
    hourmark.expect_count("latest", "latest", 10)
    driver.run("add-partitions", "latest", 5)
    driver.send("latest", [event("latest")] * 50, partitions=5)
    hourmark.expect_count("latest", "latest", 60)
    assert hourmark.offsets("latest") == [65, 65, 10, 10, 10]


def check_field_mapping(hourmark, driver):
    driver.run("create", "mapped", 1)
    request = {"owner": {"team": "mapped"}, "began": f"{YESTERDAY} 05:30:00", "took": 0.25, "target": "/cart", "result": 503, "times": 4}
    driver.send("mapped", [json.dumps(request), json.dumps(request | {"target": "/healthz"})])
    driver.send("mapped", [json.dumps({"took": 2})], key="from-key")
    flags = ["--app", "owner.team", "--time", "began", "--timezone", "+02:00", "--value", "took", "--unit", "s"]
    flags += ["--route-field", "target", "--status-field", "result", "--weight-field", "times", "--exclude", "/healthz"]
    hourmark.add("mapped", *flags)
    hourmark.expect_count("mapped", "mapped", 4)
    hourmark.expect_count("mapped", "from-key", 1)
    summary = hourmark.cluster.result(f"/v1/summary?app_id=mapped&route=/cart&from={YESTERDAY}T03:00:00Z&to={YESTERDAY}T04:00:00Z")
    assert (summary["count"], summary["max_ms"], summary["error_count"]) == (4, 250, 4), summary


def check_pause_resume_and_remove(hourmark, driver):
    driver.run("create", "commands", 1)
    assert "does not exist" in hourmark.add("commands", topic="misspelled", code=1)
    hourmark.add("commands")
    driver.send("commands", [event("commands")] * 10)
    hourmark.expect_count("commands", "commands", 10)
    assert "count twice" in hourmark.add("again", topic="commands", code=1)

    hourmark.pause("commands")
    driver.send("commands", [event("commands")] * 5)
    # A second source shows that a running reader would have seen these records by now.
    hourmark.add("witness", "--fixed-app", "witness", "--allow-same-topic", topic="commands")
    hourmark.expect_count("witness", "witness", 15)
    assert hourmark.sources()["commands"]["state"] == "paused"
    assert hourmark.summary("commands")["count"] == 10
    hourmark.run("source", "resume", "commands")
    hourmark.expect_count("commands", "commands", 15)
    hourmark.add("commands")
    driver.send("commands", [event("commands")])
    hourmark.expect_count("commands", "commands", 16)

    hourmark.run("source", "remove", "commands")
    assert "commands" not in hourmark.sources()
    nodes = hourmark.cluster.nodes
    wait_until("the reader to end", lambda: not any('source="commands"' in hourmark.get(node, "/metrics") for node in nodes))
    driver.send("commands", [event("commands")] * 4)
    hourmark.expect_count("witness", "witness", 20)
    assert hourmark.summary("commands")["count"] == 16


def check_deleted_records(hourmark, driver):
    driver.run("create", "deleted", 2)
    hourmark.add("deleted")
    driver.send("deleted", [event("deleted")] * 20, partitions=2)
    hourmark.expect_count("deleted", "deleted", 20)
    hourmark.pause("deleted")
    driver.send("deleted", [event("deleted")] * 100, partitions=2)
    driver.run("delete-before", "deleted", 1, 35)
    hourmark.run("source", "resume", "deleted")
    error = hourmark.wait_for_source("deleted", state="stopped")["error"]
    assert "offsets 10 to 34 of partition 1" in error and "partition 0" not in error and "--skip-missing" in error, error
    wait_until("every node to know", lambda: all(error in hourmark.get(node, "/v1/sources") for node in hourmark.cluster.nodes))
    assert error in hourmark.run("status", "--check", "-o", "table", code=1)
    hourmark.wait_for_metric("running", "deleted", 0)
    hourmark.run("source", "resume", "deleted", "--skip-missing")
    hourmark.expect_count("deleted", "deleted", 120 - 25)


def check_tls_and_sasl(hourmark, driver, listeners):
    driver.run("create", "secured", 1)
    driver.send("secured", [event("secured")] * 10)
    assert "--kafka-tls" in hourmark.add("secured", brokers=listeners.tls, code=1)
    assert "--kafka-ca" in hourmark.add("secured", "--kafka-tls", brokers=listeners.tls, code=1)
    assert "--sasl" in hourmark.add("secured", "--kafka-ca", listeners.ca, brokers=listeners.sasl, code=1)
    hourmark.add("secured", "--kafka-ca", listeners.ca, brokers=listeners.tls)
    hourmark.expect_count("secured", "secured", 10)
    for mechanism in MECHANISMS:
        flags = [*listeners.login_flags(mechanism), "--fixed-app", mechanism, "--allow-same-topic"]
        error = hourmark.add(mechanism, *flags, topic="secured", brokers=listeners.sasl, stdin=WRONG_PASSWORD, code=1)
        assert "check the user name and the password" in error, error
        assert mechanism not in hourmark.sources()
        hourmark.add(mechanism, *flags, topic="secured", brokers=listeners.sasl, stdin=PASSWORD + "\n")
        hourmark.expect_count(mechanism, mechanism, 10)

    # The logs of readers that retry must not have the password either.
    broker = hourmark.kafka.brokers[0]
    broker.kill()
    for mechanism in MECHANISMS:
        assert listeners.sasl in hourmark.wait_for_source(mechanism, state="retrying")["error"]
    hourmark.run("status", "--check", code=1)
    broker.start()
    driver.send("secured", [event("secured")] * 5)
    for mechanism in MECHANISMS:
        hourmark.expect_count(mechanism, mechanism, 15)


def check_only_admins_manage_sources(hourmark):
    """Leaves the cluster with authentication enabled."""
    hourmark.key = hourmark.run("key", "create", "operator", "--can", "admin").strip()
    permissions = {"reader": ["read"], "writer": ["read,write"], "tenant": ["admin", "--apps", "shop*"]}
    keys = {name: hourmark.run("key", "create", name, "--can", *flags).strip() for name, flags in permissions.items()}
    add = ["add", "guarded", "--kafka", hourmark.kafka.bootstrap, "--topic", "secured", "--fixed-app", "shop", "--allow-same-topic"]
    for arguments in (add, ["list"], ["pause", "guarded"], ["resume", "guarded"], ["remove", "guarded"]):
        for name, key in keys.items():
            assert name in hourmark.run("source", *arguments, key=key, code=2)
        hourmark.run("source", *arguments)
    assert json.loads(hourmark.run("status", "-o", "json", key=keys["reader"]))["sources"]
    records = json.loads(hourmark.get(hourmark.cluster.nodes[0], "/v1/audit?limit=1000"))["records"]
    done = [record["what"] for record in records if "operator" in record["who"] and record["outcome"] == "done"]
    assert [what.split()[0] for what in done if "source guarded" in what] == ["add", "pause", "resume", "remove"], records


def check_no_password_is_shown(hourmark, directory):
    for output in ("table", "json", "csv"):
        for command in (["source", "list"], ["status"], ["audit", "--limit", "1000"]):
            hourmark.run(*command, "-o", output)
    for node in hourmark.cluster.nodes:
        for path in ("/v1/sources", "/v1/cluster", "/v1/cluster/sources", "/v1/settings", "/metrics"):
            hourmark.get(node, path)
    logs = [path.read_text() for path in directory.glob("node-*.log")]
    assert any("scram-sha-512" in log for log in logs), "the logs do not mention sources"
    for password in (PASSWORD, WRONG_PASSWORD):
        for form in (password, base64.b64encode(password.encode()).decode(), str(list(password.encode()))[1:-1]):
            leaks = [line for text in hourmark.output + logs for line in text.splitlines() if form in line]
            assert not leaks, leaks[0]


class SecureListeners:
    """The settings of a single broker that also listens with TLS, and with TLS and SASL."""

    def __init__(self, directory, port):
        self.ca, self.tls, self.sasl = directory / "ca.crt", f"127.0.0.1:{port + 2}", f"127.0.0.1:{port + 3}"
        create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
        extensions = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
        for command in (
            f"{create} -subj /CN=ca -keyout ca.key -out ca.crt",
            f"{create} -subj /CN=broker -keyout broker.key -out broker.crt -CA ca.crt -CAkey ca.key {extensions}",
        ):
            subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
        key_store = directory / "broker.pem"
        key_store.write_text((directory / "broker.key").read_text() + (directory / "broker.crt").read_text())
        scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        self.settings = QUICK_FAILOVER | {
            "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1},SSL://{self.tls},SASL_SSL://{self.sasl}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": key_store,
            "sasl.enabled.mechanisms": ",".join(MECHANISMS).upper(),
            "listener.name.sasl_ssl.plain.sasl.jaas.config": (
                f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{PASSWORD}";'
            ),
            "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": scram,
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": scram,
        }
        self.format_flags = [f"--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]" for bits in (256, 512)]

    def login_flags(self, mechanism):
        return ["--kafka-ca", self.ca, "--sasl", mechanism, "--sasl-user", USER, "--sasl-password-file", "/dev/stdin"]


def test_features(directory, options):
    listeners = SecureListeners(directory, options.base_port)
    with (
        kafka_cluster.KafkaCluster(directory, options.base_port, settings=listeners.settings, format_flags=listeners.format_flags) as kafka,
        Driver(kafka, directory) as driver,
        start_nodes(directory, options.base_port + 10, kafka, "--log-filter", "debug") as hourmark,
    ):
        kafka.create_topic("ready", 1)
        for check, *arguments in (
            (check_codecs, driver),
            (check_lag_behind_an_open_transaction, driver),
            (check_latest_and_added_partitions, driver),
            (check_field_mapping, driver),
            (check_pause_resume_and_remove, driver),
            (check_deleted_records, driver),
            (check_tls_and_sasl, driver, listeners),
            (check_only_admins_manage_sources,),
            (check_no_password_is_shown, directory),
        ):
            check(hourmark, *arguments)
            say(f"ok {check.__name__}")


class Load:
    """Sends records with and without transactions, and remembers the committed ones."""

    TOPIC, PARTITIONS, APPS = "requests", 4, 40
    PRODUCERS = ("snappy", "transactional-lz4", "transactional-zstd", "transactional-none")

    def __init__(self, driver, seed):
        self.driver, self.random, self.stopped = driver, random.Random(seed), threading.Event()
        self.counts, self.sums, self.open = collections.Counter(), collections.Counter(), collections.defaultdict(list)
        self.committed = self.aborted = 0

    def run(self):
        while not self.stopped.wait(0.005):
            producer = self.random.choice(self.PRODUCERS)
            size = self.random.randint(1, 400)
            records = [(f"app-{self.random.randrange(self.APPS)}", self.random.randint(1, 100_000)) for _ in range(size)]
            self.driver.send(self.TOPIC, [event(*record) for record in records], producer, self.PARTITIONS)
            if not producer.startswith("transactional"):
                self.note_committed(records)
                continue
            self.open[producer] += records
            if self.random.random() < 0.5:
                self.end_transaction(producer)
        for producer in list(self.open):
            self.end_transaction(producer)

    def end_transaction(self, producer):
        records = self.open.pop(producer)
        if self.random.random() < 0.35:
            self.driver.run("abort", producer)
            self.aborted += len(records)
        else:
            self.driver.run("commit", producer)
            self.note_committed(records)

    def note_committed(self, records):
        for app, value in records:
            self.counts[app] += 1
            self.sums[app] += value
        self.committed += len(records)


def inject_faults(hourmark, load, producing, chooser):
    """One round. If a majority survives a fault, the source must make progress before the victims restart."""
    nodes, brokers = hourmark.cluster.nodes, hourmark.kafka.brokers

    def wait_for_progress():
        target = load.committed + 3000
        wait_until("the producers", lambda: producing.done() or load.committed >= target)
        assert not producing.done(), producing.exception()
        wait_until(f"{target} events", lambda: hourmark.summary()["count"], lambda count: count >= target)

    for fault in ("the reader's node", "a broker", "another node", "the reader's node and a broker", "all nodes", "all brokers"):
        wait_for_progress()
        reader_id = hourmark.wait_for_source(load.TOPIC, state="running")["node"]
        name = next(node["name"] for node in hourmark.cluster.result("/v1/cluster")["nodes"] if node["id"] == reader_id)
        reader = next(node for node in nodes if name == f"node-{node.number}")
        victims = {
            "the reader's node": [reader],
            "a broker": [chooser.choice(brokers)],
            "another node": [chooser.choice([node for node in nodes if node is not reader])],
            "the reader's node and a broker": [reader, chooser.choice(brokers)],
            "all nodes": nodes,
            "all brokers": brokers,
        }[fault]
        # Varies the point of the reader's cycle at which the fault strikes.
        time.sleep(chooser.random())
        say(f"killing {fault} after {load.committed} committed records")
        for victim in victims:
            victim.kill()
        if not fault.startswith("all"):
            wait_for_progress()
        for victim in victims:
            victim.start()
        hourmark.cluster.wait_whole()
        wait_until("all brokers to be in sync", lambda: load.driver.run("count-in-sync", load.TOPIC) == str(len(brokers)))
    wait_for_progress()


def check_counted_once(hourmark, load, producing):
    """Stops the producers, and compares every app with the committed records."""
    load.stopped.set()
    producing.result(HANG_GUARD_SECONDS)

    assert load.aborted > 0
    wait_until("Kafka's own consumer to agree", lambda: int(load.driver.run("count-committed", load.TOPIC)), load.committed.__eq__)
    hourmark.expect_count(load.TOPIC, None, load.committed)
    for app, count in load.counts.items():
        summary = hourmark.summary(app)
        assert (summary["count"], summary["sum_ms"]) == (count, load.sums[app]), (app, count, load.sums[app], summary)
    hourmark.cluster.digests_agree()
    say(f"ok: {load.committed} committed records were counted once, and {load.aborted} aborted records were not counted")


def test_kills(directory, options):
    with (
        kafka_cluster.KafkaCluster(directory, options.base_port, 3, settings=QUICK_FAILOVER) as kafka,
        start_nodes(directory, options.base_port + 10, kafka) as hourmark,
        concurrent.futures.ThreadPoolExecutor(1) as executor,
        Driver(kafka, directory) as driver,
    ):
        load = Load(driver, options.seed)
        kafka.create_topic(load.TOPIC, load.PARTITIONS)
        wait_until("all brokers to be in sync", lambda: driver.run("count-in-sync", load.TOPIC) == "3")
        hourmark.add(load.TOPIC)
        producing, chooser = executor.submit(load.run), random.Random(options.seed)
        for _ in range(options.rounds):
            inject_faults(hourmark, load, producing, chooser)
        check_counted_once(hourmark, load, producing)


def test_restore(directory, options):
    with (
        kafka_cluster.KafkaCluster(directory, options.base_port) as kafka,
        concurrent.futures.ThreadPoolExecutor(1) as executor,
        Driver(kafka, directory) as driver,
    ):
        load = Load(driver, options.seed)
        kafka.create_topic(load.TOPIC, load.PARTITIONS)
        with start_nodes(directory / "original", options.base_port + 10, kafka, "--partitions", "3") as original:
            original.cluster.wait_level(harness.LEVEL_BACKUPS)
            original.add(load.TOPIC)
            producing = executor.submit(load.run)
            before = wait_until("the source to read", lambda: original.summary()["count"], lambda count: count >= 20_000)
            offsets_before = original.offsets(load.TOPIC)
            original.run("backup", directory / "backup")
            wait_until("records that the backup lacks", lambda target=load.committed: load.committed > target)
        with start_nodes(directory / "restored", options.base_port + 10, kafka, "--partitions", "8") as restored:
            restored.cluster.wait_level(harness.LEVEL_BACKUPS)
            restored.run("restore", directory / "backup")
            assert restored.sources()[load.TOPIC]["state"] == "paused"
            offsets, count = restored.offsets(load.TOPIC), restored.summary()["count"]
            assert len(offsets) == load.PARTITIONS and min(offsets) > 0, offsets
            assert all(now >= was for now, was in zip(offsets, offsets_before, strict=True)), (offsets_before, offsets)
            assert before <= count < load.committed, (before, count, load.committed)
            say(f"restored {count} events and the offsets {offsets}")
            restored.run("source", "resume", load.TOPIC)
            check_counted_once(restored, load, producing)


def main():
    tests = {"features": test_features, "kills": test_kills, "restore": test_restore}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tests)
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault is injected")
    parser.add_argument("--seed", type=int, default=1, help="selects the records, the aborted transactions and the victims")
    parser.add_argument("--base-port", type=int, default=25400, help="first of the 40 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for name in [options.only] if options.only else tests:
        # A failure leaves the directory, which has the logs.
        directory = pathlib.Path(tempfile.mkdtemp(prefix=f"hourmark-kafka-{name}-"))
        tests[name](directory, options)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
