#!/usr/bin/env python3
"""Stages incidents in three real nodes, and checks what their receivers get. Takes about five minutes, mostly waiting.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/notifications.py

Needs prometheus-alertmanager on the PATH. Slack, PagerDuty and the heartbeat monitor are stand-ins, and all receivers are on loopback.
Total outages happen in real time, and must reach the webhook within two minutes while another receiver hangs. The other incidents are
backdated. A failed run keeps the data and logs.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import dataclasses
import email.message
import hmac
import itertools
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Iterable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from backup_restore import execute, new_cluster, post
from segment_kills import assert_running, wait_ready
from support import harness
from support.harness import say
from support.route_oracle import fetch, iso
from support.waiting import wait_until

HISTORY_SECONDS = 90 * 60
DELAY_SECONDS_MAX = 120
# The seconds from the start of live traffic to each app's outage. The delay depends on where in a minute an outage begins.
OUTAGES = {f"{problem}-{seconds}": seconds for problem in ("failing", "silent") for seconds in range(10, 70, 10)}
LIVE_APPS = ["healthy", "canary", "flaky", *OUTAGES]
SIGNING_KEY = b"a signing key for this test only"
ROUTING_KEY = "0123456789abcdef" * 2


@dataclasses.dataclass(frozen=True)
class Delivery:
    arrived: float
    headers: email.message.Message
    body: bytes


class Receivers(ThreadingHTTPServer):
    """Records requests by their path, which is a receiver's name. A request to a name in `hanging` never gets a response."""

    request_queue_size = 64

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.deliveries: dict[str, list[Delivery]] = collections.defaultdict(list)
        self.hanging = {"hanging", "held"}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def url(self, name: str) -> str:
        return f"http://127.0.0.1:{self.server_port}/{name}"

    def bodies(self, name: str) -> list[dict]:
        return [json.loads(delivery.body) for delivery in self.deliveries[name]]

    def incidents(self, name: str, event: str = "opened") -> Iterator[dict]:
        """Yields the incidents that a webhook has received, each with the time at which it `arrived`."""
        for delivery in self.deliveries[name]:
            incidents = json.loads(delivery.body)["incidents"]
            yield from (incident | {"arrived": delivery.arrived} for incident in incidents if incident["event"] == event)

    def wait(self, name: str, app: str, event: str = "opened", after: float = 0) -> dict:
        def matching() -> list[dict]:
            return [incident for incident in self.incidents(name, event) if incident["app_id"] == app and incident["arrived"] > after]

        return wait_until(f'"{event}" of the app {app} at the receiver {name}', matching)[0]


