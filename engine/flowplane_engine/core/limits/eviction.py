"""Decides what is paged out. When a kind of row exceeds its budget, those longest in memory go to disk.

Large and stopped trees stay in memory, because `core.limits.budgets` limits them by the memory that they take.
Attachments are always paged out.
"""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.limits.budgets import LARGE_BYTES
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.tables.message_buffer import MESSAGE_BYTES, measure_message
from flowplane_engine.languages.feel.errors import MACHINE_ERRORS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.state.state import State


# A tree beyond this size takes milliseconds to page, and may have thousands of jobs. It stays in memory much longer.
_HEAVY_BYTES: Final = 256 * 1024
# Once paging has begun, each checkpoint writes what is in memory. So the budget shrinks to this share, step by step.
_FINAL_SHARE: Final = 0.125
_STEP_BYTES: Final = MEGABYTE // 2
# Rows take up to this many times the memory of their events.
_EXPANSION: Final = 8
_read_size = attrgetter("tree_size")


class Eviction:
    """Keeps one state within its budget.

    Attributes:
        is_urgent: the state may have grown so much that `trim` cannot wait for a better moment.
        failure: the last unforeseen exception for which a row has stayed in memory.
    """

    def __init__(self, state: State, budget: int) -> None:
        """Ordinary trees may take the budget, heavy ones twice as much, messages half, and keys a quarter."""
        self.is_urgent = False
        self.failure: Exception | None = None
        self._state = state
        self._full = budget
        if state.pages.totals.is_used:
            self._budget = int(_FINAL_SHARE * budget)
        else:
            self._budget = budget
        self._written_bytes = self._loaded_before = self._harmless_bytes = 0

    def note(self, written_bytes: int) -> bool:
        """Count written bytes, and return whether `trim` is due. It reads all rows in memory, so it runs seldom."""
        state = self._state
        self._written_bytes += written_bytes
        growth = self._written_bytes + (state.pages.loaded_bytes - self._loaded_before) // _EXPANSION
        self.is_urgent = growth > self._full // _EXPANSION
        if self.is_shrinking or state.attachments.needs_paging or state.pages.totals.expired_shards:
            return True
        return growth >= max(self._full // 256, 4 * (len(state.instances) + len(state.messages)))

    @property
    def is_shrinking(self) -> bool:
        """Whether paging has just begun."""
        return self._state.pages.totals.is_used and self._budget > _FINAL_SHARE * self._full

    def trim(self) -> None:
        """Page out what exceeds the budget. No command may be running."""
        state = self._state
        pages = state.pages
        self._written_bytes = 0
        self._loaded_before = pages.loaded_bytes
        if state.attachments.needs_paging:
            state.attachments.page_out()
        state.start_keys.page_out(self._full // 4)
        used = self._measure()
        if used <= self._harmless_bytes and not self.is_shrinking:
            self._harmless_bytes = min(self._harmless_bytes, used + self._budget // 8)
            return
        final = int(_FINAL_SHARE * self._full)
        if pages.totals.is_used:
            self._budget = max(self._budget - _STEP_BYTES, final)
        else:
            self._budget = self._full
        # Only a root has a size.
        roots = [
            root
            for root in filter(_read_size, state.instances.values())
            if root.key != root.element.process.key and root.key not in state.stopped and root.key not in pages.pinned
        ]
        self._evict(
            [root for root in roots if root.tree_size <= _HEAVY_BYTES], _read_size, self._budget, pages.store_tree
        )
        heavy = [root for root in roots if _HEAVY_BYTES < root.tree_size <= LARGE_BYTES]
        self._evict(heavy, _read_size, 2 * self._full, pages.store_tree)
        # An expired message is due, so it would be loaded again at once.
        unexpired = [message for message in state.messages.values() if message.expires_at > state.now]
        self._evict(unexpired, measure_message, self._budget // 2, pages.store_message)
        remote = [next(iter(by_key.values())) for by_key in state.remote_subscriptions.values() if len(by_key) == 1]
        self._evict(remote, lambda _: MESSAGE_BYTES, self._budget // 4, pages.store_remote)
        self._harmless_bytes = self._measure() + self._budget // 8

    def _measure(self) -> int:
        """Return the bytes of the rows in memory.

        Measuring is ten times as fast as choosing what to page out, and under steady load nothing more is needed.
        """
        state = self._state
        messages = sum(map(measure_message, state.messages.values())) + MESSAGE_BYTES * len(state.remote_subscriptions)
        return messages + int(sum(map(_read_size, state.instances.values())))

    def _evict[T](
        self, oldest_first: Sequence[T], measure: Callable[[T], int], budget: int, store: Callable[[T], None]
    ) -> None:
        totals = self._state.pages.totals
        excess = sum(map(measure, oldest_first)) - budget
        for item in oldest_first:
            if excess <= 0:
                return
            size = measure(item)
            page_count = totals.pages
            try:
                store(item)
            except Exception as error:
                if isinstance(error, MACHINE_ERRORS) or totals.pages != page_count:
                    raise
                self.failure = error
            else:
                excess -= size
