#!/usr/bin/env python3
"""Runs the FastAPI and Express apps of docs/examples while their only node is killed and restarted.

    tests/clients/sender_outage.py TOOLS [--outage-seconds 0] [--port 27820]

Every request must succeed, and the counted and dropped events must add up to the requests. The apps are the examples, with another
URL, a small buffer that the outage overflows, a long close timeout, and a route that shows the sender's counts.

Needs the binary that HOURMARK_BINARY names, and the directory TOOLS that `tests/clients/run install` fills.
"""

import argparse
import contextlib
import shutil
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from examples import PATIENCE, ROOT, Cluster, expect, say
from proxy import eventually, is_listening
from senders import SOURCES
from support.harness import get

EXAMPLES = Path(ROOT, "docs/examples")
BUFFER_BYTES = 20_000
# Together, these events fit into the buffer.
PENDING_MAX = 100
FEW_REQUESTS = 20


@dataclass
class App:
    name: str
    port: int
    process: subprocess.Popen
    requests: int = 0
    slowest_seconds: float = 0

    def get(self, path):
        started = time.monotonic()
        status, body = get(f"http://127.0.0.1:{self.port}{path}", PATIENCE)
        expect(f"the status of {self.name}", status, 200)
        self.requests += 1
        self.slowest_seconds = max(self.slowest_seconds, time.monotonic() - started)
        return body


def example(name: str, replacements: dict[str, str]) -> str:
    code = (EXAMPLES / name).read_text()
    for old, new in replacements.items():
        assert old in code, f"{name} has no {old}"
        code = code.replace(old, new)
    return code


def write_fastapi(directory, tools, url, port):
    arguments = f'["{url}"], buffer_bytes_max={BUFFER_BYTES}, close_timeout_seconds={PATIENCE}'
    code = example("fastapi_app.py", {'["http://127.0.0.1:3600"]': arguments, '"checkout"': '"fastapi"'})
    (directory / "app.py").write_text(code + 'app.get("/counts")(lambda: sender.counts()._asdict())\n')
    shutil.copy(SOURCES / "hourmark_sender.py", directory)
    return [tools / "python/bin/uvicorn", "app:app", "--host", "127.0.0.1", "--port", str(port), "--log-level", "warning"]


def write_express(directory, tools, url, port):
    arguments = f'["{url}"], {{ bufferBytesMax: {BUFFER_BYTES}, closeTimeoutMs: {1000 * PATIENCE} }}'
    code = example("express-app.mjs", {'["http://127.0.0.1:3600"]': arguments, '"checkout"': '"express"', "8000": f'{port}, "127.0.0.1"'})
    (directory / "app.mjs").write_text(code + 'app.get("/counts", (request, response) => response.json(sender.counts()));\n')
    shutil.copy(SOURCES / "hourmark-sender.mjs", directory)
    (directory / "node_modules").symlink_to(tools / "node_modules")
    return ["node", "app.mjs"]


@contextlib.contextmanager
def started(name, write, cluster, tools, port):
    with subprocess.Popen(write(Path(cluster.directory), tools, cluster.urls[0], port), cwd=cluster.directory) as process:
        try:
            eventually(f"{name} listens", lambda: is_listening(port))
            yield App(name, port, process)
        finally:
            process.kill()


def serve_through_outage(apps, cluster, seconds):
    eventually("the first batches", lambda: all([app.get("/counts")["sent"] for app in apps]))
    cluster.nodes[0].kill()
    end = time.monotonic() + seconds
    while not all([app.get("/counts")["dropped"] for app in apps]) or time.monotonic() < end:
        assert time.monotonic() < end + PATIENCE, "the buffers did not overflow"
    cluster.nodes[0].start()
    cluster.wait_whole()


def stop_and_check(app, cluster):
    eventually(f"{app.name} catches up", lambda: app.get("/counts")["pending"] < PENDING_MAX)
    # The flush at exit must deliver these events.
    for number in range(FEW_REQUESTS):
        app.get(f"/cart/item-{number}")
    dropped = app.get("/counts")["dropped"]
    app.process.terminate()
    app.process.wait(PATIENCE)

    counted = cluster.result(f"/v1/apps/{app.name}/summary?from=1970-01-01&to=2261-12-31")["count"]
    say(f"{app.name}: {app.requests} requests, {counted} counted, {dropped} dropped; the slowest took {app.slowest_seconds:.3f} s")
    expect("counted and dropped events", counted + dropped, app.requests)
    routes = cluster.result(f"/v1/top?app_id={app.name}&group_by=route")["routes"]
    expect("requests of the route template", [route["count"] for route in routes if "/cart/" in route["route"]], [FEW_REQUESTS])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tools", type=lambda path: Path(path).resolve())
    parser.add_argument("--outage-seconds", type=float, default=0, help="the outage also lasts until both buffers have overflowed")
    parser.add_argument("--port", type=int, default=27820, help="the first of four ports")
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        Cluster(1, options.port, directory) as cluster,
        started("fastapi", write_fastapi, cluster, options.tools, options.port + 2) as fastapi,
        started("express", write_express, cluster, options.tools, options.port + 3) as express,
    ):
        cluster.wait_highest_level()
        serve_through_outage([fastapi, express], cluster, options.outage_seconds)
        stop_and_check(fastapi, cluster)
        stop_and_check(express, cluster)
    say("sender outage: passed")


if __name__ == "__main__":
    main()
