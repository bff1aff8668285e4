#!/usr/bin/env python3
"""Makes the data directory of a release that `tests/e2e/upgrade.rs` opens, with that release's answers.

    HOURMARK_BINARY=RELEASE tests/golden/data_directory.py | zstd -19 > tests/golden/data-VERSION.tar.zst

Half of the events are in the store. The other half, late ones among them, are only in the log, because the node is killed.
"""
import json
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "acceptance"))
import harness

FIRST_MS = 1_767_225_600_000  # 2026-01-01T00:00:00Z
HOUR_MS = 3_600_000
APPS = [f"app-{number}" for number in range(8)]


def send(url: str, sequence: int) -> str:
    """Sends hours with few and with many events. A last event of each app seals them, so that no answer depends on the clock."""
    draw = random.Random(sequence)
    hours = [(app, hour) for app in APPS for hour in range(4 * sequence, 4 * sequence + 6) for _ in range(draw.choice((1, 3, 70)))]
    events = ({"app_id": app, "timestamp": FIRST_MS + hour * HOUR_MS, "response_time_ms": draw.randrange(1, 900) / 4}
              for app, hour in hours + [(app, 48) for app in APPS])
    body = "".join(json.dumps(event) + "\n" for event in events)
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": "golden", "Hourmark-Sequence": str(sequence)}
    urllib.request.urlopen(urllib.request.Request(url + "/v1/events", body.encode(), headers)).close()
    return body


def main() -> None:
    with tempfile.TemporaryDirectory() as name, harness.Cluster(1, directory=name, extra=["--partitions", "3"]) as cluster:
        directory, node = pathlib.Path(name), cluster.nodes[0]
        (directory / "request-0.ndjson").write_text(send(node.url, 0))
        cluster.digests_agree()
        node.kill(signal.SIGTERM)
        node.start()
        cluster.wait_whole()
        send(node.url, 1)
        cluster.digests_agree()
        questions = ("hours?to=2026-01-02&q=0.1,0.5,0.99", "hours/2026-01-01T04", "summary")
        paths = ["/v1/apps"] + [f"/v1/apps/{app}/{question}" for app in APPS for question in questions]
        (directory / "answers.json").write_text(json.dumps({path: cluster.ask(path)[1] for path in paths}))
        node.kill()
        pathlib.Path(node.data_dir).rename(directory / "data")
        subprocess.run(["tar", "-cC", name, "--numeric-owner", "data", "answers.json", "request-0.ndjson"], check=True)


if __name__ == "__main__":
    main()
