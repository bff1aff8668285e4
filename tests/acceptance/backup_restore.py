#!/usr/bin/env python3
"""Tests backup and restore with real nodes under full load. Each part takes a few minutes.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/backup_restore.py [--only directory|s3|majority|routine]

directory: backs up three nodes, destroys them, and restores into five nodes with eight partitions.
s3:        the same through SeaweedFS, which needs micromamba. The connections are cut halfway through the backup and the restore.
majority:  destroys two of three nodes, and recovers by running the commands of docs/operations/restore-and-recovery.md.
routine:   runs that page's commands for scheduled backups, a test restore, an upgrade, more partitions and a lost node, without load.

After each restore, every kind of query must return the original's response for a fixed set of apps. Other apps receive numbered requests
all the time. Those that were acknowledged before the backup must be there, and after a retry of all of them each must count once.
The large requests are anonymous, so their count must be between what was acknowledged before the backup and what was sent.
"""

import argparse
import contextlib
import datetime
import functools
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

import s3_server
from support import harness
from support.harness import say
from support.waiting import wait_until

HANG_GUARD_SECONDS = 180
# How long a command retries a cut bucket. The same flag limits its requests to the cluster, which take seconds under full load.
CUT_TIMEOUT = "20s"
FIXED_APPS, FIXED_HOURS = 60, 60
# The fixed events end early enough for all their hours to be sealed.
FIXED_END = datetime.datetime.now(datetime.UTC).replace(minute=0, second=0, microsecond=0) - datetime.timedelta(hours=3)
FIXED_START = FIXED_END - datetime.timedelta(hours=FIXED_HOURS)


def execute(*arguments, variables=None):
    # The caller's own cluster, bucket and proxy must stay out of the test.
    environment = {"PATH": os.environ["PATH"], **(variables or {})}
    command = [harness.BINARY, *map(str, arguments)]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=HANG_GUARD_SECONDS, check=False)


def hourmark(*arguments, variables=None, code=0):
    """Runs a command that must exit with `code`. Returns its JSON output, if it has succeeded and has any."""
    run = execute(*arguments, variables=variables)
    assert run.returncode == code, f"{arguments} exited with {run.returncode} instead of {code}:\n{run.stdout}{run.stderr}"
    return json.loads(run.stdout) if code == 0 and run.stdout else None


def post(url, body, headers):
    """Returns the receipt, or None if the outcome is unknown."""
    request = urllib.request.Request(url + "/v1/events", body, {"Content-Type": "application/x-ndjson", **headers})
    try:
        with urllib.request.urlopen(request, timeout=20) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        assert error.code in (429, 503), error.read()
    except (OSError, http.client.HTTPException):
        pass
    return None


@contextlib.contextmanager
def new_cluster(directory, base_port, nodes=3, partitions=3):
    directory.mkdir()
    cluster = harness.Cluster(nodes, base_port, str(directory), ["--partitions", str(partitions)])
    # Unlike `with`, this also stops the nodes if they never become ready.
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        cluster.__enter__().wait_level(harness.LEVEL_BACKUPS)
        yield cluster


def destroy(nodes):
    for node in nodes:
        node.process.kill()
    for node in nodes:
        node.process.wait()
        shutil.rmtree(node.data_dir)


def send_fixed_events(cluster):
    hourmark("settings", "--window", "15m", "--yes", "--server", cluster.urls[0])
    hourmark("settings", "--retention", "400d", "--yes", "--server", cluster.urls[0])
    shape = ["--prefix", "fixed", "--apps", FIXED_APPS, "--routes", 4, "--hours", FIXED_HOURS, "--first-hour", f"{FIXED_START:%Y-%m-%dT%H}"]
    hourmark("bench", *shape, "--events", "300k", "--no-verify", "--server", cluster.urls[0])
    hourmark("erase", "fixed-0001", "--yes", "--server", cluster.urls[0])
    # Events of the present seal the fixed hours in every partition.
    hourmark("bench", "--prefix", "live", "--live", "--events", "10k", "--no-verify", "--server", cluster.urls[0])
    cluster.digests_agree()


