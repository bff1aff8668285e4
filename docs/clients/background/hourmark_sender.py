"""Sends events to Hourmark from a background thread, so that an outage never delays the caller. Needs Python 3.11 or newer.

Each process is a new producer with one batch in flight. A retry repeats the sequence number and the body, so the batch counts once.
"""

from __future__ import annotations

import atexit
import contextlib
import http.client
import json
import logging
import os
import random
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

_BATCH_BYTES = 512 * 1024  # Half of nginx's default limit for a request body.
_INTERVAL_SECONDS = 1
_ATTEMPT_SECONDS = 10
_BACKOFF_SECONDS_MIN = 0.1
_BACKOFF_SECONDS_MAX = 2  # Leaves time for another attempt within the default timeout of `close`.
_RETRY_AFTER_SECONDS_MAX = 60
_IDLE_SECONDS_MAX = 30  # A firewall may silently drop a connection that is idle for longer, and the next attempt would then hang.
# A node may hold a periodic batch for 1.1 seconds, to share a write with other senders. Meanwhile, the buffer fills and `close` waits.
_PERIODIC_EVENTS_MAX = 1000
_PERIODIC_BUFFER_BYTES_MIN = 4 * _BATCH_BYTES
_PERIODIC_CLOSE_SECONDS_MIN = 3

_log = logging.getLogger("hourmark")


class Counts(NamedTuple):
    """The events that this process has recorded. Each event is in exactly one of the counts."""

    sent: int
    pending: int
    dropped: int


