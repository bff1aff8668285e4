"""The queries and dashboard pages that the part `cluster` of `breadth.py` measures."""

import json
import time
from collections.abc import Iterator
from urllib.parse import urlencode

from breadth_history import DAY_SECONDS, HOUR_SECONDS
from breadth_nodes import JSON, Request

WEEK_SECONDS = 7 * DAY_SECONDS
MCP_HEADERS = JSON | {"Accept": "application/json, text/event-stream", "MCP-Protocol-Version": "2025-06-18"}


def queries(now: int, version: str, baseline: str) -> dict[str, list[Request]]:
    """Returns the requests of each row. The versions are those of `app-0`."""
    rows = {name: [Request(f"/v1/{path}")] for name, path in native_paths(version, baseline).items()}
    rows |= {f"PromQL, {name}": [Request(f"/api/v1/{path}")] for name, path in promql_paths(now)}
    tools = {"problems": {}, "rank": {"group_by": "route"}}
    tools |= dict.fromkeys(["statistics", "deploys", "calls", "examples", "objectives"], {"app": "app-0"})
    rows |= {f"MCP, {name}": [tool_call(name, arguments)] for name, arguments in tools.items()}
    pages = {
        "overview, 1 h": overview_page(now),
        "busiest app, 1 h": app_page(now, 60, "1m", version, baseline),
        "busiest app, 7 d": app_page(now, WEEK_SECONDS // 60, "hour", version, baseline),
    }
    return rows | {f"dashboard, {name}": [Request(f"/v1/{path}") for path in paths] for name, paths in pages.items()}


def native_paths(version: str, baseline: str) -> dict[str, str]:
    return {
        "hours, 7 d": "hours?app_id=app-0&last=7d",
        "summary, 7 d": "summary?app_id=app-0&last=7d",
        "apps": "apps?limit=1000",
        "top, 1 h": "top?last=60m",
        "top, 7 d": "top?last=7d",
        "top of all routes, 1 d": "top?last=24h&group_by=route",
        "top of an app's instances, 7 d": "top?last=7d&app_id=app-0&group_by=instance",
        "series of an app, 1 d by minute": "series?app_id=app-0&last=24h&step=1m",
        "series of all, 1 d by 15 minutes": "series?last=24h&step=15m",
        "labels of an app, 1 d": "labels?app_id=app-0&last=24h",
        "labels of all, 7 d": "labels?last=7d",
        "label values of all, 7 d": "labels/values?name=region&last=7d",
        "deploys, 7 d": "deploys?app_id=app-0&last=7d",
        "compare, 7 d": f"compare?app_id=app-0&version={version}&baseline={baseline}&last=7d",
        "calls of an app, 1 d": "calls?app_id=app-0&last=24h",
        "calls of all, 1 d": "calls?last=24h&limit=1000",
        "exemplars, failed, 7 d": "exemplars?app_id=app-0&last=7d&kind=failed",
        "exemplars, slowest, 7 d": "exemplars?app_id=app-0&last=7d&kind=slowest",
        "objectives, 30 d": "objectives?last=30d",
        "attention": "attention",
        "attention, an hour ago": "attention?at=-1h",
    }


def promql_paths(now: int) -> Iterator[tuple[str, str]]:
    def over(seconds: int, step: int, query: str) -> str:
        end = now // step * step
        return "query_range?" + urlencode({"query": query, "start": end - seconds, "end": end, "step": step})

    requests = 'hourmark_requests_total{app_id=~".*"}'
    durations = 'hourmark_request_duration_seconds{app_id=~".*"}'
    for name, seconds, step in ("1 h", HOUR_SECONDS, 60), ("1 d", DAY_SECONDS, 300), ("7 d", WEEK_SECONDS, 1800):
        yield f"rate, {name}", over(seconds, step, f"sum(rate({requests}[{step}s]))")
        yield f"p99 by app, {name}", over(seconds, step, f"histogram_quantile(0.99, sum by (app_id) (rate({durations}[{step}s])))")
    yield "rate of all routes, 1 d", over(DAY_SECONDS, 300, 'sum(rate(hourmark_route_requests_total{route=~".*"}[300s]))')
    yield "rate by version, 1 d", over(DAY_SECONDS, 300, f"sum by (version) (rate({requests}[300s]))")
    yield "p99 over [1h], 1 d by minute", over(DAY_SECONDS, 60, f"histogram_quantile(0.99, sum(rate({durations}[1h])))")
    table = f"sum by (app_id, route) (increase(hourmark_route_requests_total[{DAY_SECONDS}s]))"
    yield "table of routes, 1 d", "query?" + urlencode({"query": table, "time": now // HOUR_SECONDS * HOUR_SECONDS})
    metrics = {"app_id": "hourmark_responses", "route": "hourmark_route_requests_total", "instance": "hourmark_requests_total"}
    for label, metric in metrics.items():
        yield f"values of {label}, 7 d", f"label/{label}/values?" + urlencode({"match[]": metric, "start": now - WEEK_SECONDS, "end": now})


def tool_call(name: str, arguments: dict[str, str]) -> Request:
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
    return Request("/mcp", json.dumps(message).encode(), MCP_HEADERS)


def between(start: int, end: int) -> str:
    return "from={}&to={}".format(*(time.strftime("%Y-%m-%dT%H:%M:00Z", time.gmtime(at)) for at in (start, end)))


def overview_page(now: int) -> list[str]:
    """Returns what a browser requests every five seconds. The requests that measure bursts depend on the data, and are left out."""
    hour = now // HOUR_SECONDS * HOUR_SECONDS
    ranking = "top?q=0.95,0.99&by=sum&order=desc&limit=25"
    return [
        "attention?limit=100",
        "otlp/metrics-only",
        "mutes",
        "apps",
        "incidents?last=60m&limit=100",
        "cluster",
        f"{ranking}&{between(hour - HOUR_SECONDS, hour + HOUR_SECONDS)}",
        "series?q=0.95,0.99&last=60m&step=1m",
        f"series?q=0.95,0.99&step=hour&{between(hour - DAY_SECONDS - HOUR_SECONDS, hour - DAY_SECONDS + HOUR_SECONDS)}",
        f"{ranking}&compare=previous&last=60m&curve=p95&curve_step=1m",
    ]


def app_page(now: int, minutes: int, step: str, version: str, baseline: str) -> list[str]:
    app = f"app_id=app-0&last={minutes}m"
    earlier = now - max(DAY_SECONDS, minutes * 60)
    ranking = f"by=sum&order=desc&compare=previous&limit=10&curve=p95&curve_step={step}"
    return [
        "attention?app_id=app-0&limit=100",
        f"top?{app}&q=0.95,0.99&slo=99&below=1000&by=count&compare=previous&histogram=true",
        "series?app_id=app-0&date=today&step=hour",
        f"labels?{app}",
        f"labels/values?{app}&name=version&limit=200",
        f"incidents?{app}&limit=100",
        "objectives?app_id=app-0",
        "links",
        "mutes",
        "cluster",
        f"calls?limit=20&callee=app-0&last={minutes}m",
        f"calls?limit=20&{app}",
        f"exemplars?{app}&kind=failed",
        f"exemplars?{app}&kind=slowest&limit=5",
        f"series?{app}&q=0.95,0.99&step={step}&histogram=true",
        f"series?app_id=app-0&q=0.95,0.99&step={step}&{between(earlier - minutes * 60, earlier)}",
        f"deploys?{app}",
        f"compare?{app}&version={version}&baseline={baseline}",
        *(f"top?{app}&q=0.95,0.99&group_by={name}&{ranking}" for name in ("route", "version", "instance", "region")),
    ]