def query_paths():
    """Every kind of query, for the fixed apps."""
    span = f"from={FIXED_START:%Y-%m-%dT%H}&to={FIXED_END:%Y-%m-%dT%H}"
    last_hour = f"{FIXED_END - datetime.timedelta(hours=1):%Y-%m-%dT%H}"
    minutes = f"from={last_hour}:07&to={last_hour}:52"
    extras = "q=0.5,0.99,0.999&below=30&slo=99&apdex=30"
    yield from ("/v1/settings?minutes=true", "/v1/apps?prefix=fixed", f"/v1/attention?prefix=fixed&at={last_hour}:50")
    for by in ("p99", "count", "error_rate", "p95_change"):
        yield f"/v1/top?prefix=fixed&from={last_hour}&to={last_hour}:59&limit=100&by={by}&compare=day&curve=p95&curve_step=5m&{extras}"
    for step in ("15m", "hour", "day"):
        yield f"/v1/series?prefix=fixed&{span}&step={step}&{extras}"
    yield f"/v1/export?prefix=fixed&{span}&step=hour&format=csv&{extras}"
    yield f"/v1/export?prefix=fixed&{span}&step=hour&format=ndjson&group_by=route"
    yield f"/v1/export?prefix=fixed&from={FIXED_END - datetime.timedelta(hours=40):%Y-%m-%dT%H}&to={last_hour}&step=1m&format=csv"
    for expression in (
        'hourmark_response_time_quantile_seconds{app_id=~"fixed.*"}',
        'increase(hourmark_route_requests_total{app_id=~"fixed-000.*"}[30m])',
    ):
        times = {"start": FIXED_END.timestamp() - 6 * 3600, "end": FIXED_END.timestamp(), "step": 1800}
        yield "/api/v1/query_range?" + urllib.parse.urlencode({"query": expression, **times})
    route = urllib.parse.quote("GET /api/resource-0/7")
    for app in (f"fixed-{number:04}" for number in range(FIXED_APPS)):
        yield from (f"/v1/apps/{app}/hours?{span}", f"/v1/apps/{app}/hours/{last_hour}")
        yield from (f"/v1/apps/{app}/summary?{span}&histogram=true&{extras}", f"/v1/apps/{app}/summary?{minutes}&outcome=ok")
        yield f"/v1/top?app_id={app}&{span}&group_by=route"
        yield f"/v1/series?app_id={app}&{minutes}&step=1m&route={route}"


def responses(cluster):
    """Returns the status and the sorted lines of each response, because the rows of an export have no order."""

    def fetch(url):
        try:
            with urllib.request.urlopen(url, timeout=60) as response:
                text = response.read().decode()
            # Each cluster counts its own changes of the settings.
            if "/v1/settings" in url:
                text = json.dumps(json.loads(text) | {"revision": None})
            # Each cluster also has its own partitions and leaders.
            if "/v1/apps?" in url:
                text = json.dumps([app | {"partition": None, "leader": None} for app in json.loads(text)["apps"]])
            return 200, sorted(text.splitlines())
        except urllib.error.HTTPError as error:
            assert error.code in (404, 503), (url, error.read())
            return None if error.code == 503 else (error.code, [error.read().decode()])

    urls = itertools.cycle(cluster.urls)
    found = {path: wait_until(path, functools.partial(fetch, next(urls) + path)) for path in query_paths()}
    assert sum(status == 200 for status, _ in found.values()) > 0.8 * len(found), "the queries miss the fixed events"
    return found


def compare(cluster, expected):
    for path, actual in responses(cluster).items():
        if actual != expected[path]:
            was, now = ("\n".join([str(status), *lines]) for status, lines in (expected[path], actual))
            start = max(len(os.path.commonprefix([was, now])) - 200, 0)
            raise AssertionError(f"{path} differs\noriginal: {was[start : start + 400]}\nrestored: {now[start : start + 400]}")
    hourmark("verify", "--timeout", "60s", "--server", cluster.urls[0])