class Handler(BaseHTTPRequestHandler):
    server: Receivers

    def do_POST(self) -> None:
        name = self.path.removeprefix("/")
        hangs = name in self.server.hanging
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.deliveries[name].append(Delivery(time.time(), self.headers, body))
        with contextlib.suppress(ConnectionError):
            if hangs:
                self.rfile.read()  # Returns when the sender disconnects.
                return
            self.send_response_only(202 if name == "pagerduty" else 200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    do_GET = do_POST


@contextlib.contextmanager
def alertmanager(directory: pathlib.Path, port: int, webhook: str) -> Iterator[str]:
    """Yields the URL of an Alertmanager that forwards its alerts to a webhook."""
    route = {"receiver": "test", "group_wait": "0s", "group_interval": "1s"}
    receiver = {"name": "test", "webhook_configs": [{"url": webhook, "send_resolved": True}]}
    (directory / "alertmanager.yml").write_text(json.dumps({"route": route, "receivers": [receiver]}))
    # An empty cluster address turns off the listener for other Alertmanagers.
    flags = ["--config.file=alertmanager.yml", "--storage.path=alertmanager", "--cluster.listen-address=", "--log.level=error"]
    url = f"http://127.0.0.1:{port}"
    with subprocess.Popen(["prometheus-alertmanager", *flags, f"--web.listen-address=127.0.0.1:{port}"], cwd=directory) as process:
        try:
            wait_until("Alertmanager", lambda: process.poll() is not None or harness.get(url + "/api/v2/status")[0] == 200)
            assert process.poll() is None, "Alertmanager has exited"
            yield url
        finally:
            process.kill()


def command(cluster: harness.Cluster, *arguments: object) -> None:
    result = execute(*arguments, "--server", cluster.urls[0])
    assert result.returncode == 0, result


def send(cluster: harness.Cluster, events: Iterable[dict]) -> None:
    lines = [json.dumps(event) for event in events]
    headers = {"Hourmark-Producer": str(uuid.uuid4()), "Hourmark-Sequence": "0"}
    urls = itertools.cycle(cluster.urls)
    receipt = wait_until("a write", lambda: post(next(urls), "\n".join(lines).encode(), headers))
    assert receipt["accepted"] + receipt["duplicate"] == len(lines), receipt


def requests(app: str, second: int, status: int, version: str = "1.4.0") -> list[dict]:
    fields = {"app_id": app, "timestamp": second * 1000, "response_time_ms": 20 + second % 7, "status": status}
    return [fields | {"route": route, "labels": {"version": version}} for route in ("/cart", "/search")]


def fail_in_the_past(cluster: harness.Cluster, app: str) -> int:
    """Sends a minute of failures, early enough for a backdated recovery. Returns its end in Unix seconds."""
    end = (int(time.time()) // 60 - 7) * 60
    send(cluster, (event for second in range(end - 60, end) for event in requests(app, second, 500)))
    return end


class Traffic:
    """The history and the live events of LIVE_APPS. Times are Unix seconds."""

    def __init__(self) -> None:
        self.start = int(time.time())
        self.deployed = (self.start // 60 - 4) * 60

    def events(self, app: str, second: int) -> list[dict]:
        if app in OUTAGES and second >= self.start + OUTAGES[app]:
            return requests(app, second, 503) if app.startswith("failing") else []
        if app == "canary" and second >= self.deployed and second % 3 == 0:
            return requests(app, second, 500 if second % 2 else 200, "1.5.0")
        # These failures are usual, so only an objective makes them an incident.
        return requests(app, second, 500 if app == "flaky" and second % 60 == 0 else 200)

    @contextlib.contextmanager
    def running(self, cluster: harness.Cluster) -> Iterator[None]:
        stopped = threading.Event()

        def send_live() -> None:
            second = self.start
            while not stopped.wait(max(second + 1 - time.time(), 0)):
                send(cluster, (event for app in LIVE_APPS for event in self.events(app, second)))
                second += 1

        # Each app has one request, because half of its history would look like a silence.
        for app in LIVE_APPS:
            send(cluster, (event for second in range(self.start - HISTORY_SECONDS, self.start) for event in self.events(app, second)))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sending = pool.submit(send_live)
            try:
                yield
            finally:
                stopped.set()
                sending.result()


def recorded(cluster: harness.Cluster) -> set[tuple[str, str, str]]:
    return {(incident["app_id"], incident["problem"], incident["id"]) for incident in cluster.result("/v1/incidents")["incidents"]}


def add_receivers(cluster: harness.Cluster, receivers: Receivers, alertmanager_url: str) -> None:
    for name, *flags in (
        ("hanging", "--webhook", receivers.url("hanging")),
        ("webhook", "--webhook", receivers.url("webhook"), "--secret", "whsec_" + base64.b64encode(SIGNING_KEY).decode()),
        ("held", "--webhook", receivers.url("held"), "--prefix", "failover"),
        ("slack", "--slack", receivers.url("slack"), "--prefix", "shop"),
        ("pagerduty", "--pagerduty", ROUTING_KEY, "--pagerduty-url", receivers.url("pagerduty"), "--prefix", "shop"),
        ("alertmanager", "--alertmanager", alertmanager_url, "--prefix", "shop"),
        ("heartbeat", "--heartbeat", receivers.url("heartbeat")),
    ):
        command(cluster, "notify", "add", name, *flags)


def test_recovery(cluster: harness.Cluster, receivers: Receivers) -> None:
    def wait_for_others(action: str, status: str, words: str) -> None:
        wait_until(f"{action} at PagerDuty", lambda: any(body["event_action"] == action for body in receivers.bodies("pagerduty")))
        wait_until(f"{status} from Alertmanager", lambda: any(body["status"] == status for body in receivers.bodies("forwarded")))
        wait_until(f'"{words}" at Slack', lambda: words in str(receivers.bodies("slack")))

    end = fail_in_the_past(cluster, "shop")
    opened = receivers.wait("webhook", "shop")
    wait_for_others("trigger", "firing", "shop has been failing")
    send(cluster, (event for second in range(end, int(time.time())) for event in requests("shop", second, 200)))
    closed = receivers.wait("webhook", "shop", "closed")
    assert (closed["id"], closed["ending"], closed["until"]) == (opened["id"], "recovered", iso(end * 1000)), (opened, closed)
    wait_for_others("resolve", "resolved", "shop was failing")
    pages = receivers.bodies("pagerduty")
    assert {(page["routing_key"], page["dedup_key"]) for page in pages} == {(ROUTING_KEY, opened["id"])}, pages
    alerts = [alert for body in receivers.bodies("forwarded") for alert in body["alerts"]]
    assert {(alert["labels"]["app_id"], alert["fingerprint"]) for alert in alerts} == {("shop", alerts[0]["fingerprint"])}, alerts
    say("ok: a real Alertmanager and stand-ins for Slack and PagerDuty got an incident and its recovery")


def test_canary(receivers: Receivers, traffic: Traffic) -> None:
    incident = receivers.wait("webhook", "canary")
    assert (incident["problem"], incident["route"]) == ("failing", None), incident
    assert incident["cause"] == {"label": "version", "value": "1.5.0"}, incident
    assert incident["deploy"] == {"version": "1.5.0", "first_seen": iso(traffic.deployed * 1000)}, incident
    say(f"ok: {incident['summary']}")


def test_objective(cluster: harness.Cluster, receivers: Receivers) -> None:
    command(cluster, "slo", "set", "flaky", "--objective", "99.9")
    incident = receivers.wait("webhook", "flaky")
    assert incident["problem"] == "burning", incident
    [objective] = cluster.result("/v1/objectives?app_id=flaky")["objectives"]
    assert objective["budget"]["remaining"] < 0, objective
    say(f"ok: {incident['summary']}")


def test_outages(receivers: Receivers, traffic: Traffic) -> None:
    delays = []
    for app, seconds in OUTAGES.items():
        began = traffic.start + seconds
        incident = receivers.wait("webhook", app)
        delays.append(incident["arrived"] - began)
        print(f"{incident['problem']:7} from second {began % 60:2} of a minute: {delays[-1]:3.0f} s to the webhook", flush=True)
        assert app.startswith(incident["problem"]), incident
    assert all(0 < delay < DELAY_SECONDS_MAX for delay in delays), delays
    say(f"ok: {len(delays)} total outages reached the webhook in {min(delays):.0f} to {max(delays):.0f} s")


def test_hanging_receiver(cluster: harness.Cluster) -> None:
    failing = wait_until("a failing receiver", lambda: cluster.result("/v1/notifications")["failing"])
    assert [receiver["name"] for receiver in failing] == ["hanging"] and failing[0]["pending"] > 0, failing
    for url in cluster.urls:
        status = execute("status", "-o", "table", "--server", url)
        assert "hanging" in status.stdout + status.stderr, status
    say("ok: the status of each node shows the hanging receiver")


def test_failover(cluster: harness.Cluster, receivers: Receivers) -> None:
    fail_in_the_past(cluster, "failover-before")
    held = receivers.wait("held", "failover-before")
    [evaluator] = (node for node in cluster.nodes if b"\nhourmark_incident_open{" in fetch(node.url + "/metrics"))
    evaluator.kill()
    receivers.hanging.clear()
    killed = time.time()
    fail_in_the_past(cluster, "failover-after")
    repeated = receivers.wait("held", "failover-before", after=killed)
    assert repeated["id"] == held["id"], (held, repeated)
    receivers.wait("held", "failover-after")
    wait_until("a new heartbeat", lambda: any(delivery.arrived > killed for delivery in receivers.deliveries["heartbeat"]))
    evaluator.start()
    wait_ready(cluster)
    # Each node lists its own copy of the records.
    wait_until("the restarted node's records", lambda: b"failover-after" in fetch(evaluator.url + "/v1/incidents"))
    for app, _, identifier in recorded(cluster):
        assert receivers.wait("hanging", app, after=killed)["id"] == identifier, app
    say(f"ok: a held delivery was repeated {repeated['arrived'] - killed:.0f} s after SIGKILL, and the hanging receiver lost nothing")


def test_all_deliveries(cluster: harness.Cluster, receivers: Receivers) -> None:
    incidents = recorded(cluster)
    apps = ["canary", "flaky", "shop", "failover-before", "failover-after", *OUTAGES]
    assert sorted(app for app, _, _ in incidents) == sorted(apps), incidents
    for app in apps:
        receivers.wait("webhook", app)
    delivered = [(incident["app_id"], incident["problem"], incident["id"]) for incident in receivers.incidents("webhook")]
    assert set(delivered) == incidents, (delivered, incidents)
    for delivery in receivers.deliveries["webhook"]:
        signed = f"{delivery.headers['webhook-id']}.{delivery.headers['webhook-timestamp']}.".encode() + delivery.body
        signature = base64.b64encode(hmac.digest(SIGNING_KEY, signed, "sha256")).decode()
        assert delivery.headers["webhook-signature"] == f"v1,{signature}", delivery
    say(f"ok: the webhook got exactly the {len(apps)} staged incidents, signed, with {len(delivered) - len(apps)} repeats")


def test_muted(restored: harness.Cluster, receivers: Receivers) -> None:
    assert restored.result("/v1/notifications")["muted"]
    command(restored, "notify", "add", "restored", "--webhook", receivers.url("restored"))
    fail_in_the_past(restored, "while-muted")
    wait_until("an incident in the restored cluster", lambda: restored.result("/v1/incidents?app_id=while-muted")["incidents"])
    pending = [receiver for receiver in restored.result("/v1/receivers")["receivers"] if receiver["pending"]]
    assert not pending and not any(receivers.deliveries.values()), (pending, receivers.deliveries)
    command(restored, "notify", "unmute", "--all")
    receivers.wait("restored", "while-muted")


def run(directory: pathlib.Path, base_port: int) -> None:
    receivers = Receivers(base_port + 60)
    with alertmanager(directory, base_port + 61, receivers.url("forwarded")) as alertmanager_url:
        with new_cluster(directory / "original", base_port) as cluster:
            cluster.wait_level(harness.LEVEL_INCIDENTS)
            add_receivers(cluster, receivers, alertmanager_url)
            traffic = Traffic()
            with traffic.running(cluster):
                test_recovery(cluster, receivers)
                test_canary(receivers, traffic)
                test_objective(cluster, receivers)
                test_outages(receivers, traffic)
                test_hanging_receiver(cluster)
                test_failover(cluster, receivers)
                test_all_deliveries(cluster, receivers)
                incidents = recorded(cluster)
                objectives = cluster.result("/v1/objectives")
                command(cluster, "backup", directory / "backup")
            assert_running(cluster)
        with new_cluster(directory / "restored", base_port + 30) as restored:
            restored.wait_level(harness.LEVEL_INCIDENTS)
            receivers.deliveries.clear()
            command(restored, "restore", directory / "backup")
            assert recorded(restored) >= incidents, (recorded(restored), incidents)
            assert restored.result("/v1/objectives") == objectives
            test_muted(restored, receivers)
            assert_running(restored)
    say("ok: a restored cluster has the incidents and the objective, and sends nothing until it is unmuted")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base-port", type=int, default=24600, help="first of the 62 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-notifications-"))
    run(directory, options.base_port)
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
