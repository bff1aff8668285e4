#!/usr/bin/env python3
"""Checks that idempotent Kafka producers are counted exactly once while nodes are killed and paused and connections are cut.

    tests/clients/kafka_faults.py [--minutes 5] [--seed N]

One node at a time gets SIGKILL or SIGSTOP. Meanwhile, a proxy cuts connections in the middle of a request, right after a request, or
instead of its acknowledgement. No producer may report an error, and the count and the sum of each app must be exact. The run also fails
unless every producer has sent a stored batch again and the nodes have recognized duplicates.

The script installs the clients, and needs Java 25 with Maven. HOURMARK_BINARY names the binary.
"""

import contextlib
import itertools
import random
import signal
import subprocess
import threading
import time
import urllib.request
from collections import Counter

from kafka_harness import LEVEL_KAFKA, Client, Events, ProxiedCluster, argument_parser, error_in, metric, print_table, scratch_directory
from kafka_proxy import CUTS

CLIENTS = ["java", "confluent-kafka", "kafka-python", "aiokafka"]

# With the default timeouts of 30 seconds and 5 minutes, a producer would just wait for a paused node. With these, it retries at another
# node while the paused node still has its batches.
SETTINGS = {"enable.idempotence": "true", "request.timeout.ms": 5000, "metadata.max.age.ms": 2000}
PAUSE_SECONDS = 8

TICKS_PER_SECOND = 50
FLUSH_SECONDS_MAX = 180


class Producer:
    """A client's process, which gets events at a steady rate until `stopped` is set."""

    def __init__(self, stack, client, cluster, directory, rate, stopped):
        self.client, self.events, self.log = client, Events(client.name), directory / f"{client.name}.log"
        with self.log.open("wb") as log:
            command = client.command("produce", cluster.brokers, client.name, SETTINGS)
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        threading.Thread(target=self.feed, args=[rate, stopped], daemon=True).start()

    def feed(self, rate, stopped):
        # `error` reports a client that has exited.
        with contextlib.suppress(BrokenPipeError), self.process.stdin as pipe:
            while not stopped.wait(1 / TICKS_PER_SECOND):
                pipe.writelines(value + b"\n" for value in self.events.take(max(rate // TICKS_PER_SECOND, 1)))
                pipe.flush()

    def error(self):
        """Waits until the client has flushed its records, and returns its error or None."""
        try:
            return error_in(self.log.read_text(errors="replace")) if self.process.wait(FLUSH_SECONDS_MAX) else None
        except subprocess.TimeoutExpired:
            return f"the last records were not acknowledged within {FLUSH_SECONDS_MAX} s"


class NodeFaults:
    """Kills or pauses one node at a time."""

    def __init__(self, cluster, generator):
        self.cluster, self.generator = cluster, generator
        self.counts = Counter()
        # A node's metrics start at zero after a restart.
        self.duplicates_of_killed = 0

    def run(self, seconds):
        deadline = time.monotonic() + seconds
        while True:
            # Each round has both faults on every node, so it hits the node that each producer sends to.
            faults = list(itertools.product([self.kill, self.pause], self.cluster.nodes))
            for fault, node in self.generator.sample(faults, len(faults)):
                time.sleep(self.generator.uniform(1, 3))
                if time.monotonic() > deadline:
                    return
                fault(node)
                self.counts[fault.__name__] += 1
                self.cluster.wait_whole()
                self.cluster.wait_level(LEVEL_KAFKA)

    def kill(self, node):
        self.duplicates_of_killed += duplicates_at(node)
        node.kill()
        time.sleep(self.generator.uniform(0.2, 4))
        node.start()

    def pause(self, node):
        node.process.send_signal(signal.SIGSTOP)
        try:
            time.sleep(PAUSE_SECONDS)
        finally:
            node.process.send_signal(signal.SIGCONT)

    def duplicates(self):
        return self.duplicates_of_killed + sum(map(duplicates_at, self.cluster.nodes))


def duplicates_at(node):
    with urllib.request.urlopen(node.url + "/metrics", timeout=60) as response:
        return metric(response.read().decode(), "ingest_events_duplicate_total")


def cut_connections(proxies, topics, generator, stopped):
    for where in itertools.cycle(reversed(CUTS)):
        if stopped.wait(generator.uniform(1, 3)):
            return
        for topic in topics:
            proxies.cut_next(topic, where)


def report(cluster, producers, faults):
    errors = [producer.error() for producer in producers]
    cluster.digests_agree()
    rows = [["client", "version", "sent", "counted", "cuts", "retried batches", "after a lost acknowledgement"]]
    failures = []
    for producer, error in zip(producers, errors, strict=True):
        name, events = producer.client.name, producer.events
        counted, is_exact = events.check(cluster.query)
        traffic = cluster.proxies.topics[name]
        repeated = traffic.retries_of_stored_batches()
        rows.append([name, producer.client.version(), events.sent, counted, traffic.cuts.total(), traffic.retries(), repeated])
        if error or not is_exact:
            failures.append(f"{name}: counted {counted} of {events.sent}; {error or 'no error'}; error codes: {dict(traffic.outcomes)}")
        elif not (traffic.is_idempotent() and repeated and traffic.cuts.keys() == set(CUTS)):
            failures.append(f"{name} was not tested with every kind of cut and an idempotent retry: run for longer")
    print_table(rows)
    duplicates = faults.duplicates()
    print(f"{faults.counts['kill']} kills, {faults.counts['pause']} pauses, {duplicates} events recognized as duplicates", flush=True)
    assert not failures, "\n".join(failures)
    assert duplicates and faults.counts["kill"] and faults.counts["pause"], "some faults did not happen: run for longer"


def main():
    parser = argument_parser(__doc__, CLIENTS, 27750)
    parser.add_argument("--minutes", type=float, default=5, help="default: 5")
    parser.add_argument("--rate", type=int, default=1000, help="events per second of each producer; default: 1000")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="selects the order and the times of the faults")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    clients = [Client(name, options.tools) for name in options.clients]
    with scratch_directory() as directory, ProxiedCluster(options.port, directory) as cluster, contextlib.ExitStack() as stack:
        cluster.wait_level(LEVEL_KAFKA)
        stopped = threading.Event()
        producers = [Producer(stack, client, cluster, directory, options.rate, stopped) for client in clients]
        cuts = [cluster.proxies, options.clients, random.Random(options.seed), stopped]
        threading.Thread(target=cut_connections, args=cuts, daemon=True).start()
        faults = NodeFaults(cluster, random.Random(options.seed))
        faults.run(options.minutes * 60)
        stopped.set()
        report(cluster, producers, faults)


if __name__ == "__main__":
    main()
