"""What the parts of `breadth.py` share: clusters whose CPU time is measured, and the rows of the table."""

import contextlib
import http.client
import json
import os
import resource
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from pods import written_bytes
from support import harness
from support.waiting import wait_until

HANG_GUARD_SECONDS = 600
# Three nodes below this share of a core have no deferred work.
IDLE_CORES = 0.06
JSON, NDJSON, PROTOBUF = ({"Content-Type": f"application/{name}"} for name in ("json", "x-ndjson", "x-protobuf"))


class Row(NamedTuple):
    """The costs of the small and the large input, in milliseconds of CPU time unless the name has a unit."""

    name: str
    small: float
    large: float


class Request(NamedTuple):
    path: str
    body: bytes | None = None
    headers: dict[str, str] | None = None


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def process_cpu_seconds(node: harness.Node) -> float:
    """Reads the CPU clock that `clock_getcpuclockid` would return. The ticks of /proc are too coarse for a single query."""
    return time.clock_gettime(~node.process.pid << 3 | 2)


def command_ms(directory: str, *arguments: object) -> float:
    """Runs a command of the binary, which keeps its state in the directory. Returns its CPU time."""
    before = children_cpu_seconds()
    command = [harness.BINARY, *map(str, arguments)]
    environment = os.environ | {"XDG_STATE_HOME": directory}
    done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, env=environment, timeout=HANG_GUARD_SECONDS)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(command)} failed: {done.stderr[-800:].decode(errors='replace')}")
    return (children_cpu_seconds() - before) * 1000


class Nodes(harness.Cluster):
    """Three nodes, whose first one gets all requests. Set `tls` and `headers` before the start of a secured cluster."""

    def __init__(self, base_port: int, directory: str, flags: Sequence[str]) -> None:
        super().__init__(3, base_port, directory, flags)
        self.tls: ssl.SSLContext | None = None
        self.headers: dict[str, str] = {}
        self.idle_cores = 0.0

    def start(self) -> None:
        """Waits until all partitions have their replicas, and all features are in use."""

        def is_ready() -> bool:
            if any(node.process.poll() is not None for node in self.nodes):
                raise SystemExit(f"a node has exited: {[self.log_text(node)[-500:] for node in self.nodes]}")
            try:
                status, body = self.exchange(Request("/v1/cluster"))
            except OSError:
                return False
            if status != 200:
                return False
            view = json.loads(body)
            has_features = all(node.get("feature_level") == view["feature_level"] for node in view["nodes"])
            return has_features and self.is_whole(len(self.nodes))

        for node in self.nodes:
            node.start()
        wait_until("the start of the cluster", is_ready)

    def ask(self, path: str) -> tuple[int, dict]:
        status, body = self.exchange(Request(path))
        return status, json.loads(body)

    def connect(self, node: harness.Node | None = None) -> http.client.HTTPConnection:
        port = (node or self.nodes[0]).http
        if self.tls:
            return http.client.HTTPSConnection(harness.HOST, port, timeout=HANG_GUARD_SECONDS, context=self.tls)
        return http.client.HTTPConnection(harness.HOST, port, timeout=HANG_GUARD_SECONDS)

    def exchange(self, request: Request, connection: http.client.HTTPConnection | None = None) -> tuple[int, bytes]:
        with contextlib.nullcontext(connection) if connection else contextlib.closing(self.connect()) as used:
            used.request("GET" if request.body is None else "POST", request.path, request.body, self.headers | (request.headers or {}))
            response = used.getresponse()
            return response.status, response.read()

    def call(self, request: Request, connection: http.client.HTTPConnection | None = None) -> bytes:
        """Returns the response to a request that must succeed. Without a connection, it uses a new one."""
        status, body = self.exchange(request, connection)
        if status != 200:
            raise SystemExit(f"{request.path[:300]} failed with status {status}: {body[:300]!r}")
        return body

    def run(self, *arguments: object) -> None:
        command_ms(self.directory, *arguments, "--server", self.urls[0])

    def log_text(self, node: harness.Node) -> str:
        with open(node.log.name, errors="replace") as log:
            return log.read()

    def cpu_seconds(self) -> float:
        return sum(map(process_cpu_seconds, self.nodes))

    def node_bytes(self) -> float:
        """Returns how many bytes an average node has written to its disk."""
        return sum(written_bytes(node.process.pid) for node in self.nodes) / len(self.nodes)

    def metric(self, node: harness.Node, name: str) -> float:
        """Returns the sum of a metric's series. A missing metric is an error, because it must not pass for 0."""
        with contextlib.closing(self.connect(node)) as connection:
            lines = self.call(Request("/metrics"), connection).decode().splitlines()
        values = [float(line.split()[-1]) for line in lines if line.startswith(name)]
        if not values:
            raise SystemExit(f"node {node.number} has no metric {name}")
        return sum(values)

    def wait_for_lag(self) -> None:
        def lag_events() -> float:
            return self.metric(self.nodes[0], "hourmark_partition_lag_events")

        wait_until("the partitions to catch up", lag_events, lambda lag: lag == 0, pause_seconds=0.3)

    def wait_for_detection(self) -> None:
        """Waits until incident detection has read the history of a load, which would otherwise count in the first queries."""

        def rounds() -> float:
            return sum(self.metric(node, "hourmark_node_evaluator_rounds_total") for node in self.nodes)

        # The round that is running may have begun before the load ended.
        wanted = rounds() + 2
        wait_until("two rounds of detection", rounds, lambda count: count >= wanted, seconds=HANG_GUARD_SECONDS, pause_seconds=1)

    def settle(self, seconds_max: int = 20) -> None:
        """Waits until the nodes have been idle for two seconds, and notes the least CPU use that they have had so far."""
        cores = [1.0]
        while max(cores[-2:]) >= IDLE_CORES and len(cores) <= seconds_max:
            before = self.cpu_seconds()
            time.sleep(1)
            cores.append(self.cpu_seconds() - before)
        self.idle_cores = min(*cores, self.idle_cores or 1)

    def cost_ms(self, work: Callable[[], object]) -> float:
        """Returns the CPU time of the nodes and of the commands that the work runs, less what idle nodes use in that time."""
        before = self.cpu_seconds() + children_cpu_seconds()
        begun = time.monotonic()
        work()
        used = self.cpu_seconds() + children_cpu_seconds() - before
        return max(0, used - self.idle_cores * (time.monotonic() - begun)) * 1000


@contextlib.contextmanager
def prepared(base_port: int, flags: Sequence[str] = ()) -> Iterator[Nodes]:
    """Yields nodes that have not started yet. Afterwards, it stops them and removes their files."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        yield stack.push(Nodes(base_port, directory, flags))
