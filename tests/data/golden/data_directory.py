#!/usr/bin/env python3
"""Makes the data directory of a release that `tests/e2e/upgrade` opens, with that release's answers.

    HOURMARK_BINARY=RELEASE tests/data/golden/data_directory.py [--settings] | zstd -19 > tests/data/golden/data-VERSION.tar.zst

Half of the events are in the store. The other half, late ones among them, are only in the log, because the node is killed.
With --settings (7cac122 and later), the directory also has 15-minute windows, a retention, erasures, and events without a checkpoint.
"""
import json
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import urllib.request

from support import harness

FIRST_MS = 1_767_225_600_000  # 2026-01-01T00:00:00Z
HOUR_MS = 3_600_000
APPS = [f"app-{number}" for number in range(8)]


def send(url: str, sequence: int, spread_ms: int, apps: list[str] = APPS) -> str:
    """Sends hours with few and with many events. A last event of each app seals them, so that no answer depends on the clock."""
    draw = random.Random(sequence)
    hours = [(app, hour) for app in apps for hour in range(4 * sequence, 4 * sequence + 6) for _ in range(draw.choice((1, 3, 70)))]
    events = ({"app_id": app, "timestamp": FIRST_MS + hour * HOUR_MS + number * 420_000 % spread_ms,
               "response_time_ms": draw.randrange(1, 900) / 4}
              for number, (app, hour) in enumerate(hours + [(app, 48) for app in apps]))
    body = "".join(json.dumps(event) + "\n" for event in events)
    headers = {"Content-Type": "application/x-ndjson", "Hourmark-Producer": "golden", "Hourmark-Sequence": str(sequence)}
    urllib.request.urlopen(urllib.request.Request(url + "/v1/events", body.encode(), headers)).close()
    return body


def command(url: str, *arguments: str) -> None:
    subprocess.run([harness.BINARY, *arguments, "--yes", "--server", url], check=True, stdout=subprocess.DEVNULL)


def main() -> None:
    if sys.argv[1:] not in ([], ["--settings"]):
        raise SystemExit(__doc__)
    has_settings = len(sys.argv) > 1
    spread_ms = HOUR_MS if has_settings else 1
    with tempfile.TemporaryDirectory() as name, harness.Cluster(1, directory=name, extra=["--partitions", "3"]) as cluster:
        directory, node = pathlib.Path(name), cluster.nodes[0]
        if has_settings:
            cluster.wait_level(3)
            command(node.url, "settings", "--window", "15m")
        # The retention would reject the events of the last app, so the request that is retried has none.
        apps = APPS[:-1] if has_settings else APPS
        (directory / "request-0.ndjson").write_text(send(node.url, 0, spread_ms, apps))
        if has_settings:
            send(node.url, 2, spread_ms, APPS[-1:])
            command(node.url, "settings", "--retention", "7d", "--prefix", APPS[-1])
            command(node.url, "erase", APPS[1], "--from", "2026-01-01T01", "--to", "2026-01-01T03")
        cluster.digests_agree()
        node.kill(signal.SIGTERM)
        node.start()
        cluster.wait_whole()
        if has_settings:
            command(node.url, "erase", APPS[2])
        send(node.url, 1, spread_ms, apps)
        cluster.digests_agree()
        questions = ("hours?to=2026-01-02&q=0.1,0.5,0.99", "hours/2026-01-01T04", "summary")
        paths = ["/v1/apps"] + [f"/v1/apps/{app}/{question}" for app in apps for question in questions]
        if has_settings:
            send(node.url, 3, spread_ms, ["pending"])
            days = "from=2026-01-01&to=2026-01-04"
            paths += [f"/v1/top?{days}&by=name", *(f"/v1/series?{days}&step=15m&app_id={app}" for app in [*APPS, "pending"])]
        (directory / "answers.json").write_text(json.dumps({path: cluster.ask(path)[1] for path in paths}))
        assert not has_settings or any(partition["lag_events"] for partition in cluster.result("/v1/cluster")["partitions"])
        node.kill()
        pathlib.Path(node.data_dir).rename(directory / "data")
        subprocess.run(["tar", "-cC", name, "--numeric-owner", "data", "answers.json", "request-0.ndjson"], check=True)


if __name__ == "__main__":
    main()
