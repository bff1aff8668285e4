#!/usr/bin/env python3
"""Upgrades three nodes of the previous release one by one under load, and tries to downgrade one. Needs Prometheus, and what run.py needs.

    HOURMARK_BINARY=NEW tests/chaos/rolling.py OLD [--seconds 4] [--producers 3]

The cluster is open, listens beyond loopback in a network of its own, and has clients at another address.

Every acknowledged event must count once, no write may wait longer than an election, and every node of the mixed cluster must serve
queries. All events have a route and a status, which must count too. Afterwards, the old build must neither start on its directory nor join,
if the feature level has risen.

A second load sends routes, statuses, current minutes and late events. Each mix of versions runs with leaders of both versions, and a node
of each version restarts. After each mix and at the end, every count, error count and sum by route and minute must equal an independent
computation on every node, and both builds must be able to back up the mixed cluster.

Six sources read a real Prometheus throughout, and each of their minutes must count once. See scraped.py.
"""
import argparse
import concurrent.futures
import itertools
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import threading
import time
import urllib.request

import network
import run
from scraped import Scraped
from support import harness, route_oracle

APPS = [f"app-{number}" for number in range(50)]
WAIT_MAX = 3.5  # In seconds. It allows for an election.
HOURS = 100  # The load covers this many hours, up to now.


def body(apps: list[str], stamp: int, has_failed: bool) -> bytes:
    fields = {"route": "/fail", "status": 500} if has_failed else {"route": "/cart/7", "status": 200}
    return "\n".join(json.dumps({"app_id": app, "timestamp": stamp, "response_time_ms": 1, **fields}) for app in apps).encode()


def post(url: str, events: bytes, name: str, sequence: int) -> dict:
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": name, "Hourmark-Sequence": str(sequence)}
    with urllib.request.urlopen(urllib.request.Request(url + "/v1/events", events, headers), timeout=15) as response:
        return json.load(response)


def produce(urls: list[str], name: str, stopped: threading.Event, waits: list[float]) -> None:
    """Sends an event of each app, again and again. Appends to `waits` how long each request took until it was acknowledged."""
    hosts = itertools.cycle(urls)
    while not stopped.is_set():
        stamp, begun = int(time.time() * 1000) - len(waits) % HOURS * 3_600_000, time.monotonic()
        events = body(APPS, stamp, len(waits) % 7 == 0)
        while True:
            try:
                post(next(hosts), events, name, len(waits))
                break
            except OSError:
                if time.monotonic() > begun + 30:
                    raise
        waits.append(time.monotonic() - begun)


def acknowledged(waits: list[list[float]]) -> int:
    return sum(map(len, waits))


def check_queries(cluster: harness.Cluster, waits: list[list[float]]) -> None:
    """Checks that each node's results have all acknowledged events, and at most one more request of each producer."""
    counts = {f"/v1/apps/{app}/summary": lambda result: [result["count"]] for app in APPS[:9]}
    counts["/v1/top?last=5d&prefix=app-&limit=100"] = lambda result: [app["count"] for app in result["apps"]]
    counts[f"/v1/series?last=5d&app_id={APPS[0]}"] = lambda result: [sum(point["count"] for point in result["points"])]
    for url, (path, read) in itertools.product(cluster.urls, counts.items()):
        before, deadline = acknowledged(waits), time.monotonic() + WAIT_MAX
        while (response := harness.get(url + path))[0] == 503 and time.monotonic() < deadline:
            time.sleep(0.1)
        assert response[0] == 200, (url, path, response)
        found = read(response[1])
        assert found and before <= min(found) and max(found) <= acknowledged(waits) + len(waits), (url, path, before, found)


