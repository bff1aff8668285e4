"""Installs Apache Kafka and runs real brokers on loopback, for tests and benchmarks.

Needs Java 25 and Maven.
"""

from __future__ import annotations

import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence

KAFKA = ("org.apache.kafka:kafka_2.13:4.4.0", "org.apache.kafka:kafka-tools:4.4.0", "org.slf4j:slf4j-simple:1.7.36")
JARS = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "hourmark/jars"
# JVM options for short runs, where starting quickly matters more than speed.
JVM_FOR_TESTS = ("-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
# The heap and garbage collector of Kafka's own start script.
JVM_FOR_BENCHMARKS = ("-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20")
CLUSTER_ID = "aG91cm1hcmstYmVuY2gtMQ"


def install(name: str, artifacts: Sequence[str]) -> pathlib.Path:
    """Downloads Maven artifacts (group:name:version) and their dependencies, unless they are cached. Returns their directory."""
    dependency = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
    dependencies = "".join(dependency.format(*artifact.split(":")) for artifact in artifacts)
    project = (
        "<project><modelVersion>4.0.0</modelVersion><groupId>tests</groupId><artifactId>jars</artifactId><version>1</version>"
        f"<packaging>pom</packaging><dependencies>{dependencies}</dependencies></project>"
    )
    directory, complete, pending = JARS / name, JARS / f"{name}.xml", JARS / f"{name}.pending.xml"
    JARS.mkdir(parents=True, exist_ok=True)
    with (JARS / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists() or complete.read_text() != project:
            print(f"downloading {', '.join(artifacts)}", file=sys.stderr, flush=True)
            complete.unlink(missing_ok=True)
            shutil.rmtree(directory, ignore_errors=True)
            pending.write_text(project)
            goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={directory}"]
            subprocess.run(["mvn", "-q", "-B", "-f", pending, *goal], check=True, stdout=sys.stderr)
            pending.rename(complete)
    return directory


def class_path() -> str:
    """Returns the class path of Kafka's broker, Java client and tools. Installs them if necessary."""
    return f"{install('kafka', KAFKA)}/*"


def java(*arguments: object, jvm: Sequence[str] = JVM_FOR_TESTS) -> list[str]:
    """Returns the command that runs a main class or a .java file with Kafka on the class path."""
    # Without PerfDisableSharedMem, a killed JVM leaves a file in /tmp.
    quiet = ["-XX:+PerfDisableSharedMem", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    return ["java", *jvm, *quiet, "-cp", class_path(), *map(str, arguments)]


class Broker:
    """A broker that is also a controller. Its configuration, data and log are in `directory`."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, object], jvm: Sequence[str]) -> None:
        directory.mkdir(parents=True)
        self.config, self.log = directory / "server.properties", directory / "log"
        # The compression libraries unpack native code into the temporary directory.
        self.jvm = [*jvm, f"-Djava.io.tmpdir={directory}"]
        self.process: subprocess.Popen[bytes] | None = None
        settings = settings | {"log.dirs": directory / "data"}
        self.config.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))

    def format(self, *flags: str) -> None:
        """Creates the data directory."""
        command = java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", self.config, *flags)
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        """Starts the process, without waiting for it to be ready."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(java("kafka.Kafka", self.config, jvm=self.jvm), stdout=log, stderr=log)

    def kill(self) -> None:
        """Ends the process with SIGKILL."""
        if self.process:
            self.process.kill()
            self.process.wait()


class KafkaCluster:
    """Brokers that run inside a `with` block. Every topic is replicated to all of them.

    Broker N, counted from 0, listens for clients on `base_port + 2 * N` and for controllers on the next port.
    `settings` override those of every broker, and `format_flags` are passed to `kafka-storage format`.
    """

    def __init__(
        self,
        directory: pathlib.Path,
        base_port: int,
        size: int = 1,
        *,
        jvm: Sequence[str] = JVM_FOR_TESTS,
        settings: dict[str, object] | None = None,
        format_flags: Sequence[str] = (),
    ) -> None:
        ports = [base_port + 2 * number for number in range(size)]
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in ports)
        self.format_flags = format_flags
        self.brokers = []
        for number, port in enumerate(ports):
            defaults = {
                "process.roles": "broker,controller",
                "node.id": number,
                "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}",
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.voters": ",".join(f"{voter}@127.0.0.1:{other + 1}" for voter, other in enumerate(ports)),
                "auto.create.topics.enable": "false",
                "min.insync.replicas": size // 2 + 1,
                "offsets.topic.replication.factor": size,
                "transaction.state.log.replication.factor": size,
                "transaction.state.log.min.isr": size // 2 + 1,
                "transaction.state.log.num.partitions": 1,
            }
            self.brokers.append(Broker(directory / f"kafka-{number}", defaults | (settings or {}), jvm))

    def __enter__(self) -> KafkaCluster:
        for broker in self.brokers:
            broker.format(*self.format_flags)
        for broker in self.brokers:
            broker.start()
        return self

    def __exit__(self, *_: object) -> None:
        for broker in self.brokers:
            broker.kill()

    @property
    def pids(self) -> list[int]:
        """The process IDs of the brokers."""
        return [broker.process.pid for broker in self.brokers if broker.process]

    def create_topic(self, topic: str, partitions: int) -> None:
        """Creates a topic, as soon as all brokers have started."""
        command = java("org.apache.kafka.tools.TopicCommand", "--bootstrap-server", self.bootstrap, "--create", "--if-not-exists")
        command += ["--topic", topic, "--partitions", str(partitions), "--replication-factor", str(len(self.brokers))]
        deadline = time.monotonic() + 300
        while (created := subprocess.run(command, capture_output=True, text=True, check=False)).returncode != 0:
            if time.monotonic() > deadline or any(broker.process and broker.process.poll() is not None for broker in self.brokers):
                logs = "\n".join(broker.log.read_text()[-2000:] for broker in self.brokers)
                raise SystemExit(f"cannot create the topic {topic}: {created.stdout}\nthe brokers' logs end with:\n{logs}")
        # The controller confirms the topic before its leaders serve it. This tool retries until they do.
        offsets = java("org.apache.kafka.tools.GetOffsetShell", "--bootstrap-server", self.bootstrap, "--topic", topic)
        while (listed := subprocess.run(offsets, capture_output=True, text=True, check=False)).stdout.count(f"{topic}:") < partitions:
            if time.monotonic() > deadline:
                raise SystemExit(f"the topic {topic} has no leaders: {listed.stdout}{listed.stderr}")