class Sender:
    """A thread-safe, bounded buffer of events, and the thread that sends them. Create one for the lifetime of the process."""

    def __init__(self, urls: Sequence[str], *, buffer_bytes_max: int = 16 * 1024 * 1024, close_timeout_seconds: float = 5) -> None:
        """Raises ValueError unless `urls` has one or more HTTP or HTTPS URLs. The API key comes from HOURMARK_KEY."""
        if not urls or not all(url.scheme in ("http", "https") and url.hostname for url in map(urlsplit, urls)):
            raise ValueError(f"expected a list of http or https URLs, got {urls!r}")
        self._urls = list(urls)
        self._buffer_bytes_max = buffer_bytes_max
        self._close_timeout_seconds = close_timeout_seconds
        self._reset_locks: dict[int, threading.RLock] = {}
        self._reset()
        if "uwsgi" in sys.modules and not getattr(sys.modules["uwsgi"], "has_threads", False):
            _log.warning("hourmark: start uWSGI with --enable-threads, or idle workers will not send their events")
        atexit.register(self.close)
        if hasattr(os, "register_at_fork"):
            # A child inherits no thread, a lock that may be held, and events that its parent will send.
            os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        # The lock is never held during I/O. It is reentrant because a signal handler may call `close` during `record`.
        self._lock = threading.RLock()
        self._changed = threading.Condition(self._lock)
        self._lines: deque[bytes] = deque()
        self._buffer_bytes = 0
        self._recorded = 0
        self._accepted = 0
        self._flush_target = 0  # The value of `_accepted` at the latest flush.
        self._sent = 0
        self._pending = 0
        self._dropped_logged = 0
        self._closing = threading.Event()
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._process_id = os.getpid()

    def _reset_if_forked(self) -> None:
        # uWSGI forks without running Python's hooks. Each child has its own lock, because an inherited lock may be held.
        if self._process_id != os.getpid():
            with self._reset_locks.setdefault(os.getpid(), threading.RLock()):
                if self._process_id != os.getpid():
                    self._reset()

    def record(self, app: str, time_ms: int, value_ms: float | None, **fields: object) -> None:
        """Buffers an event without waiting or raising. The optional fields include method, route, status, error and labels.

        The value is None for a failure without a duration.
        Drops the event if it cannot be encoded, the buffer is full, the sender is closed, or this is uWSGI's master process.
        """
        line = _encode({**fields, "app_id": app, "timestamp": time_ms, "response_time_ms": value_ms})
        self._reset_if_forked()
        with self._lock:
            self._recorded += 1
            if self._closing.is_set() or _is_uwsgi_master():
                return
            self._ensure_thread()
            if line and self._buffer_bytes + len(line) <= self._buffer_bytes_max:
                self._lines.append(line)
                self._buffer_bytes += len(line)
                self._accepted += 1
                self._pending += 1

    def counts(self) -> Counts:
        """Returns how many events were acknowledged, are buffered or in flight, and were dropped or rejected."""
        self._reset_if_forked()
        with self._lock:
            return Counts(self._sent, self._pending, self._recorded - self._sent - self._pending)

    def flush(self) -> bool:
        """Sends the events recorded so far, and waits up to the close timeout. Returns False if some of them are still pending."""
        self._reset_if_forked()
        with self._lock:
            target = self._flush_target = self._accepted
            self._changed.notify_all()
            return self._changed.wait_for(lambda: self._has_settled(target), self._close_timeout_seconds)

    def close(self) -> None:
        """Sends the pending events, and drops those that remain after the timeout. Also runs when the interpreter exits."""
        self._reset_if_forked()
        with self._lock:
            self._closing.set()
            self._changed.notify_all()
        if self._thread and not self._stopped.is_set():
            self._thread.join(self._close_timeout_seconds)
        with self._lock:
            self._stopped.set()
            self._pending = 0
            self._changed.notify_all()
        self._log_drops()

    def _has_settled(self, events: int) -> bool:
        return self._accepted - self._pending >= events

    def _ensure_thread(self) -> None:
        # The thread starts with the first event, so a server that forks its workers has no thread at that time.
        if self._thread:
            return
        thread = threading.Thread(target=self._run, name="hourmark-sender", daemon=True)
        with contextlib.suppress(RuntimeError):  # If the process has too many threads, the next event tries again.
            thread.start()
            self._thread = thread

    def _run(self) -> None:
        producer = _Producer(self._urls, self._stopped)
        can_wait = self._buffer_bytes_max >= _PERIODIC_BUFFER_BYTES_MIN and self._close_timeout_seconds >= _PERIODIC_CLOSE_SECONDS_MIN
        with contextlib.closing(producer):
            while not self._closing.is_set() or self._pending:
                with self._lock:
                    is_urgent = self._changed.wait_for(self._is_batch_due, _INTERVAL_SECONDS)
                batch = self._take_batch()
                is_periodic = can_wait and not is_urgent and len(batch) <= _PERIODIC_EVENTS_MAX
                sent = producer.deliver(batch, self._log_drops, is_periodic=is_periodic) if batch else 0
                with self._lock:
                    if self._stopped.is_set():
                        return
                    self._sent += sent
                    self._pending -= len(batch)
                    self._changed.notify_all()
                self._log_drops()

    def _is_batch_due(self) -> bool:
        return self._closing.is_set() or self._buffer_bytes >= _BATCH_BYTES or not self._has_settled(self._flush_target)

    def _take_batch(self) -> list[bytes]:
        batch = []
        batch_bytes = 0
        with self._lock:
            while self._lines and batch_bytes < _BATCH_BYTES:
                batch.append(self._lines.popleft())
                batch_bytes += len(batch[-1])
            self._buffer_bytes -= batch_bytes
        return batch

    def _log_drops(self) -> None:
        with self._lock:
            dropped = self.counts().dropped - self._dropped_logged
            self._dropped_logged += dropped
        if dropped:
            _log.warning("hourmark: dropped %d events", dropped)


