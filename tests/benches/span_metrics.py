#!/usr/bin/env python3
"""Compares Hourmark with a pair of an OpenTelemetry Collector, which has the span metrics connector, and Prometheus.

    tests/benches/span_metrics.py [--loads pods large] [--systems one-node exponential three-nodes buckets] [--rounds 3]

Needs Go and `pip install numpy polars`. It builds the Collector, and unpacks Debian's Prometheus unless one is on the PATH.
Every system gets the same spans, as uncompressed protobuf over HTTP. The loads are:

    pods    2,000 pods of 200 services each export ten requests every five seconds, for one minute (--pod-rounds turns)
    large   20 senders export 512 spans at a time, as fast as they get responses (--rounds turns)

The systems take turns, and each round reverses their order:

    one-node, three-nodes   Hourmark with default settings
    rare-checkpoints        three nodes with --checkpoint-interval 15s (not run by default)
    exponential             the pair with exponential histograms, by service, route, status, version and instance
    buckets                 the same with the connector's default buckets
    no-instances            like exponential, but the connector merges a service's instances (not run by default)

`cpu_us` is the CPU time of all processes per span, which is also seconds per million spans. It is counted until the processes are idle
again. `request_bytes` is what one node writes to its disk for each request in that time. The errors are those of the worst service.
docs/reference/performance.md says what favors each side.
"""

import argparse
import asyncio
import contextlib
import functools
import math
import statistics
import time
from collections.abc import Callable, Iterable, Iterator

import fleet
import span_pair
from otlp import EXPORT_SPANS
from pod_traffic import SERVICE_PODS
from pods import WARM_UP_SECONDS, allow_many_connections, written_bytes
from span_traffic import INTERVAL_SECONDS, REQUEST_SPANS, Sender, Summary, accuracy
from support import harness, side_by_side
from support.side_by_side import Figures, Results, Runs, builds, count, cpu, old_name

# The number of nodes, and their flags.
NODES = {"one-node": (1, []), "three-nodes": (3, []), "rare-checkpoints": (3, ["--checkpoint-interval", "15s"])}
POD_EXPORT_SPANS = 10 * REQUEST_SPANS
LARGE_SENDERS = 20
# The time that senders may fall behind before the connector flushes.
SLACK_SECONDS = 4
IDLE_CORES = 0.04
SETTLE_SECONDS_MAX = 90
# The goals for Hourmark's CPU time, relative to the pair with exponential histograms.
GOALS = {"pods": {"one-node": 0.4, "three-nodes": 0.5}, "large": {"one-node": 0.4, "three-nodes": 0.67}}
JUDGED = ["cpu_us", "request_bytes", "ranking_ms"]