class Producer:
    """Sends numbered requests, one at a time. Each has an event for every app, so it spans all partitions."""

    APPS = [f"numbered-{number}" for number in range(40)]
    # A cluster remembers 4,096 requests of a producer.
    REQUESTS_MAX = 4000

    def __init__(self):
        self.time_ms = int(time.time() * 1000)
        self.sent = self.acknowledged = 0
        # The read token of the last acknowledged request.
        self.token = None

    def post(self, url, sequence):
        fields = {"timestamp": self.time_ms, "response_time_ms": sequence, "route": "/cart", "status": 200}
        body = "\n".join(json.dumps({"app_id": app, **fields}) for app in self.APPS)
        return post(url, body.encode(), {"Hourmark-Producer": "numbered", "Hourmark-Sequence": str(sequence)})

    def send_next(self, url):
        if self.acknowledged < self.REQUESTS_MAX:
            self.sent = self.acknowledged + 1
            if receipt := self.post(url, self.acknowledged):
                self.token = receipt["token"]
                self.acknowledged += 1
        time.sleep(0.02)

    def totals(self, cluster):
        summaries = (cluster.result(f"/v1/apps/{app}/summary") for app in self.APPS)
        return {(summary["count"], summary["sum_ms"]) for summary in summaries}

    def check(self, cluster, required):
        """Checks that the cluster has the first `required` requests, and that a retry of all requests counts each event once."""
        assert min(self.totals(cluster))[0] >= required > 0
        incomplete = 0
        for sequence in range(self.sent):
            url = cluster.urls[sequence % len(cluster.urls)]
            receipt = wait_until("a retry", lambda url=url, sequence=sequence: self.post(url, sequence))
            assert receipt["accepted"] + receipt["duplicate"] == len(self.APPS), (sequence, receipt)
            assert sequence >= required or receipt["accepted"] == 0, (sequence, receipt)
            incomplete += 0 < receipt["accepted"] < len(self.APPS)
        assert self.totals(cluster) == {(self.sent, sum(range(self.sent)))}
        say(f"ok: {self.sent} requests count once; {required} had to be in the backup, and {incomplete} were partly in it")


class Load:
    """Keeps six large requests in flight, beside those of a producer."""

    REQUEST_EVENTS = 50_000

    def __init__(self, directory):
        path = directory / "load.ndjson"
        hourmark("bench", "--prefix", "load", "--live", "--routes", 4, "--events", self.REQUEST_EVENTS, "--warm-up", 0, "--save", path)
        self.body, self.producer = path.read_bytes(), Producer()
        # The events of each request. Threads can append to a list without a lock.
        self.sent, self.accepted = [], []
        self.required_events = self.required_requests = 0

    def send_large(self, url):
        self.sent.append(self.REQUEST_EVENTS)
        if receipt := post(url, self.body, {}):
            self.accepted.append(receipt["accepted"])
        else:
            time.sleep(0.05)

    @contextlib.contextmanager
    def running(self, cluster):
        stopped = threading.Event()

        def repeat(send, url):
            while not stopped.is_set():
                send(url)

        # The first node is the one that survives.
        work = [(self.producer.send_next, cluster.urls[0]), *((self.send_large, url) for url in cluster.urls * 2)]
        threads = [threading.Thread(target=repeat, args=arguments, daemon=True) for arguments in work]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        try:
            wait_until("the load to build up", lambda: len(self.accepted) >= 40 and self.producer.acknowledged >= 10)
            yield
            assert all(thread.is_alive() for thread in threads), "a request was rejected"
            say(f"the load was {sum(self.accepted) / (time.monotonic() - began):,.0f} events per second")
        finally:
            stopped.set()
            for thread in threads:
                thread.join()

    def require_acknowledged(self):
        """Notes that everything that is acknowledged by now must be restored."""
        self.required_events, self.required_requests = sum(self.accepted), self.producer.acknowledged

    def check(self, cluster):
        count = cluster.result("/v1/top?prefix=load&from=2000-01-01&to=2200-01-01&limit=1")["total"]["count"]
        assert 0 < self.required_events <= count <= sum(self.sent), (self.required_events, count, sum(self.sent))
        say(f"ok: {count:,} events of large requests are restored; {self.required_events:,} had to be, and {sum(self.sent):,} were sent")
        self.producer.check(cluster, self.required_requests)


def back_up_and_restore(directory, base_port, back_up, restore):
    load = Load(directory)
    with new_cluster(directory / "original", base_port) as original:
        send_fixed_events(original)
        expected = responses(original)
        with load.running(original):
            back_up(",".join(original.urls), load)
            destroy(original.nodes)
    with new_cluster(directory / "restored", base_port + 30, nodes=5, partitions=8) as restored:
        restore(restored)
        compare(restored, expected)
        load.check(restored)
        hourmark("verify", "--timeout", "60s", "--server", restored.urls[0])
    say(f"ok: {len(expected)} responses are equal")


