"""Remembers what each tree waits for, so that only a change of that advances it again.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.reasons import WaitCause

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.progress import Progress
    from flowplane_engine.core.waits.reasons import WaitReason

_RETRY_MS: Final = 1000
# Trees wait for the answer of a partition with a number, or for this, which stands for the next retry.
_RETRY: Final = 0
# These end with a change that `retry` notices for all trees at once.
_LASTING: Final = (WaitCause.STOPPED, WaitCause.MEMORY, WaitCause.LATE_WORK)


class WaitingTrees:
    """Only the leader's memory has this, so a new leader advances the tree of every hold.

    Attributes:
        reasons: the trees that may have inputs by their keys, each with its last reason to wait.
        woken: those that the present command has affected, and should advance itself.
        ready: the keys of the other trees to advance, or of their holds. They are due items.
    """

    def __init__(self, tokens: Tokens, progress: Progress) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._progress = progress
        self.reasons: dict[int, WaitReason | None] = {}
        self.woken: OrderedDict[int, None] = OrderedDict()
        self.ready: OrderedDict[int, None] = OrderedDict.fromkeys(self._state.holds)
        self._blocked: defaultdict[int, dict[int, None]] = defaultdict(dict)
        # A heap of the times at which reasons end, with the keys of their trees.
        self._alarms: list[tuple[int, int]] = []
        self._retry_at = 0
        self._circumstances = self._list_circumstances()

    def add(self, root_key: int) -> None:
        """Have a tree advanced that has got an input."""
        self.reasons.setdefault(root_key)
        self.woken[root_key] = None

    def wake(self, root_key: int) -> None:
        """Have a tree advanced that has changed, if it waits."""
        if root_key in self.reasons:
            self.woken[root_key] = None

    def remove(self, root_key: int) -> None:
        """Forget a tree that has no input."""
        self.reasons.pop(root_key, None)

    def block(self, root_key: int, reason: WaitReason) -> None:
        """Have a tree advanced again when its reason may have ended."""
        if reason.until and reason != self.reasons.get(root_key):
            self.set_alarm(root_key, reason.until)
        self.reasons[root_key] = reason
        if reason.cause not in _LASTING:
            self._blocked[reason.partition or _RETRY][root_key] = None

    def set_alarm(self, root_key: int, time: int) -> None:
        """Have a tree advanced at the first retry after a time."""
        heappush(self._alarms, (time, root_key))

    def retry_later(self, key: int) -> None:
        """Have a tree advanced at the next retry."""
        self._blocked[_RETRY][key] = None

    def note_answer(self, partition: int) -> None:
        """Leave the trees that wait for a partition to the due items."""
        self.ready.update(self._blocked.pop(partition, {}))

    def note_signals_delivered(self) -> None:
        """Leave the trees that may wait for a postponed signal to the due items."""
        self.ready.update(self._blocked.pop(_RETRY, {}))

    def find_next(self) -> int | None:
        """Return when a tree must be advanced, or a question be asked."""
        state = self._state
        if self._progress.should_ask_all():
            return state.now
        if not state.holds:
            return None
        if self.ready or self.woken:
            return state.now
        is_unchanged = self._circumstances == self._list_circumstances()
        if state.stopped and is_unchanged and all(is_stopped(state, key) for key in state.holds):
            return None
        return max(self._retry_at, state.now)

    def retry(self) -> bool:
        """Make the trees ready that nothing else would wake. Return False if that is not due."""
        state = self._state
        if not state.holds:
            for table in (self.reasons, self.woken, self.ready, self._blocked, self._alarms):
                table.clear()
            return False
        if state.now < self._retry_at:
            return False
        self._retry_at = state.now + _RETRY_MS
        self.ready.update(self._blocked.pop(_RETRY, {}))
        while self._alarms and self._alarms[0][0] <= state.now:
            self.ready[heappop(self._alarms)[1]] = None
        if self._circumstances != self._list_circumstances():
            self._circumstances = self._list_circumstances()
            self.ready.update(dict.fromkeys(state.holds))
        self._progress.wanted.update(partition for partition in state.outboxes if partition in self._blocked)
        return True

    def _list_circumstances(self) -> tuple[object, ...]:
        has_room = self._tokens.budgets.memory_limits.max_growth is None
        return self._state.untimed_changes.count, self._state.controls, has_room

    def end_command(self) -> None:
        """Leave the woken trees to the due items."""
        self.ready.update(self.woken)
        self.woken.clear()
