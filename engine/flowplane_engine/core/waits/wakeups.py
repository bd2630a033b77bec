"""Remembers what each hold waits for, so that only a change of that checks it again (ADR 54)."""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import HoldReleased

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens

# A hold waits for a rival's key, for a partition's number, or for this, which stands for the next retry.
RETRY: Final = 0


class Wakeups:
    """Only the leader's memory has this, so a new leader checks every hold.

    Attributes:
        woken: the holds that the present command has affected, and should continue itself.
        ready: the other holds that must be checked again. They are due items.
        blocked: the keys of the holds, by what they wait for.
    """

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self.woken: OrderedDict[int, None] = OrderedDict()
        self.ready: OrderedDict[int, None] = OrderedDict.fromkeys(self._state.holds)
        self.blocked: defaultdict[int, dict[int, None]] = defaultdict(dict)

    def block(self, key: int, blockers: list[int]) -> None:
        """Have a hold checked again when one of these has changed."""
        for blocker in blockers:
            self.blocked[blocker][key] = None

    def wake(self, blocker: int) -> None:
        """Have the present command check the holds that wait for something which has changed."""
        if blocker in self.blocked:
            self.woken.update(self.blocked.pop(blocker))

    def make_ready(self, blocker: int) -> None:
        """Like `wake`, but leave those checks to the due items."""
        self.ready.update(self.blocked.pop(blocker, {}))

    def is_released(self, key: int) -> bool:
        """Return whether a wait has a hold that waits for no other partition any more."""
        hold = self._state.holds.get(key)
        return hold is not None and hold.is_released

    def release(self, key: int) -> None:
        """Let a hold wait for no other partition any more."""
        self._tokens.emit(HoldReleased(key))
        self.ready[key] = None
