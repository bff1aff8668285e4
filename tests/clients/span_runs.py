"""Starts and stops the processes of record_spans.py."""

import contextlib
import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent / "instrumented"
TOOLS = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "hourmark/spans"
PYTHON = TOOLS / "python/bin/python"
# Only ends a run that hangs.
WAIT_SECONDS = 600


@dataclass
class Run:
    """The processes of one recording. Their logs and output are in `directory`, and its server listens on `port`."""

    directory: Path
    port: int

    @contextlib.contextmanager
    def process(self, name: str, command: Sequence[object], **settings: object) -> Iterator[subprocess.Popen[bytes]]:
        """Runs a command during the block, and then kills it with its children."""
        # Nothing else is inherited, so that the user's OTEL_*, AWS_* and proxy settings have no effect.
        environment = {
            "PATH": f"{TOOLS / 'servers/bin'}:{os.environ['PATH']}",
            "HOME": self.directory,
            "LANG": "C.UTF-8",
            "NODE_PATH": TOOLS / "node_modules",
            "PYTHONDONTWRITEBYTECODE": 1,
            "AWS_EC2_METADATA_DISABLED": "true",
        } | settings
        with (self.directory / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(
                [str(part) for part in command],
                env={key: str(value) for key, value in environment.items()},
                cwd=self.directory,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    @contextlib.contextmanager
    def service(self, program: str, name: str, **settings: object) -> Iterator[subprocess.Popen[bytes]]:
        """Starts a service. After the block, closes its stdin and waits until it has written its output."""
        interpreter = {".py": PYTHON, ".cjs": "node", ".rb": "ruby"}[Path(program).suffix]
        command = [interpreter, PROGRAMS / program, name, self.port, self.directory / f"{name}.output"]
        with self.process(name, command, **settings) as process:
            yield process
            process.communicate(timeout=WAIT_SECONDS)
            if process.returncode != 0:
                raise SystemExit(f"{name} exited with status {process.returncode}: see the logs in {self.directory}")

    def services(self, program: str, *names: str, **settings: object) -> None:
        """Runs services one after the other. A consumer finds all messages waiting, so timing cannot change its batches."""
        for name in names:
            with self.service(program, name, **settings):
                pass

    def wait_for(self, server: subprocess.Popen[bytes], port: int) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        while server.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                return
            time.sleep(0.1)
        raise SystemExit(f"nothing listens on port {port}: see the logs in {self.directory}")
