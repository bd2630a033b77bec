"""Plays the inputs of a suspended tree on a copy, to learn what they will do to it.

The real core runs the copy, so no list says in which ways one branch can end another. The copy shares the definitions
and nothing else. It has no workers, and lacks the events that are buffered for waits which it has not reached yet.

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from itertools import count
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

from flowplane_engine.core.paging import page_rows, row_mapping
from flowplane_engine.core.records.events import ArrivalKept, ControlsChanged, InstanceResumed
from flowplane_engine.core.state.state import State, find_target
from flowplane_engine.core.tables.holds import LIVE_RANK, TIMER_RANK, find_turn

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.records.events import Arrival, Event, StepDelayed, WriteHeld
    from flowplane_engine.core.tables.holds import Turn
    from flowplane_engine.core.tables.instances import ElementInstance

    KeptInput: TypeAlias = tuple[int, Arrival | StepDelayed | WriteHeld]

# A loop can run for ever. A forecast gives up after this many events, and this many more for each wait and input.
_MAX_EVENTS: Final = 20_000
_EVENTS_OF_A_WAIT: Final = 100


class Player(Protocol):
    """The part of `Engine` that runs a copy."""

    state: State

    def set_time(self, now: int) -> None: ...

    def next_due(self) -> int | None: ...

    def process_due(self) -> None: ...

    def take_events(self) -> list[Event]: ...

    def take_kept_inputs(self, inputs: Iterable[KeptInput]) -> None: ...


def copy_tree(state: State, root: ElementInstance) -> State:
    """Return the state of a single partition that has only a copy of this tree."""
    copy = State(state.partition)
    copy.outboxes.clear()
    copy.received.clear()
    copy.format = state.format
    copy.now = state.now
    copy.last_key = state.last_key
    copy.last_rank = state.last_rank
    copy.apply_all([ControlsChanged(state.controls)])
    copy.untimed_changes.for_all = state.untimed_changes.for_all
    copy.catalogue = state.catalogue
    copy.processes = state.processes
    copy.resources = state.resources
    copy.latest = state.latest
    copy.cluster_variables = state.cluster_variables
    # The rows share their lists with the tree until they are encoded.
    page = page_rows.decode_page(page_rows.encode_page(state.pages.make_tree_page(root)))
    for instance in row_mapping.build_instances(copy.processes, copy.instances, page.instances):
        copy.index_root(instance)
    for row in page.waits:
        copy.restore_wait(row_mapping.build_wait(copy.instances[row.owner_key], row), None)
    return copy


class Budgeted:
    """Runs a copy's due items, until it has used up its events."""

    def __init__(self, player: Player) -> None:
        self.player = player
        self.events_left = _MAX_EVENTS + _EVENTS_OF_A_WAIT * len(player.state.waits)

    def run_until(self, turn: Turn) -> bool:
        """Process all that is due before a turn, each at its time. Return False if the budget has ended first."""
        player = self.player
        while (due := player.next_due()) is not None and (due <= player.state.now or (due, TIMER_RANK) < turn[:2]):
            if self.events_left <= 0:
                return False
            player.set_time(max(due, player.state.now))
            player.process_due()
            self.events_left -= 1 + len(player.take_events())
        return True


class Forecast:
    """A suspended tree as it would be without its suspension. It only moves forwards in time."""

    def __init__(self, state: State, root: ElementInstance, make_player: Callable[[State], Player]) -> None:
        copy = copy_tree(state, root)
        suspension = copy.suspended[root.key]
        self._keys = copy.instances.keys() | copy.waits.keys()
        self._numbers = count()
        self._inputs: list[tuple[Turn, int, KeptInput]] = []
        for key, hold in suspension.holds.items():
            self._inputs += [(find_turn(it), next(self._numbers), (key, it)) for it in hold.arrivals]
            if hold.step is not None:
                self._inputs.append(((hold.due, LIVE_RANK, key), next(self._numbers), (key, hold.step)))
        heapify(self._inputs)
        copy.now = min([suspension.behind_since, *(turn[0] for turn, _, _ in self._inputs)])
        copy.apply_all([InstanceResumed(root.key, copy.now)])
        self._turn: Turn = (0,)
        self._run = Budgeted(make_player(copy))

    def follow(self, events: Iterable[Event]) -> bool:
        """Take the real tree's newly kept events. Return False if the forecast no longer holds."""
        for event in events:
            if find_target(event) not in self._keys:
                continue
            if type(event) is not ArrivalKept or find_turn(event.arrival) < self._turn:
                return False
            heappush(self._inputs, (find_turn(event.arrival), next(self._numbers), (event.key, event.arrival)))
        return True

    def has_passed(self, turn: Turn) -> bool:
        """Return whether the forecast is beyond a turn, and so can say nothing about it."""
        return turn < self._turn

    def is_open(self, wait_key: int, turn: Turn) -> bool:
        """Return whether a wait is known to be still open at a turn."""
        run = self._run
        player = run.player
        self._turn = turn
        while self._inputs and self._inputs[0][0] < turn:
            first = self._inputs[0][0]
            if not run.run_until(first):
                return False
            # A signal reaches all of its subscriptions at once.
            together = []
            while self._inputs and self._inputs[0][0] == first:
                together.append(heappop(self._inputs)[2])
            player.set_time(max(first[0], player.state.now))
            player.take_kept_inputs(together)
            run.events_left += _EVENTS_OF_A_WAIT - len(player.take_events())
        return run.run_until(turn) and wait_key in player.state.waits
