"""Relays the connections between real nodes on loopback, and delays them. Needs `ss`."""
import contextlib
import queue
import socket
import subprocess
import threading
import time

from support import harness


class Relays:
    """Puts a relay in front of each node's cluster port. Create it before the nodes start."""

    def __init__(self, cluster: harness.Cluster) -> None:
        self.nodes = cluster.nodes
        self.slow: set[int] = set()
        self.round_trip_ms = 0
        # The bandwidth of each connection, in each direction.
        self.bytes_per_second: int | None = None
        for node in self.nodes:
            listener = socket.create_server(("127.0.0.1", 0))
            node.extra += ["--advertise-cluster-addr", f"127.0.0.1:{listener.getsockname()[1]}"]
            threading.Thread(target=self.accept, args=(listener, node), daemon=True).start()

    def delay(self, numbers: set[int], round_trip_ms: int) -> None:
        """Gives every link from or to one of these nodes this round trip, and restores all other links."""
        self.slow = numbers
        self.round_trip_ms = round_trip_ms

    def accept(self, listener: socket.socket, node: harness.Node) -> None:
        while True:
            caller, _ = listener.accept()
            threading.Thread(target=self.connect, args=(caller, node), daemon=True).start()

    def connect(self, caller: socket.socket, node: harness.Node) -> None:
        with contextlib.suppress(OSError), caller, socket.create_connection(("127.0.0.1", node.http + 1)) as callee:
            link = {self.owner(caller.getpeername()[1]), node.number}
            responses = threading.Thread(target=self.copy, args=(callee, caller, link), daemon=True)
            responses.start()
            self.copy(caller, callee, link)
            responses.join()

    def owner(self, port: int) -> int:
        """Returns the number of the node that connects from this port. All nodes have the same IP address."""
        sockets = subprocess.run(["ss", "-Htnp", f"sport = :{port}"], capture_output=True, text=True, check=True).stdout
        for node in self.nodes:
            if node.process and f"pid={node.process.pid}," in sockets:
                return node.number
        raise ConnectionError(f"no node connects from port {port}")

    def copy(self, source: socket.socket, target: socket.socket, link: set[int]) -> None:
        """Keeps reading while earlier bytes wait, so that the delay does not limit the bandwidth."""
        in_transit: queue.Queue[tuple[float, bytes] | None] = queue.Queue()
        sender = threading.Thread(target=deliver, args=(in_transit, target), daemon=True)
        sender.start()
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                in_transit.put((time.monotonic() + (self.round_trip_ms / 2000 if link & self.slow else 0), data))
                if rate := self.bytes_per_second:
                    time.sleep(len(data) / rate)
        in_transit.put(None)
        sender.join()


def deliver(in_transit: queue.Queue[tuple[float, bytes] | None], target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for due, data in iter(in_transit.get, None):
            time.sleep(max(0, due - time.monotonic()))
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