class _Producer:
    """Numbers the batches, and retries each batch on one node after another. Keeps its connection to a node that responds."""

    def __init__(self, urls: Sequence[str], stopped: threading.Event) -> None:
        self._urls = deque(urlsplit(url.rstrip("/")) for url in urls)
        self._stopped = stopped
        self._sequence = 0
        self._connection: http.client.HTTPConnection | None = None
        self._responded_at = 0.0
        self._headers = {"Content-Type": "application/x-ndjson"}
        if key := os.environ.get("HOURMARK_KEY", "").strip():
            self._headers["Authorization"] = f"Bearer {key}"

    def deliver(self, batch: list[bytes], log_drops: Callable[[], None], *, is_periodic: bool) -> int:
        """Retries until a response is final or the sender stops. Returns the number of acknowledged events."""
        if self._sequence == 0:  # Copies of a process that are restored from a snapshot must not share an ID.
            self._headers["Hourmark-Producer"] = os.urandom(16).hex()
        self._sequence += 1
        self._headers["Hourmark-Sequence"] = str(self._sequence)
        headers = {**self._headers, "Hourmark-Periodic": "true"} if is_periodic else self._headers
        backoff = _BACKOFF_SECONDS_MIN
        while not self._stopped.is_set():
            response = self._post(b"".join(batch), headers)
            rejected = response.rejected(len(batch))
            if rejected is not None:
                if rejected:
                    _log.warning("hourmark: events were rejected: %d %.1000s", response.status, response.text)
                return len(batch) - rejected
            if backoff == _BACKOFF_SECONDS_MIN:
                _log.warning("hourmark: retrying a batch: %d %.1000s", response.status, response.text)
            log_drops()  # The process may be killed before the outage ends. The backoff limits the rate.
            headers = self._headers  # A retry is already late, so no node should hold it.
            self.close()
            self._urls.rotate(-1)
            self._stopped.wait(max(backoff * random.uniform(0.5, 1), min(response.retry_after_seconds, _RETRY_AFTER_SECONDS_MAX)))
            backoff = min(2 * backoff, _BACKOFF_SECONDS_MAX)
        return 0

    def close(self) -> None:
        """Closes the connection. The next attempt opens a new one."""
        if self._connection:
            self._connection.close()
            self._connection = None

    def _post(self, body: bytes, headers: dict[str, str]) -> _Response:
        # Unlike the monotonic clock, the wall clock also advances while the machine is suspended.
        if abs(time.time() - self._responded_at) > _IDLE_SECONDS_MAX:
            self.close()
        is_reused = bool(self._connection and self._connection.sock)
        url = self._urls[0]
        connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        try:
            self._connection = self._connection or connect(url.netloc, timeout=_ATTEMPT_SECONDS)
            self._connection.request("POST", f"{url.path}/v1/events", body, headers)
            response = self._connection.getresponse()
            text = response.read().decode(errors="replace")
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.close()
            if is_reused and not isinstance(error, TimeoutError):
                # Servers close idle connections without notice, so this is not yet a failure of the node.
                return self._post(body, self._headers)
            return _Response(0, repr(error), 0)
        self._responded_at = time.time()
        retry_after = response.getheader("Retry-After", "")
        return _Response(response.status, text, int(retry_after) if retry_after.isdecimal() else 0)


class _Response(NamedTuple):
    status: int  # 0 after a network error.
    text: str
    retry_after_seconds: int

    def rejected(self, batch_events: int) -> int | None:
        """Returns the number of rejected events, or None if the batch must be retried."""
        if self.status in (0, 408, 429) or self.status >= 500 or (self.status == 400 and '"incomplete_body"' in self.text):
            return None
        if self.status != 200:
            return batch_events
        try:
            return int(json.loads(self.text)["rejected"])
        except (ValueError, KeyError, TypeError):  # The response is not from Hourmark.
            return None


def _is_uwsgi_master() -> bool:
    """The master must not start a thread: a worker hangs if uWSGI forks it while another thread wants Python's global lock."""
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi is None or not hasattr(uwsgi, "worker_id"):
        return False
    # Without `--master`, the first process forks the others and then becomes a worker itself.
    return bool(uwsgi.worker_id() == 0 and uwsgi.masterpid() in (0, os.getpid()))


def _encode(event: dict[str, object]) -> bytes | None:
    try:
        if isinstance(event.get("error"), BaseException):
            event["error"] = repr(event["error"])  # `str` can be empty, which would mean success.
        return json.dumps(event, allow_nan=False, separators=(",", ":"), default=str).encode() + b"\n"
    except Exception:  # The conversion of a field to text can raise anything.
        return None
