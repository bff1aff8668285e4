#!/usr/bin/env python3
"""Has real tools write their files, sends each to a node, and holds the counts against what the tool was told to do.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/format_tools.py [--keep DIRECTORY] [TOOL…]

Load testers ask a small server of this script, and servers are asked by it, all on 127.0.0.1. Each makes REQUESTS requests, of which
one takes SLOW_MS longer: so a wrong count, a wrong unit and a wrong zone all show. Tools that are missing are named and skipped:
k6, jmeter, nginx, haproxy, traefik, locust and apache2 on the PATH; GATLING_LIB a directory with the jars of io.gatling:gatling-app;
APACHE_MODULES that of Apache's modules; the Python packages pyarrow, duckdb and opentelemetry-exporter-otlp-proto-common.
--keep leaves the files in a directory: those in tests/data/formats/samples were made so.
"""
import argparse
import contextlib
import datetime
import http.server
import importlib.util
import json
import os
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

from support import harness

NODE, TARGET, SERVER = 24800, 24810, 24811
URL = f"http://127.0.0.1:{TARGET}"
PATHS = ["/cart/1", "/cart/2", "/slow"]
REQUESTS, SLOW_MS = len(PATHS), 300
# Not UTC, so that a zone that is ignored shows.
ZONE = "Asia/Kolkata"
ENVIRONMENT = os.environ | {"TZ": ZONE, "K6_NO_USAGE_REPORT": "true"}

# Names of files, and the flags that they need.
Files = dict[str, list[str]]


class Target(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        time.sleep(SLOW_MS / 1000 if self.path == "/slow" else 0)
        self.send_response(500 if self.path == "/cart/2" else 200)
        self.send_header("Content-Length", "6")
        self.end_headers()
        self.wfile.write(b'<a>"\n,')

    def log_message(self, *_: object) -> None:
        pass


def run(*command: str) -> None:
    ran = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=300, check=False)
    # Load testers exit with 1 if a request fails, as one does here.
    assert ran.returncode in (0, 1), ran.stdout + ran.stderr


def ask_through(*command: str, output: str = os.devnull) -> None:
    """Starts a server, sends it the requests, and ends it."""
    with open(output, "w") as log, subprocess.Popen(command, env=ENVIRONMENT, stdout=log, start_new_session=True) as server:
        try:
            for _ in range(300):
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", SERVER)):
                    break
                time.sleep(0.1)
            # Traefik listens before it has read its routes.
            time.sleep(2)
            for path in PATHS:
                with contextlib.suppress(urllib.error.HTTPError):
                    urllib.request.urlopen(f"http://127.0.0.1:{SERVER}{path}").read()
            time.sleep(0.5)
        finally:
            server.terminate()


def k6() -> Files:
    asks = "".join(f"http.get('{URL}{path}');" for path in PATHS)
    Path("k6.js").write_text(f"import http from 'k6/http'; export default function () {{ {asks} }}")
    run("k6", "run", "--address", "127.0.0.1:0", "--out", "json=k6.json.gz", "--out", "csv=k6.csv", "k6.js")
    return {"k6.json.gz": [], "k6.csv": []}


def jmeter() -> Files:
    def element(kind: str, name: str, inside: str, children: str = "") -> str:
        return f'<{kind} guiclass="{kind}Gui" testclass="{kind}" testname="{name}">{inside}</{kind}><hashTree>{children}</hashTree>'

    def texts(prefix: str, **values: object) -> str:
        return "".join(f'<stringProp name="{prefix}.{name}">{value}</stringProp>' for name, value in values.items())

    def sampler(path: str) -> str:
        arguments = '<elementProp name="HTTPsampler.Arguments" elementType="Arguments"><collectionProp name="Arguments.arguments"/></elementProp>'
        where = texts("HTTPSampler", domain="127.0.0.1", port=TARGET, path=path, method="GET")
        return element("HTTPSamplerProxy", f"Menü, &quot;{path}&quot;", arguments + where)

    once = texts("LoopController", loops=1) + '<boolProp name="LoopController.continue_forever">false</boolProp>'
    group = f'<elementProp name="ThreadGroup.main_controller" elementType="LoopController">{once}</elementProp>'
    group = element("ThreadGroup", "Users", group + texts("ThreadGroup", num_threads=1), "".join(map(sampler, PATHS)))
    Path("plan.jmx").write_text(f'<jmeterTestPlan version="1.2"><hashTree>{element("TestPlan", "Plan", "", group)}</hashTree></jmeterTestPlan>')
    forms = {"jmeter.jtl": ["print_field_names=true"], "jmeter-bare.jtl": ["print_field_names=false"],
             "jmeter.xml": ["output_format=xml", "response_data=true"],
             "jmeter-dates.jtl": ["print_field_names=true", "timestamp_format=yyyy/MM/dd HH:mm:ss.SSS", "default_delimiter=;"]}
    for name, settings in forms.items():
        run("jmeter", "-n", "-t", "plan.jmx", "-l", name, *(f"-Jjmeter.save.saveservice.{setting}" for setting in settings))
    return {name: ["--timezone", ZONE] if "dates" in name else [] for name in forms}


