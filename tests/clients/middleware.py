#!/usr/bin/env python3
"""Runs the middleware of docs/examples in the real frameworks, and compares a node's routes with the requests that were sent.

    tests/clients/middleware.py TOOLS [--only fastapi,fastapi-stacked,express,go,spring] [--port 27830]

Needs the binary that HOURMARK_BINARY names, and the directory TOOLS that `tests/clients/run install` fills.

Each app is an example with another URL and app name, plus the routes of middleware_apps/. All apps have the routes in `ROUTES`,
from nested routers and mounted apps. The parameter `id` selects what the handler does:

    missing, busy    responds with 404 or 503
    crash, broken    throws or panics, before or after the response has started
    large            responds with 1 MiB and a Content-Length
    endless          streams until the client disconnects
    wait             prints "waiting", and responds after the client has disconnected
    upload           prints "waiting", and reads the request's body
    anything else    responds with 200
"""

import argparse
import contextlib
import http.client
import re
import shutil
import socket
import subprocess
import tempfile
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from examples import PATIENCE, ROOT, Cluster, expect, say
from proxy import eventually, is_listening
from sender_outage import EXAMPLES, example
from senders import SOURCES

APPS = Path(ROOT, "tests/clients/middleware_apps")
EXAMPLE_URL = "http://127.0.0.1:3600"
# The paths before `id`, by route. The parameters are words, so that Hourmark cannot guess a template.
ROUTES = {
    "/users/{id}": ["/users"],
    "/orders/{id}": ["/orders"],
    "/users/{user}/posts/{id}": ["/users/ann/posts", "/users/posts/posts"],
    "/admin/{id}": ["/admin"],
    "/admin/reports/{id}": ["/admin/reports"],
    "/tenants/{tenant}/items/{id}": ["/tenants/acme/items", "/tenants/tenants/items", "/tenants/two%20words/items"],
}
UNKNOWN_PATHS = ["/", "/wp-login.php", "/users/ann/no/such/page", "/admin/no/such/page", "/tenants/acme/nothing"]


@dataclass
class Setup:
    name: str
    directory: Path
    tools: Path
    url: str
    port: int


