"""The part `ingest` of `breadth.py`: one request of each kind that clients send. The large input has ten times as many events."""

import argparse
import contextlib
import dataclasses
import functools
import gzip
import itertools
import json
import math
import random
import ssl
import statistics
import struct
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from breadth_nodes import JSON, NDJSON, PROTOBUF, Nodes, Request, Row, command_ms, prepared
from otlp import BOUNDS
from support import harness, side_by_side
from support.protobuf import KIND_SERVER, attributes, field, fixed64

CLIENTS = 4
REQUESTS_MIN = 20
REQUESTS_MAX = 400
# A node has its HTTP port, the next one for the cluster, and this one for Kafka.
KAFKA_PORT_OFFSET = 2
DELTA_TEMPORALITY = 1

Attributes = dict[str, int | str]


class Span(NamedTuple):
    trace_id: bytes
    span_id: bytes
    name: str
    start_ns: int
    end_ns: int
    attributes: Attributes


class Traffic:
    """Makes the bodies of live requests. Each has the events of one pod of one of 20 services."""

    def __init__(self, seed: int) -> None:
        self.draw = random.Random(seed)
        self.words = ["".join(self.draw.choices("abcdefghiklmnoprstu", k=7)) for _ in range(20)]

    def array(self, count: int) -> bytes:
        return json.dumps(list(self.events(count))).encode()

    def lines(self, count: int, *, has_details: bool = False, has_paths: bool = False) -> bytes:
        return "".join(json.dumps(event) + "\n" for event in self.events(count, has_details=has_details, has_paths=has_paths)).encode()

    def compressed_lines(self, count: int) -> bytes:
        return gzip.compress(self.lines(count), 6)

    def renamed_lines(self, count: int) -> bytes:
        return self.lines(count).replace(b'"app_id"', b'"service"').replace(b'"response_time_ms"', b'"duration_ms"')

    def csv(self, count: int) -> bytes:
        events = list(self.events(count))
        return "".join(",".join(map(str, cells)) + "\n" for cells in [events[0], *(event.values() for event in events)]).encode()

    def spans_protobuf(self, count: int) -> bytes:
        def encode(span: Span) -> bytes:
            identity = field(1, span.trace_id) + field(2, span.span_id) + field(5, span.name) + field(6, KIND_SERVER)
            return field(2, identity + fixed64(7, span.start_ns) + fixed64(8, span.end_ns) + attributes(9, span.attributes))

        return field(1, field(1, attributes(1, self.resource("otlp"))) + field(2, b"".join(map(encode, self.spans(count)))))

    def spans_json(self, count: int) -> bytes:
        def encode(span: Span) -> dict[str, object]:
            identity = {"traceId": span.trace_id.hex(), "spanId": span.span_id.hex(), "name": span.name, "kind": KIND_SERVER}
            times = {"startTimeUnixNano": str(span.start_ns), "endTimeUnixNano": str(span.end_ns)}
            return identity | times | {"attributes": json_attributes(span.attributes)}

        resource = {"attributes": json_attributes(self.resource("otlp"))}
        scope = {"spans": [encode(span) for span in self.spans(count)]}
        return json.dumps({"resourceSpans": [{"resource": resource, "scopeSpans": [scope]}]}).encode()

    def histogram(self, count: int) -> bytes:
        """Returns ten delta points with the default buckets, each with `count` requests of one minute."""
        points = b"".join(field(1, self.point(word, count)) for word in self.words[:10])
        metric = field(1, "http.server.request.duration") + field(3, "s") + field(9, points + field(2, DELTA_TEMPORALITY))
        return field(1, field(1, attributes(1, self.resource("metered"))) + field(2, field(2, metric)))

    def point(self, word: str, count: int) -> bytes:
        shape = statistics.NormalDist(self.draw.uniform(-4, -2), 0.8)
        below = [0, *(round(count * shape.cdf(math.log(bound))) for bound in BOUNDS[:-1]), count]
        counts = [high - low for low, high in itertools.pairwise(below)]
        middles = [(low + high) / 2 for low, high in itertools.pairwise([0, *BOUNDS])]
        total = int.from_bytes(struct.pack("<d", math.sumprod(counts, middles)), "little")
        now_ns = time.time_ns()
        numbers = fixed64(2, now_ns - 60 * 10**9) + fixed64(3, now_ns) + fixed64(4, count) + fixed64(5, total)
        buckets = field(6, struct.pack("<15Q", *counts, 0)) + field(7, struct.pack("<14d", *BOUNDS))
        return attributes(9, request_attributes(word)) + numbers + buckets

    def pod(self, prefix: str) -> tuple[str, dict[str, str]]:
        app = f"{prefix}-{self.draw.choice(self.words)}"
        return app, {"version": "2.4.1", "instance": f"{app}-{self.draw.randrange(5)}", "region": "eu-west-1"}

    def resource(self, prefix: str) -> Attributes:
        app, labels = self.pod(prefix)
        names = {"version": "service.version", "instance": "service.instance.id", "region": "cloud.region"}
        return {"service.name": app} | {names[label]: value for label, value in labels.items()}

    def events(self, count: int, *, has_details: bool = False, has_paths: bool = False) -> Iterator[dict[str, object]]:
        draw = self.draw
        now = time.time()
        app, labels = self.pod("app")
        for _ in range(count):
            at = now - draw.random() * 5
            has_failed = draw.random() < 0.02
            event = {
                "app_id": app,
                "timestamp": time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(at)) + f".{int(at % 1 * 1000):03}Z",
                "response_time_ms": round(draw.lognormvariate(3.5, 0.8), 3),
                "method": "GET",
                "route": f"/api/{draw.choice(self.words)}/{draw.randrange(10**9) if has_paths else '{id}'}",
                "status": 503 if has_failed else 200,
            }
            if has_details:
                event |= {"labels": labels, "trace_id": draw.randbytes(16).hex()}
            if has_details and has_failed:
                event["error_message"] = f"timeout after {draw.randrange(9000)} ms for order {draw.randrange(10**8)}"
            yield event

    def spans(self, count: int) -> Iterator[Span]:
        draw = self.draw
        now_ns = time.time_ns()
        for _ in range(count):
            end_ns = now_ns - draw.randrange(5 * 10**9)
            word = draw.choice(self.words)
            values = request_attributes(word) | {"url.path": f"/api/{word}/{draw.randrange(10**9)}", "user_agent.original": "shop/4.2"}
            start_ns = end_ns - int(draw.lognormvariate(17, 0.8))
            yield Span(draw.randbytes(16), draw.randbytes(8), f"GET /api/{word}", start_ns, end_ns, values)


