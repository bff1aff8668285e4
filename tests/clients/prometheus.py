#!/usr/bin/env python3
"""Holds a node against Prometheus: both answer the same queries on the same samples, promtool asks, and a scraped alert fires.

    tests/clients/prometheus.py [--port 27900]

Needs prometheus and promtool on the PATH, and the binary that HOURMARK_BINARY names. Also runs each query of docs/guides/grafana.md.
grafana.py tests the Grafana dashboard, and prometheus_requests.py compares the queries for alerts, canaries and autoscaling.
"""
import argparse
import contextlib
import json
import math
import random
import re
import statistics
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from support import harness

DOCS = Path(harness.ROOT) / "docs"
HOUR = 3600
WAIT_SECONDS = harness.GUARD_SECONDS
NOW = int(time.time())
# Eight hours that are over, and too old for what Prometheus scrapes to be among them.
FIRST = NOW - NOW % HOUR - 10 * HOUR
END = FIRST + 8 * HOUR
APPS = ["checkout", "shop-a", "shop-b", "shop.c", 'odd "name" \\ ä']

# N, AVG, MAX, Q and BELOW stand for metrics. Where topk and sort choose, no two values are equal.
COMPARED = r"""
N; Q; BELOW; AVG offset 1h; N offset -25m; N @ FIRST; N[3h]; N[2h] offset 1h; {__name__=~"hourmark_response_time_(m..|sum)_seconds"}
hourmark_apdex_ratio; N{app_id="checkout"}; N{app_id!="checkout"}; N{app_id=~"shop-.*"}; N{app_id!~"shop.*"}; N{app_id=~"shop.c|shop-a"}
N{app_id=~"(shop\\.c|checkout)"}; N{app_id=~".*\".*"}; N{app_id=~"shop"}; N{job=""}; N{job="x"}; Q{quantile=~"0.9.*"}; Q{quantile!="0.5"}
1 + 2 * 3 ^ 2 % 5; -2 ^ 2; 1 > bool 2; 0 / 0; 1e-9; 1e30; time(); vector(1); vector(1) > 2; -AVG; AVG * 1000; 1 / N; N % 3; 1 atan2 2
N / 0; N > 20; 20 > N; N == bool 20; N != N offset 1h; MAX - AVG; MAX > AVG * 2; MAX > bool AVG * 2; MAX >= on (app_id) AVG
Q{quantile="0.5"} < ignoring (quantile) AVG; Q / ignoring (quantile) AVG; AVG / ignoring (quantile) Q; Q / on (app_id) group_left AVG
AVG < on (app_id) group_right Q; AVG - ignoring (quantile) group_right Q; N * on (app_id) group_left (quantile) Q{quantile="0.9"}
N / on () group_left sum(N); N / scalar(sum(N)); scalar(N); scalar(N{app_id="shop-a"}); N and AVG > 0.2; N unless N offset 1h
N > 20 or AVG; N or N offset 1h; Q and on (app_id) N > 20; sum(N{app_id="shop-a"}) or vector(0); N and on () minute() > 30
sum(N); sum by (app_id) (N); sum without (app_id) (N); sum by (__name__) (N); sum(N{app_id!="shop-a"}); avg(N); min(AVG); count(N > 20)
max by (quantile) (Q); max without (quantile) (Q); count by (quantile) (Q); count(count by (quantile) (Q)); group(N); stddev(AVG); stdvar(N)
quantile(0.3, AVG); quantile(2, N); quantile(-1, N); topk(2, AVG); bottomk(2, AVG * 2); topk by (quantile) (1, Q); topk(0, N); topk(9, AVG)
sum(topk(2, N) * 0 + 1); sort(AVG); sort_desc(AVG); N and topk(1, AVG @ end()); sum_over_time(N[3h]); sum(sum_over_time(N[1d]))
avg_over_time(N[2h]); min_over_time(Q[3h]); max_over_time(AVG[4h] offset 1h); count_over_time(N[5h]); last_over_time(AVG[3h])
present_over_time(N[2h]); stddev_over_time(AVG[4h]); stdvar_over_time(N[4h]); quantile_over_time(0.75, AVG[6h])
topk(1, max_over_time(AVG[2h])); absent(N); absent(N{app_id="shop-a"}); absent(N{app_id=~"x"}); absent(sum(N{app_id="x"}))
absent_over_time(N{app_id="shop-b"}[2h]); abs(AVG - 0.2); ceil(AVG * 7); floor(AVG * 7); round(-N / 2); round(N, 5); sqrt(N - 20); exp(AVG)
ln(N); log2(N); log10(N); clamp(N, 10, 20); clamp(N, 2, 1); clamp_min(N, 20); clamp_max(N, 20); hour(); day_of_week(); minute(vector(time()))
abs({__name__=~"hourmark_response_time_m.*"}); max(sqrt(N - 20)); N +; sum(1)
"""
SHORT = {"N": "hourmark_responses", "AVG": "hourmark_response_time_average_seconds", "MAX": "hourmark_response_time_max_seconds",
         "Q": "hourmark_response_time_quantile_seconds", "BELOW": "hourmark_responses_below_ratio", "FIRST": str(FIRST + 600)}

