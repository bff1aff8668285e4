#!/usr/bin/env python3
"""Replays the requests that Grafana sends for docs/grafana-dashboard.json, and compares every value with the events that were written.

    tests/clients/grafana.py [--port 27350]

Needs the binary that HOURMARK_BINARY names. Grafana itself does not run: the class Grafana follows the rules of its Prometheus data source
(version 13.1) for variables, steps, alignment and headers. Times are in milliseconds since the Unix epoch. They are fixed
dates in the past, except in the test of minutes, which a node keeps only for recent events.
"""

import argparse
import gzip
import json
import math
import random
import re
import statistics
import subprocess
import tempfile
import urllib.error
import urllib.parse
import urllib.request
from collections import defaultdict
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from support import harness

DASHBOARD = json.loads((Path(harness.ROOT) / "docs/grafana-dashboard.json").read_text())

SECOND = 1000
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
WEEK = 7 * DAY
UNITS = {"d": DAY, "h": HOUR, "m": MINUTE}

TODAY = int(datetime(2025, 6, 26, tzinfo=UTC).timestamp()) * SECOND
NOW = TODAY + 10 * HOUR + 20 * MINUTE + 30_123
YESTERDAY = TODAY - DAY
# 14:00 yesterday, the hour of the incident.
INCIDENT = YESTERDAY + 14 * HOUR

# Grafana rounds the time per point to a step: each pair is an exclusive upper bound and its step. Steps below a minute never apply.
STEPS = [
    (1.5 * MINUTE, "1m"),
    (3.5 * MINUTE, "2m"),
    (7.5 * MINUTE, "5m"),
    (12.5 * MINUTE, "10m"),
    (17.5 * MINUTE, "15m"),
    (25 * MINUTE, "20m"),
    (45 * MINUTE, "30m"),
    (1.5 * HOUR, "1h"),
    (2.5 * HOUR, "2h"),
    (4.5 * HOUR, "3h"),
    (9 * HOUR, "6h"),
    (DAY, "12h"),
    (WEEK, "1d"),
    (3 * WEEK, "7d"),
]

# Grafana forwards this header of the browser with the requests for variables.
BROWSER_ENCODINGS = "gzip, deflate, br, zstd"

# The default threshold of the dashboard in seconds, and the default accuracy of quantiles with a margin for rounding.
THRESHOLD = 0.3
ACCURACY = 0.0101

# What the queries of each panel must show, in their order. A number is a quantile.
PANELS: dict[tuple[str, str], list[str | float]] = {
    ("stat", "Events"): ["count"],
    ("stat", "Average"): ["average"],
    ("stat", "Median"): [0.5],
    ("stat", "p95"): [0.95],
    ("stat", "p99"): [0.99],
    ("stat", "Below $limit s"): ["below"],
    ("timeseries", "Response times"): [0.5, 0.95, 0.99, 0.95],
    ("timeseries", "p99 of the slowest apps"): [0.99],
    ("timeseries", "Events"): ["count"],
    ("timeseries", "Percentage of events below $limit s"): ["below"],
    ("table", "Slowest apps"): ["count", "average", 0.5, 0.95, 0.99, "below"],
}

# The same for the panels that use the request metrics.
REQUEST_PANELS: dict[tuple[str, str], list[str | float]] = {
    ("timeseries", "Request rate"): ["rate"],
    ("timeseries", "Error rate"): ["errors"],
    ("timeseries", "Duration"): [0.5, 0.99],
    ("timeseries", "Request rate of the routes"): ["rate"],
    ("timeseries", "Error rate of the routes"): ["errors"],
    ("timeseries", "Duration of the routes"): [0.5, 0.99],
    ("table", "Routes"): ["count", "errors", 0.5, 0.99],
    ("timeseries", "Request rate by $label"): ["rate"],
    ("timeseries", "Error rate by $label"): ["errors"],
    ("timeseries", "p99 by $label"): [0.99],
}

# A collapsed row contains its panels.
ALL_PANELS = {(panel["type"], panel["title"]): panel for item in DASHBOARD["panels"] for panel in item.get("panels", [item])}

# The app, route or label value of a series, or "" if it has none, and the time of a point, or None for the whole time range.
Point = tuple[str, int | None]


