#!/usr/bin/env python3
"""Pastes the command blocks of the runbook and the backup page into a shell, without pauses and under live traffic.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/operations_pages.py

Each cluster must end with the sender's own counts. The test fails if a command is neither run nor listed in `NOT_RUN`.
Machine 10.0.0.N becomes the Nth pair of loopback ports, and each path moves into a temporary directory. Needs curl, openssl and ss.
"""

import argparse
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time

from backup_restore import HANG_GUARD_SECONDS, Runbook, destroy, new_cluster, post, without_tls
from support import harness, load
from support.harness import say
from support.waiting import wait_until

# The start of a command, and the reason.
NOT_RUN = {
    "curl -fsS -o entry.bin ": "only a bug creates a quarantined entry",
    "export AWS_ACCESS_KEY_ID=... ": "the credentials are placeholders",
    "hourmark backup s3://example-backups/": "it needs Amazon S3; backup_restore.py uses an S3-compatible server",
    "PATH=/usr/local/bin:": "it would select an installed binary",
}

SHIMS = """
hourmark() { "$BINARY" "$@"; }
sudo() { "$@"; }
# A healthy node does not log the warning that the runbook searches for.
journalctl() { cat "$LOG"; echo 'a resource is used up'; }
"""


def blocks_of(page):
    """Yields the heading and the commands of each fenced block."""
    for section in without_tls(page).split("\n## "):
        heading = section.splitlines()[0].removeprefix("# ")
        for language, block in re.findall(r"```(\w*)\n(.*?) *```", section, re.DOTALL):
            text = re.sub(r"\\\n *", "", textwrap.dedent(block))
            if language == "console":
                commands = re.findall(r"^\$ (.*)", text, re.MULTILINE)
            else:
                # A line of a crontab starts with a schedule and a user.
                commands = re.sub(r"^([\d*]+ ){5}root ", "", text, flags=re.MULTILINE).splitlines()
            assert commands, f"a block of {heading!r} has no command"
            yield heading, commands


class Pages(Runbook):
    """Pastes sections, and keeps track of those that remain. `close` stops the nodes that the sections have started."""

    def __init__(self, directory, base_port, original):
        super().__init__(directory, base_port, original)
        self.started = None
        self.remaining = {}
        blocks = [*blocks_of("runbook.md"), *blocks_of("restore-and-recovery.md"), *blocks_of("../start/backing-up-a-cluster.md")]
        for start in NOT_RUN:
            assert any(command.startswith(start) for _, commands in blocks for command in commands), f"no page has {start!r}"
        for heading, commands in blocks:
            if runnable := [command for command in commands if not command.startswith(tuple(NOT_RUN))]:
                self.remaining.setdefault(heading, []).append(runnable)

    def paste(self, heading, blocks=None):
        """Runs the next blocks of a section, by default all. Returns the output of each."""
        return [self.paste_block(self.remaining[heading].pop(0)) for _ in range(blocks or len(self.remaining[heading]))]

    def paste_block(self, commands):
        say("\n".join(f"$ {command}" for command in commands))
        match commands:
            case ["systemctl stop hourmark"]:
                self.original.nodes[0].kill(signal.SIGTERM)
            case [command] if command.startswith("hourmark start"):
                self.started = self.start(command, (4, 5, 6) if "--join" in command else (7,))
            case [command] if command.startswith("hourmark status --check"):
                # The page says to repeat this command.
                wait_until(command, lambda: self.shell(command).returncode == 0)
            case _:
                run = self.shell("\n".join(commands))
                assert run.returncode == 0, f"exit code {run.returncode}:\n{run.stdout}{run.stderr}"
                return run.stdout
        return ""

    def shell(self, script):
        node = self.original.nodes[0]
        script = script.replace("127.0.0.1:370", "10.0.0.7:360").replace(" :3600", f" :{node.http}")
        script = script.replace(" /var/lib/hourmark", f" {os.path.relpath(node.data_dir, self.directory)}").replace(" /backup/", " backup/")
        machine = r"10\.0\.0\.([1-7]):3600"
        unmapped = re.search(r"://|\d\.\d+\.\d|\w:\d|[ =]/|systemctl", re.sub(f"http://{machine}", "URL", script))
        assert not unmapped, f"the test does not map an address, a path or a service in:\n{script}"
        script = re.sub(machine, lambda match: f"127.0.0.1:{self.base_port + 10 * (int(match[1]) - 1)}", script)
        # With HOURMARK_SERVER, no command can fall back to the default address.
        variables = {"PATH": os.environ["PATH"], "HOURMARK_SERVER": node.url, "TZ": "UTC"}
        variables |= {"BINARY": os.path.abspath(harness.BINARY), "LOG": node.log.name}
        command = ["bash", "--norc", "-euo", "pipefail", "-c", SHIMS + script]
        return subprocess.run(command, cwd=self.directory, env=variables, input="", capture_output=True, text=True,
                              timeout=HANG_GUARD_SECONDS, check=False)


