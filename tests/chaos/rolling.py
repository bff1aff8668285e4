#!/usr/bin/env python3
"""Updates three nodes of release 0.1.0 one by one under load, and tries the way back.

    HOURMARK_BINARY=NEW tests/chaos/rolling.py OLD

Every acked event must count once, no write may wait longer than an election, nothing may be erased while an old node is a member, and
afterwards the old build must neither start on its directory nor join.
"""
import concurrent.futures
import itertools
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "acceptance"))
import harness

APPS = [f"app-{number}" for number in range(50)]
LOAD_SECONDS = 4
WAIT_MAX = 3.5  # 0.1.0 waits three seconds for a leader that is gone.


def produce(urls: list[str], name: str, stopped: threading.Event) -> list[float]:
    """Sends an event of each app, again and again. Returns how long each request took until it was acked."""
    waits: list[float] = []
    hosts = itertools.cycle(urls)
    while not stopped.is_set():
        stamp, begun = int(time.time() * 1000) - len(waits) % 100 * 3_600_000, time.monotonic()
        body = "\n".join(json.dumps({"app_id": app, "timestamp": stamp, "response_time_ms": 1}) for app in APPS).encode()
        headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": name, "Hourmark-Sequence": str(len(waits))}
        while True:
            try:
                urllib.request.urlopen(urllib.request.Request(next(hosts) + "/v1/events", body, headers), timeout=15).close()
                break
            except OSError:
                if time.monotonic() > begun + 30:
                    raise
        waits.append(time.monotonic() - begun)
    return waits


def erase(binary: str, url: str, app: str) -> subprocess.CompletedProcess:
    return subprocess.run([binary, "erase", app, "--yes", "--server", url], capture_output=True, text=True, check=False)


def update(cluster: harness.Cluster, new: str) -> None:
    harness.BINARY = new
    for node in cluster.nodes:
        time.sleep(LOAD_SECONDS)
        if node is not cluster.nodes[0]:
            refused = erase(new, cluster.urls[0], APPS[0])
            assert "feature_level" in refused.stderr, refused
        node.kill(signal.SIGTERM)
        node.start()
        while harness.get(node.url + "/readyz")[0] != 200:
            assert node.process.poll() is None, f"node {node.number} does not start"
            time.sleep(0.1)
        cluster.wait_whole()
        view = cluster.ask("/v1/cluster")[1]
        print("level", view["feature_level"], "with", [node["version"] for node in view["nodes"]])
    time.sleep(LOAD_SECONDS)


def go_back(cluster: harness.Cluster, old: str) -> None:
    harness.BINARY, last = old, cluster.nodes[-1]
    last.kill(signal.SIGTERM)
    for node in (last, harness.Node(4, last.http + 10, cluster.directory + "/data-4", last.join)):
        node.start()
        assert node.process.wait(20) != 0
        print("the old build says:", pathlib.Path(node.log.name).read_text().splitlines()[-1])


def main() -> None:
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    new, old, stopped = harness.BINARY, sys.argv[1], threading.Event()
    harness.BINARY = old
    with tempfile.TemporaryDirectory() as name, harness.Cluster(directory=name, extra=["--partitions", "3"]) as cluster:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            producers = [pool.submit(produce, cluster.urls, f"p{number}", stopped) for number in range(3)]
            try:
                update(cluster, new)
            finally:
                stopped.set()
        waits = [wait for producer in producers for wait in producer.result()]
        go_back(cluster, old)
        harness.BINARY = new
        cluster.nodes[-1].start()
        cluster.wait_whole()
        counts = {cluster.ask(f"/v1/apps/{app}/summary")[1]["count"] for app in APPS}
        assert counts == {len(waits)}, (counts, len(waits))
        erased = erase(new, cluster.urls[0], APPS[0])
        assert f"erased {len(waits)} events" in erased.stderr, erased
        cluster.digests_agree()
        print(f"{len(waits) * len(APPS)} events count once; the longest wait of a write was {max(waits):.2f} s")
        assert max(waits) < WAIT_MAX


if __name__ == "__main__":
    main()