def request_attributes(word: str) -> Attributes:
    return {"http.request.method": "GET", "http.route": f"/api/{word}/{{id}}", "url.scheme": "https", "http.response.status_code": 200}


def json_attributes(values: Attributes) -> list[dict[str, object]]:
    return [
        {"key": key, "value": {"stringValue": value} if isinstance(value, str) else {"intValue": str(value)}}
        for key, value in values.items()
    ]


def post(path: str, headers: dict[str, str], nodes: Nodes, bodies: list[bytes]) -> None:
    with contextlib.closing(nodes.connect()) as connection:
        for body in bodies:
            response = nodes.call(Request(path, body, headers), connection)
            if b'"rejected":0' not in response and response not in (b"", b"{}"):
                raise SystemExit(f"{path} has rejected events: {response[:300]!r}")


def post_with_new_connections(nodes: Nodes, bodies: list[bytes]) -> None:
    for body in bodies:
        post("/v1/events", NDJSON, nodes, [body])


def export_over_grpc(nodes: Nodes, bodies: list[bytes]) -> None:
    grpc = side_by_side.module("grpc", "pip install grpcio")
    settings = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    with grpc.insecure_channel(f"{harness.HOST}:{nodes.nodes[0].http}", settings) as channel:
        for body in bodies:
            channel.unary_unary("/opentelemetry.proto.collector.trace.v1.TraceService/Export")(body, timeout=60)


def produce(nodes: Nodes, batches: list[bytes]) -> None:
    settings = {"bootstrap.servers": kafka_address(nodes.nodes[0]), "enable.idempotence": True, "linger.ms": 1000, "log_level": 3}
    producer = side_by_side.module("confluent_kafka", "pip install confluent-kafka").Producer(settings)
    for batch in batches:
        for record in batch.splitlines():
            producer.produce("events", record, key=b"pod")
        if unsent := producer.flush(60):
            raise SystemExit(f"the Kafka producer has {unsent} unsent records")


def kafka_address(node: harness.Node) -> str:
    return f"{harness.HOST}:{node.http + KAFKA_PORT_OFFSET}"


