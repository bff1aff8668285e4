"""The Prometheus sources of rolling.py: a real Prometheus with generated samples, and the count that each of their minutes must have."""

import datetime
import pathlib
import subprocess
import time
from collections.abc import Iterator

from support import harness, prometheus_server
from support.prometheus_server import Process, Prometheus
from support.route_oracle import iso
from support.waiting import wait_until

PORT = 24700
SCRAPE_SECONDS = 15
# A query sees a sample once its time has come. The samples last longer than any run.
HISTORY_SECONDS, FUTURE_SECONDS = 600, 3600
# Each source reads one cluster. With this many, every node reads at some time.
SOURCES = [f"cluster-{number}" for number in range(6)]
# How long the processes of each kind of app run. One of them restarts in every stage of the upgrade.
LIFETIMES_SECONDS = {"steady": HISTORY_SECONDS + FUTURE_SECONDS, "restarting": 60}
# The buckets of the successes and of the failures that each scrape adds.
SUCCESSES, FAILURES = [0, 1, 1, 2, 4], [5]
# The feature level of the table of points. Below it, a node that knows the table cannot read.
LEVEL_POINTS = 25


class Scraped:
    """The sources of a cluster. The caller runs `server`."""

    def __init__(self, cluster: harness.Cluster) -> None:
        self.cluster = cluster
        self.begin = int(time.time()) // 60 * 60 - HISTORY_SECONDS
        self.server = Prometheus(pathlib.Path(cluster.directory, "prometheus"), PORT)
        prometheus_server.backfill(self.server.directory, self.lines())
        self.waited: set[str] = set()
        self.continued: set[str] = set()

    def lines(self) -> Iterator[str]:
        for source in SOURCES:
            for kind, seconds in LIFETIMES_SECONDS.items():
                target = {"job": "pods", "cluster": source, "app": f"{kind}-{source}", "instance": f"{kind}.{source}"}
                for started in range(self.begin, self.begin + HISTORY_SECONDS + FUTURE_SECONDS, seconds):
                    scrapes = range(started + SCRAPE_SECONDS, started + seconds + 1, SCRAPE_SECONDS)
                    requests = {'route="/",code="200"': [SUCCESSES] * len(scrapes), 'route="/",code="500"': [FAILURES] * len(scrapes)}
                    yield from Process(target, started, scrapes, requests).lines()

    def add_sources(self, binary: str) -> None:
        for source in SOURCES:
            add = ["source", "add", source, "--prometheus", self.server.url, "--select", f'cluster="{source}"', "--from", "1h"]
            done = subprocess.run([binary, *add, "--server", self.cluster.urls[0]], capture_output=True, text=True, check=False)
            assert done.returncode == 0, done

    def sources(self) -> dict[str, dict]:
        return {source["name"]: source for source in self.cluster.result("/v1/sources")["sources"]}

    def check_mixed(self) -> None:
        """Sources on old nodes must read on. Those on new nodes must wait, if the old nodes lack the table of points."""
        view = self.cluster.result("/v1/cluster")
        cannot_read = {node["id"] for node in view["nodes"] if view["feature_level"] < LEVEL_POINTS <= node["feature_level"]}
        before = wait_until("a node for each source", self.sources, lambda found: all(one.get("node") for one in found.values()))
        began = time.time()

        def have_polled(sources: dict[str, dict]) -> bool:
            # A poll reads up to about a minute ago, so this takes more than one poll.
            return all(one.get("node") in cannot_read or read_until(one) > began - 15 for one in sources.values())

        after = wait_until("the polls of the old nodes", self.sources, have_polled, seconds=harness.GUARD_SECONDS, pause_seconds=1)
        waiting = [name for name in SOURCES if before[name]["node"] == after[name].get("node") and before[name]["node"] in cannot_read]
        for name in waiting:
            assert read_until(after[name]) <= max(read_until(before[name]), began - 16), (before[name], after[name])
        self.waited.update(waiting)
        self.continued.update(name for name in SOURCES if after[name].get("node") not in cannot_read)
        print(f"{len(waiting)} of {len(SOURCES)} sources wait:", {(after[name]["state"], after[name].get("error")) for name in waiting})
        self.check_minutes(after)

    def check_caught_up(self, old_level: int) -> None:
        assert self.continued and (self.waited or old_level >= LEVEL_POINTS), (self.continued, self.waited)
        minute_end = time.time() // 60 * 60 + 60

        def have_read(sources: dict[str, dict]) -> bool:
            return all(one["state"] == "running" and read_until(one) >= minute_end + SCRAPE_SECONDS for one in sources.values())

        minutes = self.check_minutes(wait_until("the sources", self.sources, have_read, seconds=harness.GUARD_SECONDS, pause_seconds=1))
        print(f"{minutes} minutes of {len(SOURCES)} Prometheus sources are exact; {len(self.waited)} sources have waited and caught up")

    def check_minutes(self, sources: dict[str, dict]) -> int:
        """Checks that the minutes that were read are complete, and that no later one has too much. Returns the number of the former."""
        scrapes = 60 // SCRAPE_SECONDS
        whole = (scrapes * len(SUCCESSES + FAILURES), scrapes * len(FAILURES))
        compared = 0
        for name, source in sources.items():
            expected = {iso(start * 1000)[:16]: whole for start in range(self.begin, int(read_until(source)) - 60, 60)}
            for kind in LIFETIMES_SECONDS:
                series = self.cluster.result(f"/v1/series?app_id={kind}-{name}&step=1m&from=-3h")
                found = {point["from"][:16]: (point["count"], point["error_count"]) for point in series["points"]}
                assert expected.items() <= found.items() and max(found.values()) <= whole, (kind, source, whole, found)
                assert min(found) == iso(self.begin * 1000)[:16] and "lost" not in series.get("coverage", {}), (kind, name, series)
                compared += len(expected)
        return compared


def read_until(source: dict) -> float:
    text = (source.get("prometheus") or {}).get("read_until")
    return datetime.datetime.fromisoformat(text).timestamp() if text else 0
