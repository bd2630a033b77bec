"""Makes one list of the stalls that the cells have found."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.view.history.tables.database import count_rebuilds
from flowplane_engine.view.stalls.ranking import rank
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.stalls.finder import StallFinder

REPORT_PATH: Final = "/stall-report"
ALIVE_PATH: Final = "/alive"
# It has a copy of the alert channels, to tell them when the first cell does not answer.
WATCHING_CELL: Final = FIRST_CELL + 1

# These are about one cell's nodes or files, so each cell has its own.
_OF_ONE_CELL: Final = (Reason.SHORTAGE, Reason.LAGGING_VIEW, Reason.UNREADABLE_DATA)
_FIRST: Final = (Reason.NODE_DOWN, Reason.SHORTAGE, Reason.LAGGING_VIEW)
_LAST: Final = (Reason.LAGGING_EXPORT, Reason.LAGGING_SOURCE, Reason.RESTORED_KEY, Reason.UNREADABLE_DATA)
_MISSING_EXPLANATION: Final = (
    "Its nodes are down or cut off, or its history is not running. "
    "Lists and counts lack its instances, and {} until it is back."
)
_MISSING_ADVICE: Final = "Check the cluster's conditions. If the cell does not come back by itself, ask an operator."


class StallReport(msgspec.Struct):
    """What one cell has found.

    Attributes:
        is_complete: its view could look at all its instances. Otherwise `stalls` has at most what lags.
        rebuilds: how often its history has been rebuilt.
    """

    cell: int
    stalls: list[Stall]
    is_complete: bool
    rebuilds: int


class ClusterStalls:
    """The stalls of all cells. It keeps none of them, because they may quote data that another cell erases."""

    def __init__(
        self,
        finder: StallFinder,
        follower: Follower,
        cells: CellViews,
        find_own: Callable[[int | None], list[Stall]],
        refresh_own: Callable[[int], Awaitable[None]],
    ) -> None:
        self.refresh_own = refresh_own
        self.cells = cells
        self.shared = finder.shared
        self.find_own = find_own
        self._finder = finder
        self._follower = follower
        self._missing_since: dict[int, int] = {}
        self._rebuilds: dict[int, int] = {}

    @property
    def complete_at(self) -> int | None:
        """The time at which this cell's history has all instances, or None if alerts cannot rely on it."""
        follower = self._follower
        return follower.as_of if follower.progress.is_current and follower.is_complete else None

    @property
    def other_rebuilds(self) -> int:
        """How often the histories of the other cells have been rebuilt, as they last said."""
        return sum(self._rebuilds.get(cell, 0) for cell in self.cells.others)

    async def report(self, now: int | None, *, renews: bool = False) -> StallReport:
        """Return what is stuck in this cell. `renews` is as in `StallFinder.consult_other_cells`."""
        if now is not None:
            await self._finder.consult_other_cells(now, self.refresh_own, renews=renews)
        database = self.shared.database
        stalls = [replace(it, tokens=None, oldest_token=it.find_oldest_token(database)) for it in self.find_own(now)]
        is_complete = now is not None and self.complete_at is not None
        return StallReport(self.cells.own, stalls, is_complete, count_rebuilds(database))

    async def ask_others(self, seconds: float) -> list[StallReport]:
        """Return the reports of the other cells that answer in time."""
        reports = await self.cells.collect(self.cells.others, f"GET {REPORT_PATH}", None, StallReport, seconds)
        return list(reports.values())

    async def check_first_cell(self, seconds: float) -> list[Stall]:
        """Return a stall if the first cell does not answer in time."""
        answers = await self.cells.collect([FIRST_CELL], f"GET {ALIVE_PATH}", None, bool, seconds)
        return self._describe_missing({*self.cells.all} - {FIRST_CELL} | answers.keys())

    def merge(self, reports: Sequence[StallReport]) -> list[Stall]:
        """Return the cluster's stalls, the most urgent first. A cell without a report is a stall itself."""
        groups: dict[str, list[Stall]] = {}
        for report in sorted(reports, key=lambda it: it.cell):
            self._rebuilds[report.cell] = report.rebuilds
            for stall in report.stalls:
                named = self._name_cell(stall, report.cell)
                groups.setdefault(named.id, []).append(named)
        stalls = [_add_up(group) for group in groups.values()]
        in_workflows = [it for it in stalls if it.reason not in _FIRST + _LAST]
        # Among equal stalls, the order must not depend on the cells that have them.
        in_workflows.sort(key=lambda it: (it.place[:3] if it.place else (), it.subject, it.since))
        return [
            *self._describe_missing({report.cell for report in reports}),
            *(it for it in stalls if it.reason in _FIRST),
            *rank(in_workflows),
            *(it for it in stalls if it.reason in _LAST),
        ]

    def _name_cell(self, stall: Stall, cell: int) -> Stall:
        if stall.reason not in _OF_ONE_CELL:
            return stall
        # The first cell's stalls keep their ids, so that their alerts outlast a growth.
        variant = stall.variant if cell == self.cells.all[0] else f"{stall.variant} cell {cell}"
        return replace(stall, summary=f"Cell {cell}: {stall.summary}", variant=variant)

    def _describe_missing(self, present: set[int]) -> list[Stall]:
        now = self._follower.progress.now
        self._missing_since = {it: self._missing_since.get(it, now) for it in self.cells.all if it not in present}
        return [_describe_missing_cell(cell, since) for cell, since in self._missing_since.items()]


def _describe_missing_cell(cell: int, since: int) -> Stall:
    explanation = _MISSING_EXPLANATION.format("no other alert is sent" if cell == FIRST_CELL else "no alert closes")
    return Stall(
        Reason.NODE_DOWN, f"Cell {cell} does not answer", explanation, _MISSING_ADVICE, 0, since, f"cell {cell}"
    )


def _add_up(stalls: list[Stall]) -> Stall:
    """The texts are about the oldest token, or about the incident with the highest key, which the last cell has."""
    oldest = min(stalls, key=lambda it: it.since)
    shown = stalls[-1] if oldest.reason is Reason.INCIDENT else oldest
    count = sum(it.count for it in stalls)
    words = shown.count_words
    return replace(
        shown,
        explanation=shown.explanation.replace(words.write(shown.count), words.write(count), 1),
        count=count,
        since=oldest.since,
        next_attempt_at=min((it.next_attempt_at for it in stalls if it.next_attempt_at), default=0),
        instance_count=sum(it.instance_count for it in stalls),
        recent_count=sum(it.recent_count for it in stalls),
        caller_process_ids=tuple(sorted({process_id for it in stalls for process_id in it.caller_process_ids})),
    )
