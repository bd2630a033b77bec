"""Remembers until when a stop or a pause has held up a tree. Such a delay is no outage, and is not made up for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Container

_FEW_TREES: Final = 1000


class UntimedChanges:
    """The time of the last change for all trees, and the later ones for single trees.

    Attributes:
        count: how many changes there were, which tells a reader that something has changed.
        for_all: the only time that snapshots have. The overdue timers of a single tree fire at once.
    """

    def __init__(self) -> None:
        self.count = 0
        self.clear()

    def clear(self) -> None:
        """Forget all changes."""
        self.for_all = 0
        self._by_tree: dict[int, int] = {}
        self._max_trees = _FEW_TREES

    def note(self, root_key: int, time: int, in_memory: Container[int]) -> None:
        """Note a change of one tree or, with the key 0, of all.

        Among many trees, those that have ended or gone to disk are forgotten, so the trees in memory bound the size.
        """
        self.count += 1
        if not root_key:
            self.for_all = time
            return
        self._by_tree[root_key] = time
        if len(self._by_tree) > self._max_trees:
            self._by_tree = {key: time for key, time in self._by_tree.items() if key in in_memory}
            self._max_trees = max(_FEW_TREES, 2 * len(self._by_tree))

    def includes(self, root_key: int) -> bool:
        """Return whether a tree has had a change of its own."""
        return root_key in self._by_tree

    def find_last(self, root_key: int) -> int:
        """Return the time of a tree's last change. The key 0 gives that of all trees."""
        return max(self.for_all, self._by_tree.get(root_key, 0))

    def set_clock_back(self, milliseconds: int) -> None:
        """Make all times this much earlier."""
        self.count += 1
        self.for_all = max(self.for_all - milliseconds, 0)
        self._by_tree = {key: time - milliseconds for key, time in self._by_tree.items()}