def gatling() -> Files:
    asks = "".join(f'.exec(http("{name}").get("{URL}{path}"))' for name, path in zip(["Men\\u00fc", "\\u65e5\\u672c", "slow"], PATHS))
    Path("Shop.java").write_text(f"""
        import static io.gatling.javaapi.core.CoreDsl.*;
        import static io.gatling.javaapi.http.HttpDsl.*;
        public class Shop extends io.gatling.javaapi.core.Simulation {{ {{
            setUp(scenario("Users").group("all").on(pause(0){asks}).exec(http("none").get("#{{unset}}")).injectOpen(atOnceUsers(1)))
                .protocols(http.disableWarmUp()).assertions(global().allRequests().count().gt(0L));
        }} }}""")
    jars = f"{os.environ['GATLING_LIB']}/*:."
    run("javac", "-cp", jars, "Shop.java")
    run("java", "--add-opens=java.base/java.lang=ALL-UNNAMED", "-cp", jars, "io.gatling.app.Gatling", "-s", "Shop", "-rf", "results", "-nr")
    shutil.copy(next(Path("results").glob("*/simulation.log")), "gatling.log")
    return {"gatling.log": []}


def locust() -> Files:
    Path("locustfile.py").write_text(f"""
from locust import HttpUser, events, task
from locust.contrib.csv_request_logger import CsvRequestLogger
events.init.add_listener(lambda environment, **_: CsvRequestLogger("locust.csv").register(environment))
class User(HttpUser):
    @task
    def ask(self):
        for path in {PATHS}:
            self.client.get(path)
        self.environment.runner.quit()
""")
    run("locust", "--headless", "--users", "1", "--host", URL)
    return {"locust.csv": []}


def nginx() -> Files:
    combined = '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent"'
    formats = {"nginx.log": f"'{combined} $request_time'",
               "nginx-keys.log": f"'{combined} uct=\"$upstream_connect_time\" rt=$request_time urt=\"$upstream_response_time\"'",
               "nginx.json": 'escape=json \'{"time_iso8601":"$time_iso8601","host":"$host","request_time":"$request_time"}\''}
    logs = "".join(f"log_format f{number} {form}; access_log {name} f{number};" for number, (name, form) in enumerate(formats.items()))
    server = f"server {{ listen 127.0.0.1:{SERVER}; location / {{ proxy_pass {URL}; }} }}"
    Path("nginx.conf").write_text(f"daemon off; pid nginx.pid; events {{}} http {{ {logs} {server} }}")
    ask_through("nginx", "-p", os.getcwd(), "-c", "nginx.conf", "-e", "stderr")
    return {name: [] for name in formats}


def apache2() -> Files:
    modules = os.environ.get("APACHE_MODULES", "/usr/lib/apache2/modules")
    loads = "".join(f"LoadModule {name}_module {modules}/mod_{name}.so\n" for name in ("mpm_event", "authz_core", "proxy", "proxy_http"))
    Path("apache.conf").write_text(f"""{loads}ServerName shop.example
Listen 127.0.0.1:{SERVER}
PidFile apache.pid
ErrorLog apache.errors
ProxyPass / {URL}/
CustomLog apache.log "%h %l %u %t \\"%r\\" %>s %b \\"%{{Referer}}i\\" \\"%{{User-Agent}}i\\" %D"
""")
    ask_through("apache2", "-X", "-d", os.getcwd(), "-f", "apache.conf")
    return {"apache.log": []}


def haproxy() -> Files:
    Path("haproxy.cfg").write_text(f"""
defaults
  mode http
  log stdout format raw local0
  option httplog
  option dontlognull
  timeout client 5s
  timeout server 5s
  timeout connect 5s
frontend in
  bind 127.0.0.1:{SERVER}
  default_backend shop
backend shop
  server one 127.0.0.1:{TARGET}
""")
    ask_through("haproxy", "-db", "-f", "haproxy.cfg", output="haproxy.log")
    return {"haproxy.log": ["--timezone", ZONE]}