@dataclass
class Driver:
    """Sends requests, and notes the route and the status that each request must have in Hourmark."""

    name: str
    port: int
    process: subprocess.Popen[str]
    statuses: defaultdict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))

    def complete(self, method: str, path: str, route: str, status: int) -> None:
        expect(f"the status of {method} {path}", self.send(method, path), status)
        self.note(method, route, status)

    def fail(self, path: str, route: str) -> None:
        """Expects status 500 or an incomplete response."""
        with contextlib.suppress(http.client.IncompleteRead, ConnectionResetError):
            expect(f"the status of {path}", self.send("GET", path), 500)
        self.note("GET", route, 500)

    def abort_waiting(self, path: str, route: str) -> None:
        with self.connect(f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n"):
            self.await_handler()
        if self.name == "spring":  # As the guide says, Tomcat does not notice this disconnect.
            print(file=self.process.stdin, flush=True)
        self.note("GET", route, 200 if self.name == "spring" else 499)

    def abort_upload(self, path: str, route: str) -> None:
        with self.connect(f"POST {path} HTTP/1.1\r\nHost: shop\r\nContent-Length: 100\r\n\r\nstart"):
            self.await_handler()
        self.note("POST", route, 499)

    def abort_download(self, path: str, route: str) -> None:
        with self.connect(f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n") as connection:
            expect(f"the start of {path}", connection.recv(12, socket.MSG_WAITALL), b"HTTP/1.1 200")
        self.note("GET", route, 499)

    def send(self, method: str, path: str) -> int:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            response.read()
            return response.status

    def connect(self, request: str) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", self.port), PATIENCE)
        connection.sendall(request.encode())
        return connection

    def await_handler(self) -> None:
        assert "waiting\n" in self.process.stdout, f"{self.name} ended or hung before the handler ran"

    def note(self, method: str, route: str, status: int) -> None:
        template = re.sub(r"\{(\w+)\}", r":\1", route) if self.name == "express" else route
        self.statuses[f"{method} {template}"][str(status)] += 1


def drive(driver: Driver) -> None:
    driver.complete("GET", "/cart/apple", "/cart/{id}", 200)
    for route, prefixes in ROUTES.items():
        for prefix in prefixes:
            for ending, status in [("apple", 200), ("pear?from=ad", 200), ("large", 200), ("missing", 404), ("busy", 503)]:
                driver.complete("GET", f"{prefix}/{ending}", route, status)
            driver.complete("HEAD", f"{prefix}/apple", route, 200)
            driver.fail(f"{prefix}/crash", route)
            if driver.name == "fastapi-stacked":  # The inner middleware completes the response before it raises the exception.
                driver.complete("GET", f"{prefix}/broken", route, 200)
            else:
                driver.fail(f"{prefix}/broken", route)
            driver.abort_waiting(f"{prefix}/wait", route)
            driver.abort_upload(f"{prefix}/upload", route)
            driver.abort_download(f"{prefix}/endless", route)
    for path in UNKNOWN_PATHS:
        driver.complete("GET", path, "unmatched", 404)

    if driver.name.startswith("fastapi"):
        driver.complete("GET", "/users/afterwards", "/users/{id}", 200)
        driver.complete("POST", "/cart/apple", "/cart/{id}", 405)
        driver.complete("GET", "/docs", "/docs", 200)
    if driver.name == "express":
        driver.fail("/users/broken-pipeline", "/users/{id}")
        driver.complete("GET", "/USERS/apple", "/users/{id}", 200)
    if driver.name == "go":
        driver.fail("/limited/crash", "/limited/{id}")
        driver.abort_waiting("/limited/wait", "/limited/{id}")


def write_fastapi(setup: Setup) -> list[str | Path]:
    add = "add_routes_and_middleware" if setup.name == "fastapi-stacked" else "add_routes"
    measure = "app.add_middleware(Measure)"
    code = example("fastapi_app.py", {EXAMPLE_URL: setup.url, "checkout": setup.name, measure: f"fastapi_routes.{add}(app)\n{measure}"})
    (setup.directory / "app.py").write_text(f"import fastapi_routes\n{code}")
    copy(setup, SOURCES / "hourmark_sender.py", APPS / "fastapi_routes.py")
    return [setup.tools / "python/bin/uvicorn", "app:app", "--host", "127.0.0.1", "--port", str(setup.port), "--log-level", "warning"]


def write_express(setup: Setup) -> list[str | Path]:
    code = example("express-app.mjs", {EXAMPLE_URL: setup.url, "checkout": setup.name, "(8000)": f'({setup.port}, "127.0.0.1")'})
    (setup.directory / "app.mjs").write_text(f'import {{ addRoutes }} from "./express-routes.mjs";\n{code}addRoutes(app);\n')
    copy(setup, SOURCES / "hourmark-sender.mjs", APPS / "express-routes.mjs")
    (setup.directory / "node_modules").symlink_to(setup.tools / "node_modules")
    return ["node", "app.mjs"]


def write_go(setup: Setup) -> list[str | Path]:
    serve = "serve(&http.Server"
    addresses = {EXAMPLE_URL: setup.url, ":8000": f"127.0.0.1:{setup.port}"}
    code = example("net_http_app.go", {**addresses, "checkout": setup.name, serve: f"addRoutes(mux, admin, routed)\n{serve}"})
    (setup.directory / "main.go").write_text(code)
    copy(setup, APPS / "routes.go", EXAMPLES / "go.mod", EXAMPLES / "go.sum")
    for arguments in ["mod", "edit", f"-replace=hourmark={SOURCES}"], ["build", "-buildvcs=false", "-o", "shop"]:
        subprocess.run(["go", *arguments], cwd=setup.directory, check=True)
    return [setup.directory / "shop"]


def write_spring(setup: Setup) -> list[str | Path]:
    sources = {
        "MeasureFilter.java": "package shop;\n" + example("MeasureFilter.java", {EXAMPLE_URL: setup.url, "checkout": setup.name}),
        "HourmarkSender.java": "package shop;\n" + (SOURCES / "HourmarkSender.java").read_text(),
        "Shop.java": (APPS / "Shop.java").read_text(),
    }
    for name, code in sources.items():
        (setup.directory / name).write_text(code)
    class_path = ["-cp", f".:{setup.tools}/spring/*"]
    subprocess.run(["javac", "--release", "25", "-parameters", *class_path, "-d", ".", *sources], cwd=setup.directory, check=True)
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.io.tmpdir=.", *class_path]
    settings = ["--server.address=127.0.0.1", f"--server.port={setup.port}", "--spring.mvc.async.request-timeout=-1"]
    # The log must not fill the pipe of standard output.
    return ["java", *options, "shop.Shop", *settings, "--logging.console.enabled=false", "--logging.file.name=spring.log"]


def copy(setup: Setup, *paths: Path) -> None:
    for path in paths:
        shutil.copy(path, setup.directory)


WRITERS: dict[str, Callable[[Setup], list[str | Path]]] = {
    "fastapi": write_fastapi,
    "fastapi-stacked": write_fastapi,
    "express": write_express,
    "go": write_go,
    "spring": write_spring,
}


@contextlib.contextmanager
def started(setup: Setup) -> Iterator[Driver]:
    setup.directory.mkdir()
    command = WRITERS[setup.name](setup)
    assert not is_listening(setup.port), f"port {setup.port} is in use"
    with (
        open(setup.directory / "stderr.log", "w") as log,
        subprocess.Popen(command, cwd=setup.directory, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        hang_guard = threading.Timer(3 * PATIENCE, process.kill)
        hang_guard.start()
        try:
            eventually(f"{setup.name} listens", lambda: process.poll() is not None or is_listening(setup.port))
            assert process.poll() is None, f"{setup.name} has ended: see the logs in {setup.directory}"
            yield Driver(setup.name, setup.port, process)
        finally:
            hang_guard.cancel()
            process.kill()


def check(setup: Setup, cluster: Cluster) -> None:
    def counted() -> dict[str, tuple[int, int, dict[str, int]]]:
        top = cluster.ask(f"/v1/top?app_id={setup.name}&group_by=route&by=count&from=-2h&limit=100")[1]
        return {row["route"]: (row["count"], row["error_count"], row["statuses"]) for row in top.get("routes", [])}

    with started(setup) as driver:
        drive(driver)
        sent = {route: (seen.total(), seen["500"] + seen["503"], dict(seen)) for route, seen in driver.statuses.items()}
        requests = sum(count for count, _, _ in sent.values())
        with contextlib.suppress(AssertionError):  # The comparison shows which requests are missing.
            eventually("all events", lambda: sum(count for count, _, _ in counted().values()) >= requests)
        # The exit delivers any surplus events.
        driver.process.terminate()
        driver.process.wait(PATIENCE)

    found = counted()
    wrong = [route for route in sorted(sent | found) if sent.get(route) != found.get(route)]
    differences = [f"{route}: sent {sent.get(route)}, counted {found.get(route)}" for route in wrong]
    assert not differences, f"the counts, errors and statuses of {setup.name} differ:\n" + "\n".join(differences)
    say(f"{setup.name}: {len(sent)} routes, {requests} requests and {sum(errors for _, errors, _ in sent.values())} errors are equal")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tools", type=lambda path: Path(path).resolve())
    parser.add_argument("--only", default=",".join(WRITERS), help="apps, with commas")
    parser.add_argument("--port", type=int, default=27830, help="the first of three ports")
    options = parser.parse_args()
    # After a failure, the directory stays, with the apps and their logs.
    directory = Path(tempfile.mkdtemp(prefix="hourmark-middleware-"))
    with Cluster(1, options.port, str(directory)) as cluster:
        cluster.wait_highest_level()
        for name in options.only.split(","):
            check(Setup(name, directory / name, options.tools, cluster.urls[0], options.port + 2), cluster)
    shutil.rmtree(directory)
    say("middleware: passed")


if __name__ == "__main__":
    main()
