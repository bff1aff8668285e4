#!/usr/bin/env python3
"""Makes a data directory whose log's clock has a lead and a correction that was undone, and a backup, for `tests/e2e/upgrade`.

    HOURMARK_BINARY=RELEASE tests/data/golden/repaired_directory.py | zstd -19 > tests/data/golden/data-VERSION-repaired.tar.zst

Needs 0.7.0 or later, and libfaketime. It has everything that `corrected_directory.py` makes. The node then runs with a clock that is two
days behind, and once more with that clock repaired. So the partition's state has every kind of correction.
"""

import pathlib
import sys

import corrected_directory
from corrected_directory import retained_since
from routes_directory import future_clock, running, write_archive
from support.waiting import wait_until

BEHIND_SECONDS = 2 * 86_400


def fill(directory: pathlib.Path, clock: dict[str, str]) -> None:
    corrected_directory.fill(directory, clock)
    for next_clock, year in ((future_clock(int(clock["FAKETIME"]) - BEHIND_SECONDS), "2199"), (clock, "2200")):
        # Without this file, a single node trusts its clock immediately.
        (directory / "data-1/clock").unlink()
        with running(directory, next_clock, partitions=1) as cluster:
            wait_until(f"a retention since {year}", lambda: retained_since(cluster), lambda since, year=year: since.startswith(year))
            cluster.digests_agree()


if __name__ == "__main__":
    if sys.argv[1:]:
        raise SystemExit(__doc__)
    write_archive(fill, corrected_directory.responses, corrected_directory.directory_files)
