"""A Hourmark client for Python 3.14+. As a program: python3 hourmark.py STATE_FILE URL... < lines of `app time_ms value_ms`.

A line can end with optional fields, each as a tab and `name=value`, or `labels.name=value` for a label.
"""

from __future__ import annotations

import http.client
import json
import os
import random
import sys
import threading
import time
from collections.abc import Callable
from urllib.parse import urlsplit

BATCH_EVENTS = 1000
ATTEMPT_SECONDS = 10
CONNECTIONS = {"http": http.client.HTTPConnection, "https": http.client.HTTPSConnection}


def _next_identity(path: str) -> dict[str, str]:
    # The state file grows by a random byte for each batch: its first 16 bytes are the producer, its length is the sequence.
    # The server remembers a producer for a day and has room for only so many, so a new id at each start would let a crash loop fill
    # that room. It refuses sequences below the newest 4,096, so they cannot be random or come from a clock. A length only grows,
    # whenever the process dies. If it grew by exactly one, that byte is ours: processes that share the file need no lock.
    with open(path, "a+b", buffering=0) as file:
        while True:
            before = os.fstat(file.fileno()).st_size
            file.write(os.urandom(1))
            if before >= 16 and os.fstat(file.fileno()).st_size == before + 1:
                os.fsync(file.fileno())
                file.seek(0)
                return {"Hourmark-Producer": file.read(16).hex(), "Hourmark-Sequence": str(before + 1)}


class Client:
    """Safe for threads. on_refused(status, answer, body) hears of events that are not sent again; it must not call the client."""

    def __init__(self, urls: list[str], state_file: str, on_refused: Callable[[int, str, bytes], None], retry_seconds: float = 30):
        self._urls = [urlsplit(url.rstrip("/")) for url in urls]
        if not urls or not all(url.scheme in CONNECTIONS and url.hostname for url in self._urls):
            raise ValueError(f"expected http or https URLs, got {urls}")
        self._state_file, self._on_refused, self._retry_seconds = state_file, on_refused, retry_seconds
        self._lock = threading.RLock()
        self._lines: list[str] = []
        self._frozen: tuple[dict[str, str], bytes] | None = None
        self._not_before, self._failure = time.monotonic(), ""

    def record(self, app: str, time_ms: int, value_ms: float | None, **fields: str | int | bool | dict[str, str] | None) -> None:
        """Adds an event. The optional fields are method, route, status, error (a boolean or an error text), and labels (a dict).

        The value is None for a failure without a duration.
        Raises ValueError for NaN and infinity. An OSError means that a flush failed. The event is kept, so do not record it again.
        """
        line = json.dumps({**fields, "app_id": app, "timestamp": time_ms, "response_time_ms": value_ms}, allow_nan=False)
        with self._lock:
            self._lines.append(line + "\n")
            if len(self._lines) >= BATCH_EVENTS:
                self.flush()

    def flush(self) -> None:
        """Sends all recorded events. After an OSError (TimeoutError, if retries ran out) the rest is kept for the next flush."""
        with self._lock:
            while self._frozen or self._lines:
                if not self._frozen:
                    self._frozen = _next_identity(self._state_file), "".join(self._lines[:BATCH_EVENTS]).encode()
                    del self._lines[:BATCH_EVENTS]
                identity, body = self._frozen
                status, answer, refused = self._deliver(identity, body)
                self._frozen = None
                if refused:
                    self._on_refused(status, answer, body)

    def close(self) -> None:
        self.flush()

    def _deliver(self, identity: dict[str, str], body: bytes) -> tuple[int, str, bool]:
        deadline, back_off = time.monotonic() + self._retry_seconds, 0.1
        while True:
            time.sleep(max(0, min(self._not_before, deadline) - time.monotonic()))
            if self._not_before > deadline:
                raise TimeoutError(f"batch kept for the next flush: {self._failure}")
            url, wait = self._urls[0], back_off * random.uniform(0.5, 1)
            connection = CONNECTIONS[url.scheme](url.netloc, timeout=ATTEMPT_SECONDS)
            try:
                headers = {"Content-Type": "application/x-ndjson", **identity}
                if key := os.environ.get("HOURMARK_KEY"):
                    headers["Authorization"] = f"Bearer {key}"
                connection.request("POST", f"{url.path}/v1/events?errors_max={BATCH_EVENTS}", body, headers)
                response = connection.getresponse()
                status, answer = response.status, response.read().decode(errors="replace")
                if status == 200:
                    return status, answer, json.loads(answer)["rejected"] > 0
                if status < 500 and status not in (408, 429) and '"incomplete_body"' not in answer:
                    return status, answer, True
                self._failure, wait = f"{status} {answer}", max(wait, int(response.getheader("Retry-After", "0")))
            except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError) as error:  # no answer, or not Hourmark's
                self._failure = repr(error)
            finally:
                connection.close()
            self._urls.append(self._urls.pop(0))
            self._not_before, back_off = time.monotonic() + wait, min(2 * back_off, 5)


def _parse_fields(pairs: list[str]) -> dict:
    fields, labels = {}, {}
    for pair in pairs:
        name, _, value = pair.partition("=")
        target = labels if name.startswith("labels.") else fields
        target[name.removeprefix("labels.")] = value
    return {**fields, "labels": labels} if labels else fields


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit("usage: hourmark.py STATE_FILE URL... < lines of `app time_ms value_ms`")
    exit_code = 0

    def fail(message: str) -> None:
        nonlocal exit_code
        exit_code = 1
        print(message, file=sys.stderr)

    retry_seconds = int(os.environ.get("RETRY_SECONDS", "30"))
    client = Client(sys.argv[2:], sys.argv[1], lambda status, answer, _: fail(f"rejected: {status} {answer}"), retry_seconds)
    for number, line in enumerate(sys.stdin.buffer, 1):
        try:
            event, *fields = line.decode().rstrip("\r\n").split("\t")
            app, time_ms, value_ms = event.rsplit(" ", 2)
            client.record(app, int(time_ms), float(value_ms), **_parse_fields(fields))
        except (ValueError, TypeError) as error:
            fail(f"line {number}: {error}")
        except OSError as error:
            print(error, file=sys.stderr)
    try:
        client.close()
    except OSError as error:
        fail(f"gave up: {error}")
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
