"""A proxy for a node's Kafka port. It records the batches that pass, and cuts connections on request.

It reads versions 3 to 8 of `Produce`, and only the first batch of a request, which is the only one if a client writes to one partition.
"""

import contextlib
import socket
import struct
import threading
from collections import Counter, defaultdict
from dataclasses import dataclass, field

PRODUCE = 0
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]

# Where a connection is cut: in the middle of a request, as soon as the node has the request, or instead of its acknowledgement.
CUTS = ["request", "append", "acknowledgement"]


@dataclass
class Traffic:
    """What the proxies have seen of one topic. A batch is identified by its producer ID, epoch, partition and first sequence number."""

    codecs: set = field(default_factory=set)
    attempts: Counter = field(default_factory=Counter)
    # The error codes of the responses, with 0 for an acknowledgement.
    outcomes: Counter = field(default_factory=Counter)
    cuts: Counter = field(default_factory=Counter)
    # For each batch whose acknowledgement was dropped, its number of attempts until then.
    unacknowledged: dict = field(default_factory=dict)
    next_cut: str | None = None

    def is_idempotent(self):
        return all(producer_id >= 0 for producer_id, *_ in self.attempts)

    def retries(self):
        return self.attempts.total() - len(self.attempts)

    def retries_of_stored_batches(self):
        return sum(self.attempts[batch] > attempts for batch, attempts in self.unacknowledged.items())


class Proxies:
    """Forwards connections to loopback ports."""

    def __init__(self):
        self.lock = threading.Lock()
        self.topics = defaultdict(Traffic)

    def forward(self, port, target):
        threading.Thread(target=self.accept, args=[socket.create_server(("127.0.0.1", port)), target], daemon=True).start()

    def cut_next(self, topic, where):
        """Cuts the connection that carries the topic's next batch."""
        with self.lock:
            self.topics[topic].next_cut = where

    def accept(self, listener, target):
        while True:
            threading.Thread(target=self.serve, args=[listener.accept()[0], target], daemon=True).start()

    def serve(self, client, target):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", target)) as node:
            for side in client, node:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # The batches that wait for a response, by correlation ID.
            pending = {}
            responses = threading.Thread(target=pump, args=[self.forward_responses, client, node, pending], daemon=True)
            responses.start()
            pump(self.forward_requests, client, node, pending)
            responses.join()

    def forward_requests(self, client, node, pending):
        for frame in frames(client):
            key, correlation_id = struct.unpack_from(">h2xi", frame, 4)
            if key == PRODUCE:
                topic, codec, batch = read_produce(frame)
                with self.lock:
                    traffic = self.topics[topic]
                    traffic.codecs.add(codec)
                    traffic.attempts[batch] += 1
                    cut, traffic.next_cut = traffic.next_cut, None
                    if cut in ["request", "append"]:
                        traffic.cuts[cut] += 1
                pending[correlation_id] = traffic, batch, cut
                if cut in ["request", "append"]:
                    client.shutdown(socket.SHUT_RDWR)
                    node.sendall(frame if cut == "append" else frame[: len(frame) // 2])
                    return
            node.sendall(frame)

    def forward_responses(self, client, node, pending):
        for frame in frames(node):
            if request := pending.pop(struct.unpack_from(">i", frame, 4)[0], None):
                traffic, batch, cut = request
                _, end = read_string(frame, 12)
                (error,) = struct.unpack_from(">8xh", frame, end)
                with self.lock:
                    traffic.outcomes[error] += 1
                    if cut == "acknowledgement" and error == 0:
                        traffic.cuts[cut] += 1
                        traffic.unacknowledged[batch] = traffic.attempts[batch]
                        return
            client.sendall(frame)


def pump(forward, client, node, pending):
    """Runs one direction of a connection, and then ends both."""
    with contextlib.suppress(OSError):
        forward(client, node, pending)
    for side in client, node:
        with contextlib.suppress(OSError):
            side.shutdown(socket.SHUT_RDWR)


def frames(connection):
    """Yields complete frames, including their sizes."""
    with connection.makefile("rb") as stream:
        while len(size := stream.read(4)) == 4 and len(body := stream.read(length := int.from_bytes(size))) == length:
            yield size + body


def read_string(frame, start):
    """Returns the string, which is empty for null, and its end."""
    end = start + 2 + max(struct.unpack_from(">h", frame, start)[0], 0)
    return frame[start + 2 : end].decode(), end


def read_produce(frame):
    """Returns the topic, the codec and the identity of a request's first batch."""
    _client_id, end = read_string(frame, 12)
    _transactional_id, end = read_string(frame, end)
    # Skips acks, the timeout and the number of topics.
    topic, end = read_string(frame, end + 10)
    (partition,) = struct.unpack_from(">4xi", frame, end)
    attributes, producer_id, epoch, sequence = struct.unpack_from(">21xh20xqhi", frame, end + 12)
    return topic, CODECS[attributes & 7], (producer_id, epoch, partition, sequence)
