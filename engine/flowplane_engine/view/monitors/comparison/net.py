"""A Petri net with regions, which can be tested for emptiness and be cleared.

BPMN needs both: a subprocess ends when it has no token left, and a boundary event removes its tokens. A plain net can
do neither. So each region has a place for its unused capacity, which is full exactly when the region is empty.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NewType

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.monitors.comparison.model import Element

Place = NewType("Place", int)
# r4pm counts a place's tokens in one byte.
_MAX_TOKENS: Final = 255


@dataclass(frozen=True)
class Transition:
    """Without a label, it is silent: a case passes it without an activity."""

    takes: Counter[Place]
    gives: Counter[Place]
    label: str | None
    element: Element | None


@dataclass(eq=False)
class Region:
    """A pool, a subprocess or the whole model. To its parent, it is one token."""

    parent: Region | None
    capacity: int
    unused: Place
    running: Place
    stopping: Place

    @property
    def guards(self) -> list[Place]:
        """The places that have a token while something may happen in it."""
        return [self.running, *(self.parent.guards if self.parent else ())]


class Net:
    """Places and transitions. The capacities are kept up to date by `add`."""

    def __init__(self) -> None:
        self.owners: list[Region | None] = []
        self.regions: list[Region] = []
        self.transitions: list[Transition] = []
        self.start = self.add_place(None)
        self.end = self.add_place(None)

    def mark(self, place: Place) -> dict[Place, int]:
        """Return the marking in which all regions are empty and this place has a token."""
        return {place: 1, **{region.unused: region.capacity for region in self.regions}}

    def add_place(self, region: Region | None) -> Place:
        """Return a new place, which loses its tokens when its region stops."""
        place = self._add_kept_place(region)
        if region:
            self.add([place], [], reads=[region.stopping])
        return place

    def add_region(self, parent: Region | None, capacity: int) -> Region:
        """Return a new region, which stops with its parent."""
        unused = self.add_place(None)
        running = self._add_kept_place(parent)
        stopping = self.add_place(None)
        region = Region(parent, min(capacity, _MAX_TOKENS), unused, running, stopping)
        self.regions.append(region)
        if parent:
            self.add([running], self.add_stop(region, []), reads=[parent.stopping])
        return region

    def add_stop(self, region: Region, then: Sequence[Place]) -> list[Place]:
        """Return the places that clear a region when they get its `running` token. After that, `then` get a token."""
        stop = [region.stopping, self._add_kept_place(region.parent)]
        self.add(stop, then, if_empty=region)
        return stop

    def add(
        self,
        takes: Sequence[Place],
        gives: Sequence[Place],
        *,
        reads: Sequence[Place] = (),
        if_empty: Region | None = None,
        label: str | None = None,
        element: Element | None = None,
    ) -> None:
        """Add a transition. It needs a token in `reads`, and leaves it there."""
        growth = Counter(self.owners[place] for place in gives)
        growth.subtract(self.owners[place] for place in takes)
        kept = [place for place in reads if place not in takes]
        taken = Counter([*takes, *kept])
        given = Counter([*gives, *kept])
        for region in {*growth, if_empty}:
            if region:
                if region is if_empty:
                    taken[region.unused] = region.capacity
                else:
                    taken[region.unused] = max(growth[region], 0)
                given[region.unused] = taken[region.unused] - growth[region]
        self.transitions.append(Transition(+taken, +given, label, element))

    def _add_kept_place(self, region: Region | None) -> Place:
        self.owners.append(region)
        return Place(len(self.owners) - 1)
