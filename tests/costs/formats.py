"""Generates the files whose reading has a budget."""

import datetime
import json
import math
import random

NOUNS = ["cart", "items", "orders", "users", "search", "reviews", "stock", "offers", "bills", "tags"]
JMETER_HEADER = (
    "timeStamp,elapsed,label,responseCode,responseMessage,threadName,dataType,success,failureMessage,bytes,sentBytes,"
    "grpThreads,allThreads,URL,Latency,IdleTime,Connect\n"
)


def texts(events: int) -> dict[str, str]:
    """Returns the same requests in each format."""
    draw = random.Random(1)
    requests = [lines(number, draw) for number in range(events)]
    files = {name: "".join(f"{request[name]}\n" for request in requests) for name in requests[0]}
    return files | {"jmeter": JMETER_HEADER + files["jmeter"]}


def compact(fields: dict) -> str:
    return json.dumps(fields, separators=(",", ":"))


def lines(number: int, draw: random.Random) -> dict[str, str]:
    def below(end: int) -> int:
        # Only `random()` gives the same numbers in all versions of Python.
        return int(draw.random() * end)

    ms = 1_772_359_200_000 + 4 * number
    time = datetime.datetime.fromtimestamp(ms // 1000, datetime.UTC)
    iso = f"{time:%Y-%m-%dT%H:%M:%S}.{ms % 1000:03}Z"
    app = f"app-{below(200):03}"
    method = "GET" if below(4) else "POST"
    path = f"/{app}/{NOUNS[below(10)]}/{below(1_000_000)}"
    status = {0: 500, 1: 503, 2: 404}.get(below(100), 200)
    message, success = ("OK", "true") if status < 500 else ("Server Error", "false")
    took = round(math.exp(below(6000) / 1000), 2)
    size = 200 + below(9000)
    address = f"10.0.{below(256)}.{below(256)}"
    fields = {"time": iso, "level": "info", "service": app, "method": method, "path": path, "status": status, "duration_ms": took}
    fields |= {"bytes": size, "remote_addr": address, "request_id": f"{below(1 << 32):08x}{below(1 << 32):08x}"}
    members = [*fields.items(), ("msg", 'café "done"\n')]
    step = (1, 3, 7, 10)[below(4)]
    shuffled = compact(dict(members[(step * place + step) % len(members)] for place in range(len(members))))
    return {
        "native": compact({"app_id": app, "timestamp": iso, "response_time_ms": took}),
        "json": compact(fields | {"msg": "request completed"}),
        "shuffled": shuffled if number % 3 else shuffled.replace("/", r"\/"),
        "jmeter": f"{ms},{took:.0f},{app},{status},{message},Users 1-{number % 50},text,{success},,{size},230,50,50,"
        f"https://shop.example{path},{took:.0f},0,0",
        "nginx": f'{address} - - [{time:%d/%b/%Y:%H:%M:%S} +0000] "{method} {path} HTTP/1.1" {status} {size} "-" '
        f'"Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0" {took / 1000:.3f}',
        "logfmt": " ".join(f"{name}={value}" for name, value in fields.items()) + ' msg="request completed"',
    }
