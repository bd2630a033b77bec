"""How far a multi-instance activity or an ad hoc subprocess has got."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.feel import decode_json

if TYPE_CHECKING:
    from collections.abc import Sequence

# Roughly the memory of a list's item, besides its text.
ITEM_BYTES = 56
# Shared by all missing results, also after a snapshot is loaded.
_NULL = b"null"


class LoopProgress:
    """The items of a multi-instance activity, and the results so far. Once it has ended no further item begins.

    The progress of an ad hoc subprocess has results, but no items.
    """

    __slots__ = (
        "_changed",
        "_values",
        "has_ended",
        "items",
        "results",
        "size_of_items",
        "size_of_results",
        "terminated_count",
    )

    def __init__(self, items: Sequence[bytes], results: Sequence[bytes] = (), *, has_ended: bool = False) -> None:
        self.has_ended = has_ended
        self.terminated_count = 0
        self._values: list[Any] | None = None
        self._changed: list[int] = []
        self.items = list(items)
        if results:
            self.results = [_NULL if result == _NULL else result for result in results]
        else:
            self.results = [_NULL] * len(self.items)
        self.size_of_items = sum(map(len, self.items)) + ITEM_BYTES * len(self.items)
        self.size_of_results = sum(map(len, self.results))

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that it takes."""
        return self.size_of_items + self.size_of_results

    @property
    def size_of_list(self) -> int:
        """The bytes of the results as a JSON list."""
        return self.size_of_results + len(self.results) + 1

    def set_result(self, index: int, result: bytes) -> None:
        """Keep the result of one item, or add one after the last."""
        if index == len(self.results):
            self.results.append(b"")
        self.size_of_results += len(result) - len(self.results[index])
        self.results[index] = result
        if self._values is not None:
            self._changed.append(index)

    def decode(self) -> tuple[list[Any], int]:
        """Return a multi-instance activity's results, which are valid for one step, and the bytes read for them."""
        if self._values is None:
            values: list[Any] = decode_json(b"[%b]" % b",".join(self.results))
            self._values = values
            return values, self.size_of_results
        read_bytes = 0
        for index in self._changed:
            self._values[index] = decode_json(self.results[index])
            read_bytes += len(self.results[index])
        self._changed.clear()
        return self._values, read_bytes

    def forget_values(self) -> None:
        """Free the decoded results, which take many times the memory of their JSON."""
        self._values = None
        self._changed.clear()
