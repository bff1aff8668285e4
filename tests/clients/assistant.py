#!/usr/bin/env python3
"""Asks the demo's MCP server with both official clients, through a proxy that sends each request to the next node.

    tests/clients/assistant.py TOOLS

TOOLS is the directory of `tests/clients/run install`. Needs the binary that HOURMARK_BINARY names.
"""

import contextlib
import csv
import http.client
import http.server
import itertools
import json
import math
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from support import harness

PORT = 28100
NODES = [PORT, PORT + 10, PORT + 20]
CLIENTS = Path(__file__).parent / "assistants"
WAIT_SECONDS = 600
YESTERDAY = (datetime.now(UTC) - timedelta(days=1)).strftime("%Y-%m-%d")

# These results have about two bytes for each token, so this is about 1,300 tokens.
ANSWER_BYTES_MAX = 2600

QUESTIONS = {
    "broken": ("problems", {}),
    "checkout deploy": ("deploys", {"app": "checkout"}),
    "median": ("statistics", {"app": "checkout", "date": YESTERDAY, "hour": 14}),
    "slower routes": ("rank", {"group_by": "route", "compare": "day", "by": "p95_change"}),
    "time": ("calls", {"app": "checkout", "route": "POST /orders"}),
    "search deploy": ("deploys", {"app": "search"}),
    "errors": ("examples", {"app": "payments"}),
    "budget": ("objectives", {"app": "checkout"}),
}


class Balancer(http.server.BaseHTTPRequestHandler):
    ports = itertools.cycle(NODES)

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", next(self.ports))) as node:
            node.request(self.command, self.path, body, dict(self.headers))
            response = node.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                self.send_header(name, value)
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_POST = do_DELETE = forward


def api(path):
    return harness.get(f"http://127.0.0.1:{PORT}/v1/{path}")[1] or {}


def is_staged():
    """The demo sets its objective only after the first incident, and the faults are visible before that."""
    problems = {finding["problem"] for finding in api("attention").get("apps", [])}
    return {"failing", "slower"} <= problems and api("objectives").get("objectives")


def wait_until_staged(demo):
    deadline = time.monotonic() + WAIT_SECONDS
    while not is_staged():
        assert demo.poll() is None and time.monotonic() < deadline, "the demo has not staged its faults and its objective"
        time.sleep(0.5)


def total_changes(text):
    """Returns the significant changes in the total of a deploy."""
    return next(line for line in text.splitlines() if line.startswith("total,")).rsplit(",", 1)[1]


def check(found):
    assert set(found["tools"]) == {name for name, _ in QUESTIONS.values()}, found["tools"]
    texts = dict(zip(QUESTIONS, found["texts"], strict=True))
    for question in list(QUESTIONS)[:5]:
        assert len(texts[question].encode()) <= ANSWER_BYTES_MAX, texts[question]
    assert "payments" in texts["broken"] and "search" in texts["broken"], texts["broken"]
    assert "error" not in total_changes(texts["checkout deploy"]), texts["checkout deploy"]
    assert "worse" in total_changes(texts["search deploy"]), texts["search deploy"]
    assert "payments" in texts["time"], texts["time"]
    assert "checkout" in texts["budget"], texts["budget"]

    (row,) = csv.DictReader(line for line in texts["median"].splitlines() if line.count(",") > 5)
    expected = api(f"summary?app_id=checkout&date={YESTERDAY}&hour=14")
    assert (int(row["count"]), int(row["errors"])) == (expected["count"], expected["error_count"]), (row, expected)
    assert math.isclose(float(row["median"]), expected["median_ms"], rel_tol=0.005), (row, expected)


def main(tools):
    command = [harness.BINARY, "dev", "--demo", "--base-port", str(PORT)]
    with (
        tempfile.TemporaryDirectory() as work,
        http.server.ThreadingHTTPServer(("127.0.0.1", 0), Balancer) as balancer,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as demo,
    ):
        try:
            threading.Thread(target=balancer.serve_forever, daemon=True).start()
            # Node.js looks for packages beside the script.
            Path(work, "node_modules").symlink_to(tools / "node_modules")
            clients = [tools / "mcp/bin/python", CLIENTS / "client.py"], ["node", shutil.copy(CLIENTS / "client.mjs", work)]
            wait_until_staged(demo)
            for client in clients:
                arguments = f"http://127.0.0.1:{balancer.server_port}/mcp", json.dumps(list(QUESTIONS.values()))
                check(json.loads(subprocess.check_output([*client, *arguments], timeout=WAIT_SECONDS)))
        finally:
            demo.terminate()


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
