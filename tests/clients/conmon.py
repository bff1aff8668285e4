#!/usr/bin/env python3
"""Runs an unbuffered Python program under a real conmon, and checks that `report` and `send --follow` count each of its requests.

    HOURMARK_BINARY=target/debug/hourmark tests/clients/conmon.py

conmon writes the logs of CRI-O and Podman. The program is not in a container, because a script takes the place of the OCI runtime.
The follower is killed while a line is incomplete.
"""

import json
import pathlib
import subprocess
import sys
import tempfile

from support import harness
from support.waiting import wait_until

BASE_PORT = 26400
REQUESTS = 5000
# Each request's response time is its number, so that the sum reveals a lost request even beside a doubled one.
EXPECTED = (REQUESTS, sum(range(REQUESTS)))

# `print` writes the line feed separately. In the middle of the run, the program waits before it until the file `resume` exists.
PROGRAM = f"""
import json, os, sys, time
for number in range({REQUESTS}):
    line = json.dumps({{"service": "shop", "time": "2026-03-01T10:00:00Z", "path": "/cart", "status": 200, "duration_ms": number,
                       "padding": "x" * (20000 if number % 1000 == 1 else 40)}})
    if number == {REQUESTS // 2}:
        sys.stdout.write(line[:30])
        print("a message between the parts of a line", file=sys.stderr)
        while not os.path.exists("resume"):
            time.sleep(0.01)
        line = line[30:]
    print(line)
    time.sleep(0.0002)
"""

# conmon calls `RUNTIME create --bundle DIRECTORY --pid-file FILE ID`, and then watches the process in that file.
RUNTIME = f"""#!/bin/sh
cd "$3"
PYTHONUNBUFFERED=1 {sys.executable} program.py &
printf %s $! >"$5"
"""


def counted(cluster: harness.Cluster) -> tuple[int, float]:
    status, body = cluster.ask("/v1/summary?app_id=shop")
    return (body["count"], body["sum_ms"]) if status == 200 else (0, 0)


def start_conmon(directory: pathlib.Path, log: pathlib.Path) -> subprocess.Popen[bytes]:
    (directory / "program.py").write_text(PROGRAM)
    runtime = directory / "runtime"
    runtime.write_text(RUNTIME)
    runtime.chmod(0o755)
    names = ["--cid", "shop", "--cuuid", "shop", "--name", "shop"]
    places = ["--bundle", directory, "--socket-dir-path", directory, "--container-pidfile", directory / "pid"]
    command = ["conmon", "--sync", "--api-version", "1", "--runtime", runtime, "--log-path", f"k8s-file:{log}"]
    return subprocess.Popen([*command, *names, *places])


def main() -> None:
    with tempfile.TemporaryDirectory() as name, harness.Cluster(1, BASE_PORT, name) as cluster:
        directory = pathlib.Path(name)
        log = directory / "0.log"
        follow = [harness.BINARY, "send", "--follow", log, "--state", directory / "state", "--server", cluster.urls[0]]
        follower = subprocess.Popen(follow)
        conmon = start_conmon(directory, log)
        try:
            wait_until("the first half", lambda: counted(cluster)[0] >= REQUESTS // 2, seconds=120)
            # The state has the begun line of stdout, and then the length 0 for that of stderr.
            wait_until("a saved part", lambda: b'"time": "2\0' in (directory / "state").read_bytes(), seconds=120)
            follower.kill()
            follower.wait()
            follower = subprocess.Popen(follow)
            (directory / "resume").touch()
            assert conmon.wait(120) == 0
            wait_until("all requests", lambda: counted(cluster)[0] >= REQUESTS, seconds=120)
            follower.terminate()
            assert follower.wait(60) == 0
        finally:
            (directory / "resume").touch()
            follower.kill()
            conmon.wait(120)
        assert counted(cluster) == EXPECTED, counted(cluster)

        parts = log.read_bytes().count(b" stdout P ")
        assert parts > 0
        report = subprocess.run([harness.BINARY, "report", log, "-o", "json"], check=True, stdout=subprocess.PIPE)
        total = json.loads(report.stdout)["total"]
        assert (total["count"], total["sum_ms"]) == EXPECTED, total
        harness.say(f"ok: report and send --follow count all {REQUESTS} requests of a log with {parts} partial records")


if __name__ == "__main__":
    main()
