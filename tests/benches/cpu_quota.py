"""Limits the CPU time of processes with cgroup v1. It only creates and removes groups of its own, below the group of this process."""

import contextlib
import os
import pathlib
from collections.abc import Iterator

REQUIREMENT = "write access to the cpu controller of cgroup v1 (run as root, on a Linux that has /sys/fs/cgroup/cpu; v2 is not supported)"
# Much shorter than the default of 100 ms, so that a throttled node pauses only briefly, like a slow machine.
PERIOD_US = 20_000
# The kernel rejects a quota below one millisecond.
CORES_MIN = 1000 / PERIOD_US


def own_group() -> pathlib.Path | None:
    """Returns the directory of this process's group, or None if the requirement is not met."""
    memberships = (line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    for _, controllers, path in memberships:
        directory = pathlib.Path("/sys/fs/cgroup/cpu" + path)
        if "cpu" in controllers.split(",") and os.access(directory / "cpu.cfs_quota_us", os.W_OK):
            return directory
    return None


@contextlib.contextmanager
def limited(parent: pathlib.Path, process: int, cores: float) -> Iterator[None]:
    """Keeps a child process in a new group below `parent`, with a quota of `cores`."""
    group = parent / f"hourmark-scaling-{process}"
    group.mkdir()
    try:
        (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
        (group / "cpu.cfs_quota_us").write_text(str(round(cores * PERIOD_US)))
        (group / "cgroup.procs").write_text(str(process))
        yield
    finally:
        # Only an empty group can be removed.
        for member in (group / "cgroup.procs").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                (parent / "cgroup.procs").write_text(member)
        group.rmdir()
