#!/usr/bin/env python3
"""Measures how soon a page reaches 450 healthy receivers of three real nodes, while 50 other receivers hang.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/many_receivers.py

All receivers cover the failing app, and are stand-ins on loopback. A failed run keeps the data and logs.
"""

import base64
import http.server
import json
import pathlib
import shutil
import threading
import time
import urllib.request

from support import harness
from support.harness import say
from support.waiting import wait_until

RECEIVERS = 500
HANGING = 50
APPS = ["cart", "login", "search"]
GOAL_SECONDS = 10
GUARD_SECONDS = 180


class Receivers(http.server.ThreadingHTTPServer):
    """Notes when each path has first been told of each app."""

    request_queue_size = 1024

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.told: dict[str, dict[str, float]] = {app: {} for app in APPS}
        self.ended = threading.Event()


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receivers

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        if self.path.startswith("/hanging"):
            self.server.ended.wait()
            return
        for app in APPS:
            if f"{app} has been failing" in body:
                self.server.told[app].setdefault(self.path, time.monotonic())
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def post(url: str, body: str, media_type: str) -> None:
    with urllib.request.urlopen(urllib.request.Request(url, body.encode(), {"Content-Type": media_type}), timeout=GUARD_SECONDS):
        pass


def receiver(number: int, port: int) -> dict:
    """Each has a team's apps besides the failing ones. The hanging ones are spread over the order of the names."""
    path = "hanging" if number % (RECEIVERS // HANGING) == 0 else "healthy"
    kind, secret = [("slack", None), ("pagerduty", "k" * 32), ("webhook", "whsec_" + base64.b64encode(bytes(32)).decode())][number % 3]
    apps = [*APPS, f"team-{number}-*", *(f"service-{number}-{other}" for other in range(5))]
    return {"name": f"team-{number}", "kind": kind, "url": f"http://127.0.0.1:{port}/{path}/{number}", "secret": secret, "apps": apps}


def page(cluster: harness.Cluster, receivers: Receivers, app: str) -> float:
    """Lets an app fail, and returns the seconds from its incident to the last healthy receiver."""
    event = {"app_id": app, "timestamp": int(time.time() - 120) * 1000, "response_time_ms": 5, "status": 500}
    post(cluster.urls[0] + "/v1/events", f"{json.dumps(event)}\n" * 100, "application/x-ndjson")
    wait_until("the incident", lambda: cluster.result(f"/v1/incidents?app_id={app}")["incidents"], pause_seconds=0.05)
    opened = time.monotonic()
    wait_until("the pages", lambda: len(receivers.told[app]) == RECEIVERS - HANGING)
    return max(receivers.told[app].values()) - opened


def main() -> None:
    receivers = Receivers()
    threading.Thread(target=receivers.serve_forever, daemon=True).start()
    with harness.Cluster(3, base_port=26900) as cluster:
        cluster.wait_highest_level()
        wanted = [receiver(number, receivers.server_port) for number in range(RECEIVERS)]
        post(cluster.urls[0] + "/v1/alerting", json.dumps({"receivers": wanted}), "application/json")
        delays = [page(cluster, receivers, app) for app in APPS]
        say(f"the last healthy receiver was paged after {', '.join(f'{delay:.1f}' for delay in delays)} s")
    receivers.ended.set()
    size = max(pathlib.Path(node.data_dir, "metadata").stat().st_size for node in cluster.nodes)
    say(f"the metadata takes {size / 1024:.0f} KiB")
    if max(delays) > GOAL_SECONDS:
        raise SystemExit(f"a page took more than {GOAL_SECONDS} s")
    shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
