#!/usr/bin/env python3
"""Archives retried writes while leaders and the consumer are killed, and replays the archive into an empty cluster.

    tests/acceptance/retained_events.py
"""
import http.client
import itertools
import json
import random
import subprocess
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.harness import BINARY, Cluster, say

LEADER_KILLS = 8
WRITERS = 3
END = int(time.time()) // 3600 * 3600


def command(cluster, *words):
    return [BINARY, *words, "--server", ",".join(cluster.urls)]


def event(draw, trace_id):
    return {
        "app_id": f"app-{draw.randrange(12)}", "timestamp": END * 1000 - draw.randrange(1, 7_200_000), "trace_id": trace_id,
        "response_time_ms": round(draw.lognormvariate(3, 1), 6), "method": "GET", "route": f"/{draw.choice('abcd')}/{draw.randrange(999)}",
        "status": draw.choice([200, 200, 404, 503]), "n": draw.choice([1, 1, 10]),
        "labels": {"version": draw.randrange(3), "region": draw.choice(["eu", "us"])},
    }


def post(url, headers, body):
    try:
        with urllib.request.urlopen(urllib.request.Request(f"{url}/v1/events?weight_field=n&strict=true", body, headers), timeout=5):
            return True
    except (OSError, http.client.HTTPException):
        return False


def write(cluster, stopped, writer):
    """Returns the trace IDs of the acknowledged events. Every third request is repeated although it was acknowledged."""
    draw, acknowledged = random.Random(writer), []
    for sequence in itertools.takewhile(lambda _: not stopped.wait(0.02), itertools.count()):
        ids = [f"w{writer}-{sequence}-{line}" for line in range(draw.randrange(1, 300))]
        body = "\n".join(json.dumps(event(draw, one)) for one in ids).encode()
        headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": f"writer-{writer}", "Hourmark-Sequence": str(sequence)}
        for _ in range(1 + (sequence % 3 == 0)):
            deadline = time.monotonic() + 120
            while not post(draw.choice(cluster.urls), headers, body):
                assert time.monotonic() < deadline, "a write keeps failing"
                time.sleep(0.05)
        acknowledged += ids
    return acknowledged


def consume(archiver, stopped):
    """Returns how often it has killed the consumer."""
    draw, kills = random.Random(0), 0
    while not stopped.is_set():
        with subprocess.Popen([*archiver, "--follow"]) as consumer:
            # The short lives end while the consumer catches up.
            time.sleep(draw.choice([0.05, 0.05, 3]) * draw.random())
            assert consumer.poll() is None, "the consumer has failed"
            consumer.kill()
        kills += 1
        time.sleep(draw.random())
    return kills


def kill_leaders(cluster):
    for turn in range(LEADER_KILLS):
        time.sleep(3)
        view = cluster.result("/v1/cluster")
        leaders = [partition["leader"] for partition in view["partitions"] if partition["leader"]]
        [address] = (node["http_addr"] for node in view["nodes"] if node["id"] == leaders[turn % len(leaders)])
        [leader] = (node for node in cluster.nodes if node.url.endswith(address))
        leader.kill()
        time.sleep(turn % 3)
        leader.start()
        cluster.wait_whole()


def export(cluster, group):
    start, end = (time.strftime("%Y-%m-%dT%H", time.gmtime(seconds)) for seconds in (END - 7200, END))
    url = f"{cluster.urls[0]}/v1/export?format=ndjson&step=1m&from={start}&to={end}&group_by={group}"
    with urllib.request.urlopen(url, timeout=120) as response:
        # Whether an event is late depends on when it arrives.
        return sorted(json.dumps(json.loads(line) | {"late": None}) for line in response)


def main():
    with Cluster(3, 25100, extra=["--write-out-interval", "5s"]) as cluster, tempfile.TemporaryDirectory() as directory:
        cluster.wait_highest_level()
        subprocess.run(command(cluster, "settings", "--event-retention", "24h"), check=True, stdout=subprocess.DEVNULL)
        archive = Path(directory, "events.ndjson")
        archiver = command(cluster, "events", "--from", "earliest", "--output", archive, "--state", Path(directory, "state"))
        stopped = threading.Event()
        with ThreadPoolExecutor(WRITERS + 1) as pool:
            writers = [pool.submit(write, cluster, stopped, writer) for writer in range(WRITERS)]
            consumer = pool.submit(consume, archiver, stopped)
            try:
                kill_leaders(cluster)
            finally:
                stopped.set()
        assert archive.stat().st_size > 0, "the killed consumers wrote nothing"
        subprocess.run(archiver, check=True)
        acknowledged = sorted(one for writer in writers for one in writer.result())
        archived = sorted(json.loads(line)["trace_id"] for line in archive.read_text().splitlines())
        assert archived == acknowledged, f"{len(archived)} lines have {len(set(archived))} of {len(acknowledged)} acknowledged events"
        say(f"the archive has {len(archived)} events once, after {LEADER_KILLS} kills of leaders and {consumer.result()} of the consumer")
        subprocess.run(command(cluster, "verify"), check=True)

        with Cluster(1, 25150, extra=["--partitions", "2"]) as second:
            second.wait_highest_level()
            subprocess.run(command(second, "send", "--replay", archive), check=True)
            for group in ("route", "version", "region"):
                rows = export(cluster, group)
                assert rows and rows == export(second, group), f"the exports by {group} differ"
                say(f"the exports by {group} and minute have {len(rows)} equal rows")


main()
