"""Judges the finder of stalls on generated cases. Their author has never seen the finder."""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from flowplane_engine.view.history import retention
from flowplane_engine.view.history.aggregates import store_presence
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import open_database, transaction
from flowplane_engine.view.stalls.finder import StallFinder
from flowplane_engine.view.stalls.shared_rows import SharedRows
from flowplane_engine.view.stalls.stall import Reason

from tools.bench.engine_inside.stall_cases import FAMILIES, generate

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable

    from tools.bench.engine_inside.stall_cases import Case

# The finder's limits were set on these. A figure must come from others.
TUNING_SEEDS = range(20 * len(FAMILIES))


@dataclass(slots=True)
class Score:
    """A stall is right if its reason and its element or message name are. Wrong ones are listed with their seeds."""

    right: int = 0
    false: list[tuple[int, str, str]] = field(default_factory=list)
    missed: list[tuple[int, str, str]] = field(default_factory=list)

    @property
    def precision(self) -> float:
        """The share of reported stalls that are right."""
        return self.right / (self.right + len(self.false))

    @property
    def recall(self) -> float:
        """The share of true stalls that are reported."""
        return self.right / (self.right + len(self.missed))


def evaluate(seeds: Iterable[int]) -> Score:
    """Compare what the finder reports with the truth."""
    score = Score()
    for seed in seeds:
        case = generate(seed)
        with closing(store_case(case)) as database:
            found = {
                (stall.reason.value, stall.place.element_id if stall.place else stall.subject)
                for stall in StallFinder(SharedRows(database)).find(case.now)
                if stall.reason is not Reason.INCIDENT
            }
        truth = {(stall.reason.value, stall.subject) for stall in case.stalls}
        score.right += len(found & truth)
        score.false += [(seed, *stall) for stall in sorted(found - truth)]
        score.missed += [(seed, *stall) for stall in sorted(truth - found)]
    return score


def store_case(case: Case) -> sqlite3.Connection:
    """Return the tables that a view would have at the end of a case."""
    database = open_database(":memory:")
    Projection(database).store_batches(case.batches, len(case.batches))
    with transaction(database):
        for span in case.workers:
            store_presence(database, span.job_type, span.worker, span.since, span.until)
    list(retention.delete_old(database, case.now))
    return database