def traefik() -> Files:
    services = {"shop": {"loadBalancer": {"servers": [{"url": URL}]}}}
    Path("routes.yml").write_text(json.dumps({"http": {"routers": {"shop": {"rule": "PathPrefix(`/`)", "service": "shop"}}, "services": services}}))
    for name, form in ("traefik.log", "common"), ("traefik.json", "json"):
        ask_through("traefik", f"--entrypoints.web.address=127.0.0.1:{SERVER}", "--providers.file.filename=routes.yml",
                    "--global.checknewversion=false", "--global.sendanonymoususage=false", f"--accesslog.filepath={name}", f"--accesslog.format={form}")
    return {"traefik.log": [], "traefik.json": []}


def opentelemetry() -> Files:
    from google.protobuf.json_format import MessageToJson
    from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.trace import SpanKind

    tracer, spans = TracerProvider(resource=Resource({"service.name": "shop"})).get_tracer("tools"), []
    for path in PATHS:
        with tracer.start_as_current_span(path, kind=SpanKind.SERVER) as whole, tracer.start_as_current_span("select") as part:
            time.sleep(SLOW_MS / 1000 if path == "/slow" else 0)
        spans += [whole, part]
    Path("otlp.json").write_text(MessageToJson(encode_spans(spans), use_integers_for_enums=True))
    return {"otlp.json": []}


def pyarrow() -> Files:
    import pyarrow as pa
    import pyarrow.parquet as pq

    now = datetime.datetime.now(datetime.UTC)
    table = pa.table({"tags": [["a"], [], None], "endpoint": PATHS, "note": ["two\nlines", None, '"'],
                      "timestamp": pa.array([now] * REQUESTS, pa.timestamp("ns", "UTC")), "duration_s": pa.array([0.001, 0.002, 0.301], pa.float32())})
    pq.write_table(table, "pyarrow.parquet", row_group_size=2)
    pq.write_table(table, "pyarrow-int96.parquet", compression="gzip", use_deprecated_int96_timestamps=True, data_page_version="2.0")
    return {"pyarrow.parquet": [], "pyarrow-int96.parquet": []}


def duckdb() -> Files:
    import duckdb as database

    rows = f"select 'shop' as service, timezone('{ZONE}', now()) as time, unnest([1.234, 2, 301.5])::decimal(20, 3) as latency_ms"
    forms = {"duckdb.parquet": "compression zstd", "duckdb.csv": "header", "duckdb.json": "array"}
    for name, options in forms.items():
        database.execute(f"copy ({rows}) to '{name}' ({options})")
    return {name: ["--timezone", ZONE] for name in forms}


TOOLS: list[Callable[[], Files]] = [k6, jmeter, gatling, locust, nginx, apache2, haproxy, traefik, opentelemetry, pyarrow, duckdb]


def is_installed(name: str) -> bool:
    if name == "gatling":
        return "GATLING_LIB" in os.environ
    return bool(importlib.util.find_spec(name) if name in ("opentelemetry", "pyarrow", "duckdb") else shutil.which(name))


def check(cluster: harness.Cluster, name: str, flags: list[str], begun: float) -> None:
    server = ["--server", cluster.urls[0]]
    sent = subprocess.run([harness.BINARY, "send", name, *flags, *server], capture_output=True, text=True, check=False)
    assert sent.returncode == 0, sent.stderr
    rows = list(harness.answers(cluster, levels=("hour",)))
    count, slowest = sum(row["count"] for row in rows), max(row["max"] for row in rows)
    hours = {time.strftime("%Y-%m-%d %H", time.gmtime(moment)) for moment in (begun, time.time())}
    assert count == REQUESTS and SLOW_MS <= slowest < 10 * SLOW_MS, rows
    assert all(f"{row['date']} {row['hour']:02}" in hours for row in rows), rows
    subprocess.run([harness.BINARY, "erase", "--file", name, "--yes", *flags, *server], capture_output=True, check=True)
    harness.say(f"{sent.stderr.splitlines()[0]}\n  {count} events, the slowest {slowest} ms, of {sorted({row['app_id'] for row in rows})}")


@contextlib.contextmanager
def target() -> Iterator[None]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", TARGET), Target) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", type=lambda text: Path(text).resolve())
    parser.add_argument("tools", nargs="*")
    options = parser.parse_args()
    harness.BINARY = os.path.abspath(harness.BINARY)
    quick = ["--checkpoint-interval", "100ms"]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, NODE, directory, quick) as cluster, target(), contextlib.chdir(directory):
        for tool in (tool for tool in TOOLS if tool.__name__ in options.tools or not options.tools):
            if not is_installed(tool.__name__):
                harness.say(f"skipped: {tool.__name__} is missing")
                continue
            begun = time.time()
            for name, flags in tool().items():
                if options.keep:
                    shutil.copy(name, options.keep)
                check(cluster, name, flags, begun)


if __name__ == "__main__":
    main()
