"""What the comparisons share: options, missing peers, runs of `hourmark bench`, CPU times, medians and the verdict.

Every script prints a line of JSON for each run and a table at the end; `--json FILE` writes all of it. It exits with 1 if a figure
is beyond its limit or a ratio is below its floor, and with 77 if a peer is missing (then nothing is compared).
A missed goal is reported, but is not a failure.
"""
import argparse
import dataclasses
import importlib
import json
import os
import pathlib
import platform
import shutil
import signal
import statistics
import subprocess
import sys
import time

from support import harness

ROOT = pathlib.Path(__file__).resolve().parents[2]
TICKS = os.sysconf("SC_CLK_TCK")
SKIPPED = 77
# The share of a published ratio that a run must reach. The rest allows for the noise between runs.
FLOOR_SHARE = 0.8
# Flags of `hourmark bench` for the timestamps, which decide how many rollups the events create. live: the last minute. day: the last
# 24 hours, an import with up to 1,440 minutes per app. old: 24 hours beyond the minute retention.
TIMES = {"live": ["--live"], "day": [], "old": ["--first-hour", "2020-01-01T00"]}


def parser(doc, base_port, rounds=3):
    """The options that all scripts have."""
    options = argparse.ArgumentParser(description=doc, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--binary", default=harness.BINARY, help="the hourmark to measure")
    options.add_argument("--rounds", type=int, default=rounds, help="turns of each; the medians are reported")
    options.add_argument("--base-port", type=int, default=base_port, help="first of the ports that are used")
    options.add_argument("--json", type=pathlib.Path, help="write runs, medians and verdicts here")
    return options


def say(text):
    print(text, file=sys.stderr, flush=True)


def skip(what, how):
    say(f"skipped: {what} is missing; {how}")
    raise SystemExit(SKIPPED)


def program(name, how):
    """The path of a program, or the end of the script."""
    return shutil.which(name) or skip(name, how)


def module(name, how):
    """A Python module, or the end of the script."""
    try:
        return importlib.import_module(name)
    except ImportError:
        return skip(f"the Python module {name}", how)


def hourmark(binary):
    """Checks that there is a binary to measure."""
    return program(binary, "build it (cargo build --release) or set HOURMARK_BINARY")


def count(text):
    """10M, 500k or 7."""
    units = {"k": 1000, "m": 1_000_000}
    return int(text[:-1]) * units[text[-1].lower()] if text[-1].lower() in units else int(text)


def bench(binary, *flags, node_flags=()):
    """One run of `hourmark bench`: its report."""
    command = [binary, "bench", *map(str, flags), "-o", "json", *(["--", *node_flags] if node_flags else [])]
    run = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    if run.returncode != 0:
        raise SystemExit(f"{' '.join(command)}: {run.stderr}")
    return json.loads(run.stdout)


def save(binary, path, events, *flags):
    """Writes the events of a bench as NDJSON."""
    subprocess.run([binary, "bench", "--events", str(events), "--save", str(path), *map(str, flags)], check=True)


def ingest(report):
    """The numbers of a run of events that comparisons use."""
    numbers = {"events": report["events"], "events_per_s": report["events_per_second"], "cpu_us": report["cpu_us_per_event"],
               "p50_ms": report["ack_latency"]["p50_ms"], "p99_ms": report["ack_latency"]["p99_ms"], "partitions": report["partitions"]}
    if report["nodes"]:
        numbers["node_mib_max"] = max(node["memory_bytes_max"] for node in report["nodes"]) >> 20
    if report["fsync"]:
        numbers |= {"fsync_p50_ms": report["fsync"]["p50_ms"], "fsync_p99_ms": report["fsync"]["p99_ms"]}
    if report["verified"]:
        numbers["wrong"] = report["verified"]["wrong"]
    return numbers


def aggregated(report):
    """The same; its rate is that of events until an answer of all partitions has every one of them."""
    seconds = report["seconds"] + report["answer_seconds"]
    return ingest(report) | {"events_per_s": report["events"] / seconds, "acked_per_s": report["events_per_second"]}


def cpu(process):
    """CPU seconds, user and system, that a process has used so far."""
    fields = pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def yard():
    """Seconds that a fixed piece of work takes on one core, to see how much other work slows this machine."""
    begun, total = time.perf_counter(), 0
    for number in range(2_000_000):
        total += number & 7
    return round(time.perf_counter() - begun, 3)


class Processes:
    """Processes that end with the script."""

    def __init__(self):
        self.running = []

    def start(self, command, log):
        process = subprocess.Popen(command, stdout=log, stderr=log)
        self.running.append(process)
        return process

    def cpu(self):
        return sum(cpu(process.pid) for process in self.running)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.running:
            process.send_signal(signal.SIGTERM)
        for process in self.running:
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@dataclasses.dataclass(frozen=True)
class Expected:
    """The best ratio that docs/reference/performance.md has published, and its goal. If the ratio is a cost, lower is better."""

    published: float
    goal: float | None = None
    is_cost: bool = False

    @property
    def floor(self) -> float:
        """The worst ratio that passes. For a cost it is a ceiling, which is the floor of the inverse ratio."""
        return round(self.published / FLOOR_SHARE if self.is_cost else self.published * FLOOR_SHARE, 2)

    def reaches(self, figure: float, bound: float) -> bool:
        return figure <= bound if self.is_cost else figure >= bound


def describe_verdict(verdict: dict) -> str:
    outcome = "FAILED" if not verdict["has_passed"] else "goal missed" if verdict["is_goal_missed"] else "ok"
    return f"{outcome:11} {verdict['what']}: {verdict['figure']:,} ({verdict['bounds']})"


class Results:
    """Runs by what was measured, and what they say about the limits, floors and goals."""

    def __init__(self, options):
        self.options, self.runs, self.verdicts = options, {}, []
        self.machine = {"cores": os.cpu_count(), "kernel": platform.release(), "processor": processor(), "load_before": load()}

    def add(self, name, numbers):
        numbers = {key: round(value, 4) if isinstance(value, float) else value for key, value in numbers.items()}
        numbers |= {"yard_s": yard(), "load": load()[0]}
        self.runs.setdefault(name, []).append(numbers)
        print(json.dumps({"run": name, **numbers}), flush=True)

    def turns(self, runs, rounds=None):
        """Runs all of them in turn, repeatedly, so that other work on the machine affects all of them alike."""
        for number in range(rounds or self.options.rounds):
            names = list(runs) if number % 2 == 0 else list(reversed(runs))
            for name in names:
                self.add(name, runs[name]())

    def median(self, name, measure):
        return statistics.median(run[measure] for run in self.runs[name])

    def ratio(self, ours, theirs, measure):
        """Ratio of the medians, and of the best rounds, which other work has disturbed least."""
        best = [max(run[measure] for run in self.runs[name]) for name in (ours, theirs)]
        return self.median(ours, measure) / self.median(theirs, measure), best[0] / best[1]

    def check_limit(self, what: str, figure: float, limit: float) -> None:
        """Fails the script if the figure is above the limit."""
        verdict = {"bounds": f"limit {limit:g}", "has_passed": figure <= limit, "is_goal_missed": False}
        self.verdicts.append({"what": what, "figure": round(figure, 3)} | verdict)

    def check_ratio(self, what: str, figure: float, expected: Expected) -> None:
        """Fails the script if the ratio is worse than its floor, and reports whether it misses its goal."""
        bounds = f"{'ceiling' if expected.is_cost else 'floor'} {expected.floor:g}"
        is_goal_missed = False
        if expected.goal is not None:
            bounds += f", goal {expected.goal:g}"
            is_goal_missed = not expected.reaches(figure, expected.goal)
        verdict = {"bounds": bounds, "has_passed": expected.reaches(figure, expected.floor), "is_goal_missed": is_goal_missed}
        self.verdicts.append({"what": what, "figure": round(figure, 3)} | verdict)

    def check_speed(self, what: str, ours: str, theirs: str, expected: Expected) -> None:
        """Checks the ratio of two systems' events per second."""
        figure, best = self.ratio(ours, theirs, "events_per_s")
        cpu = ""
        if "cpu_us" in self.runs[ours][0] and "cpu_us" in self.runs[theirs][0]:
            cpu = f", CPU an event {self.median(theirs, 'cpu_us') / self.median(ours, 'cpu_us'):.2f}"
        self.check_ratio(f"{what}: events_per_s of {ours} / {theirs} (best rounds {best:.2f}{cpu})", figure, expected)

    def finish(self):
        """Prints the table, writes the file, ends the script."""
        measures = [measure for measure in dict.fromkeys(key for runs in self.runs.values() for key in runs[0])
                    if measure not in ("yard_s", "load")]
        rows = [["median of", "runs", *measures]]
        for name, runs in self.runs.items():
            cells = [text(self.median(name, measure)) if measure in runs[0] else "" for measure in measures]
            rows.append([name, str(len(runs)), *cells])
        widths = [max(map(len, column)) for column in zip(*rows)]
        print()
        for row in rows:
            print("  ".join([row[0].ljust(widths[0]), *(cell.rjust(width) for cell, width in zip(row[1:], widths[1:]))]).rstrip())
        print()
        for verdict in self.verdicts:
            print(describe_verdict(verdict))
        self.machine |= {"load_after": load(), "yard_s": [run["yard_s"] for runs in self.runs.values() for run in runs]}
        print(f"machine: {self.machine['processor']}, {self.machine['cores']} cores; load {self.machine['load_before'][0]} before,"
              f" {self.machine['load_after'][0]} after; yard {min(self.machine['yard_s'])} to {max(self.machine['yard_s'])} s")
        if self.options.json:
            medians = {name: {measure: self.median(name, measure) for measure in runs[0] if measure not in ("yard_s", "load")}
                       for name, runs in self.runs.items()}
            document = {"machine": self.machine, "medians": medians, "verdicts": self.verdicts, "runs": self.runs}
            self.options.json.write_text(json.dumps(document, indent=1) + "\n")
        raise SystemExit(0 if all(verdict["has_passed"] for verdict in self.verdicts) else 1)


def text(number):
    if not isinstance(number, (int, float)):
        return str(number)
    return f"{number:,.0f}" if abs(number) >= 1000 or float(number).is_integer() else f"{number:.3f}"


def load():
    return [round(value, 2) for value in os.getloadavg()]


def processor():
    try:
        lines = pathlib.Path("/proc/cpuinfo").read_text().splitlines()
    except OSError:
        return platform.processor()
    return next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), platform.machine())
