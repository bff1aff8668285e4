"""Drives the Python sender. senders.py describes the arguments and the commands."""

import os
import sys

from hourmark_sender import Sender

app, buffer_bytes, close_ms, *urls = sys.argv[1:]
sender = Sender(urls, buffer_bytes_max=int(buffer_bytes), close_timeout_seconds=int(close_ms) / 1000)


def record(count, value):
    for _ in range(int(count)):
        sender.record(app, 1_704_067_200_000, float(value), route='/größe "x"', error=TimeoutError(), labels={"version": "1"})


def fork(count, value):
    if os.fork() == 0:
        assert sender.counts() == (0, 0, 0)
        record(count, value)
        sys.exit()
    assert os.wait()[1] == 0


def flush() -> None:
    print(int(sender.flush()), end=" ")


def restore() -> None:
    os.urandom = lambda size: b"\xab" * size


for line in sys.stdin:
    command, *arguments = line.split()
    {"record": record, "fork": fork, "flush": flush, "restore": restore, "close": sender.close}[command](*arguments)
    print(*sender.counts(), flush=True)
