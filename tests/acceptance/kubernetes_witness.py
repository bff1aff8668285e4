"""Writes to a cluster of pods, and fails as soon as a partition loses its majority. It never delays Kubernetes."""
import contextlib
import http.client
import threading
import time
from pathlib import Path

from kubernetes_kubelet import Kubelet, Pod
from kubernetes_plane import Json, wait_until
from support import harness, load

WRITE_PAUSE_SECONDS = 0.5
# Each request has events for all partitions, so this limit also notices a majority that runs but cannot commit.
WRITE_SECONDS_MAX = 30


class Witness(threading.Thread):
    """Compares the voters of each partition with the processes that really run. Create it before the installation."""

    def __init__(self, kubelet: Kubelet, scheme: str) -> None:
        super().__init__(daemon=True)
        self.kubelet = kubelet
        self.scheme = scheme
        self.url = f"{scheme}://hourmark:3600"
        self.load = load.Load([self.url], WRITE_PAUSE_SECONDS)
        self.stopped = threading.Event()
        self.lock = threading.Lock()
        self.watched: list[Pod] = []
        self.cluster_ids: set[str] = set()
        # The volume of each node, by the node's ID.
        self.volumes: dict[int, Path] = {}
        # The newest report of each partition's leader, by the partition's ID.
        self.partitions: dict[int, Json] = {}
        self.load.start()
        self.start()

    def ask(self, path: str) -> tuple[int, Json]:
        """Queries the Service, as `harness.Cluster.ask` queries the nodes."""
        for _ in range(60):
            status, body = harness.get(self.url + path)
            if status == 200:
                return status, body
            time.sleep(1)
        raise AssertionError(f"{path} failed with {status}: {body}")

    def finish(self, partitions: int) -> None:
        """Stops writing, and checks that each acknowledged event counts exactly once."""
        acked = self.load.acked
        wait_until("two more writes", lambda: self.load.acked >= acked + 2)
        self.load.stop()
        self.stopped.set()
        self.join()
        assert len(self.partitions) == partitions, f"expected {partitions} partitions: {self.partitions}"
        load.count_all(self, exactly=self.load.acked)
        # The first write waits for the installation.
        slowest = max(ended - begun for begun, ended in self.load.times[1:])
        harness.say(f"{self.load.acked} writes count exactly, and the slowest took {slowest:.1f} s with its retries")

    def run(self) -> None:
        while not self.stopped.wait(0.2):
            running = [pod for pod in self.kubelet.current() if pod.is_running() and "/data" in pod.mounts]
            for pod in running:
                if pod not in self.watched:
                    self.watched.append(pod)
                    threading.Thread(target=self.watch, args=(pod,), daemon=True).start()
            self.check_majorities({pod.mounts["/data"] for pod in running})
            if self.load.times:
                assert time.monotonic() - self.load.times[-1][1] < WRITE_SECONDS_MAX, f"writes have stalled: {self.partitions}"

    def check_majorities(self, volumes_in_use: set[Path]) -> None:
        with self.lock:
            assert len(self.cluster_ids) <= 1, f"the pods belong to several clusters: {self.cluster_ids}"
            down = {node for node, volume in self.volumes.items() if volume not in volumes_in_use}
            for partition in self.partitions.values():
                voters = set(partition["voters"])
                assert len(voters - down) > len(voters) / 2, f"nodes {down} are down, so this partition has no majority: {partition}"

    def watch(self, pod: Pod) -> None:
        url = f"{self.scheme}://{pod.name}.hourmark-nodes.default.svc.cluster.local:3600/v1/cluster"
        while not self.stopped.wait(1) and pod.is_alive():
            with contextlib.suppress(http.client.HTTPException):
                status, view = harness.get(url, 5)
                # After the pod has ended, its name belongs to its successor.
                if status == 200 and pod.is_alive():
                    self.record(pod, view)

    def record(self, pod: Pod, view: Json) -> None:
        with self.lock:
            self.cluster_ids.add(view["cluster_id"])
            self.volumes[view["node_id"]] = pod.mounts["/data"]
            for partition in view["partitions"]:
                known = self.partitions.get(partition["id"], partition)
                if partition["leader"] == view["node_id"] and partition["voters"] and partition["term"] >= known["term"]:
                    self.partitions[partition["id"]] = partition