class Sender(load.Load):
    def progress(self):
        """Waits for one more acknowledged request, and returns the number of all."""
        before = self.acked
        wait_until("an acknowledged request", lambda: self.acked > before)
        return self.acked

    def check_restored(self, cluster, required):
        """Resends all but the first `required` requests, which the backup must have. Each request must then count once."""
        sent = self.acked + 1  # One request may be in flight.
        for sequence in range(required, sent):
            wait_until("a retry", lambda sequence=sequence: load.post(cluster.urls[0], self.producer, sequence, HANG_GUARD_SECONDS))
        load.count_all(cluster, exactly=sent)
        say(f"ok: {sent} requests count once; {required} had to be in the backup")


def investigate(pages):
    pages.paste_block(["hourmark certs node-1=localhost"])
    events = "\n".join(json.dumps({"app_id": "search", "timestamp": f"{load.HOUR}:00:00Z", "response_time_ms": ms}) for ms in (1, -1))
    wait_until("a rejected event", lambda: post(pages.original.urls[0], events.encode(), {}))
    for heading, expected in {
        "Runbook": "node-3",
        "A node is overloaded": 'resource="write_memory"',
        "A disk is full": "/log\n",
        "Events are missing": 'reason="negative"}',
        "Entries are quarantined": "[]",
        "Connections are rejected": "",
        "A certificate is expiring": "notAfter=",
    }.items():
        output = "".join(pages.paste(heading))
        assert expected in output, (heading, output)


def back_up_and_restore(pages, sender):
    # Yesterday has one event, even if midnight passes during the test.
    now = int(time.time())
    events = "\n".join(json.dumps({"app_id": "daily", "timestamp": at * 1000, "response_time_ms": 1}) for at in (now - 86400, now))
    wait_until("a write", lambda: post(pages.original.urls[0], events.encode(), {"Hourmark-Producer": "daily", "Hourmark-Sequence": "0"}))
    pages.paste("Back up before an upgrade")
    pages.paste("Schedule backups", blocks=2)
    required = sender.progress()
    pages.paste("Schedule backups")

    comparison = pages.paste("Test a restore")[-1]
    restored, end = json.JSONDecoder().raw_decode(comparison)
    assert restored["total"]["count"] == json.loads(comparison[end:])["total"]["count"] == 1, comparison
    sender.check_restored(pages.started, required)
    pages.close()

    with new_cluster(pages.directory / "restored", pages.base_port + 30, nodes=1) as cluster:
        pages.paste("Restore a cluster")
        sender.check_restored(cluster, required)


def change_partitions(pages, sender):
    pages.paste("Change the number of partitions", blocks=2)
    sender.stop()  # Step 3.
    pages.paste("Change the number of partitions")
    for cluster in (pages.original, pages.started):
        load.count_all(cluster, exactly=sender.acked)
    say(f"ok: both clusters have all {sender.acked} requests")
    pages.close()


def lose_majority(pages, sender):
    def survivor_count(app):
        status, hour = harness.get(f"{survivor.url}/v1/apps/{app}/hours/{load.HOUR}?consistency=local")
        return hour["count"] if status == 200 else 0

    survivor, *others = pages.original.nodes
    required = sender.progress()
    wait_until("the survivor to have the requests", lambda: min(map(survivor_count, load.APPS)) >= required)
    destroy(others)
    wait_until("the symptom", lambda: harness.get(survivor.url + "/readyz")[0] == 503)
    assert "hourmark backup --from-data-dir" in pages.paste("The cluster has no majority")[0]
    pages.paste("Recover from a lost majority")
    # The survivor is stopped now, as this section requires. tests/e2e/damage.rs covers the damage itself.
    pages.paste("Recover from damaged files")
    sender.check_restored(pages.started, required)
    sender.urls = pages.started.urls
    sender.progress()
    sender.stop()
    load.count_all(pages.started, exactly=sender.acked)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base-port", type=int, default=25700, help="first of the 70 ports that are used")
    base_port = parser.parse_args().base_port
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # Unwinding stops the nodes.
    # A failure leaves the directory, which has the logs.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="hourmark-pages-"))
    with new_cluster(directory / "original", base_port) as original, Pages(directory, base_port, original) as pages:
        sender = Sender(original.urls, pause=0.1)
        sender.start()
        investigate(pages)
        back_up_and_restore(pages, sender)
        change_partitions(pages, sender)

        resumed = Sender(original.urls, pause=0.1)
        resumed.acked = sender.acked
        resumed.start()
        lose_majority(pages, resumed)
        missed = {heading: blocks for heading, blocks in pages.remaining.items() if blocks}
        assert not missed, f"run these blocks, or list them in NOT_RUN: {missed}"
    shutil.rmtree(directory)
    say("ok: every block has run, or is listed with a reason")


if __name__ == "__main__":
    main()