def test_directory(directory, base_port):
    target = directory / "backup"

    def back_up(servers, load):
        first = hourmark("backup", target, "--server", servers)
        load.require_acknowledged()
        second = hourmark("backup", target, "--keep", 1, "--server", servers)
        assert second["backups_deleted"] == 1 and second["bytes_written"] < first["bytes_written"], (first, second)

    def restore(cluster):
        assert hourmark("verify", target)["partitions"] == 3
        hourmark("restore", target, "--server", ",".join(cluster.urls))

    back_up_and_restore(directory, base_port, back_up, restore)


def test_s3(directory, base_port):
    target = f"s3://{s3_server.BUCKET}/nightly"
    pruned = f"s3://{s3_server.BUCKET}/pruned"

    def run(*arguments, code=0):
        return hourmark(*arguments, variables=proxy.environment, code=code)

    def back_up(servers, load):
        # Pruning has its own target, because the lock of an interrupted backup protects all chunks for ten minutes.
        first = run("backup", pruned, "--server", servers)
        size = proxy.bytes
        second = run("backup", pruned, "--keep", 1, "--server", servers)
        assert second["backups_deleted"] == 1 and second["chunks_deleted"] > 0, second
        assert run("verify", pruned)["backup"] == second["backup"]
        run("verify", pruned, "--backup", first["backup"], code=3)

        proxy.reset(cut_after_bytes=size / 2)
        run("backup", target, "--timeout", CUT_TIMEOUT, "--server", servers, code=1)
        assert proxy.cut_at, "the backup failed before the cut"
        proxy.reset()
        run("verify", target, code=3)
        # The command outlasts a short cut.
        proxy.reset(cut_after_bytes=size / 8, cut_seconds=2)
        load.require_acknowledged()
        report = run("backup", target, "--keep", 1, "--server", servers)
        assert proxy.cut_at and report["chunks_written"] < report["chunks"], report

    def restore(cluster):
        proxy.reset()
        run("verify", target)
        # A restore first verifies the backup, and then reads it again.
        proxy.reset(cut_after_bytes=proxy.bytes * 1.5)
        run("restore", target, "--timeout", CUT_TIMEOUT, "--server", cluster.urls[0], code=1)
        for url in cluster.urls:
            status, problem = harness.get(url + "/v1/apps")
            assert status == 503 and "being restored" in problem["detail"], (status, problem)
        proxy.reset()
        run("restore", target, "--server", cluster.urls[1])

    with s3_server.serve(directory / "s3", base_port + 80) as proxy:
        back_up_and_restore(directory, base_port, back_up, restore)


def without_tls(page):
    """Returns the text of a page for nodes on loopback, which need no certificates."""
    text = pathlib.Path(harness.ROOT, "docs/operations", page).read_text()
    return re.sub(r" \\\n *--tls-cert .*", "", text).replace("https://10.", "http://10.")


def commands_of(page, heading):
    section = without_tls(page).split(f"\n## {heading}\n")[1].split("\n## ")[0]
    commands = re.findall(r"^ *\$ (.*)", re.sub(r"\\\n *", "", section), re.MULTILINE)
    assert commands, heading
    return commands


