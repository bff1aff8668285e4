#!/usr/bin/env python3
"""Records the spans of real instrumented libraries and web frameworks as the fixtures in tests/data/spans (see the README there).

    tests/clients/record_spans.py [NAME...]              replaces the fixtures
    tests/clients/record_spans.py --check [NAME...]      records into a temporary directory, and fails if the shape or the facts differ
    tests/clients/record_spans.py --node [NAME...]       like --check, and also fails if a node gets wrong numbers from a framework
    tests/clients/record_spans.py --install [NAME...]    only installs and builds

The libraries' programs are in instrumented/. They use Redis, RabbitMQ, Kafka and moto's mock of SQS on loopback. The frameworks' apps are
in frameworks/, and use MySQL. Needs micromamba, npm, Java 25, Maven, Go 1.27 and cargo. Only --node needs Hourmark: HOURMARK_BINARY.
`rails` runs only if it is named, because it needs Ruby 3.3, Bundler and access to RubyGems.
"""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import framework_apps
import framework_driver
import span_fixtures
from span_runs import PROGRAMS, PYTHON, TOOLS, Run
from support import harness, kafka_cluster

FIXTURES = Path(__file__).resolve().parents[1] / "data" / "spans"
# From conda-forge, because Debian's packages would start services.
SERVERS = ["rabbitmq-server=4.2.5", "redis-server=8.8.0"]
BUNDLE = {"BUNDLE_GEMFILE": str(TOOLS / "Gemfile"), "GEM_HOME": str(TOOLS / "gems")}


@contextlib.contextmanager
def redis_server(run: Run) -> Iterator[None]:
    with run.process("redis", ["redis-server", "--bind", "127.0.0.1", "--port", run.port, "--save", ""]) as redis:
        run.wait_for(redis, run.port)
        yield


def record_celery(run: Run) -> None:
    with redis_server(run):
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


def record_rails(run: Run) -> list[span_fixtures.Json]:
    with redis_server(run), framework_driver.Receiver("rails", None) as receiver:
        run.services("rails/main.rb", "shop", "worker", OTEL_EXPORTER_OTLP_ENDPOINT=f"http://127.0.0.1:{receiver.server_port}", **BUNDLE)
    return [framework_driver.decode(*export, PYTHON) for export in receiver.exports]


# A function returns the exports if the program sends them, and does not write its spans to its output.
LIBRARIES: dict[str, Callable[[Run], list[span_fixtures.Json] | None]] = {
    "celery": record_celery,
    "pika": record_pika,
    "kafka": record_kafka,
    "sqs": record_sqs,
    "grpc": record_grpc,
    "graphql": record_graphql,
    "rails": record_rails,
}
GROUPS = {"libraries": [name for name in LIBRARIES if name != "rails"], "frameworks": list(framework_apps.APPS)}
# Each of these has three ports.
PORT_OWNERS = [*LIBRARIES, *framework_apps.APPS, "mysql", "node"]


def install_libraries(names: list[str]) -> None:
    """Installs the pinned libraries and servers, unless they are cached."""
    for program in ["micromamba", "npm", "java", "mvn", *(["ruby", "bundle"] if "rails" in names else [])]:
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
    if "kafka" in names:
        kafka_cluster.class_path()
    if "rails" in names:
        shutil.copy(PROGRAMS / "rails/Gemfile", TOOLS)
        if subprocess.run(["bundle", "check"], env=os.environ | BUNDLE, stdout=subprocess.DEVNULL).returncode != 0:
            subprocess.run(["bundle", "install", "--quiet"], env=os.environ | BUNDLE, check=True)


def record_library(name: str, run: Run) -> None:
    """Writes the library's fixture and facts into the directory of the run."""
    exports = LIBRARIES[name](run)
    outputs = {path.stem: json.loads(path.read_text()) for path in sorted(run.directory.glob("*.output"))}
    if exports is None:
        span_fixtures.write(run.directory, name, outputs)
    else:
        span_fixtures.write_batches(run.directory, name, exports, outputs)


def record_framework(name: str, run: Run, database: Run, cluster: harness.Cluster | None) -> list[str]:
    """Writes the framework's fixture and facts into the directory of the run. Describes the numbers that the cluster has got wrong."""
    exports, facts = framework_driver.record(name, run, database.port, cluster.nodes[0].http if cluster else None)
    span_fixtures.write_exports(run.directory, name, exports, facts)
    return framework_driver.wrong_numbers(name, facts, cluster.result) if cluster else []


def record_all(options: argparse.Namespace, directory: Path, servers: contextlib.ExitStack) -> Iterator[str]:
    """Records the selected names, and replaces or checks their fixtures. Yields a sentence for each failure."""
    runs = {name: Run(directory / name, options.port + 3 * index) for index, name in enumerate(PORT_OWNERS)}
    cluster = None
    if options.frameworks:
        servers.enter_context(framework_driver.database(runs["mysql"]))
        if options.node:
            cluster = servers.enter_context(harness.Cluster(1, runs["node"].port, str(directory)))
            cluster.wait_highest_level()
    for name in options.libraries + options.frameworks:
        run = runs[name]
        run.directory.mkdir()
        wrong = []
        if name in LIBRARIES:
            record_library(name, run)
        elif wrong := record_framework(name, run, runs["mysql"], cluster):
            print(f"wrong numbers: {name}", *wrong, sep="\n  ", flush=True)
            yield f"the node has wrong numbers for {name}"

        fixtures = FIXTURES if name in LIBRARIES else FIXTURES / "frameworks"
        if not (options.check or options.node):
            for path in span_fixtures.paths(run.directory, name):
                shutil.copy(path, fixtures)
            print(f"recorded: {name}", flush=True)
        elif differences := span_fixtures.differences(fixtures, run.directory, name):
            print(f"differs: {name}", *differences, sep="\n  ", flush=True)
            yield f"the recording of {name} differs; to accept it, run tests/clients/record_spans.py {name}"
        elif not wrong:
            print(f"ok: {name}", flush=True)


def parse_options() -> argparse.Namespace:
    known = [*GROUPS, *LIBRARIES, *framework_apps.APPS]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(known)} (default: all but rails)")
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--node", action="store_true")
    parser.add_argument("--install", action="store_true")
    parser.add_argument("--port", type=int, default=32000, help=f"the first of {3 * len(PORT_OWNERS)} ports")
    options = parser.parse_args()
    if not set(options.names) <= set(known):
        parser.error(f"the names are {', '.join(known)}")
    selected = {member for name in options.names or GROUPS for member in GROUPS.get(name, [name])}
    options.libraries = [name for name in LIBRARIES if name in selected]
    options.frameworks = [name for name in framework_apps.APPS if name in selected]
    return options


def main() -> None:
    options = parse_options()
    # The servers have their own process groups, so they stop only if the `with` blocks end.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if options.libraries:
        install_libraries(options.libraries)
    if options.frameworks:
        framework_apps.install(options.frameworks)
    if options.install:
        return

    # A failure keeps the logs and the new recordings.
    directory = Path(tempfile.mkdtemp(prefix="hourmark-spans-"))
    with contextlib.ExitStack() as servers:
        failures = list(record_all(options, directory, servers))
    if failures:
        raise SystemExit("\n".join([*failures, f"the recordings and logs are in {directory}"]))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