class Nodes:
    """A Hourmark cluster, with the methods of `span_pair.Pair`. It has no connector, so there is nothing to begin or to flush."""

    def __init__(self, cluster: harness.Cluster) -> None:
        self.cluster = cluster
        self.ports = [node.http for node in cluster.nodes]
        self.started = time.time()

    def begin(self, flush_seconds: int) -> None:
        pass

    def flush(self) -> int:
        return 0

    def finish_warm_up(self) -> None:
        """Waits until the new nodes have prepared their log files."""
        time.sleep(max(0, self.started + WARM_UP_SECONDS - time.time()))

    def cpu_seconds(self) -> list[float]:
        return [cpu(node.process.pid) for node in self.cluster.nodes]

    def node_bytes(self) -> float:
        """Returns how many bytes an average node has written to its disk."""
        return statistics.mean(written_bytes(node.process.pid) for node in self.cluster.nodes)

    def rank(self) -> list[dict]:
        # The range begins before the measured spans, and after those of the warm-up.
        start = fleet.iso(int(self.started) // 60 * 60 - 120)
        return self.cluster.result(f"/v1/top?from={start}&limit=1000&q=0.5,0.99")["apps"]

    def summaries(self) -> dict[str, Summary]:
        return {
            app["app_id"]: Summary(app["count"], app["error_count"], *(quantile["value_ms"] for quantile in app["quantiles"]))
            for app in self.rank()
        }


System = Nodes | span_pair.Pair
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@contextlib.contextmanager
def running(name: str, base_port: int, binary: str, collector: str) -> Iterator[System]:
    if name in NODES:
        nodes, flags = NODES[name]
        with fleet.running(binary, nodes, base_port, flags) as cluster:
            yield Nodes(cluster)
    else:
        with span_pair.running(name, base_port, collector) as pair:
            yield pair


async def post(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: bytes) -> Connection:
    """Sends an encoded HTTP request, and ends the script unless it succeeds. Returns the connection for the next request."""
    writer.write(request)
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    body = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
    if head.split()[1] != b"200":
        raise SystemExit(f"an export failed: {head + body!r}")
    if b"\r\nconnection: close\r\n" not in head:
        return reader, writer
    host, port = writer.get_extra_info("peername")
    writer.close()
    return await asyncio.open_connection(host, port)


def send(system: System, exports: list[Iterable[bytes]], interval_seconds: float = 0) -> None:
    """Sends each sender's exports over its own connection. The senders are spread evenly over the interval and over the nodes."""

    async def send_own(number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, begun: float) -> None:
        # Steps of the golden ratio also spread the pods of one service.
        due = begun + number * 0.6180339887 % 1 * interval_seconds
        await asyncio.sleep(due - time.monotonic())
        for request in exports[number]:
            await asyncio.sleep(due - time.monotonic())
            reader, writer = await post(reader, writer, request)
            due += interval_seconds
        writer.close()

    async def send_all() -> None:
        ports = system.ports
        connections = [await asyncio.open_connection("127.0.0.1", ports[number % len(ports)]) for number in range(len(exports))]
        # A pod's connection is idle before each export, and Hourmark shares writes only after half a second of that.
        begun = time.monotonic() + (0.6 if interval_seconds else 0)
        await asyncio.gather(*(send_own(number, *connection, begun) for number, connection in enumerate(connections)))

    asyncio.run(send_all())


def settle(system: System) -> None:
    """Waits until no process has deferred work left."""
    for _ in range(SETTLE_SECONDS_MAX):
        before = system.cpu_seconds()
        time.sleep(1)
        if all(now - then <= IDLE_CORES for now, then in zip(system.cpu_seconds(), before, strict=True)):
            return


def warm_up(system: System, senders: list[Sender], interval_seconds: int) -> None:
    """Lets the system create its series and files before the measurement."""
    system.begin(interval_seconds + SLACK_SECONDS)
    send(system, [[sender.warm_up()] for sender in senders], interval_seconds)
    system.finish_warm_up()
    settle(system)


@contextlib.contextmanager
def cost_measured(system: System, spans: int) -> Iterator[dict[str, float]]:
    """Yields figures to which it adds the cost of the block, and of the work that the block leaves behind."""
    figures: dict[str, float] = {}
    before = sum(system.cpu_seconds())
    bytes_before = system.node_bytes() if isinstance(system, Nodes) else 0
    yield figures
    settle(system)
    figures["cpu_us"] = (sum(system.cpu_seconds()) - before) / spans * 1e6
    if isinstance(system, Nodes):
        figures["request_bytes"] = (system.node_bytes() - bytes_before) / (spans / REQUEST_SPANS)


def query(system: System, senders: list[Sender]) -> dict[str, float]:
    return accuracy(senders, system.summaries()) | {"ranking_ms": fleet.median_ms(system.rank)}


def measure_pods(name: str, options: argparse.Namespace) -> dict[str, float]:
    senders = [Sender(pod, pod // SERVICE_PODS) for pod in range(options.pods)]
    exports = options.seconds // INTERVAL_SECONDS
    with running(name, options.base_port, options.binary, options.collector) as system:
        warm_up(system, senders, INTERVAL_SECONDS)
        # With the default --seconds, the connector flushes once for a minute of traffic, as it does by default.
        system.begin(options.seconds + SLACK_SECONDS)
        with cost_measured(system, options.pods * exports * POD_EXPORT_SPANS) as figures:
            send(system, [map(sender.export, [POD_EXPORT_SPANS] * exports) for sender in senders], INTERVAL_SECONDS)
            if system.flush():
                raise SystemExit(f"the senders fell behind, so the CPU time of {name} would include a second flush: use fewer --pods")
        return figures | query(system, senders)


def compare_pods(options: argparse.Namespace, results: Results) -> None:
    runs: Runs = {}
    for name in options.systems:
        measure = functools.partial(measure_pods, name)
        runs |= builds(f"pods {name}", measure, options) if name in NODES else {f"pods {name}": functools.partial(measure, options)}
    results.turns(runs, options.pod_rounds)
    results.check_regressions(runs, JUDGED)


def compare_large(options: argparse.Namespace, results: Results) -> None:
    """Keeps the systems running through all rounds, because a warm-up takes much longer than a turn."""
    senders = [Sender(number, number) for number in range(LARGE_SENDERS)]
    exports = math.ceil(options.spans / EXPORT_SPANS / LARGE_SENDERS)

    def new_requests() -> list[list[bytes]]:
        return [[sender.export(EXPORT_SPANS) for _ in range(exports)] for sender in senders]

    def turn(system: System, requests: list[list[bytes]]) -> Figures:
        with cost_measured(system, LARGE_SENDERS * exports * EXPORT_SPANS) as figures:
            send(system, requests)
        return figures

    def further_turn(system: System) -> Figures:
        # Only some systems get these requests, so their results can no longer be compared with the senders'.
        return turn(system, new_requests()) | {"ranking_ms": fleet.median_ms(system.rank)}

    setups = {f"large {name}": (name, options.binary) for name in options.systems}
    if options.against:
        setups |= {old_name(f"large {name}"): (name, options.against) for name in options.systems if name in NODES}
    turns: dict[str, list[Figures]] = {title: [] for title in setups}
    with contextlib.ExitStack() as stack:
        systems = {
            title: stack.enter_context(running(name, options.base_port + 30 * place, binary, options.collector))
            for place, (title, (name, binary)) in enumerate(setups.items())
        }
        for system in systems.values():
            warm_up(system, senders, 0)
            # More often than by default, to shorten the final wait. So few series cost almost nothing to flush.
            system.begin(10)
        for number in range(options.rounds):
            requests = new_requests()
            for title in reversed(systems) if number % 2 else systems:
                turns[title].append(turn(systems[title], requests))
        for title, system in systems.items():
            system.flush()
            queried = query(system, senders)
            for figures in turns[title]:
                results.add(title, figures | queried)
        results.check_regressions({title: functools.partial(further_turn, system) for title, system in systems.items()}, JUDGED)


LOADS: dict[str, Callable[[argparse.Namespace, Results], None]] = {"pods": compare_pods, "large": compare_large}


def check(load: str, systems: list[str], results: Results) -> None:
    wrong = max(max(results.values(f"{load} {name}", "wrong_services")) for name in systems)
    results.check_limit(f"{load}: services with wrong counts, worst run", wrong, 0)
    for name, goal in GOALS[load].items():
        if name in systems and "exponential" in systems:
            ratio = results.ratio(f"{load} {name}", f"{load} exponential", "cpu_us")
            results.report_goal(f"{load}: CPU time of {name} / exponential", ratio, at_most=goal)


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25600)
    side_by_side.add_comparison(parser)
    parser.add_argument("--loads", nargs="+", choices=list(LOADS), default=list(LOADS))
    systems = ["one-node", "exponential", "three-nodes", "buckets"]
    parser.add_argument("--systems", nargs="+", choices=[*NODES, *span_pair.VARIANTS], default=systems)
    parser.add_argument("--pods", type=count, default="2000")
    parser.add_argument("--seconds", type=int, default=60, help="of each turn with pods")
    parser.add_argument("--pod-rounds", type=int, default=1, help="turns of each with pods")
    parser.add_argument("--spans", type=count, default="400k", help="in each turn with large exports")
    parser.add_argument("--collector", help="a Collector with the span metrics connector to use, instead of building one")
    options = parser.parse_args()
    if options.seconds < INTERVAL_SECONDS:
        parser.error(f"--seconds must be at least {INTERVAL_SECONDS}")
    options.binary = side_by_side.hourmark(options.binary)
    if set(options.systems) - set(NODES):
        options.collector = span_pair.install(options.collector)
    allow_many_connections()
    results = Results(options)
    for load in options.loads:
        LOADS[load](options, results)
        check(load, options.systems, results)
    results.finish()


if __name__ == "__main__":
    main()
