"""The pause between polls that are costly, such as a run of kubectl or an observation of a cluster."""

import time


def back_off(waiting_since: float, min_seconds: float) -> None:
    """Sleep for longer as a wait goes on, because each poll takes CPU time from the work that it waits for."""
    time.sleep(min(min_seconds + (time.monotonic() - waiting_since) / 4, 1.0))
