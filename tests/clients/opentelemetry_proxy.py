"""A TCP proxy that loses responses, for opentelemetry_sdks.py.

It parses neither HTTP/1.1 nor HTTP/2. It recognizes an export by a trace ID in its bytes, so the export must not be compressed.
"""

import contextlib
import socket
import struct
import threading


class LossyProxy:
    """Forwards connections to the loopback port `target`."""

    def __init__(self, target):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.target = target
        self.lock = threading.Lock()
        self.connections = set()
        self.patterns = []
        self.is_losing = False
        # The connections that have carried the trace since the last switch.
        self.attempts = set()
        threading.Thread(target=self.accept, daemon=True).start()

    def lose_response_to(self, trace_id):
        """Forwards the export with this trace, and then nothing that the node sends on its connection."""
        with self.lock:
            self.patterns = [trace_id, trace_id.hex().encode()]
            self.is_losing = True
            self.attempts.clear()

    def switch_to(self, target):
        """Resets all connections. New ones go to `target` and lose nothing."""
        with self.lock:
            self.target = target
            self.is_losing = False
            self.attempts.clear()
            for connection in self.connections:
                connection.is_cut = True
                # Wakes the thread that closes the connection, without sending the client a FIN first.
                with contextlib.suppress(OSError):
                    connection.client.shutdown(socket.SHUT_RD)

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            # Closing then sends RST, as the machine of a killed process does.
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            threading.Thread(target=self.serve, args=[Connection(client)], daemon=True).start()

    def serve(self, connection):
        with self.lock:
            self.connections.add(connection)
            target = self.target
        with contextlib.suppress(OSError), connection.client, socket.create_connection(("127.0.0.1", target)) as node:
            threading.Thread(target=connection.forward_responses, args=[node], daemon=True).start()
            try:
                self.forward_requests(connection, node)
            finally:
                node.shutdown(socket.SHUT_RDWR)
        with self.lock:
            self.connections.remove(connection)

    def forward_requests(self, connection, node):
        recent = b""
        while data := connection.client.recv(65536):
            # A trace ID may be split between two reads.
            recent = recent[-32:] + data
            with self.lock:
                if connection.is_cut:
                    return
                if any(pattern in recent for pattern in self.patterns):
                    self.attempts.add(connection)
                    connection.is_muted |= self.is_losing
            node.sendall(data)


class Connection:
    def __init__(self, client):
        self.client = client
        self.is_muted = False
        self.is_cut = False

    def forward_responses(self, node):
        with contextlib.suppress(OSError):
            while data := node.recv(65536):
                if not self.is_muted:
                    self.client.sendall(data)
        # A muted client keeps waiting, so that the test decides when it retries.
        if not self.is_muted:
            with contextlib.suppress(OSError):
                self.client.shutdown(socket.SHUT_RD)
