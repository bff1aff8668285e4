"""Installs SeaweedFS and runs it as an S3-compatible server on loopback, behind a proxy that can cut the connections.

Needs micromamba (https://mamba.readthedocs.io). Running this file only installs SeaweedFS.
"""

from __future__ import annotations

import contextlib
import json
import math
import os
import pathlib
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator

VERSION = "4.18"
PREFIX = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / f"hourmark/seaweedfs-{VERSION}"
BUCKET, ACCESS_KEY, SECRET_KEY = "backups", "test-access-key", "test-secret-key"
PARTS = ("master", "volume", "filer", "s3")


def install() -> pathlib.Path:
    """Installs SeaweedFS from conda-forge, unless it is cached. Returns its binary."""
    binary = PREFIX / "bin/weed"
    if not binary.exists():
        if not shutil.which("micromamba"):
            sys.exit("micromamba is missing: install it from https://mamba.readthedocs.io")
        create = ["micromamba", "create", "--quiet", "--yes", "--prefix", PREFIX, "--override-channels", "--channel", "conda-forge"]
        subprocess.run([*create, f"seaweedfs={VERSION}"], check=True, stdout=sys.stderr)
    return binary


class Proxy(socketserver.ThreadingTCPServer):
    """Forwards connections to a port, and counts the bytes of both directions."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, port: int, upstream_port: int) -> None:
        super().__init__(("127.0.0.1", port), socketserver.BaseRequestHandler)
        self.upstream_port = upstream_port
        self.lock = threading.Lock()
        self.reset()

    def reset(self, cut_after_bytes: float = math.inf, cut_seconds: float = math.inf) -> None:
        """Restarts the count. After `cut_after_bytes`, every connection that has data to forward is closed, for `cut_seconds`."""
        with self.lock:
            self.bytes, self.cut_after_bytes, self.cut_seconds = 0, cut_after_bytes, cut_seconds
            self.cut_at: float | None = None

    def finish_request(self, request: socket.socket, _address: object) -> None:
        with socket.create_connection(("127.0.0.1", self.upstream_port)) as upstream:
            responses = threading.Thread(target=self.forward, args=(upstream, request), daemon=True)
            responses.start()
            self.forward(request, upstream)
            responses.join()

    def forward(self, source: socket.socket, destination: socket.socket) -> None:
        with contextlib.suppress(OSError):
            destination.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(16 << 10)) and self.admit(len(data)):
                destination.sendall(data)
        for connection in (source, destination):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def admit(self, size: int) -> bool:
        with self.lock:
            self.bytes += size
            if self.cut_at is None and self.bytes > self.cut_after_bytes:
                self.cut_at = time.monotonic()
            return self.cut_at is None or time.monotonic() > self.cut_at + self.cut_seconds

    @property
    def environment(self) -> dict[str, str]:
        """The variables with which a command reaches the bucket through this proxy."""
        endpoint = f"http://127.0.0.1:{self.server_address[1]}"
        return {"AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}


@contextlib.contextmanager
def serve(directory: pathlib.Path, base_port: int) -> Iterator[Proxy]:
    """Runs a server with an empty BUCKET on nine ports. Its data and log are in `directory`."""
    directory.mkdir()
    identity = {"name": "test", "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}], "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    names = [f"{part}.{port}" for part in PARTS for port in ("port", "port.grpc")]
    ports = {name: base_port + 1 + number for number, name in enumerate(names)}
    # By default, SeaweedFS listens on the machine's outer address and creates sockets in /tmp.
    flags = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0"]
    flags += ["-dir=.", "-s3", "-s3.config=s3.json", "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=32"]
    flags += [f"-{name}={port}" for name, port in ports.items()]
    with (directory / "log").open("wb") as log, Proxy(base_port, ports["s3.port"]) as proxy:
        server = subprocess.Popen([install(), "server", *flags], cwd=directory, env={"HOME": str(directory)}, stdout=log, stderr=log)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            create_bucket(server, ports)
            yield proxy
        finally:
            proxy.shutdown()
            server.kill()
            server.wait()
            # No flag moves these sockets.
            for part in PARTS:
                pathlib.Path(f"/tmp/seaweedfs-{part}-grpc-{ports[f'{part}.port.grpc']}.sock").unlink(missing_ok=True)


def create_bucket(server: subprocess.Popen[bytes], ports: dict[str, int]) -> None:
    """Waits for the server. A bucket is a directory of its file server, which needs no signed request."""
    create = urllib.request.Request(f"http://127.0.0.1:{ports['filer.port']}/buckets/{BUCKET}/", method="POST")
    deadline = time.monotonic() + 120
    while True:
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{ports['s3.port']}/status", timeout=10).close()
            urllib.request.urlopen(create, timeout=10).close()
            return
        except OSError as error:
            if server.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"SeaweedFS did not start: {error}")
            time.sleep(0.2)


if __name__ == "__main__":
    install()
