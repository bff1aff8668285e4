"""The pods of `pods.py`: OTLP exporters, and native senders that follow the rules of docs/clients/background.

All kinds report the same requests, which are those of `span_traffic.py`: two a second, with a route, a status, a trace ID and four labels.
A pod encodes most of its text in advance and keeps only counts, so that it takes little CPU time from the nodes, and can run for hours.
"""

import asyncio
import collections
import dataclasses
import functools
import json
import random
import struct
import time
from collections.abc import Sequence

import span_traffic
from otlp import head
from span_traffic import CLIENT_FIELDS, INTERVAL_SECONDS, ROUTES, SERVER_FIELDS
from support import harness
from support.protobuf import field, varint

SERVICE_PODS = 10
EXPORT_REQUESTS = 10
REQUEST_GAP_SECONDS = INTERVAL_SECONDS / EXPORT_REQUESTS
# These are the constants of the background senders.
NATIVE_INTERVAL_SECONDS = 1
PERIODIC_EVENTS_MAX = 1000
ATTEMPT_SECONDS = 10
BACKOFF_SECONDS_MIN = 0.1
BACKOFF_SECONDS_MAX = 2
# Unlike a real sender, a pod gives up, so that a broken cluster ends the run.
ATTEMPTS_MAX = 40

# A span begins with its IDs and times. Each ID follows its tag and length, and each time follows its tag.
SERVER_START = struct.Struct("<2s16s2s8sBQBQ")
CLIENT_START = struct.Struct("<2s16s2s8s2s8sBQBQ")
TRACE_ID, SPAN_ID, PARENT_ID = (field(number, bytes(size))[:2] for number, size in [(1, 16), (2, 8), (4, 8)])
START_TIME, END_TIME = (number << 3 | 1 for number in (7, 8))


def span_prefix(size: int) -> bytes:
    return varint(2 << 3 | 2) + varint(size)


SERVER_SPANS = {key: (span_prefix(SERVER_START.size + len(fields)), fields) for key, fields in SERVER_FIELDS.items()}
CLIENT_SPANS = [(span_prefix(CLIENT_START.size + len(fields)), fields) for fields in CLIENT_FIELDS]


@dataclasses.dataclass
class Tally:
    """What the nodes have acknowledged to all pods. `waits_ms` counts the posts by their latency."""

    requests: int = 0
    failures: int = 0
    posts: int = 0
    retries: int = 0
    waits_ms: collections.Counter[int] = dataclasses.field(default_factory=collections.Counter)


class Connection(asyncio.Protocol):
    """An HTTP/1.1 connection with one request in flight. It takes less CPU time than asyncio's streams."""

    def __init__(self) -> None:
        self.received = b""
        self.response: asyncio.Future[tuple[int, bytes]] | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:
        self.transport = transport

    def connection_lost(self, error: Exception | None) -> None:
        self.respond(0, repr(error).encode())

    def data_received(self, data: bytes) -> None:
        self.received += data
        headers, separator, body = self.received.partition(b"\r\n\r\n")
        headers = headers.lower()
        if separator and len(body) >= int(headers.partition(b"content-length:")[2].split()[0]):
            self.received = b""
            self.respond(int(headers[9:12]), body)
            if b"\r\nconnection: close" in headers:
                self.transport.close()

    def respond(self, status: int, body: bytes) -> None:
        if self.response and not self.response.done():
            self.response.set_result((status, body))

    async def post(self, request: bytes) -> tuple[int, bytes]:
        """Returns the status and the body. The status is 0 after a network error or a timeout."""
        loop = asyncio.get_running_loop()
        self.response = loop.create_future()
        timeout = loop.call_later(ATTEMPT_SECONDS, self.transport.abort)
        self.transport.write(request)
        response = await self.response
        timeout.cancel()
        return response


