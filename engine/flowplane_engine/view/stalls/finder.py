"""Runs all searches for stalls, and keeps their result for a moment."""

from __future__ import annotations

import asyncio
import math
import time
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from flowplane_engine.support.times import SECOND
from flowplane_engine.view.history.calls import with_callers
from flowplane_engine.view.history.suspensions import SUSPENDED
from flowplane_engine.view.history.tables.database import count_rebuilds
from flowplane_engine.view.history.tables.readers import is_scanning
from flowplane_engine.view.stalls.baselines import Baselines
from flowplane_engine.view.stalls.callers import add_callers
from flowplane_engine.view.stalls.incidents import IncidentGroups
from flowplane_engine.view.stalls.messages import find_unmatched_messages
from flowplane_engine.view.stalls.overdue_tasks import find_overdue_tasks
from flowplane_engine.view.stalls.ranking import count_held, rank
from flowplane_engine.view.stalls.rules import RULES
from flowplane_engine.view.stalls.shared_rows import SharedRows
from flowplane_engine.view.stalls.stall import Reason
from flowplane_engine.view.stalls.waits import find_long_waits
from flowplane_engine.view.stalls.workers import find_missing_workers

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable, Iterator

    from flowplane_engine.view.stalls.stall import Stall

# SQLite joins at most 500 queries.
MAX_STALLS: Final = 400
_FRESH_MS: Final = SECOND
_COSTLY_MS: Final = 50
# A costly result is used for this many times as long as it took to find, so that pages cannot occupy the view.
_REST: Final = 10
# One answer leads to the next question: the names of lost messages, those messages, the awaited keys, their number.
_MAX_ROUNDS: Final = 4


class _Result(NamedTuple):
    stalls: list[Stall]
    found_at: int = -1
    rest_ms: float = 0
    needed_scan: bool = False


class _Scans(Protocol):
    """What the search needs of `view.queries.scans`, which is in a higher layer."""

    async def run(self, read: Callable[[object], _Result], kind: str, seconds: float) -> _Result: ...
    async def run_steps(self, steps: Iterable[None], kind: str) -> None: ...


