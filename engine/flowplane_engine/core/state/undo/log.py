"""The undo log of the events that are not yet on their way to the disk."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Union

import msgspec

from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.undo import definitions, holds, imports, instances, messages, waits

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo
    from flowplane_engine.core.tables.instances import ElementInstance

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Union[e.EVENTS]).decode  # noqa: UP007 - made from all of them
# These have numbers or texts from an expression or a client. One that the log cannot hold would fail its whole batch.
# `JobActivated` is left out for speed: the gateway has checked its worker and its timeout.
_WITH_OUTSIDE_VALUES: Final = (
    e.ArrivalHeld,
    e.ArrivalKept,
    e.IncidentRaised,
    e.JobCreated,
    e.JobDeadlineUpdated,
    e.JobFailed,
    e.JobRetriesUpdated,
    e.InstanceStarted,
    e.ListenersAdvanced,
    e.ListeningChanged,
    e.MessagePublished,
    e.MessageSubscribed,
    e.ProcessDeployed,
    e.RequestSent,
    e.ResourceDeployed,
    e.SignalBroadcast,
    e.SignalKept,
    e.SignalPostponed,
    e.SignalSubscribed,
    e.TimerRepeated,
    e.TimerStarted,
)


class CannotUndo(Exception):
    """An event has no plan, so only the log has the state from before it."""


def _refuse(_: State) -> None:
    raise CannotUndo


def _check_storage(plan: Plan) -> Plan:
    def check_and_plan(state: State, event: Any) -> Undo:
        _decode(_encode(event))
        return plan(state, event)

    return check_and_plan


UNDOABLE: Final = instances.PLANS | waits.PLANS | messages.PLANS | holds.PLANS | definitions.PLANS | imports.PLANS
PLANS: Final[dict[type[e.Event], Plan]] = {
    **dict.fromkeys(e.EVENTS, lambda *_: (_refuse,)),
    **UNDOABLE,
    **{kind: _check_storage(UNDOABLE[kind]) for kind in _WITH_OUTSIDE_VALUES},
}


class UndoLog:
    """What takes back each change, the oldest first. `is_intact` is false once a rollback has failed."""

    def __init__(self, state: State) -> None:
        self.entries: list[Undo] = []
        self.is_intact = True
        self._state = state
        self._restored_trees: set[ElementInstance] = set()

    def roll_back(self, length: int) -> None:
        """Take back all changes but the first `length` ones."""
        self.is_intact = False
        while len(self.entries) > length:
            undo, *saved = self.entries.pop()
            if restored := undo(self._state, *saved):
                self._restored_trees.add(restored.root)
        self.is_intact = True

    def commit(self) -> None:
        """Forget the entries, and make the state ready for a snapshot."""
        self.entries.clear()
        state = self._state
        while self._restored_trees and self.is_intact:
            root = self._restored_trees.pop()
            if state.instances.get(root.key) is not root:
                continue
            # A snapshot takes the order of siblings and waits from the tables, where restored rows have come last.
            for instance in root.walk():
                state.instances[instance.key] = state.instances.pop(instance.key)
                for wait in instance.waits:
                    state.waits[wait.key] = state.waits.pop(wait.key)
