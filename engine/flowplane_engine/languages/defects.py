"""Counts the unforeseen exceptions that an evaluation turns into an ordinary failure, so that operators see them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable


class Defects:
    """The defects that one process has met. The process sets `log`, because the languages do no I/O."""

    def __init__(self) -> None:
        self.count = 0
        self.log: Callable[[Exception], None] = lambda _: None

    def report(self, error: Exception) -> None:
        """Count and log an exception."""
        self.count += 1
        self.log(error)


DEFECTS: Final = Defects()