class Pod:
    """One instance of a service. It keeps its connection to one node, and moves to the next node after a failure."""

    def __init__(self, number: int, ports: Sequence[int], tally: Tally) -> None:
        self.number = number
        self.sender = span_traffic.Sender(number, number // SERVICE_PODS)
        self.draw = self.sender.draw
        self.ports = collections.deque(ports)
        self.ports.rotate(-number)
        self.tally = tally
        self.connection: Connection | None = None
        self.requests = 0
        # The requests that the tally has, and the failures that it does not have yet.
        self.requests_tallied = 0
        self.failures = 0

    async def export(self, calls: int, end: float) -> None:
        """Exports spans every five seconds until `end`, which is a monotonic time."""
        due = time.monotonic() + self.draw.random() * INTERVAL_SECONDS
        while max(due, time.monotonic()) < end:
            await asyncio.sleep(due - time.monotonic())
            request = self.encode_export(calls)
            await self.deliver(request, request)
            due += INTERVAL_SECONDS
        self.close()

    async def send(self, interval_seconds: float, end: float) -> None:
        """Sends the new events one interval after each response, until `end`, which is a monotonic time."""
        await asyncio.sleep(self.draw.random() * INTERVAL_SECONDS)
        begun = time.monotonic()
        producer = self.draw.randbytes(16).hex()
        sequence = 0
        while time.monotonic() + interval_seconds < end:
            await asyncio.sleep(interval_seconds)
            events = round((time.monotonic() - begun) / REQUEST_GAP_SECONDS) - self.requests
            if not events:
                continue
            sequence += 1
            body = self.encode_events(events)
            headers = (
                f"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\nContent-Length: {len(body)}\r\n"
                f"Hourmark-Producer: {producer}\r\nHourmark-Sequence: {sequence}\r\n"
            )
            periodic = "Hourmark-Periodic: true\r\n" if events <= PERIODIC_EVENTS_MAX else ""
            await self.deliver(f"{headers}{periodic}\r\n{body}".encode(), f"{headers}\r\n{body}".encode())
        self.close()

    def next_request(self) -> tuple[str, int, int]:
        """Returns the route, the status and the duration in nanoseconds."""
        route = self.requests % len(ROUTES)
        duration_ns, has_failed = self.sender.draw_request(route)
        self.requests += 1
        self.failures += has_failed
        return ROUTES[route], 500 if has_failed else 200, duration_ns

    def encode_export(self, calls: int) -> bytes:
        now_ns = time.time_ns()
        randbytes = self.draw.randbytes
        parts: list[bytes] = []
        for _ in range(EXPORT_REQUESTS):
            route, status, duration_ns = self.next_request()
            trace = randbytes(16)
            span = randbytes(8)
            end_ns = now_ns - int(self.draw.random() * INTERVAL_SECONDS * 1e9)
            for prefix, fields in CLIENT_SPANS[:calls]:
                ids = TRACE_ID, trace, SPAN_ID, randbytes(8), PARENT_ID, span
                parts += prefix, CLIENT_START.pack(*ids, START_TIME, end_ns - duration_ns // 3, END_TIME, end_ns), fields
            prefix, fields = SERVER_SPANS[route, status]
            parts += prefix, SERVER_START.pack(TRACE_ID, trace, SPAN_ID, span, START_TIME, end_ns - duration_ns, END_TIME, end_ns), fields
        body = field(1, self.sender.resource + field(2, b"".join(parts)))
        return head(body) + body

    def encode_events(self, events: int) -> str:
        now_ms = time.time() * 1000
        lines = []
        for age in reversed(range(events)):
            route, status, duration_ns = self.next_request()
            lines.append(
                f'{{"method":"GET","route":"{route}","status":{status},"trace_id":"{self.draw.getrandbits(128):032x}",{self.names},'
                f'"timestamp":{int(now_ms - age * REQUEST_GAP_SECONDS * 1000)},"response_time_ms":{duration_ns / 1e6}}}\n'
            )
        return "".join(lines)

    @functools.cached_property
    def names(self) -> str:
        """The members of JSON that all events of this pod share."""
        labels = {"version": "1.4.0", "instance": f"pod-{self.number}", "region": f"eu-{self.number % 2}", "environment": "prod"}
        return json.dumps({"labels": labels, "app_id": self.sender.service}, separators=(",", ":"))[1:-1]

    async def deliver(self, first: bytes, retry: bytes) -> None:
        """Sends a request until it is acknowledged, and adds the pod's new requests to the tally."""
        begun = time.monotonic()
        for attempt in range(ATTEMPTS_MAX):
            status, body = await self.post(retry if attempt else first)
            if status not in (0, 408, 429) and status < 500:
                break
            self.tally.retries += 1
            self.close()
            self.ports.rotate(-1)
            await asyncio.sleep(min(BACKOFF_SECONDS_MIN * 2**attempt, BACKOFF_SECONDS_MAX) * random.uniform(0.5, 1))
        if status != 200:
            raise SystemExit(f"a request of pod {self.number} failed with status {status}: {body!r}")
        self.tally.waits_ms[round((time.monotonic() - begun) * 1000)] += 1
        self.tally.posts += 1
        self.tally.requests += self.requests - self.requests_tallied
        self.tally.failures += self.failures
        self.requests_tallied = self.requests
        self.failures = 0

    async def post(self, request: bytes) -> tuple[int, bytes]:
        if not self.connection or self.connection.transport.is_closing():
            try:
                _, self.connection = await asyncio.get_running_loop().create_connection(Connection, harness.HOST, self.ports[0])
            except OSError as error:
                return 0, repr(error).encode()
        return await self.connection.post(request)

    def close(self) -> None:
        if self.connection:
            self.connection.transport.close()