def check_breakdowns(cluster: harness.Cluster, count: int) -> None:
    """Checks routes, errors and minutes. `count`: how many events each app has."""
    for app in APPS:
        top = cluster.result(f"/v1/top?app_id={app}&group_by=route&last=5d")
        routes = {route["route"]: route for route in top["routes"]}
        assert sorted(routes) == ["/cart/{id}", "/fail"], top
        total, failed, succeeded = top["total"], routes["/fail"], routes["/cart/{id}"]
        assert total["outcome_count"] == failed["count"] + succeeded["count"] == total["count"] - top["count_without_route"], top
        assert total["outcome_count"] == count, (count, top)
        assert (total["error_count"], failed["error_count"], succeeded["error_count"]) == (failed["count"], failed["count"], 0), top

    def minutes(app: str, hour: int) -> tuple[int, dict]:
        start, end = (time.strftime("%Y-%m-%dT%H", time.gmtime(number * 3600)) for number in (hour, hour + 1))
        return cluster.ask(f"/v1/series?app_id={app}&step=1m&from={start}&to={end}")

    now = int(time.time() // 3600)
    for sequence, (app, hour) in enumerate([(APPS[1], now - HOURS - 10), ("new", now)]):
        post(cluster.urls[sequence], body([app], hour * 3_600_000 + 60_000, True), "after", sequence)
        status, series = minutes(app, hour)
        assert status == 200, series
        assert [(point["from"][14:16], point["count"], point["error_count"]) for point in series["points"]] == [("01", 1, 1)], series
    assert minutes(APPS[1], now - 2)[0] == 200


def erase(binary: str, url: str, app: str) -> subprocess.CompletedProcess:
    return subprocess.run([binary, "erase", app, "--yes", "--server", url], capture_output=True, text=True, check=False)


def restart(cluster: harness.Cluster, node: harness.Node, binary: str, down_seconds: float = 0) -> None:
    harness.BINARY = binary
    node.kill(signal.SIGTERM)
    time.sleep(down_seconds)
    node.start()
    deadline = time.monotonic() + route_oracle.HANG_GUARD_SECONDS
    while harness.get(node.url + "/readyz")[0] != 200:
        assert node.process.poll() is None and time.monotonic() < deadline, f"node {node.number} does not start"
        time.sleep(0.1)
    cluster.wait_whole()


def leave_loopback() -> None:
    """Gives the nodes a private address. Connections to it come from another one, so that the nodes see the clients as other hosts."""
    run.isolate()
    harness.HOST, clients = network.address(1), network.address(run.CLIENTS)
    commands = f"link set lo up\naddr add {clients}/32 dev lo\nroute add local {harness.HOST} dev lo src {clients}\n"
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
    os.environ.update(no_proxy="*", HOURMARK_INSECURE="true")


def new_cluster(directory: str) -> harness.Cluster:
    """Beyond loopback, the first node creates a cluster only in a directory that `init` has prepared."""
    cluster = harness.Cluster(directory=directory, extra=["--partitions", "3"])
    subprocess.run([harness.BINARY, "init", "--data-dir", cluster.nodes[0].data_dir], check=True)
    return cluster


def wait_until_all_lead(cluster: harness.Cluster) -> None:
    """Waits until the controller has given each node a partition, so that a mixed cluster has leaders of both versions."""
    deadline = time.monotonic() + route_oracle.HANG_GUARD_SECONDS
    while len({partition["leader"] for partition in cluster.result("/v1/cluster")["partitions"]} - {None}) < len(cluster.nodes):
        assert time.monotonic() < deadline, f"a node leads no partition: {cluster.result('/v1/cluster')}"
        time.sleep(0.1)


def run_mixed(cluster: harness.Cluster, upgraded: harness.Node, options: argparse.Namespace) -> None:
    """Restarts a node of each version. Its partition passes to another leader and back, and it replays entries of both versions."""
    for node, binary in ((upgraded, options.new), (cluster.nodes[-1], options.old)):
        wait_until_all_lead(cluster)
        time.sleep(options.seconds)
        # The others flush meanwhile. If they purged their logs, the old node would need a snapshot that it cannot read.
        restart(cluster, node, binary, down_seconds=options.seconds)
    wait_until_all_lead(cluster)


def check_backups(cluster: harness.Cluster, binaries: list[str]) -> None:
    """Checks that each build can back up the cluster, and read its own backup."""
    for binary in binaries:
        with tempfile.TemporaryDirectory() as target:
            for command in (["backup", target, "--server", cluster.urls[0]], ["verify", target]):
                done = subprocess.run([binary, *command], capture_output=True, text=True, check=False)
                assert done.returncode == 0, done


def check_old_backup(cluster: harness.Cluster, old: str) -> None:
    """An upgraded cluster may have records that the old build does not know. That build must then say which version to use."""
    with tempfile.TemporaryDirectory() as target:
        done = subprocess.run([old, "backup", target, "--server", cluster.urls[0]], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        check_backups(cluster, [old])
    else:
        assert "use the same version" in done.stderr, done
        print("the old build's backup says:", done.stderr.strip())


def update(cluster: harness.Cluster, options: argparse.Namespace, waits: list[list[float]], routed: route_oracle.Load,
           scraped: Scraped) -> None:
    for node in cluster.nodes:
        with routed:
            time.sleep(options.seconds)
            check_queries(cluster, waits)
            # With the default, the upgraded node would flush only when it stops.
            node.extra += ["--write-out-interval", "2s"]
            restart(cluster, node, options.new)
            view = cluster.ask("/v1/cluster")[1]
            print("level", view["feature_level"], "with", [(node["version"], node.get("feature_level")) for node in view["nodes"]])
            if node is cluster.nodes[-1]:
                cluster.wait_highest_level()
                time.sleep(options.seconds)
                check_queries(cluster, waits)
            else:
                run_mixed(cluster, node, options)
        for url in cluster.urls:
            routed.check(url)
        if node is not cluster.nodes[-1]:
            scraped.check_mixed()
            check_backups(cluster, [options.old, options.new])
    check_backups(cluster, [options.new])
    check_old_backup(cluster, options.old)


def go_back(cluster: harness.Cluster, old: str) -> None:
    harness.BINARY, last = old, cluster.nodes[-1]
    last.kill(signal.SIGTERM)
    for node in (last, harness.Node(4, last.http + 10, cluster.directory + "/data-4", last.join)):
        node.start()
        assert node.process.wait(20) != 0
        print("the old build says:", pathlib.Path(node.log.name).read_text().splitlines()[-1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="the binary of the previous release")
    parser.add_argument("--seconds", type=float, default=4, help="of load before and after each node's upgrade")
    parser.add_argument("--producers", type=int, default=3)
    options = parser.parse_args()
    leave_loopback()
    options.new = harness.BINARY
    new, old, stopped = options.new, options.old, threading.Event()
    by_producer: list[list[float]] = [[] for _ in range(options.producers)]
    retried = body([f"retried-{app}" for app in APPS], int(time.time() * 1000), True)
    harness.BINARY = old
    with tempfile.TemporaryDirectory() as name, new_cluster(name) as cluster, (scraped := Scraped(cluster)).server:
        old_level = cluster.wait_highest_level()
        scraped.add_sources(old)
        routed = route_oracle.Load(cluster.urls, seed=0)
        assert post(cluster.urls[0], retried, "retried", 0)["accepted"] == len(APPS)
        with concurrent.futures.ThreadPoolExecutor(options.producers) as pool:
            producers = [pool.submit(produce, cluster.urls, f"p{number}", stopped, own) for number, own in enumerate(by_producer)]
            try:
                update(cluster, options, by_producer, routed, scraped)
            finally:
                stopped.set()
        for producer in producers:
            producer.result()
        waits = [wait for own in by_producer for wait in own]
        assert post(cluster.urls[0], retried, "retried", 0)["duplicate"] == len(APPS)
        if cluster.wait_highest_level() > old_level:
            go_back(cluster, old)
            harness.BINARY = new
            cluster.nodes[-1].start()
            cluster.wait_whole()
        else:
            print(f"both builds have feature level {old_level}, so no downgrade is tried")
        counts = {cluster.ask(f"/v1/apps/{app}/summary")[1]["count"] for app in APPS}
        assert counts == {len(waits)}, (counts, len(waits))
        check_breakdowns(cluster, len(waits))
        scraped.check_caught_up(old_level)
        # The digests of the replicas can be compared only while nothing is written.
        scraped.server.kill()
        erased = erase(new, cluster.urls[0], APPS[0])
        assert f"erased {len(waits)} events" in erased.stderr.replace(",", ""), erased
        cluster.digests_agree()
        for url, consistency in itertools.product(cluster.urls, ("linearizable", "local")):
            routed.check(url, consistency)
        print(f"{routed.events} events in {len(routed.minutes)} minutes of routes are exact on every node")
        subprocess.run([new, "verify", "--server", cluster.urls[0]], check=True, stdout=subprocess.DEVNULL)
        print(f"{len(waits) * len(APPS)} events count once; the longest wait of a write was {max(waits):.2f} s")
        assert max(waits) < WAIT_MAX


if __name__ == "__main__":
    main()
