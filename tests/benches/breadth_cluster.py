"""The part `cluster` of `breadth.py`: queries, pages, exports and operations, on a small and a large cluster in turn."""

import argparse
import contextlib
import functools
import json
import os
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from breadth_history import DAY_SECONDS, History
from breadth_nodes import JSON, Nodes, Request, Row, command_ms, prepared, process_cpu_seconds
from breadth_queries import queries
from support import harness
from support.waiting import wait_until

# Otherwise a flush or a scrub falls into a later row.
FLAGS = ["--write-out-interval", "10s"]
# The small cluster, the large one and the one for a restore are this far apart. A cluster can have four nodes.
CLUSTER_PORTS = 40
# A round of detection may fall into one run of a query, but not into both.
QUERY_RUNS = 2
# Two rounds of detection.
IDLE_SECONDS = 40

COMMANDS = {
    "export, routes by hour, CSV": "export {}/rows.csv --last 7d --group-by route --step hour",
    "export, routes by hour, Parquet": "export {}/rows.parquet --last 7d --group-by route --step hour",
    "events, all": "events --from earliest",
    "events, of a small app": "events --from earliest --app app-15",
    "verify": "verify",
    "backup": "backup {}/backup",
    "backup, again": "backup {}/backup",
}
VERIFY_BACKUP = "verify a backup"
RESTORE = "restore"
NEED_BACKUP = {"backup, again", VERIFY_BACKUP, RESTORE}
IDLE_CPU = "idle, CPU seconds of three nodes per day"
IDLE_WRITES = "idle, MB that a node writes per day"


def query_ms(nodes: Nodes, version: str, requests: list[Request]) -> float:
    """Writes an event first, so that no response comes from a cache of whole responses."""
    event = {"app_id": "app-0", "timestamp": time.time(), "response_time_ms": 20, "route": "/", "labels": {"version": version}}
    nodes.call(Request("/v1/events", json.dumps(event).encode(), JSON))
    with contextlib.closing(nodes.connect()) as connection:
        return nodes.cost_ms(lambda: [nodes.call(request, connection) for request in requests])


def run_ms(command: str, nodes: Nodes) -> float:
    return nodes.cost_ms(lambda: nodes.run(*(word.format(nodes.directory) for word in command.split())))


def restore_ms(nodes: Nodes, base_port: int) -> float:
    def restore() -> None:
        new.run("restore", f"{nodes.directory}/backup")
        new.settle()

    with prepared(base_port) as new:
        new.start()
        new.idle_cores = nodes.idle_cores
        return new.cost_ms(restore)


def idle_day(nodes: Nodes) -> tuple[float, float]:
    """Returns the CPU seconds and the MB of a day."""
    cpu_before = nodes.cpu_seconds()
    bytes_before = nodes.node_bytes()
    time.sleep(IDLE_SECONDS)
    periods = DAY_SECONDS / IDLE_SECONDS
    return (nodes.cpu_seconds() - cpu_before) * periods, (nodes.node_bytes() - bytes_before) / 1e6 * periods


def start_and_wait(node: harness.Node) -> None:
    def is_ready() -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(node.url + "/readyz", timeout=30):
            return True
        return False

    node.start()
    wait_until(f"node {node.number} to be ready", is_ready)


def restart_ms(nodes: Nodes) -> float:
    node = nodes.nodes[2]
    node.kill()
    start_and_wait(node)
    nodes.settle()
    return process_cpu_seconds(node) * 1000


def erase_ms(nodes: Nodes) -> float:
    def erase() -> None:
        nodes.run("erase", "app-15", "--yes")
        wait_until("the scrubs", lambda: all("has been scrubbed" in nodes.log_text(node) for node in nodes.nodes), pause_seconds=0.5)

    return nodes.cost_ms(erase)


def replace_ms(nodes: Nodes) -> float:
    def replace() -> None:
        last = nodes.nodes[-1]
        nodes.nodes.append(harness.Node(last.number + 1, last.http + 10, os.path.join(nodes.directory, "data-new"), last.join))
        start_and_wait(nodes.nodes[-1])
        nodes.run("drain", f"node-{last.number}")
        nodes.settle()

    return nodes.cost_ms(replace)


# They change the cluster, so they come last.
OPERATIONS: dict[str, Callable[[Nodes], float]] = {
    "restart of a node": restart_ms,
    "erase a small app, and scrub": erase_ms,
    "add a node, and drain another": replace_ms,
}
NAMES = [*queries(int(time.time()), "", ""), *COMMANDS, VERIFY_BACKUP, RESTORE, IDLE_CPU, IDLE_WRITES, *OPERATIONS]


def together[Result](work: Callable[[Nodes], Result], both: list[Nodes]) -> list[Result]:
    """Saves time if the work mostly waits. The CPU times of commands would mix, so the work must not run expensive ones."""
    with ThreadPoolExecutor(len(both)) as pool:
        return list(pool.map(work, both))


def measure_queries(both: list[Nodes], histories: list[History], names: set[str]) -> Iterator[Row]:
    versions = [history.last_versions() for history in histories]
    rows = [queries(int(time.time()), *pair) for pair in versions]
    for name in filter(names.__contains__, rows[0]):
        sides = list(zip(both, versions, rows, strict=True))
        runs = [[query_ms(nodes, pair[0], requests[name]) for nodes, pair, requests in sides] for _ in range(QUERY_RUNS)]
        yield Row(name, *map(min, zip(*runs, strict=True)))


def measure_commands(both: list[Nodes], names: set[str], restore_port: int) -> Iterator[Row]:
    for name, command in COMMANDS.items():
        if name in names:
            yield Row(name, *(run_ms(command, nodes) for nodes in both))
        elif name == "backup" and names & NEED_BACKUP:
            for nodes in both:
                run_ms(command, nodes)
    if VERIFY_BACKUP in names:
        yield Row(VERIFY_BACKUP, *(command_ms(nodes.directory, "verify", f"{nodes.directory}/backup") for nodes in both))
    if RESTORE in names:
        yield Row(RESTORE, *(restore_ms(nodes, restore_port) for nodes in both))


def measure(options: argparse.Namespace, names: set[str]) -> Iterator[Row]:
    settle = functools.partial(Nodes.settle, seconds_max=60)
    with prepared(options.base_port, FLAGS) as small, prepared(options.base_port + CLUSTER_PORTS, FLAGS) as large:
        both = [small, large]
        together(Nodes.start, both)
        histories = [History(options.seed, events, int(time.time())) for events in (options.events // 10, options.events)]
        for history, nodes in zip(histories, both, strict=True):
            history.load(nodes)
        together(Nodes.wait_for_detection, both)
        together(settle, both)
        yield from measure_queries(both, histories, names)
        yield from measure_commands(both, names, options.base_port + 2 * CLUSTER_PORTS)
        if names & {IDLE_CPU, IDLE_WRITES, *OPERATIONS}:
            together(settle, both)
        if names & {IDLE_CPU, IDLE_WRITES}:
            rows = map(Row, [IDLE_CPU, IDLE_WRITES], *together(idle_day, both), strict=True)
            yield from (row for row in rows if row.name in names)
        for name, operation in OPERATIONS.items():
            if name in names:
                yield Row(name, *together(operation, both))
