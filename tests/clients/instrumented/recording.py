"""What the Python programs share: the command line, the export of spans, and the tally of what a service did.

    PROGRAM SERVICE PORT OUTPUT

A program runs one of its services, and writes the spans and the tally to OUTPUT. The tally never reads a span.
"""

import base64
import contextlib
import json
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from flask import Flask
from google.protobuf.json_format import MessageToDict
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


class Tally:
    """What one service did. tests/data/spans/README.md describes the fields."""

    def __init__(self) -> None:
        self.facts: dict[str, dict[str, Any]] = {"work": {}, "calls": {}, "consumed": {}, "overhead": {}}
        self.lock = threading.Lock()

    def work(self, name: str) -> contextlib.AbstractContextManager[None]:
        """Counts the block as a unit of work, which fails if the block raises an exception."""
        return self.count("work", name)

    def call(self, target: str) -> contextlib.AbstractContextManager[None]:
        """Counts the block as a call, which fails if the block raises an exception."""
        return self.count("calls", target)

    def consumed(self, target: str, producer: str) -> None:
        """Counts a message or a remote call. `producer` is the name that its sender wrote into the payload."""
        with self.lock:
            producers = self.facts["consumed"].setdefault(target, {})
            producers[producer] = producers.get(producer, 0) + 1

    def overhead(self, role: str, span_name: str) -> None:
        """Counts a wait, an acknowledgement or a stream."""
        with self.lock:
            self.facts["overhead"].setdefault(span_name, {"role": role, "count": 0})["count"] += 1

    def housekeeping(self, *span_names: str) -> None:
        """Names commands that a library sends on its own, so that the program cannot count them."""
        for name in span_names:
            self.facts["overhead"][name] = {"role": "housekeeping", "count": None}

    def total(self, section: str) -> int:
        return sum(entry["count"] for entry in self.facts[section].values())

    @contextlib.contextmanager
    def count(self, section: str, name: str) -> Iterator[None]:
        has_failed = True
        try:
            yield
            has_failed = False
        finally:
            with self.lock:
                entry = self.facts[section].setdefault(name, {"count": 0, "failed": 0})
                entry["count"] += 1
                entry["failed"] += has_failed


def run(**services: Callable[[Tally, int], None]) -> None:
    """Runs the service that the command line names."""
    name, port, output = sys.argv[1:]
    exporter = InMemorySpanExporter()
    provider = TracerProvider(resource=Resource.create({"service.name": name}))
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    tally = Tally()
    services[name](tally, int(port))
    export = MessageToDict(encode_spans(exporter.get_finished_spans()), use_integers_for_enums=True)
    # Unlike the JSON mapping of protobuf, OTLP writes IDs in hexadecimal.
    export = json.loads(json.dumps(export), object_hook=with_hexadecimal_ids)
    Path(output).write_text(json.dumps({"export": export, "facts": tally.facts}))


def serve_requests(tally: Tally, handle: Callable[[str], None], requests: list[tuple[str, str]]) -> None:
    """Sends `POST /COLLECTION/ITEM` for each pair to an instrumented Flask app, whose views call `handle(ITEM)`."""
    app = Flask("shop")
    FlaskInstrumentor().instrument_app(app)
    for collection in dict(requests):
        rule = f"/{collection}/<item>"

        def view(item: str, rule: str = rule) -> tuple[str, int]:
            try:
                with tally.work(f"POST {rule}"):
                    handle(item)
            except Exception as error:
                print(f"{rule}: {error!r}", file=sys.stderr)
                return "", 500
            return "", 200

        app.add_url_rule(rule, collection, view, methods=["POST"])
    for collection, item in requests:
        app.test_client().post(f"/{collection}/{item}").close()


@contextlib.contextmanager
def reporting_failure() -> Iterator[None]:
    """Marks the current span as failed if the block raises a ValueError, for instrumentations that do not wrap the handler."""
    try:
        yield
    except ValueError as error:
        span = trace.get_current_span()
        span.record_exception(error)
        span.set_status(trace.StatusCode.ERROR, str(error))


def with_hexadecimal_ids(fields: dict[str, Any]) -> dict[str, Any]:
    return fields | {key: base64.b64decode(fields[key]).hex() for key in ["traceId", "spanId", "parentSpanId"] if key in fields}