@dataclasses.dataclass(frozen=True)
class Write:
    """A kind of request. `size` is that of the small input, and each input is repeated until it has about `events` events."""

    title: str
    make: Callable[[Traffic, int], bytes]
    send: Callable[[Nodes, list[bytes]], None] = functools.partial(post, "/v1/events", NDJSON)
    size: int = 100
    events: int = 60_000

    @property
    def name(self) -> str:
        return f"{self.title}: {self.size:,} and {10 * self.size:,}"

    def measure(self, nodes: Nodes, traffic: Traffic) -> Row:
        return Row(self.name, self.request_ms(nodes, traffic, self.size), self.request_ms(nodes, traffic, 10 * self.size))

    def request_ms(self, nodes: Nodes, traffic: Traffic, size: int) -> float:
        bodies = [self.make(traffic, size) for _ in range(max(REQUESTS_MIN, min(REQUESTS_MAX, self.events // size)))]

        def work() -> None:
            with ThreadPoolExecutor(CLIENTS) as pool:
                list(pool.map(functools.partial(self.send, nodes), (bodies[client::CLIENTS] for client in range(CLIENTS))))
            nodes.wait_for_lag()

        return nodes.cost_ms(work) / len(bodies)


def poster(headers: dict[str, str], path: str = "/v1/events") -> Callable[[Nodes, list[bytes]], None]:
    return functools.partial(post, path, headers)


WRITES = [
    Write("JSON array", Traffic.array, poster(JSON), 1),
    Write("JSON array", Traffic.array, poster(JSON), 500, 150_000),
    Write("NDJSON", Traffic.lines),
    Write("NDJSON, deduplicated", Traffic.lines, poster(NDJSON, "/v1/events?deduplicate=true")),
    Write("NDJSON, gzip", Traffic.compressed_lines, poster(NDJSON | {"Content-Encoding": "gzip"})),
    Write("NDJSON, IDs in paths", functools.partial(Traffic.lines, has_paths=True)),
    Write("NDJSON, labels, traces, messages", functools.partial(Traffic.lines, has_details=True)),
    Write("NDJSON, other field names", Traffic.renamed_lines, poster(JSON)),
    Write("CSV", Traffic.csv, poster({"Content-Type": "text/csv"})),
    Write("OTLP protobuf", Traffic.spans_protobuf, poster(PROTOBUF, "/v1/traces"), 50, 30_000),
    Write("OTLP JSON", Traffic.spans_json, poster(JSON, "/v1/traces"), 50, 30_000),
    Write("OTLP gRPC", Traffic.spans_protobuf, export_over_grpc, 50, 30_000),
    Write("10 histogram points, each of", Traffic.histogram, poster(PROTOBUF, "/v1/metrics"), 10, 200_000),
    Write("10 histogram points, each of", Traffic.histogram, poster(PROTOBUF, "/v1/metrics"), 1000, 200_000),
    Write("Kafka, labels, traces, messages", functools.partial(Traffic.lines, has_details=True), produce),
]
SECURED_WRITES = [
    Write("NDJSON, TLS and key", Traffic.lines),
    Write("NDJSON, TLS and key, new connections", Traffic.lines, post_with_new_connections),
]
NAMES = [write.name for write in WRITES + SECURED_WRITES]


@contextlib.contextmanager
def plain_nodes(base_port: int) -> Iterator[Nodes]:
    with prepared(base_port) as nodes:
        for node in nodes.nodes:
            node.extra += ["--kafka-topics", "events", "--kafka-addr", kafka_address(node)]
        nodes.start()
        nodes.run("otlp", "histograms", "--app", "metered-*", "--from", time.strftime("%Y-%m-%dT%H:%M:00Z", time.gmtime(time.time() - 600)))
        yield nodes


@contextlib.contextmanager
def secured_nodes(base_port: int) -> Iterator[Nodes]:
    key = random.randbytes(24).hex()
    with tempfile.TemporaryDirectory() as directory:
        certificates = f"{directory}/certs"
        command_ms(directory, "certs", f"n={harness.HOST}", "--dir", certificates)
        flags = ["--tls-cert", f"{certificates}/n.pem", "--tls-key", f"{certificates}/n.key", "--admin-key", key]
        with prepared(base_port, flags) as nodes:
            nodes.tls = ssl.create_default_context(cafile=f"{certificates}/ca.pem")
            nodes.headers = {"Authorization": f"Bearer {key}"}
            nodes.start()
            yield nodes


def measure(options: argparse.Namespace, names: set[str]) -> Iterator[Row]:
    traffic = Traffic(options.seed)
    for running, writes in (plain_nodes, WRITES), (secured_nodes, SECURED_WRITES):
        if selected := [write for write in writes if write.name in names]:
            with running(options.base_port) as nodes:
                nodes.settle()
                for write in selected:
                    yield dataclasses.replace(write, events=min(write.events, options.events)).measure(nodes, traffic)