# Response times in ms, by app and the start of their hour.
Events = dict[tuple[str, int], list[float]]


@dataclass
class Server:
    url: str
    key: str = ""
    # Whether some of its events have no status, which a query that names outcomes must say.
    lacks_outcomes: bool = False

    def send(self, path: str, body: bytes | None = None, media_type: str = "application/x-www-form-urlencoded") -> tuple[int, bytes]:
        headers = {"Content-Type": media_type} | ({"Authorization": f"Bearer {self.key}"} if self.key else {})
        try:
            with urllib.request.urlopen(urllib.request.Request(self.url + path, body, headers), timeout=WAIT_SECONDS) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()
        except OSError:
            return 0, b""

    def ask(self, route: str, **form: object) -> tuple[int, Any]:
        status, body = self.send(f"/api/v1/{route}", urllib.parse.urlencode(form).encode())
        return status, json.loads(body)

    def result(self, route: str, **form: object) -> Any:
        status, body = self.ask(route, **form)
        must_warn = self.lacks_outcomes and re.search(r"\b(outcome|status)[=!]", str(form.get("query")))
        warnings = {"errors may be missing" in text for text in body.get("warnings", [])}
        assert status == 200 and warnings == ({True} if must_warn else set()), (form, body)
        return body["data"]["result"]

    def with_key(self, *what: str) -> "Server":
        own = ["--key", self.key] if self.key else []
        return replace(self, key=run(harness.BINARY, "key", "create", *what, "--server", self.url, *own).strip())


def run(*command: object, given: str | None = None) -> str:
    done = subprocess.run([str(word) for word in command], input=given, text=True, capture_output=True, check=False)
    assert done.returncode == 0, done
    return done.stdout