class StallFinder:
    """Finds the stalls in the view's file."""

    def __init__(
        self,
        shared: SharedRows,
        explain: Callable[[list[Stall]], list[Stall]] = list,
        find_by_settings: Callable[[int], Iterable[Stall]] = lambda _: (),
    ) -> None:
        """`explain` may replace stalls by what only the node knows, except those that a user's settings ask for."""
        self.runs_connector: Callable[[str], bool] = lambda _: False
        self._find_by_settings = find_by_settings
        self._explain = explain
        self.shared = shared
        self._incidents = IncidentGroups(shared)
        self._baselines = Baselines(shared)
        self._last = _Result([])
        self._changes = -1
        self._refreshing = asyncio.Lock()

    @property
    def is_costly(self) -> bool:
        """Whether the last search has needed a scan of some length."""
        return self._last.needed_scan and self._last.rest_ms > 0

    async def refresh(self, scans: _Scans, now: int) -> None:
        """Search again unless the last result is fresh."""
        async with self._refreshing:
            await self._refresh(scans, now)

    async def _refresh(self, scans: _Scans, now: int) -> None:
        database = self.shared.database
        while not self._is_fresh(now):
            await scans.run_steps(self.read_new_messages(), "stalls")
            generation = self.shared.forget_count, count_rebuilds(database)
            changes = database.total_changes
            result = await scans.run(lambda _: self._search(now), "stalls", math.inf)
            # Otherwise the result may quote what an erasure has removed meanwhile.
            if generation == (self.shared.forget_count, count_rebuilds(database)):
                self._last = result
                self._changes = changes
                return

    def find(self, now: int) -> list[Stall]:
        """Return the stalls, the heaviest first. Once the search has needed a scan, only `refresh` repeats it."""
        last = self._last
        if is_scanning():
            return (self._search(now) if last.found_at < 0 else last).stalls
        if not last.needed_scan and not self._is_fresh(now):
            list(self.read_new_messages())
            self._last = self._search(now)
            self._changes = self.shared.database.total_changes
        return self._last.stalls

    def _is_fresh(self, now: int) -> bool:
        lifetime = self._last.rest_ms or (_FRESH_MS if self._changes == self.shared.database.total_changes else 0)
        return 0 <= now - self._last.found_at < lifetime

    def _search(self, now: int) -> _Result:
        database = self.shared.database
        started_at = time.thread_time()
        explained = [stall for rule in RULES for stall in rule(database, now)]
        explained += find_missing_workers(self.shared, now, self._baselines, self.runs_connector)
        stalls = [
            *self._incidents.find(),
            *explained,
            *(find_unmatched_messages(self.shared, now) if self.shared.is_first_cell else ()),
            # These explain no long wait, because other tasks of the element may have no due date.
            *find_overdue_tasks(database, now),
            *find_long_waits(self.shared, now, self._baselines, explained),
        ]
        stalls = [*self._explain(stalls), *self._find_by_settings(now)]
        stalls = rank(count_held(database, stall, now) for stall in stalls)
        stalls = add_callers(database, stalls[:MAX_STALLS])
        return _Result(stalls, now, measure_rest(started_at), is_scanning())

    def forget(self) -> None:
        """Drop the last result, which may quote erased data or follow earlier settings."""
        self._last = _Result([])
        self.shared.forget_data()

    async def consult_other_cells(self, now: int, refresh: Callable[[int], Awaitable[None]], *, renews: bool) -> None:
        """Fetch the rows that `find` needs and has never had. If it `renews`, fetch the others again too."""
        if renews:
            await self.shared.renew(now)
            self._changes = -1
        for _ in range(_MAX_ROUNDS):
            await refresh(now)
            if not await self.shared.fetch_pending(now):
                return
            self._last = self._last._replace(found_at=0)
        await refresh(now)

    def read_new_messages(self) -> Iterator[None]:
        """Note the errors of new incidents, which searches here and in other cells need. Yields between steps."""
        return self._incidents.read_new_messages()

    def list_steps(self) -> list[int]:
        """Return the steps at which the last search has found stuck tokens without an incident."""
        waiting = (
            it for it in self._last.stalls if it.reason.is_stuck and it.tokens and it.tokens.table != "incidents"
        )
        return [step for it in waiting if it.place for step in it.place.steps]

    def find_for_token(self, key: int, step: int) -> Stall | None:
        """Return the stall that holds a token, among those of the last search."""
        here = [it for it in self._last.stalls if it.reason.is_stuck and it.place and step in it.place.steps]
        # A token's incident says more about it than its long wait, however many others wait.
        here.sort(key=lambda stall: list(Reason).index(stall.reason))
        return next((it for it in here if it.tokens and it.tokens.include(self.shared.database, key)), None)

    def select_instances(self, now: int, stall_id: str = "", *, include_callers: bool = True) -> tuple[str, list[Any]]:
        """Return a query of one stall's instances, or of all stuck ones with their callers, and its values."""
        stalls = [it for it in self.find(now) if (it.id == stall_id if stall_id else it.reason.is_stuck)]
        held = [stall.tokens for stall in stalls if stall.tokens]
        queries = ["SELECT NULL AS instance WHERE 0"]
        if not stall_id:
            # Every incident is in some group, so their errors need not be compared.
            queries = ["SELECT instance FROM incidents WHERE ended_at IS NULL"]
            held = [tokens for tokens in held if tokens.table != "incidents"]
        queries += [tokens.select("instance") for tokens in held]
        query = " UNION ALL ".join(queries)
        if include_callers and not stall_id:
            query = with_callers(query)
        return query, [value for tokens in held for value in tokens.values]

    def list_instances(self, now: int) -> str:
        """Return the instances that are stuck or suspended, as JSON."""
        query, values = self.select_instances(now)
        query += f" UNION ALL {SUSPENDED} CROSS JOIN instances ON key = instance WHERE +state = 'active'"
        query = f"SELECT json_group_array(DISTINCT instance) FROM ({query})"
        return str(self.shared.database.execute(query, values).fetchone()[0])

    def count_instances(self, now: int) -> int:
        """Return how many instances are stuck."""
        query, values = self.select_instances(now)
        return int(
            self.shared.database.execute(f"SELECT count(DISTINCT instance) FROM ({query})", values).fetchone()[0]
        )


def measure_rest(started_at: float) -> float:
    """Return for how many ms to use the result of a search that began at this CPU time. A cheap one needs no rest."""
    cost_ms = (time.thread_time() - started_at) * 1000
    return cost_ms * _REST if cost_ms > _COSTLY_MS else 0.0
