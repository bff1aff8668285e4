#!/usr/bin/env python3
"""Tests docs/prometheus-alerts.yml with promtool, and checks the rules against their tests, the runbook and the metrics reference.

    tests/clients/alerts.py

Needs promtool on the PATH, and PyYAML.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

DOCS = Path(__file__).resolve().parents[2] / "docs"
RULES = DOCS / "prometheus-alerts.yml"
TESTS = Path(__file__).with_name("alerts_test.yml")
RUNBOOK = "docs/operations/runbook.md#"
# Prometheus adds these labels to every series that it scrapes.
TARGET_LABELS = {"job", "instance"}

Rule = dict[str, Any]
Test = dict[str, Any]


def main() -> None:
    subprocess.run(["promtool", "check", "rules", "--lint-fatal", RULES], check=True)
    subprocess.run(["promtool", "test", "rules", TESTS], check=True)
    rules = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
    tests = yaml.safe_load(TESTS.read_text())["tests"]
    problems = [
        f"{rule['alert']}: {problem}"
        for rule in rules
        for problem in [*check_tests(rule, tests), *check_docs(rule), *check_metrics(rule, tests)]
    ]
    if problems:
        sys.exit("\n".join(problems))
    print(f"{len(rules)} alert rules passed {len(tests)} tests")


def check_tests(rule: Rule, tests: list[Test]) -> Iterator[str]:
    """Requires a test in which the alert fires, and one in which it has all its inputs and does not fire."""
    if not any(expected_alerts(rule, test) for test in tests):
        yield f"no test expects the alert to fire; add one to {TESTS.name}"
    quiet = [test for test in tests if not expected_alerts(rule, test)]
    if not any(metrics(rule["expr"]) <= metrics(" ".join(inputs(test))) for test in quiet):
        yield f"no test has the alert's metrics and expects it not to fire; add one to {TESTS.name}"
    # A label that the expression drops would leave a gap in the summary.
    used = set(re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"]))
    for alert in (alert for test in tests for alert in expected_alerts(rule, test)):
        for label in sorted(used - labels(alert)):
            yield f"the summary uses the label {label}, which {alert} does not have"


def check_docs(rule: Rule) -> Iterator[str]:
    """Requires a runbook section that names the alert."""
    name = f"`{rule['alert']}`"
    anchor = rule["annotations"]["runbook"].removeprefix(RUNBOOK)
    sections = (DOCS / "operations/runbook.md").read_text().split("\n## ")[1:]
    if not any(heading_anchor(section) == anchor and name in section for section in sections):
        yield f"runbook.md has no section #{anchor} that names the alert"


def check_metrics(rule: Rule, tests: list[Test]) -> Iterator[str]:
    """Requires that nodes export the rule's metrics, with the labels that the tests assume. The reference is generated from the code."""
    rows = re.findall(r"^\| `(hourmark_\w+)(?:\{(.*?)\})?`", (DOCS / "reference/metrics.md").read_text(), re.MULTILINE)
    exported = {name: set(re.findall(r"\w+", names)) | TARGET_LABELS for name, names in rows}
    for name in sorted(metrics(rule["expr"]) - {"up"}):
        if name not in exported:
            yield f"{name} is not in docs/reference/metrics.md"
            continue
        for series in (series for test in tests for series in inputs(test) if name in metrics(series)):
            if labels(series) != exported[name]:
                yield f"the test input {series} must have the labels {sorted(exported[name])}"


def expected_alerts(rule: Rule, test: Test) -> list[str]:
    samples = [sample["labels"] for case in test["promql_expr_test"] for sample in case["exp_samples"]]
    return [sample for sample in samples if f'alertname="{rule["alert"]}"' in sample]


def inputs(test: Test) -> list[str]:
    return [series["series"] for series in test["input_series"]]


def metrics(text: str) -> set[str]:
    return set(re.findall(r"\b(?:hourmark_\w+|up)\b", text))


def labels(series: str) -> set[str]:
    return set(re.findall(r'(\w+)="', series))


def heading_anchor(section: str) -> str:
    return re.sub(r"[^\w-]", "", section.splitlines()[0].lower().replace(" ", "-"))


if __name__ == "__main__":
    main()