class Runbook(contextlib.ExitStack):
    """Runs the commands of the page. Machine 10.0.0.N becomes the Nth pair of ports, and each path moves into `directory`."""

    def __init__(self, directory, base_port, original):
        super().__init__()
        self.directory, self.base_port, self.original = directory, base_port, original

    def run(self, heading, page="restore-and-recovery.md"):
        """Runs a section. Returns the cluster that it has started, if any."""
        started = None
        for command in commands_of(page, heading):
            say(f"$ {command}")
            if command == "systemctl stop hourmark":
                self.original.nodes[0].kill(signal.SIGTERM)
            elif command.startswith("hourmark start"):
                started = self.start(command, (4, 5, 6) if "--join" in command else (7,))
            elif command.startswith("hourmark status"):
                wait_until(command, lambda command=command: execute(*self.arguments(command)).returncode == 0)
            else:
                hourmark(*self.arguments(command))
        return started

    def replace_third_node(self):
        """Runs the procedure for one lost node, to which the page links."""
        destroy([self.original.nodes.pop()])
        self.original.nodes += self.start(commands_of("nodes.md", "Add a node")[-1], (4,)).nodes
        status, *others = (f"{command} --server http://10.0.0.1:3600" for command in commands_of("nodes.md", "Replace a failed node"))
        wait_until("the replacement", lambda: re.search("node-3 .* replaced", execute(*self.arguments(status), "-o", "table").stdout))
        self.original.wait_whole()
        for command in others:
            say(f"$ {command}")
            run = execute(*self.arguments(command))
            assert run.returncode == 0, run

    def arguments(self, command, data_dir=None):
        def address(match):
            return f"127.0.0.1:{self.base_port + 10 * (int(match[1]) - 1) + int(match[2])}"

        program, *words = re.sub(r"10\.0\.0\.(\d):360(\d)", address, command.replace("127.0.0.1:370", "10.0.0.7:360")).split()
        assert program == "hourmark" and not any("10.0.0." in word for word in words), command
        # Only these work without the address of a node, so no command can fall back to the default address.
        assert {"--server", "--http-addr", "--from-data-dir"} & set(words) or (words[0] == "verify" and words[1].startswith("/")), command
        data_dir = data_dir or self.original.nodes[0].data_dir
        return [data_dir if word.startswith("/var/") else f"{self.directory}{word}" if word.startswith("/") else word for word in words]

    def start(self, command, numbers):
        """Starts a node on each of the machines with these numbers."""
        directory = tempfile.mkdtemp(prefix=f"from-{numbers[0]}-", dir=self.directory)
        cluster = self.push(harness.Cluster(len(numbers), self.base_port + 10 * (numbers[0] - 1), directory))
        for number, node in zip(numbers, cluster.nodes, strict=True):
            own = command.replace("-addr 10.0.0.4", f"-addr 10.0.0.{number}").replace("node-4", f"node-{number}")
            node.process = subprocess.Popen([harness.BINARY, *self.arguments(own, node.data_dir)], stdout=node.log, stderr=node.log)
        return cluster


def test_majority(directory, base_port):
    load = Load(directory)
    producer = load.producer
    with new_cluster(directory / "original", base_port) as original, Runbook(directory, base_port, original) as runbook:
        send_fixed_events(original)
        expected = responses(original)
        with load.running(original):
            # The survivor may lack the last requests. Once it has applied one, it has all earlier ones too.
            load.require_acknowledged()
            wait_until("a request that began later", lambda: producer.acknowledged >= load.required_requests + 2)
            path = f"{original.urls[0]}/v1/apps?prefix=fixed&consistency=local&after={producer.token}"
            wait_until("the survivor to have the write", lambda: harness.get(path)[0] == 200)
            destroy(original.nodes[1:])
        rejected = execute("backup", directory / "too-late", "--timeout", "2s", "--server", original.urls[0])
        assert rejected.returncode == 4 and "--from-data-dir" in rejected.stderr, rejected
        recovered = runbook.run("Recover from a lost majority")
        compare(recovered, expected)
        say(f"the survivor had at least {min(producer.totals(recovered))[0]} of {producer.acknowledged} acknowledged requests")
        load.check(recovered)


def test_routine(directory, base_port):
    with new_cluster(directory / "original", base_port) as original, Runbook(directory, base_port, original) as runbook:
        send_fixed_events(original)
        expected = responses(original)
        runbook.run("Schedule backups", "../start/backing-up-a-cluster.md")
        compare(runbook.run("Test a restore"), expected)
        runbook.run("Back up before an upgrade", "../start/backing-up-a-cluster.md")
        grown = runbook.run("Change the number of partitions")
        assert len(grown.result("/v1/cluster")["partitions"]) == 8
        compare(grown, expected)
        # The replacement needs the address of a node of the new cluster.
        runbook.close()
        runbook.replace_third_node()
        assert sorted(node["name"] for node in original.result("/v1/cluster")["nodes"]) == ["node-1", "node-2", "node-4"]
        compare(original, expected)
    say(f"ok: {len(expected)} responses are equal in all three clusters")


def main():
    tests = {"directory": test_directory, "s3": test_s3, "majority": test_majority, "routine": test_routine}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tests)
    parser.add_argument("--base-port", type=int, default=25700, help="first of the 90 ports that are used")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the servers.
    for name in [options.only] if options.only else tests:
        # A failure leaves the directory, which has the logs.
        directory = pathlib.Path(tempfile.mkdtemp(prefix=f"hourmark-backup-{name}-"))
        tests[name](directory, options.base_port)
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
