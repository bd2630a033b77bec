"""Tests wait for a condition, never for a duration."""

from collections.abc import Callable
from typing import Any

from embedded.http_client import MIN_PAUSE_SECONDS, wait_for


def wait_until(
    condition: Callable[[], Any],
    what: str = "The awaited state",
    *,
    seconds: float = 120,
    min_pause: float = MIN_PAUSE_SECONDS,
) -> Any:
    """Return the condition's first true result. The timeout is generous even on a busy machine."""
    return wait_for(lambda: condition() or None, seconds=seconds, what=what, min_pause=min_pause)
