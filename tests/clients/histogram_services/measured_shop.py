"""The shop for `opentelemetry-instrument`. Writes each value that the instrumentation records to the file that MEASUREMENTS names."""

import json
import os
import time
from collections.abc import Mapping

import shop
from opentelemetry.sdk.metrics import Histogram

record = Histogram.record


def record_and_write(histogram: Histogram, amount: float, attributes: Mapping[str, object], *rest: object, **named: object) -> None:
    if histogram.name == "http.server.request.duration":
        route = f"{attributes['http.request.method']} {attributes['http.route']}"
        line = {"end_ms": time.time_ns() // 10**6, "route": route, "status": attributes["http.response.status_code"]}
        with open(os.environ["MEASUREMENTS"], "a") as file:
            file.write(json.dumps(line | {"duration_ms": amount * 1000}) + "\n")
    record(histogram, amount, attributes, *rest, **named)


Histogram.record = record_and_write
shop.serve()
