"""Polling for the benchmarks and the testbed."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def wait_until(
    condition: Callable[[], object], what: str, *, seconds: float, every: float, error: type[Exception] = TimeoutError
) -> None:
    """Poll until the condition is true, or raise `error`. The pause is constant, because benchmarks time the wait."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise error(f"Timed out after {seconds:.0f} s. Awaited: {what}.")
        time.sleep(every)
