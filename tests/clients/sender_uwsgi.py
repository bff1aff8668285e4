#!/usr/bin/env python3
"""Runs the Python sender in uWSGI, which forks without Python's hooks, and whose older versions do not run threads by default.

    tests/clients/sender_uwsgi.py [--port 27840]

Needs uwsgi_python3, from Debian's uwsgi-plugin-python3, and the binary that HOURMARK_BINARY names.
"""

import argparse
import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

from examples import HOUR, PATIENCE, Cluster, expect, say
from proxy import eventually, is_listening, running
from senders import DRIVERS, SOURCES
from support.harness import get

REQUESTS = 20
WARNING = "hourmark: start uWSGI with --enable-threads"


@contextlib.contextmanager
def uwsgi(app: str, cluster: Cluster, port: int, *options: str) -> Iterator[Path]:
    """Runs two workers, and yields the path of their log."""
    log = Path(cluster.directory, f"{app}.log")
    server = ["uwsgi_python3", "--master", "--processes", "2", "--http-socket", f"127.0.0.1:{port}", "--logto", str(log), "--need-app"]
    code = ["--pythonpath", str(SOURCES), "--wsgi-file", str(DRIVERS / "wsgi.py"), "--pyargv", f"{app} {cluster.urls[0]}"]
    with running([*server, *code, *options]):
        eventually("uWSGI listens", lambda: is_listening(port))
        yield log
    eventually("the workers have ended", lambda: not is_listening(port))


def counted(app: str, cluster: Cluster) -> int:
    return cluster.ask(f"/v1/hours/{HOUR}?app_id={app}")[1].get("count", 0)


def idle_workers_send_their_events(cluster: Cluster, port: int) -> None:
    with uwsgi("threads", cluster, port, "--enable-threads") as log:
        for _ in range(REQUESTS):
            expect("the status", get(f"http://127.0.0.1:{port}/", PATIENCE)[0], 200)
        eventually("the workers' events", lambda: counted("threads", cluster) >= REQUESTS)
    expect("the counts", (counted("threads", cluster), counted("threads-master", cluster)), (REQUESTS, 0))
    assert WARNING not in log.read_text()


def without_threads_the_sender_warns_and_can_flush(cluster: Cluster, port: int) -> None:
    with uwsgi("default", cluster, port) as log:
        for _ in range(REQUESTS):
            expect("the result of flush", get(f"http://127.0.0.1:{port}/flush", PATIENCE), (200, True))
    expect("counted events", counted("default", cluster), REQUESTS)
    text = log.read_text()
    expect(f"the warning in {text}", WARNING in text, "Python threads support is disabled" in text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, default=27840, help="the first of three ports")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, Cluster(1, options.port, directory) as cluster:
        for scenario in idle_workers_send_their_events, without_threads_the_sender_warns_and_can_flush:
            say(scenario.__name__)
            scenario(cluster, options.port + 2)
    say("uWSGI: passed")


if __name__ == "__main__":
    main()