@dataclass(frozen=True)
class Event:
    app: str
    time: int
    response_time_ms: int
    route: str | None = None
    status: int | None = None
    labels: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class View:
    """What the user has selected. No apps or no routes means All."""

    name: str
    start: int
    end: int
    apps: tuple[str, ...] = ()
    window: str = "1h"
    utc_offset: int = 0
    routes: tuple[str, ...] = ()
    label: str = "version"


class Grafana:
    """The dashboard, opened with one view. Creating it loads the variables."""

    def __init__(self, url: str, view: View) -> None:
        self.url = url
        self.view = view
        self.options: dict[str, list[str]] = {}
        self.warnings: list[str] = []
        self.encodings: set[str | None] = set()
        length = round((view.end - view.start) / SECOND)
        self.values = {"__from": str(view.start), "__to": str(view.end), "__range": f"{length}s", "__range_s": str(length)}
        for variable in DASHBOARD["templating"]["list"]:
            self.values[variable["name"]] = self.load_variable(variable)

    def query(self, panel: Any, target: Any) -> dict[Point, float]:
        if target["instant"]:
            form = {"query": self.interpolate(target["expr"]), "time": self.view.end / SECOND}
            result = self.request("query", form, "gzip")["result"]
            return {(series_name(series), None): float(series["value"][1]) for series in result}
        times = self.times(panel)
        query = self.interpolate(target["expr"].replace("$__interval", self.panel_step(panel)))
        form = {"query": query, "start": times[0] // SECOND, "end": times[-1] // SECOND, "step": times.step // SECOND}
        result = self.request("query_range", form, "gzip")["result"]
        return {(series_name(series), round(time * SECOND)): float(value) for series in result for time, value in series["values"]}

    def times(self, panel: Any) -> range:
        """The points of a chart. Both ends of the time range are rounded down to a step, in the user's time zone."""
        step = duration(self.panel_step(panel))
        first, last = (time - (time + self.view.utc_offset) % step for time in (self.view.start, self.view.end))
        return range(first, last + 1, step)

    def panel_step(self, panel: Any) -> str:
        return self.step(panel["maxDataPoints"], self.interpolate(panel["interval"]))

    def step(self, points: int, minimum: str) -> str:
        rounded = next(step for bound, step in STEPS if (self.view.end - self.view.start) / points < bound)
        return max(rounded, minimum, key=duration)

    def interpolate(self, text: str) -> str:
        return re.sub(r"\$(?:(\w+)|\{(\w+)\})", lambda name: self.values[name[1] or name[2]], text)

    def load_variable(self, variable: Any) -> str:
        """Returns the text that replaces the variable in queries."""
        name = variable["name"]
        if name == "window":
            return self.view.window
        if name == "label":
            return self.view.label
        if variable["type"] == "interval":
            assert variable["auto"] and variable["current"]["value"] == f"$__auto_interval_{name}", variable
            return self.step(variable["auto_count"], variable["auto_min"])
        if variable["type"] != "query":
            return str(variable["query"])
        assert variable["refresh"] == 2, f"{name} must be reloaded when the time range changes"
        options = self.options[name] = self.load_options(variable)
        if not variable.get("multi"):
            assert variable.get("skipUrlSync"), f"a value of {name} in a shared URL would override the computed value"
            [value] = options
            return value
        if selected := {"app": self.view.apps, "route": self.view.routes}.get(name):
            assert set(selected) <= set(options), options
            return alternatives(list(selected))
        return variable.get("allValue") or alternatives(options)

    def load_options(self, variable: Any) -> list[str]:
        function, _, arguments = self.interpolate(variable["query"]).removesuffix(")").partition("(")
        if function == "label_values":
            metric, label = arguments.rsplit(", ", 1)
            start = self.view.start // MINUTE * 60
            end = math.ceil(self.view.end / MINUTE) * 60
            parameters = urllib.parse.urlencode({"limit": 40_000, "start": start, "end": end, "match[]": metric})
            return list(self.request(f"label/{label}/values?{parameters}", None, BROWSER_ENCODINGS))
        assert function == "query_result", variable
        options = []
        for series in self.request("query", {"query": arguments, "time": math.ceil(self.view.end / SECOND)}, BROWSER_ENCODINGS)["result"]:
            labels = ",".join(f'{label}="{value}"' for label, value in series["metric"].items())
            time, value = series["value"]
            if found := re.search(variable["regex"].strip("/"), f"{{{labels}}} {value} {round(time * SECOND)}"):
                options.append(found[1])
        return options

    def request(self, route: str, form: dict[str, Any] | None, encodings: str) -> Any:
        body = urllib.parse.urlencode(form).encode() if form else None
        request = urllib.request.Request(f"{self.url}/api/v1/{route}", body, {"Accept-Encoding": encodings})
        try:
            with urllib.request.urlopen(request, timeout=harness.GUARD_SECONDS) as response:
                encoding = response.headers["Content-Encoding"]
                content = response.read()
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{route} {form}: {error.code} {error.read()!r}") from None
        assert encoding in (None, "gzip"), f"Grafana cannot decode {encoding}: {route}"
        self.encodings.add(encoding)
        parsed = json.loads(gzip.decompress(content) if encoding else content)
        self.warnings += parsed.get("warnings", [])
        return parsed["data"]


def series_name(series: Any) -> str:
    return " ".join(series["metric"][label] for label in ("app_id", "route", "version", "k8s.pod") if label in series["metric"])


def alternatives(names: list[str]) -> str:
    """Formats the values of a variable as Grafana does: as a regular expression inside a PromQL string."""
    escaped = [re.sub(r"[][$^*{}+?.()|]", r"\\\\\g<0>", name.replace("\\", 4 * "\\")) for name in names]
    return escaped[0] if len(escaped) == 1 else f"({'|'.join(escaped)})"


def duration(text: str) -> int:
    return int(text[:-1]) * UNITS[text[-1]]


def iso(time: int) -> str:
    return datetime.fromtimestamp(time / SECOND, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def history() -> list[Event]:
    """Events with varying counts and response times, so that a result for other windows is a different result."""
    draw = random.Random(1)
    # Each quarter hour of the last 3 days and of the same days a week earlier, and some of the 100 days before now.
    quarters = [time - shift for shift in (0, WEEK) for time in range(TODAY - 3 * DAY, NOW - 15 * MINUTE, 15 * MINUTE)]
    quarters += range(TODAY - 100 * DAY, TODAY, 7 * HOUR + 15 * MINUTE)
    # The share below the threshold is exact only if no response time is close to it.
    response_times = [ms for ms in range(10, 900) if abs(ms / 1000 - THRESHOLD) > 0.02]
    events = [
        Event(draw.choice(["shop.eu (v2)", "C:\\shop ä"]), quarter + draw.choice([0, 7 * MINUTE, 15 * MINUTE - 1]), ms)
        for quarter in quarters
        for ms in draw.sample(response_times, draw.randint(1, 3))
    ]
    events += [Event("checkout", INCIDENT + 30 * MINUTE, 2000)] * 1000
    events += [Event("checkout", INCIDENT + 90 * MINUTE, 50)] * 7
    events += [Event("checkout", NOW - HOUR + MINUTE, 100)] * 200
    events += [Event("checkout", NOW - SECOND, 100)] * 50
    # 20 apps in each of the five hours around the incident. Later apps are slower, so each hour has its own ten slowest apps.
    for number in range(100):
        events.append(Event(f"background-job-{number:03}", INCIDENT - 2 * HOUR + number * 3 * MINUTE, round(1000 * 1.03**number)))
    return events


def bounds(statistic: str | float, events: list[Event]) -> tuple[float, float]:
    """The lowest and the highest correct value."""
    values = sorted(event.response_time_ms / 1000 for event in events)
    if isinstance(statistic, float):
        rank = statistic * (len(values) - 1)
        return values[math.floor(rank)] * (1 - ACCURACY), values[math.ceil(rank)] * (1 + ACCURACY)
    if statistic == "errors":
        rate = statistics.fmean(event.status >= 500 for event in events if event.status)
        return rate - 1e-9, rate + 1e-9
    exact = {"count": len(values), "average": statistics.fmean(values), "below": statistics.fmean(value < THRESHOLD for value in values)}
    return exact[statistic] - 1e-9, exact[statistic] + 1e-9


def check_slowest(slowest: list[str], events: list[Event]) -> None:
    p99 = {app: bounds(0.99, [event for event in events if event.app == app]) for app in {event.app for event in events}}
    assert len(slowest) == min(10, len(p99)) and set(slowest) <= p99.keys(), f"wrong slowest apps: {slowest}"
    slower = [app for app in p99 if app not in slowest and any(p99[app][0] > p99[listed][1] for listed in slowest)]
    assert not slower, f"{slower} are slower than one of {slowest}"


def by_step(events: list[Event], times: range, window: int, shift: int) -> list[tuple[int | None, Event]]:
    """Pairs each event with the point of the step in which its window begins, after moving the event `shift` later."""
    steps = [((event.time - event.time % window + shift - times.start) // times.step, event) for event in events]
    return [(times[step], event) for step, event in steps if 0 <= step < len(times)]


def totaled(view: View, events: list[Event], resolution: int) -> tuple[list[Event], float]:
    """Returns the events of a total, and the factor of their count. The rules are in docs/reference/time-ranges.md."""
    length = round((view.end - view.start) / SECOND) * SECOND
    end = (view.end + SECOND) // MINUTE * MINUTE
    if length % MINUTE and (view.end - length + SECOND) % MINUTE <= 2 * SECOND:
        length = end - (view.end - length + SECOND) // MINUTE * MINUTE
    start, end = (time - time % resolution for time in (end - math.ceil(length / MINUTE) * MINUTE, end))
    end = max(end, start + resolution)
    return [event for event in events if start <= event.time < end], length / (end - start)


def check_view(url: str, view: View, all_events: list[Event], cluster_window: int) -> None:
    """Every value of every panel is the statistic of the right events, and no point is missing."""
    grafana = Grafana(url, view)
    window = duration(view.window)
    events = [event for event in all_events if event.app in view.apps or not view.apps]
    touched = [event for event in events if view.start // window <= event.time // window <= (view.end - 1) // window]
    assert {event.app for event in touched} <= set(grafana.options["app"]), grafana.options["app"]
    slowest = grafana.options["slowest"]
    total, scale = totaled(view, events, HOUR)
    check_slowest(slowest, total)
    assert [key for key in ALL_PANELS if key not in REQUEST_PANELS] == list(PANELS)
    panels = [ALL_PANELS[key] for key in PANELS]
    for panel in panels:
        for target, statistic in zip(panel["targets"], PANELS[panel["type"], panel["title"]], strict=True):
            placed: list[tuple[int | None, Event]] = [(None, event) for event in total]
            if panel["type"] == "timeseries":
                shift = WEEK if "last week" in target["legendFormat"] else 0
                placed = by_step(events, grafana.times(panel), cluster_window, shift)
            expected: dict[Point, list[Event]] = defaultdict(list)
            for time, event in placed:
                if "slowest" not in panel["title"].lower():
                    expected["", time].append(event)
                elif event.app in slowest:
                    expected[event.app, time].append(event)
            shown = grafana.query(panel, target)
            where = f"{panel['type']} {panel['title']!r}, query {target['refId']}"
            assert shown.keys() == expected.keys(), f"{where}: missing or extra points {sorted(shown.keys() ^ expected.keys())[:5]}"
            for point, value in shown.items():
                low, high = bounds(statistic, expected[point])
                factor = scale if statistic == "count" and target["instant"] else 1
                assert low <= value / factor <= high, f"{where}: {point} is {value}, expected {factor} times {low} to {high}"
    has_uneven_steps = any(grafana.times(panel).step % cluster_window for panel in panels if "interval" in panel)
    of_charts = [warning for warning in grafana.warnings if view.start % HOUR == 0 == view.end % HOUR or "whole hours" not in warning]
    assert all(has_uneven_steps and "different numbers of windows" in warning for warning in of_charts), grafana.warnings


def check_request_panels(url: str, view: View, all_events: list[Event], resolution: int) -> None:
    """Like check_view, for the request metrics. `resolution` is a minute if the node has minutes for the view, and otherwise an hour."""
    grafana = Grafana(url, view)
    events = [event for event in all_events if event.app in view.apps or not view.apps]
    touched = [event for event in events if view.start // HOUR <= event.time // HOUR <= (view.end - 1) // HOUR]
    assert {event.route for event in touched if event.route} <= set(grafana.options["route"]), grafana.options["route"]
    assert set(grafana.options["route"]) <= {event.route for event in events}, grafana.options["route"]
    total, scale = totaled(view, events, resolution)
    for (kind, title), shown_statistics in REQUEST_PANELS.items():
        panel = ALL_PANELS[kind, title]
        selected = total if kind == "table" else events
        if "routes" in title.lower():
            selected = [event for event in selected if event.route and (event.route in view.routes or not view.routes)]
        groups: dict[Point, list[Event]] = defaultdict(list)
        seconds = 1.0
        if kind == "table":
            for event in selected:
                groups[f"{event.app} {event.route}", None].append(event)
        else:
            times = grafana.times(panel)
            length = max(times.step, resolution)
            seconds = length / SECOND
            for event in selected:
                # A step that is shorter than the resolution shows the window that contains it.
                start = event.time - event.time % length
                for time in range(start, start + length, times.step):
                    if time in times:
                        groups[event.labels.get(view.label, "") if "$label" in title else "", time].append(event)
        for target, statistic in zip(panel["targets"], shown_statistics, strict=True):
            expected = {point: group for point, group in groups.items() if statistic != "errors" or any(event.status for event in group)}
            shown = grafana.query(panel, target)
            where = f"view {view.name!r}, {kind} {title!r}, query {target['refId']}"
            assert shown.keys() == expected.keys(), f"{where}: missing or extra points {sorted(shown.keys() ^ expected.keys())[:5]}"
            for point, value in shown.items():
                low, high = bounds("count" if statistic == "rate" else statistic, expected[point])
                assert low <= value * {"rate": seconds, "count": 1 / scale}.get(str(statistic), 1) <= high, f"{where}: {point} is {value}"
    is_rounded = grafana.times(ALL_PANELS["timeseries", "Duration"]).step < resolution
    # A quarter of the events have no status.
    others = [warning for warning in grafana.warnings if "errors may be missing" not in warning]
    assert others != grafana.warnings, "no panel says that errors may be missing"
    assert bool(others) == is_rounded and all("whole hours" in warning for warning in others), grafana.warnings


def requests(start: int) -> list[Event]:
    """Two hours of events with and without routes, statuses and labels."""
    draw = random.Random(2)
    routes = {"web": ["GET /cart/{id}", "POST /pay", None], "api": ["GET /cart/{id}", "GET /v1.0/search"]}
    events = [
        Event(app, start + draw.randrange(2 * HOUR), draw.randint(10, 900), draw.choice(routes[app]), draw.choice([200, 404, 500, None]))
        for app in draw.choices(list(routes), k=600)
    ]
    labels = [{"version": "1.4.0", "k8s.pod": "a"}, {"version": "1.5.0", "k8s.pod": "b"}, {"version": "1.5.0"}, {}]
    return [replace(event, labels=draw.choice(labels)) for event in events]


def check_requests(url: str) -> None:
    """The recent events have minutes. Those of the fixed date are too old, so their charts use hours."""
    recent = int(datetime.now(UTC).timestamp()) * SECOND // DAY * DAY - DAY
    old = TODAY - 300 * DAY
    events = requests(recent) + requests(old)
    write(url, events)
    for view, resolution in [
        (View("two hours", recent, recent + 2 * HOUR), MINUTE),
        (View("one app", recent + 10 * MINUTE + 417, recent + 65 * MINUTE, ("api",), label="k8s.pod"), MINUTE),
        (View("one route, 20 hours", recent - 10 * HOUR, recent + 10 * HOUR, routes=("GET /cart/{id}",)), MINUTE),
        (View("two hours without minutes", old, old + 2 * HOUR), HOUR),
        (View("30 days without minutes", old - 20 * DAY, old + 10 * DAY), HOUR),
    ]:
        check_request_panels(url, view, events, resolution)


def events_chart(url: str, view: View) -> dict[int | None, float]:
    panel = ALL_PANELS["timeseries", "Events"]
    return {time: value for (_, time), value in Grafana(url, view).query(panel, panel["targets"][0]).items()}


def check_totals_cover_the_selected_time(url: str) -> None:
    """An incident in the first half of a recent hour is no part of the totals of its last quarter."""
    hour = int(datetime.now(UTC).timestamp()) * SECOND // HOUR * HOUR - HOUR
    incident = [Event("recovered", hour + second * SECOND, 900) for second in range(1800)]
    write(url, incident + [Event("recovered", hour + second * SECOND, 10) for second in range(1800, 3600)])
    for view, count, median in [
        (View("last quarter", hour + 45 * MINUTE, hour + HOUR), 900, 0.01),
        (View("zoomed", hour + 10 * MINUTE + 417, hour + 35 * MINUTE), 1500, 0.9),
    ]:
        grafana = Grafana(url, replace(view, apps=("recovered",)))
        panels = [ALL_PANELS["stat", title] for title in ("Events", "Median")]
        shown = [grafana.query(panel, panel["targets"][0])["", None] for panel in panels]
        assert shown[0] == count and abs(shown[1] / median - 1) <= ACCURACY and not grafana.warnings, f"{view.name}: {shown}"


def check_long_charts_show_the_incident_and_the_newest_events(url: str, window: str) -> None:
    for days, expected in [
        (30, {YESTERDAY + 12 * HOUR: 1000, YESTERDAY + 15 * HOUR: 7, TODAY + 9 * HOUR: 250}),
        (90, {YESTERDAY + 12 * HOUR: 1007, TODAY: 250}),
    ]:
        shown = events_chart(url, View("long", NOW - days * DAY, NOW, ("checkout",), window))
        assert shown == expected, f"{days} days: {shown}, expected {expected}"


def check_points_add_up_to_the_events(url: str, window: str, events: list[Event]) -> None:
    """With 15-minute windows, the step of this range is 20 minutes."""
    view = View("3 days", TODAY - 3 * DAY, NOW, window=window)
    total = sum(events_chart(url, view).values())
    expected = sum(event.time >= view.start for event in events)
    assert total == expected, f"the points add up to {total}, expected {expected}"


def check_a_long_app_list_is_readable(url: str, events: list[Event]) -> None:
    grafana = Grafana(url, View("90 days", NOW - 90 * DAY, NOW))
    assert grafana.options["app"] == sorted({event.app for event in events}), grafana.options["app"]
    assert "gzip" in grafana.encodings, "the list is too short to be compressed"


def views(window: str) -> list[View]:
    selections = [
        View("14:00 to 15:00", INCIDENT, INCIDENT + HOUR),
        View("14:10 to 15:05", INCIDENT + 10 * MINUTE + 417, INCIDENT + 65 * MINUTE + 982),
        View("14:20 to 14:25", INCIDENT + 20 * MINUTE, INCIDENT + 25 * MINUTE),
        View("yesterday", YESTERDAY, TODAY - 1),
        View("last hour", NOW - HOUR, NOW),
        View("last 24 hours, one app", NOW - DAY, NOW, apps=("shop.eu (v2)",)),
        View("last 24 hours, two apps", NOW - DAY, NOW, apps=("checkout", "C:\\shop ä")),
        View("last 24 hours in India", NOW - DAY, NOW, utc_offset=330 * MINUTE),
        View("last 3 days", NOW - 3 * DAY, NOW),
        View("last 30 days", NOW - 30 * DAY, NOW),
        View("last 90 days", NOW - 90 * DAY, NOW),
        View("last 5 years", NOW - 5 * 365 * DAY, NOW),
        View("a day without events", TODAY - 200 * DAY, TODAY - 199 * DAY),
    ]
    return [replace(view, window=window) for view in selections]


def write(url: str, events: list[Event]) -> None:
    lines = [
        json.dumps(
            {"app_id": event.app, "timestamp": iso(event.time), "response_time_ms": event.response_time_ms}
            | {"route": event.route, "status": event.status, "labels": event.labels}
        )
        for event in events
    ]
    request = urllib.request.Request(f"{url}/v1/events?strict=true", "\n".join(lines).encode(), {"Content-Type": "application/x-ndjson"})
    urllib.request.urlopen(request, timeout=harness.GUARD_SECONDS).close()


def check_cluster(url: str, window: str) -> None:
    subprocess.run([harness.BINARY, "settings", "--window", window, "--server", url], check=True, stdout=subprocess.DEVNULL)
    events = history()
    write(url, events)
    check_long_charts_show_the_incident_and_the_newest_events(url, window)
    check_points_add_up_to_the_events(url, window, events)
    check_a_long_app_list_is_readable(url, events)
    # The dashboard opens with Window set to 1h, also on a cluster with 15-minute windows.
    all_views = views(window) + ([] if window == "1h" else views("1h")[:5])
    for view in all_views:
        try:
            check_view(url, view, events, duration(window))
        except AssertionError as error:
            error.add_note(f"in the view {view.name!r} with Window {view.window}, on a cluster with windows of {window}")
            raise
    check_requests(url)
    check_totals_cover_the_selected_time(url)
    harness.say(f"with windows of {window}, the Grafana dashboard shows the right values in {len(all_views)} views")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, default=27350, help="the first of four ports")
    port = parser.parse_args().port
    flags = ["--founding-wait", "off", *harness.PATIENT]
    for window, node_port in ("1h", port), ("15m", port + 2):
        with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, node_port, directory, flags) as cluster:
            cluster.wait_highest_level()
            check_cluster(cluster.urls[0], window)


if __name__ == "__main__":
    main()
