#!/usr/bin/env python3
"""Tests how the benchmarks tell a regression from noise, with made-up figures. It starts no node."""

import argparse
import contextlib
import io
import itertools
import sys
import unittest
import unittest.mock

from support import side_by_side
from support.side_by_side import CONFIRMING_ROUNDS, Results, builds


def judge(new: list[float], old: list[float] | None, measure: str = "cpu_us") -> tuple[int, str]:
    """Returns the exit status, and the order of the runs with a letter for each binary. The figures repeat if they run out."""
    figures = {sys.executable: ("n", itertools.cycle(new)), "/old": ("o", itertools.cycle(old or []))}
    order = []

    def run(options: argparse.Namespace) -> dict[str, float]:
        letter, values = figures[options.binary]
        order.append(letter)
        return {measure: next(values)}

    options = argparse.Namespace(binary=sys.executable, against=old and "/old", rounds=1, confirming_rounds=CONFIRMING_ROUNDS, json=None)
    results = Results(options)
    runs = builds("run", run, options)
    output = io.StringIO()
    with unittest.mock.patch.object(side_by_side, "yard", float), contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        results.turns(runs)
        results.check_regressions(runs, [measure])
        results.report_goal("an unreachable goal", results.median("run", measure), at_most=-1)
        try:
            results.finish()
        except SystemExit as end:
            status = end.code
    assert "goal missed" in output.getvalue()
    return status, "".join(order)


class Verdicts(unittest.TestCase):
    def test_a_missed_goal_passes_without_an_old_binary(self) -> None:
        self.assertEqual(judge([100], None), (0, "n"))

    def test_a_difference_within_the_tolerance_needs_no_further_turn(self) -> None:
        self.assertEqual(judge([125], [100]), (0, "no"))

    def test_a_regression_fails_after_alternating_turns(self) -> None:
        self.assertEqual(judge([126], [100]), (1, "noonnoonno"))

    def test_one_disturbed_run_passes(self) -> None:
        self.assertEqual(judge([300, 100], [100]), (0, "noon"))

    def test_runs_that_overlap_pass_despite_their_medians(self) -> None:
        self.assertEqual(judge([200], [100, 100, 100, 100, 210])[0], 0)

    def test_a_rate_regresses_when_it_falls(self) -> None:
        self.assertEqual(judge([200], [100], "events_per_s")[0], 0)
        self.assertEqual(judge([70], [100], "events_per_s")[0], 1)

    def test_a_cost_can_be_zero(self) -> None:
        self.assertEqual(judge([0], [0])[0], 0)
        self.assertEqual(judge([1], [0])[0], 1)


if __name__ == "__main__":
    unittest.main()
