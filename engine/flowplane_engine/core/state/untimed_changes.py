"""Remembers until when a stop or a pause has held up a tree. Such a delay is no outage, and is not made up for."""

from __future__ import annotations

from typing import Final

_MAX_TREES: Final = 1000


class UntimedChanges:
    """The time of the last change for all trees, and the later ones for single trees. No snapshot has them."""

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        """Forget all changes."""
        self._for_all = 0
        self._by_tree: dict[int, int] = {}

    def note(self, root_key: int, time: int) -> None:
        """Note a change of one tree or, with the key 0, of all. The oldest of too many trees counts for all."""
        if not root_key:
            self._for_all = time
            return
        self._by_tree.pop(root_key, None)
        self._by_tree[root_key] = time
        if len(self._by_tree) > _MAX_TREES:
            self._for_all = max(self._for_all, self._by_tree.pop(next(iter(self._by_tree))))

    def find_last(self, root_key: int) -> int:
        """Return the time of a tree's last change. The key 0 gives that of all trees."""
        return max(self._for_all, self._by_tree.get(root_key, 0))

    def set_clock_back(self, milliseconds: int) -> None:
        """Make all times this much earlier."""
        self._for_all -= milliseconds
        self._by_tree = {key: time - milliseconds for key, time in self._by_tree.items()}
