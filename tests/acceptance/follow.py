#!/usr/bin/env python3
"""Follows a growing access log while it is rotated in every way, and `send` and nodes are killed: each line must count exactly once.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/follow.py [--minutes 10] [--haste 1] [--seed 1]

The response time of a line is its number, so that count and sum together tell a lost line with a doubled one from neither. First it
measures how long a line takes from the log, and from a pipe, to an answer.
"""
import argparse
import collections
import gzip
import os
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from support import harness

BASE_PORT = 24820


def line(app: str, number: int) -> bytes:
    return f'192.0.2.7 - - [01/Mar/2026:10:00:00 +0000] "GET /{app} HTTP/1.1" 200 512 "-" "curl/8" {number / 1000:.3f}\n'.encode()


def counted(cluster: harness.Cluster, app: str) -> tuple[int, float]:
    status, body = cluster.ask(f"/v1/summary?app_id=%2F{app}")
    return (body["count"], body["sum_ms"]) if status == 200 else (0, 0)


def delay(cluster: harness.Cluster, app: str, write: Callable[[bytes], object]) -> str:
    seconds = []
    for number in range(20):
        begun = time.monotonic()
        write(line(app, number))
        while counted(cluster, app)[0] <= number:
            assert time.monotonic() - begun < 60, "the line did not come"
            time.sleep(0.01)
        seconds.append(time.monotonic() - begun)
    return f"median {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s"


class Log:
    """A log and its writer, rotated as logrotate does it."""

    def __init__(self, path: Path) -> None:
        self.path, self.rotations = path, 0
        self.file = path.open("ab", buffering=0)

    def rotated(self, number: int, ending: str = "") -> Path:
        return self.path.with_name(f"{self.path.name}.{number}{ending}")

    def rotate(self, copies: bool, last_words: bytes) -> None:
        for number in range(self.rotations, 0, -1):
            for ending in "", ".gz":
                if self.rotated(number, ending).exists():
                    self.rotated(number, ending).rename(self.rotated(number + 1, ending))
        self.rotations += 1
        if copies:
            self.file.write(last_words)
            shutil.copy(self.path, self.rotated(1))
            self.file.truncate(0)
        else:
            self.path.rename(self.rotated(1))
            old, self.file = self.file, self.path.open("ab", buffering=0)
            time.sleep(0.2)
            old.write(last_words)
            old.close()

    def compress(self) -> None:
        if self.rotated(1).exists():
            self.rotated(1, ".gz").write_bytes(gzip.compress(self.rotated(1).read_bytes(), 1))
            shutil.copystat(self.rotated(1), self.rotated(1, ".gz"))
            self.rotated(1).unlink()


def soak(cluster: harness.Cluster, directory: Path, send: list[str], options: argparse.Namespace) -> None:
    chance, log, lines, done = random.Random(options.seed), Log(directory / "access.log"), 0, collections.Counter[str]()
    command = [*send, "--follow", str(log.path), "--state", str(directory / "state")]
    with (directory / "told").open("ab") as told:
        follower = subprocess.Popen(command, stdout=told, stderr=told)
        killer = harness.Killer(cluster, random.Random(options.seed), pause=(10, 30))
        try:
            harness.say(f"from a log to an answer: {delay(cluster, 'log', lambda text: log.file.write(text))}")
            killer.start()
            end, is_killed = time.monotonic() + 60 * options.minutes, False
            while time.monotonic() < end or is_killed:
                count = chance.randrange(1, 40)
                text, lines = b"".join(line("soak", number) for number in range(lines, lines + count)), lines + count
                step = chance.choices(["write", "rename", "copy and truncate", "compress", "kill send"], [400 / options.haste, 3, 3, 3, 5])[0]
                done[step] += 1
                if step in ("rename", "copy and truncate"):
                    log.rotate(step != "rename", text)
                    continue
                # Writers do not write whole lines at once.
                cut = chance.randrange(len(text))
                log.file.write(text[:cut])
                time.sleep(0.02)
                log.file.write(text[cut:])
                if step == "compress":
                    log.compress()
                assert is_killed or follower.poll() is None, (directory / "told").read_text()
                if step == "kill send" and not is_killed:
                    follower.kill()
                    follower.wait()
                    is_killed = True
                elif is_killed and chance.random() < 0.02:
                    follower, is_killed = subprocess.Popen(command, stdout=told, stderr=told), False
            killer.stop()
            deadline = time.monotonic() + 60
            while counted(cluster, "soak")[0] < lines and time.monotonic() < deadline:
                time.sleep(1)
            # Time for a line to count that should not.
            time.sleep(5)
        finally:
            killer.stopped.set()
            follower.terminate()
            follower.wait()
    found, expected = counted(cluster, "soak"), (lines, lines * (lines - 1) // 2)
    harness.say(f"{dict(done)}, kills of nodes: {killer.kills}; count and sum {found}, expected {expected}")
    assert found == expected, (directory / "told").read_text()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--haste", type=float, default=1, help="how many times as often to rotate, and to kill send")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, BASE_PORT, directory) as cluster:
        send = [os.path.abspath(harness.BINARY), "send", "--server", ",".join(cluster.urls)]
        with subprocess.Popen(send, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, bufsize=0) as piped:
            assert piped.stdin
            harness.say(f"from a pipe to an answer: {delay(cluster, 'pipe', piped.stdin.write)}")
        soak(cluster, Path(directory), send, options)


if __name__ == "__main__":
    main()
