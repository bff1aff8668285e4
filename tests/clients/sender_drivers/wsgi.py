"""Records one event for each request, and one before uWSGI forks its workers. The arguments are APP URL."""

import json
import sys
import threading
from collections.abc import Callable

from hourmark_sender import Sender

TIME_MS = 1_704_067_200_000

app, url = sys.argv[1:]
sender = Sender([url], close_timeout_seconds=120)
sender.record(f"{app}-master", TIME_MS, 1.5)
assert threading.active_count() == 1, "a thread in the master can make a worker hang"


def application(environment: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    sender.record(app, TIME_MS, 1.5)
    is_flushed = environment["PATH_INFO"] == "/flush" and sender.flush()
    start_response("200 OK", [])
    return [json.dumps(is_flushed).encode()]
