#!/usr/bin/env python3
"""Measures the CPU time of every interface, for a small input and for one that is ten times as large.

    tests/benches/breadth.py [--seed 1] [--parts ingest cluster report] [--rows TEXT...] [--list] [--against OLD_BINARY]

Needs Linux and `pip install duckdb grpcio confluent-kafka`. A round of one binary takes about five minutes on two cores, and up to 4 GB of
temporary space. The seed changes names, rates and times. The parts are:

    ingest    One request of each kind that clients send, from four clients. The large input has ten times as many events in a request.
    cluster   Queries, pages, exports and operations. The large cluster has ten times as many events and apps, over eight days, and its
              busiest app has ten times as many routes, instances and deploys.
    report    `hourmark report` and DuckDB on the same files.

A figure is the CPU time of three nodes and of the command, if there is one, less what idle nodes use in that time. It is never wall time,
so a busy machine changes it little. A write lasts until the partitions report no lag. A query runs twice, each time after a new event, and
the lower figure counts. A growth far above 10 means that the cost grows faster than the job.

Earlier rows fill caches for later ones, so compare only runs with the same --rows.
"""

import argparse
import functools

import breadth_cluster
import breadth_ingest
import breadth_report
from support import side_by_side
from support.side_by_side import Figures, Results, builds, count, old_name, say, text

PARTS = {"ingest": breadth_ingest, "cluster": breadth_cluster, "report": breadth_report}
SIZES = ["small", "large"]
# With fewer, the small cluster can lack the apps and versions that some rows need.
EVENTS_MIN = 10_000


def select(options: argparse.Namespace) -> dict[str, list[str]]:
    """Returns the names of the selected rows of each part that has any."""
    patterns = [pattern.lower() for pattern in options.rows]
    names = {part: [name for name in PARTS[part].NAMES if any(pattern in name.lower() for pattern in patterns)] for part in options.parts}
    return {part: selected for part, selected in names.items() if selected}


def measure(part: str, names: set[str], options: argparse.Namespace) -> Figures:
    figures = {}
    for row in PARTS[part].measure(options, names):
        say(f"{row.name}: {text(row.small)} and {text(row.large)}")
        figures |= {f"{row.name}, small": row.small, f"{row.name}, large": row.large}
    return figures


def check_regressions(results: Results, part: str, names: list[str]) -> None:
    """Repeats only the rows that look worse, because among so many rows, some always do."""
    rows = {f"{name}, {size}": name for name in names for size in SIZES if not name.startswith(breadth_report.PEER)}

    def repeat(suspects: list[str]) -> side_by_side.Runs:
        return builds(part, functools.partial(measure, part, {rows[suspect] for suspect in suspects}), results.options)

    results.check_pair(part, list(rows), repeat)


def table(results: Results, selection: dict[str, list[str]]) -> list[list[str]]:
    def ratio(figure: float, base: float) -> str:
        return f"{figure / base:.2f}" if base else ""

    old_titles = ["old small", "old large", "small / old", "large / old"] if results.options.against else []
    lines = [["median CPU ms", *SIZES, "growth", *old_titles]]
    for part, names in selection.items():
        for name in names:
            small, large = new = [results.median(part, f"{name}, {size}") for size in SIZES]
            lines.append([name, text(small), text(large), ratio(large, small)])
            if old_titles:
                old = [results.median(old_name(part), f"{name}, {size}") for size in SIZES]
                lines[-1] += [*map(text, old), *map(ratio, new, old, strict=True)]
    return lines


def main() -> None:
    parser = side_by_side.parser(__doc__, base_port=25900, rounds=1)
    side_by_side.add_comparison(parser)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--events", type=count, default="1M", help="of the large cluster and the large files")
    parser.add_argument("--parts", nargs="+", choices=list(PARTS), default=list(PARTS))
    parser.add_argument("--rows", nargs="+", default=[""], metavar="TEXT", help="only the rows with one of these texts in their name")
    parser.add_argument("--list", action="store_true", help="print the names of the selected rows, and measure nothing")
    options = parser.parse_args()
    if options.events < EVENTS_MIN:
        parser.error(f"--events must be at least {EVENTS_MIN}")
    selection = select(options)
    for pattern in options.rows:
        if not any(pattern.lower() in name.lower() for names in selection.values() for name in names):
            parser.error(f'no row has "{pattern}" in its name: see --list')
    if options.list:
        print("\n".join(f"{part}: {name}" for part, names in selection.items() for name in names))
        return
    options.binary = side_by_side.hourmark(options.binary)
    for module in "duckdb", "grpc", "confluent_kafka":
        side_by_side.module(module, "pip install duckdb grpcio confluent-kafka")
    results = Results(options)
    for part, names in selection.items():
        results.turns(builds(part, functools.partial(measure, part, set(names)), options))
        check_regressions(results, part, names)
    results.finish(table(results, selection))


if __name__ == "__main__":
    main()
