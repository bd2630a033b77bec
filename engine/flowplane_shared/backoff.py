"""Exponential backoff between the attempts of a request."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator

# No pause needs more doublings, and many more would overflow a float.
_MAX_DOUBLINGS: Final = 32


class Backoff(NamedTuple):
    """Pauses that double with each failure in a row."""

    first_seconds: float
    max_seconds: float

    def after(self, failures: int) -> float:
        """Return the seconds to wait after this many failures."""
        return min(self.first_seconds * 2.0 ** min(failures - 1, _MAX_DOUBLINGS), self.max_seconds)

    def pauses(self) -> Iterator[float]:
        """Yield the seconds to wait after each failure."""
        return map(self.after, count(1))
