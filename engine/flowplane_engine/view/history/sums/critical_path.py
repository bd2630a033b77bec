"""Divides an instance's duration among the steps on its critical path: those that its end has waited for."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.times import SECOND

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from flowplane_engine.view.history.sums.precedence import Precedence

# A busy engine starts a step a moment after its predecessor's end. After a longer gap, a person has moved the token.
_MAX_GAP_MS: Final = SECOND


class Pass(NamedTuple):
    """One token's time at a step that is neither a scope nor a join."""

    ended_at: int
    started_at: int
    element_id: str
    is_interrupted: bool


@dataclass(slots=True)
class _StepPasses:
    """One step's passes, during a walk back in time. `earlier` is ordered by the ends."""

    earlier: list[Pass] = field(default_factory=list)
    reached: list[Pass] = field(default_factory=list)

    def find_at(self, time: int) -> Pass | None:
        """Return the pass that was open up to this time and ended soonest, or else the last one before it."""
        while self.earlier and self.earlier[-1].ended_at >= time:
            self.reached.append(self.earlier.pop())
        while self.reached and self.reached[-1].started_at >= time:
            self.reached.pop()
        passes = self.reached or self.earlier
        return passes[-1] if passes else None


def divide_duration(passes: Iterable[Pass], precedence: Precedence) -> Counter[str]:
    """Return the milliseconds that each step has added. Of two branches that ended together, one gets the time."""
    steps: defaultdict[str, _StepPasses] = defaultdict(_StepPasses)
    time = 0
    for found in sorted(passes):
        steps[found.element_id].earlier.append(found)
        time = found.ended_at
    added = Counter[str]()
    distances: Mapping[str, int] = {}
    while candidates := [it for step in steps.values() if (it := step.find_at(time))]:
        _, cause = min((_rank(it, time, distances), it) for it in candidates)
        added[cause.element_id] += min(cause.ended_at, time) - cause.started_at
        time = cause.started_at
        distances = precedence.find_distances(cause.element_id)
    return added


def _rank(candidate: Pass, time: int, distances: Mapping[str, int]) -> tuple[int, ...]:
    """The pass with the lowest rank has most likely led to the one that started at this time."""
    gap = max(time - candidate.ended_at, 0)
    is_unrelated = candidate.element_id not in distances or gap > _MAX_GAP_MS
    # An activity goes on after its non-interrupting event.
    goes_on = candidate.ended_at > time
    was_cut_short = candidate.is_interrupted and not goes_on
    return is_unrelated, gap, goes_on, was_cut_short, distances.get(candidate.element_id, 0)
