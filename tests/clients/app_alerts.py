#!/usr/bin/env python3
"""Runs docs/app-alerts.yml with vmalert against a node, and checks which alerts Alertmanager delivers to a webhook.

    tests/clients/app_alerts.py [--port 27400]

Needs vmalert and prometheus-alertmanager on the PATH, PyYAML, and the binary that HOURMARK_BINARY names. The events are backfilled, and
the rules run every second without their `for`, so the test does not wait for real minutes.
"""

import argparse
import contextlib
import json
import re
import subprocess
import tempfile
import textwrap
import threading
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import yaml
from support import harness
from support.waiting import wait_until

DOCS = Path(harness.ROOT) / "docs"
GUIDE = (DOCS / "guides/alerting.md").read_text().split("\n## Prometheus rules\n")[1].split("\n## ")[0]
WAIT_SECONDS = harness.GUARD_SECONDS
# Relative to the start of the test. The future minutes keep the result the same while the clock advances.
MINUTES = range(-70, 6)

# The name of an alert, and its app.
Alert = tuple[str, str]


@dataclass(frozen=True)
class App:
    name: str
    alerts: tuple[str, ...] = ()
    per_minute: int = 50
    # Every so many requests, one fails.
    fails_every: int | None = None
    failing_minutes: range = MINUTES
    minutes: range = MINUTES
    response_time_ms: int = 20
    has_outcomes: bool = True


BURNS = ("AppErrorBudgetFastBurn", "AppErrorBudgetMediumBurn", "AppErrorBudgetSlowBurn")
APPS = [
    App("healthy"),
    App("without-outcomes", has_outcomes=False),
    App("rare", per_minute=1, minutes=range(-3, 6), fails_every=1, response_time_ms=3000),
    App("retired", minutes=range(-200, -190)),
    App("failing", ("AppErrorRateHigh", *BURNS), fails_every=5),
    App("slow", ("AppLatencyHigh",), response_time_ms=3000),
    App("silent", ("AppSilent",), minutes=range(-70, -15)),
    App("burning", BURNS, fails_every=50),
    App("burning-less", BURNS[1:], fails_every=100),
    App("burning-slowly", BURNS[2:], fails_every=250),
    # Its long ranges are above all thresholds, but only the longest of the short ranges still has the failures.
    App("recovered", BURNS[2:], fails_every=2, failing_minutes=range(-45, -35)),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, default=27400, help="the first of five ports")
    port = parser.parse_args().port
    expected = {(alert, app.name) for app in APPS for alert in app.alerts}
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        names = write_rules(work / "app-alerts.yml")
        assert names == {alert for alert, _ in expected}, f"each rule needs an app in APPS for which it fires: {names}"
        assert names == set(re.findall(r"^\| `(\w+)`", GUIDE, re.MULTILINE)), f"the table in alerting.md must list {names}"
        node = stack.enter_context(harness.Cluster(1, port, str(work), ["--founding-wait", "off", *harness.PATIENT])).urls[0]
        write_events(node)
        delivered = stack.enter_context(webhook(port + 2))
        stack.enter_context(alertmanager(work, port + 3, webhook_port=port + 2))
        stack.enter_context(vmalert(work, port + 4, node, alertmanager_port=port + 3))
        # Once every rule has run, no further alert can appear.
        wait_until("the first evaluations", lambda: all(rule["lastEvaluation"] > "2000" for rule in rules(port + 4)), seconds=WAIT_SECONDS)
        evaluated = rules(port + 4)
        assert not any(rule["lastError"] for rule in evaluated), [(rule["name"], rule["lastError"]) for rule in evaluated]
        active = {(rule["name"], alert["labels"]["app_id"]) for rule in evaluated for alert in rule.get("alerts") or []}
        assert active == expected, f"missing: {expected - active}, unexpected: {active - expected}"
        wait_until("the missing notifications", lambda: expected - set(delivered), lambda missing: not missing, seconds=WAIT_SECONDS)
        assert set(delivered) == expected, f"unexpected: {set(delivered) - expected}"
        assert delivered["AppErrorRateHigh", "failing"] == "failing: 20% of the requests of the last 5 minutes failed", delivered
    harness.say(f"the webhook received exactly the {len(expected)} expected alerts of {len(names)} rules")


