"""Tests wait for a condition, never for a duration."""

import time
from contextlib import suppress


def wait_until(condition, explain=str, seconds=200, min_pause=0.05):
    """Return the condition's first true result. An `OSError` counts as false, because a node may be starting."""
    started = time.monotonic()
    while time.monotonic() < started + seconds:
        with suppress(OSError):
            if result := condition():
                return result
        # The pauses grow, because each poll takes CPU time from the work that it waits for.
        time.sleep(min(min_pause + (time.monotonic() - started) / 10, 0.25))
    raise AssertionError(f"Timed out. {explain()}")
