"""How far a multi-instance activity or an ad hoc subprocess has got."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

# Roughly the memory of a list's item, besides its text.
ITEM_BYTES = 56
# Shared by all missing results, also after a snapshot is loaded.
_NULL = b"null"


class LoopProgress:
    """The items of a multi-instance activity, and the results so far. Once it has ended no further item begins.

    An ad hoc subprocess has one without items.
    """

    __slots__ = ("has_ended", "items", "results", "size_of_items", "size_of_results")

    def __init__(self, items: Sequence[bytes], results: Sequence[bytes] = (), *, has_ended: bool = False) -> None:
        self.has_ended = has_ended
        self.items = list(items)
        self.results = [_NULL if it == _NULL else it for it in results] or [_NULL] * len(self.items)
        self.size_of_items = sum(map(len, self.items)) + ITEM_BYTES * len(self.items)
        self.size_of_results = sum(map(len, self.results))

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that it takes."""
        return self.size_of_items + self.size_of_results

    def set_result(self, index: int, result: bytes) -> None:
        """Keep the result of one item, or add one after the last."""
        if index == len(self.results):
            self.results.append(b"")
        self.size_of_results += len(result) - len(self.results[index])
        self.results[index] = result
