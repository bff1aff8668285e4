#!/usr/bin/env python3
"""Records the spans of real instrumented libraries as the fixtures in tests/spans (see the README there).

    tests/clients/record_spans.py [LIBRARY...]            replaces the fixtures
    tests/clients/record_spans.py --check [LIBRARY...]    records into a temporary directory, and fails if the shape or the facts differ
    tests/clients/record_spans.py --install               only installs the libraries and servers

The programs are in instrumented/. They use Redis, RabbitMQ, Kafka and moto's mock of SQS on loopback. Needs micromamba, npm, Java 17 and
Maven, but no Hourmark.
"""

import argparse
import json
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import span_fixtures
from span_runs import PROGRAMS, PYTHON, TOOLS, Run

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "acceptance"))
import kafka_cluster

FIXTURES = Path(__file__).resolve().parents[1] / "spans"
# From conda-forge, because Debian's packages would start services.
SERVERS = ["rabbitmq-server=4.2.5", "redis-server=8.8.0"]


def record_celery(run: Run) -> None:
    with run.process("redis", ["redis-server", "--bind", "127.0.0.1", "--port", run.port, "--save", ""]) as redis:
        run.wait_for(redis, run.port)
        run.services("celery_tasks.py", "shop", "worker")


def record_pika(run: Run) -> None:
    config = run.directory / "rabbitmq.conf"
    config.write_text(f"listeners.tcp.1 = 127.0.0.1:{run.port}\n")
    settings = {
        "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": run.port + 1,
        "RABBITMQ_DIST_PORT": run.port + 2,
        "RABBITMQ_NODENAME": "rabbit@localhost",
        "RABBITMQ_CONFIG_FILE": config,
        "RABBITMQ_ENABLED_PLUGINS_FILE": run.directory / "plugins",
        "RABBITMQ_MNESIA_BASE": run.directory / "data",
        "RABBITMQ_LOG_BASE": run.directory,
    }
    # RabbitMQ would start Erlang's port mapper as a daemon, which outlives the run.
    with run.process("epmd", ["epmd"], **settings) as epmd:
        run.wait_for(epmd, run.port + 1)
        with run.process("rabbitmq", ["rabbitmq-server"], **settings) as rabbitmq:
            run.wait_for(rabbitmq, run.port)
            run.services("pika_messages.py", "shop", "worker")


def record_kafka(run: Run) -> None:
    settings: dict[str, object] = {"offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0}
    with kafka_cluster.KafkaCluster(run.directory, run.port, settings=settings) as kafka:
        kafka.create_topic("orders", 1)
        kafka.create_topic("clicks", 1)
        run.services("kafka_records.py", "shop", "worker")


def record_sqs(run: Run) -> None:
    with run.process("moto", [PYTHON, "-m", "moto.server", "--host", "127.0.0.1", "--port", run.port]) as moto:
        run.wait_for(moto, run.port)
        run.services("sqs_messages.py", "shop", "worker")


def record_grpc(run: Run) -> None:
    with run.service("grpc_calls.py", "stock") as stock:
        run.wait_for(stock, run.port)
        run.services("grpc_calls.py", "shop")


def record_graphql(run: Run) -> None:
    run.services("graphql_operations.cjs", "shop")


LIBRARIES: dict[str, Callable[[Run], None]] = {
    "celery": record_celery,
    "pika": record_pika,
    "kafka": record_kafka,
    "sqs": record_sqs,
    "grpc": record_grpc,
    "graphql": record_graphql,
}


def install() -> None:
    """Installs the pinned libraries and servers, unless they are cached."""
    for program in ["micromamba", "npm", "java", "mvn"]:
        if not shutil.which(program):
            raise SystemExit(f"{program} is missing: install it, and run this script again")
    if not (TOOLS / "python/bin/pip").exists():
        subprocess.run([sys.executable, "-m", "venv", TOOLS / "python"], check=True)
    pip = ["install", "--quiet", "--disable-pip-version-check", "--requirement", str(PROGRAMS / "requirements.txt")]
    subprocess.run([PYTHON, "-m", "pip", *pip], check=True)
    shutil.copy(PROGRAMS / "package.json", TOOLS)
    npm = ["install", "--loglevel", "error", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]
    subprocess.run(["npm", *npm], cwd=TOOLS, check=True, stdout=subprocess.DEVNULL)
    installed = TOOLS / "servers/installed"
    if not installed.exists() or installed.read_text().split() != SERVERS:
        create = ["create", "--quiet", "--yes", "--prefix", str(TOOLS / "servers"), "--override-channels", "--channel", "conda-forge"]
        subprocess.run(["micromamba", *create, *SERVERS], check=True)
        installed.write_text(" ".join(SERVERS))
    kafka_cluster.class_path()


def record(library: str, run: Run) -> None:
    """Writes the library's fixture and facts into the directory of the run."""
    run.directory.mkdir()
    LIBRARIES[library](run)
    outputs = {path.stem: json.loads(path.read_text()) for path in sorted(run.directory.glob("*.output"))}
    span_fixtures.write(run.directory, library, outputs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("libraries", nargs="*", metavar="LIBRARY", help=f"default: {' '.join(LIBRARIES)}")
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--install", action="store_true")
    parser.add_argument("--port", type=int, default=32000, help=f"the first of {3 * len(LIBRARIES)} ports")
    options = parser.parse_args()
    if not set(options.libraries) <= set(LIBRARIES):
        parser.error(f"the libraries are {', '.join(LIBRARIES)}")
    # The servers have their own process groups, so they stop only if the `with` blocks end.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    install()
    if options.install:
        return

    # A failure keeps the logs and the new recordings.
    directory = Path(tempfile.mkdtemp(prefix="hourmark-spans-"))
    changed = []
    for library in options.libraries or LIBRARIES:
        run = Run(directory / library, options.port + 3 * list(LIBRARIES).index(library))
        record(library, run)
        if not options.check:
            for path in span_fixtures.paths(run.directory, library):
                shutil.copy(path, FIXTURES)
            print(f"recorded: {library}", flush=True)
        elif differences := span_fixtures.differences(FIXTURES, run.directory, library):
            changed.append(library)
            print(f"differs: {library}", *differences, sep="\n  ", flush=True)
        else:
            print(f"ok: {library}", flush=True)
    if changed:
        raise SystemExit(f"the recordings in {directory} differ; to accept them, run tests/clients/record_spans.py {' '.join(changed)}")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