def write_rules(path: Path) -> set[str]:
    """Writes the rules without their delays, and returns their names."""
    groups = yaml.safe_load((DOCS / "app-alerts.yml").read_text())["groups"]
    for group in groups:
        group["interval"] = "1s"
        for rule in group["rules"]:
            del rule["for"]
    path.write_text(yaml.safe_dump({"groups": groups}))
    return {rule["alert"] for group in groups for rule in group["rules"]}


def write_events(node: str) -> None:
    now = int(time.time())
    body = "\n".join(json.dumps(event) for app in APPS for event in events(app, now)).encode()
    request = urllib.request.Request(f"{node}/v1/events?strict=true", body, {"Content-Type": "application/x-ndjson"})
    urllib.request.urlopen(request, timeout=WAIT_SECONDS).close()


def events(app: App, now: int) -> Iterator[dict[str, object]]:
    for minute in app.minutes:
        timestamp = time.strftime("%Y-%m-%dT%H:%M:00Z", time.gmtime(now + minute * 60))
        event: dict[str, object] = {"app_id": app.name, "timestamp": timestamp, "response_time_ms": app.response_time_ms}
        for number in range(minute * app.per_minute, (minute + 1) * app.per_minute):
            has_failed = app.fails_every and minute in app.failing_minutes and number % app.fails_every == 0
            yield event | {"status": 500 if has_failed else 200} if app.has_outcomes else event


@contextlib.contextmanager
def webhook(port: int) -> Iterator[dict[Alert, str]]:
    """Yields the summaries of the alerts that have been delivered so far."""
    delivered: dict[Alert, str] = {}

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]:
                delivered[alert["labels"]["alertname"], alert["labels"]["app_id"]] = alert["annotations"]["summary"]
            self.send_response_only(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield delivered
        finally:
            server.shutdown()


def alertmanager(work: Path, port: int, webhook_port: int) -> contextlib.AbstractContextManager[None]:
    config = yaml.safe_load(guide_block("yaml").replace("localhost:8080", f"127.0.0.1:{webhook_port}"))
    config["route"] |= {"group_wait": "0s", "group_interval": "1s"}
    (work / "alertmanager.yml").write_text(yaml.safe_dump(config))
    # An empty cluster address turns off the listener for other Alertmanagers.
    flags = ["--config.file=alertmanager.yml", "--storage.path=alertmanager", "--cluster.listen-address=", "--log.level=error"]
    return running(["prometheus-alertmanager", *flags, f"--web.listen-address=127.0.0.1:{port}"], work, f"{port}/-/ready")


def vmalert(work: Path, port: int, node: str, alertmanager_port: int) -> contextlib.AbstractContextManager[None]:
    command = guide_block("sh").replace("http://localhost:3600", node).replace("localhost:9093", f"127.0.0.1:{alertmanager_port}")
    flags = [f"-httpListenAddr=127.0.0.1:{port}", f"-external.url=http://127.0.0.1:{port}", "-loggerLevel=ERROR"]
    # An alert expires a few intervals after the start of its group's evaluation, and Alertmanager drops an alert that arrives expired.
    # vmalert takes this delay for the interval if it is longer, so the alerts last as long as with the rules' real interval.
    flags.append("-rule.resendDelay=1m")
    return running([*command.split(), *flags], work, f"{port}/api/v1/rules")


def guide_block(language: str) -> str:
    [block] = re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)
    return textwrap.dedent(block)


@contextlib.contextmanager
def running(command: list[str], work: Path, ready: str) -> Iterator[None]:
    """Runs a server. `ready` is the port and path that respond once it has started."""

    def is_ready() -> bool:
        assert process.poll() is None, f"{command} has exited"
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{ready}", timeout=WAIT_SECONDS):
            return True
        return False

    with subprocess.Popen(command, cwd=work) as process:
        try:
            wait_until(f"the start of {command[0]}", is_ready, seconds=WAIT_SECONDS)
            yield
        finally:
            process.kill()


def rules(port: int) -> list[Any]:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/rules", timeout=WAIT_SECONDS) as response:
        return [rule for group in json.load(response)["data"]["groups"] for rule in group["rules"]]


if __name__ == "__main__":
    main()
