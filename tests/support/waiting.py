"""Waits for a condition, with a deadline that turns a hang into a failure."""

import time
from collections.abc import Callable


def wait_until[Observation](
    what: str,
    observe: Callable[[], Observation],
    accept: Callable[[Observation], object] = bool,
    *,
    seconds: float = 180,
    pause_seconds: float = 0.1,
) -> Observation:
    """Returns the first observation that is accepted. After `seconds`, raises an `AssertionError` with the last observation."""
    deadline = time.monotonic() + seconds
    while not accept(observed := observe()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what}; last seen: {observed}")
        time.sleep(pause_seconds)
    return observed
