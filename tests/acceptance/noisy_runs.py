#!/usr/bin/env python3
"""Counts how often relative conditions fail on generated load tests whose requests are not independent.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/noisy_runs.py

Each run has a speed of its own, and slow phases of about half a minute. The goals are those for real runs: with three baselines, at most
1 of 12 unchanged runs fails, and at least 11 of 12 fail if they are 50% slower.
"""
import json
import math
import os
import random
import subprocess
import tempfile
from pathlib import Path

TRIALS = 120
CONDITIONS = ["p95>+10%", "route:p95>+10%"]
# The standard deviations of the logarithm of the speed.
RUN_DEVIATION = 0.06
PHASE_DEVIATION = 0.2
PHASE_KEPT_PER_SECOND = math.exp(-1 / 30)


def write_run(path: Path, factor: float, generator: random.Random) -> Path:
    speed = factor * generator.lognormvariate(0, RUN_DEVIATION)
    phase = generator.gauss(0, PHASE_DEVIATION)
    lines = ["app_id,timestamp,route,response_time_ms"]
    for second in range(900):
        phase = generator.gauss(PHASE_KEPT_PER_SECOND * phase, PHASE_DEVIATION * math.sqrt(1 - PHASE_KEPT_PER_SECOND**2))
        for route in [1, 2, 3, 4] * 3:
            lines.append(f"shop,{1_800_000_000 + second},/r{route},{20 * route * speed * generator.lognormvariate(phase, 0.5):.2f}")
    path.write_text("\n".join(lines) + "\n")
    return path


def failures(run: Path, baselines: list[Path]) -> list[bool]:
    flags = [f"--baseline={path}" for path in baselines] + [f"--fail-if={condition}" for condition in CONDITIONS]
    result = subprocess.run([os.environ["HOURMARK_BINARY"], "report", run, "-o", "json", *flags], capture_output=True, check=False)
    return [condition["failed"] for condition in json.loads(result.stdout)["conditions"]]


def main() -> None:
    generator = random.Random(1)
    results: dict[float, list[list[bool]]] = {1: [], 1.5: []}
    with tempfile.TemporaryDirectory() as directory:
        for _ in range(TRIALS):
            baselines = [write_run(Path(directory, f"{number}.csv"), 1, generator) for number in range(3)]
            for factor, found in results.items():
                found.append(failures(write_run(Path(directory, "run.csv"), factor, generator), baselines))
    for index, condition in enumerate(CONDITIONS):
        unchanged, slower = (sum(trial[index] for trial in found) for found in results.values())
        print(f"{condition} fails {unchanged} unchanged and {slower} slower runs of {TRIALS}")
        if max(unchanged, TRIALS - slower) > TRIALS / 12:
            raise SystemExit("missed the goal")


if __name__ == "__main__":
    main()