def eventually(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"did not come: {what}"
        time.sleep(0.05)


def blocks(language: str, heading: str = "") -> list[str]:
    """The code blocks of the guide, or of its section with this heading."""
    text = (DOCS / "guides/grafana.md").read_text()
    if heading:
        text = text.split(f"## {heading}\n")[1].split("\n##")[0]
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def history() -> Events:
    """Hours with gaps, and with so few events that their quantiles are exact."""
    draw = random.Random(1)
    hours = [(app, hour) for app in APPS for hour in range(FIRST, END, HOUR) if app == "checkout" or draw.random() < 0.7]
    return {hour: [round(draw.lognormvariate(5, 1), 3) for _ in range(draw.randint(2, 40))] for hour in hours}


def write(node: Server, events: Events, **fields: object) -> None:
    lines = [json.dumps({"app_id": app, "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment)), "response_time_ms": ms}
                        | fields)
             for (app, moment), values in events.items() for ms in values]
    status, body = node.send("/v1/events?strict=true", "\n".join(lines).encode(), "application/x-ndjson")
    assert status == 200, body


def figures(all_ms: list[float]) -> Iterator[tuple[str, str, float]]:
    """Name, further labels and value of each series of a window, computed without the node."""
    values = [ms / 1000 for ms in all_ms]
    yield "responses", "", len(values)
    for name, value in ("average", statistics.fmean(values)), ("min", min(values)), ("max", max(values)), ("sum", sum(values)):
        yield f"response_time_{name}_seconds", "", value
    percentiles = statistics.quantiles(values, n=100, method="inclusive")
    for percent in 50, 90, 95, 99:
        yield "response_time_quantile_seconds", f',quantile="{percent / 100}"', percentiles[percent - 1]
    for limit in 0.1, 0.3, 1:
        yield "responses_below_ratio", f',limit="{limit}"', statistics.fmean(value < limit for value in values)
        yield "apdex_ratio", f',limit="{limit}"', statistics.fmean(((value <= limit) + (value <= 4 * limit)) / 2 for value in values)


def prometheus(work: Path, port: int, node: Server, events: Events) -> contextlib.AbstractContextManager[Server]:
    """A Prometheus with a sample at the start of each hour, which counts for that hour. It scrapes and alerts as the docs say."""
    lines = sorted(f"hourmark_{name}{{app_id={json.dumps(app, ensure_ascii=False)}{labels}}}\0{hour}\0{value}"
                   for (app, hour), values in events.items() for name, labels, value in figures(values))
    samples = "".join(f"{series} {value} {hour}\n" for series, hour, value in (line.split("\0") for line in lines))
    scrapes, rules = blocks("yaml", "Scraping")
    (work / "rules.yml").write_text(rules)
    (work / "prometheus.yml").write_text(
        "global: {scrape_interval: 1s, evaluation_interval: 200ms}\nrule_files: [rules.yml]\n"
        + re.sub(r"localhost:\d+", node.url.removeprefix("http://"), scrapes) + f"    authorization: {{credentials: {node.key}}}\n")
    return backfilled(work, port, samples, "--query.lookback-delta=59m59s")


@contextlib.contextmanager
def backfilled(work: Path, port: int, samples: str, *flags: str) -> Iterator[Server]:
    """Runs Prometheus with the prometheus.yml in `work`, and with these samples in the OpenMetrics format."""
    (work / "samples").write_text(samples + "# EOF\n", encoding="utf-8")
    run("promtool", "tsdb", "create-blocks-from", "openmetrics", work / "samples", work / "blocks")
    run("promtool", "check", "config", work / "prometheus.yml")
    command = ["prometheus", f"--config.file={work}/prometheus.yml", f"--storage.tsdb.path={work}/blocks",
               f"--web.listen-address=127.0.0.1:{port}", "--log.level=error", *flags]
    with subprocess.Popen(command) as process:
        try:
            server = Server(f"http://127.0.0.1:{port}")
            eventually("Prometheus", lambda: server.send("/-/ready")[0] == 200)
            yield server
        finally:
            process.kill()


def is_same(one: Any, other: Any) -> bool:
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(is_same(one[key], other[key]) for key in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_same, one, other))
    with contextlib.suppress(ValueError):
        if isinstance(one, str) and isinstance(other, str) and one != other:
            return math.isclose(float(one), float(other), rel_tol=1e-9, abs_tol=1e-12)
    return bool(one == other)


def compare(node: Server, real: Server) -> None:
    queries = re.split(r"; |\n", re.sub(rf"\b({'|'.join(SHORT)})\b", lambda word: SHORT[word[0]], COMPARED.strip()))
    # No step is on a full hour, where a range of Prometheus 2 has one sample more.
    asked: list[tuple[str, dict[str, int]]] = [("query", {"time": FIRST + 3 * HOUR + 600}), ("query", {"time": END - 600})]
    asked += [("query_range", {"start": FIRST - 3000, "end": END + 1200, "step": step}) for step in (1800, 2 * HOUR)]
    differences = []
    for query in queries:
        for route, times in asked:
            answers = [server.ask(route, query=query, **times) for server in (node, real)]
            if "{job=" in query:
                # Only Hourmark knows that events can have a label that the metric lacks.
                [warning] = answers[0][1].pop("warnings")
                assert "has no label job" in warning, warning
            for _, body in answers:
                body.pop("error", None)
                if body.get("data", {}).get("resultType") in ("vector", "matrix") and not query.startswith("sort"):
                    body["data"]["result"].sort(key=lambda series: sorted(series["metric"].items()))
            if not is_same(list(answers[0]), list(answers[1])):
                differences.append(f"{query} {times}\n  node:       {answers[0]}\n  Prometheus: {answers[1]}")
    assert not differences, "\n".join(differences)
    harness.say(f"{len(queries)} queries have the answers of Prometheus")


def merged(node: Server, events: Events) -> None:
    values = [ms / 1000 for (app, _), all_ms in events.items() if app.startswith("shop") for ms in all_ms]
    everything = 'sum(sum_over_time(hourmark_response_time_seconds{app_id=~"shop.*"}[8h]))'
    for query, truth, tolerance in [
        (f"histogram_quantile(0.9, {everything})", statistics.quantiles(values, n=10, method="inclusive")[8], 0.01),
        (f"histogram_fraction(0, 0.3, {everything})", statistics.fmean(value < 0.3 for value in values), 0.01),
        (f"histogram_avg({everything})", statistics.fmean(values), 1e-9),
    ]:
        [found] = node.result("query", query=query, time=END - 1)
        assert math.isclose(float(found["value"][1]), truth, rel_tol=tolerance), (query, found, truth)


def promtool(node: Server) -> None:
    url, times = node.url.replace("//", f"//any:{node.key}@"), [f"--start={FIRST}", f"--end={END - 1}"]
    one = 'hourmark_responses{app_id="checkout"}'
    assert run("promtool", "query", "instant", f"--time={FIRST}", url, one).startswith(f"{one} => ")
    assert run("promtool", "query", "range", *times, "--step=30m", url, one).count("@[") == 16
    assert run("promtool", "query", "labels", *times, url, "app_id").splitlines() == sorted(APPS)
    assert len(run("promtool", "query", "series", *times, f"--match={one}", url).splitlines()) == 1
    refused = subprocess.run(["promtool", "query", "instant", url, f"rate({one}[5m])"], text=True, capture_output=True, check=False)
    assert "bad_data: rate is not supported" in refused.stderr, refused
    run("promtool", "check", "metrics", given=node.send("/metrics?apps=10")[1].decode())


def docs(node: Server) -> None:
    for status in 200, 500:
        write(node, {("routed", END - 1): [20] * 10}, route="GET /cart", status=status, labels={"version": "1.5.0", "region": "eu"})
    examples = [line for block in blocks("promql") for line in block.splitlines() if not line.startswith("#")]
    for query in examples:
        assert node.result("query_range", query=query, start=FIRST, end=NOW, step=600), query
    assert set(APPS) < set(json.loads(node.send("/api/v1/label/app_id/values?match[]=hourmark_responses")[1])["data"])
    harness.say(f"{len(examples)} queries of the docs have results")


def steady_alert(node: Server) -> None:
    """The alert of the docs holds while the first, quick request of an hour is the only one."""
    write(node, {("steady", END - 1): [900] * 100, ("steady", END + HOUR): [900] * 100, ("steady", END): [1]})
    [alert] = [line for line in blocks("promql")[-1].splitlines() if line.startswith("histogram_quantile")]
    found = node.result("query_range", query=alert, start=END - 600, end=END + HOUR + 600, step=600)
    assert [len(series["values"]) for series in found if series["metric"] == {"app_id": "steady"}] == [9], found


def keys(admin: Server) -> None:
    shops, writer = admin.with_key("shops", "--can", "read", "--apps", "shop-*"), admin.with_key("writer", "--can", "write")
    audit = admin.send("/v1/audit")
    routes = "query query_range labels label/app_id/values series metadata status/buildinfo rules alerts query_exemplars"
    for route in routes.split():
        for body in None, b"query=1":
            assert [server.send(f"/api/v1/{route}", body)[0] for server in (Server(admin.url), writer)] == [401, 403], route
    for query, apps in [("", ["shop-a", "shop-b"]), ('app_id=~"s.*"', ["shop-a", "shop-b"]), ('app_id="checkout"', [])]:
        found = shops.ask("query", query=f"sum_over_time(hourmark_responses{{{query}}}[1d])")[1]
        assert [series["metric"]["app_id"] for series in found["data"]["result"]] == apps, found
        assert ["only some apps" in warning for warning in found.get("warnings", [])] == ([] if apps else [True]), found
        assert [series["app_id"] for series in shops.ask("series", **{"match[]": f"hourmark_responses{{{query}}}"})[1]["data"]] == apps
    assert shops.ask("label/app_id/values")[1]["data"] == ["shop-a", "shop-b"]
    total = "histogram_count(sum(sum_over_time(hourmark_response_time_seconds{%s}[1d])))"
    assert shops.result("query", query=total % "", time=NOW) == admin.result("query", query=total % 'app_id=~"shop-.*"', time=NOW)
    write(admin, {("shop-a", END - 1): [20]}, route="GET /shop", status=200)
    for metric in "hourmark_requests_total", "hourmark_route_requests_total":
        found = shops.result("query", query=f'sum by (app_id) (increase({metric}{{outcome="ok"}}[1d]))')
        assert [series["metric"] for series in found] == [{"app_id": "shop-a"}], found
    assert shops.ask("label/route/values")[1]["data"] == ["GET /shop"]
    assert shops.send("/metrics?apps=10")[0] == 403
    assert audit[0] == 200 and admin.send("/v1/audit") == audit


def event_labels(admin: Server) -> None:
    """The key must not see the labels of the app that `docs` has written."""
    reader = admin.with_key("canary", "--can", "read", "--apps", "canary")
    for count, labels in (1, {}), (2, {"version": "1", "k8s.pod": "a"}), (4, {"version": "2", "status": "beta"}):
        write(admin, {("canary", END - 1): [20] * count}, route="GET /", status=200, labels=labels)
    for query, expected in [
        ("sum by (route, version, region) (increase(hourmark_route_requests_total[1d]))", {"GET /": 1, "GET /,1": 2, "GET /,2": 4}),
        ('sum by (exported_status) (increase(hourmark_requests_total{version=~".*", job=""}[1d]))', {"": 3, "beta": 4}),
        ('sum by (version, "k8s.pod") (increase(hourmark_requests_total[1d]))', {"": 1, "a,1": 2, "2": 4}),
        ('sum by (version) (increase(hourmark_requests_total{version="2"}[1d]))', {"2": 4}),
    ]:
        found = reader.result("query", query=query)
        assert {",".join(series["metric"].values()): int(series["value"][1]) for series in found} == expected, (query, found)
    status, body = reader.ask("query", query='sum by (route, "k8s.pod") (rate(hourmark_route_requests_total[1d]))')
    assert status == 422 and "`version`" in body["error"], body
    durations = {"match[]": "hourmark_request_duration_seconds"}
    assert reader.ask("labels", **durations)[1]["data"] == ["__name__", "app_id", "exported_status", "k8s.pod", "version"]
    assert {series.get("version") for series in reader.ask("series", **durations)[1]["data"]} == {None, "1", "2"}
    for name, values in ("version", ["1", "2"]), ("U__k8s_2e_pod", ["a"]), ("region", []):
        assert reader.ask(f"label/{name}/values")[1]["data"] == values, name


def scraped_alert(real: Server) -> None:
    def firing() -> list[str]:
        alerts = json.loads(real.send("/api/v1/alerts")[1])["data"]["alerts"]
        return [alert["labels"]["app_id"] for alert in alerts if alert["state"] == "firing"]

    eventually("the alert", lambda: bool(firing()))
    assert firing() == ['slow "one"'], firing()
    harness.say("Prometheus scrapes the apps, and the alert fires for the slow one")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, default=27900)
    port, events = parser.parse_args().port, history()
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, port, directory, harness.PATIENT) as cluster:
        cluster.wait_highest_level()
        node = Server(cluster.urls[0], lacks_outcomes=True).with_key("admin", "--can", "admin")
        write(node, events)
        # Also five minutes ahead, in case the hour ends meanwhile.
        live: dict[str, list[float]] = {'slow "one"': [900] * 100, "rare": [900] * 3, "quick": [10] * 100}
        write(node, {(app, moment): values for app, values in live.items() for moment in (NOW, NOW + 300)})
        with prometheus(Path(directory), port + 10, node, events) as real:
            compare(node, real)
            merged(node, events)
            promtool(node)
            steady_alert(node)
            docs(node)
            keys(node)
            event_labels(node)
            scraped_alert(real)


if __name__ == "__main__":
    main()
