"""Sums up what each step has added to the durations of completed instances."""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.definitions import index_elements
from flowplane_engine.view.history.sums.critical_path import Pass, divide_duration
from flowplane_engine.view.history.sums.precedence import Precedence
from flowplane_engine.view.history.sums.store import Sums

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

# The steps inside a scope have its time already, and a join only repeats the time of its slowest branch.
SCOPE_KINDS: Final = ("subProcess", "adHocSubProcess", "transaction")
JOIN_KINDS: Final = ("parallelGateway", "inclusiveGateway")
_PASSES: Final = """
SELECT instance, step, coalesce(completed_at, ended_at) AS left_at, started_at, state != 'completed'
FROM json_each(?) it CROSS JOIN elements e ON e.instance = it.value
WHERE left_at > started_at AND state != 'unknown' AND {is_timed}"""


def sum_added_time(
    database: sqlite3.Connection, definition: int, listed: str, element_ids: Mapping[int, str], is_timed: str
) -> dict[str, Sums]:
    """Return the sums of the kind `added`, by element id.

    Args:
        listed: the keys of the instances, as JSON.
        element_ids: of the steps that can add time.
        is_timed: the SQL condition for a pass whose start is known.
    """
    passes: defaultdict[int, list[Pass]] = defaultdict(list)
    totals = Counter[str]()
    rows = database.execute(_PASSES.format(is_timed=is_timed), (listed,))
    for instance, step, ended_at, started_at, is_interrupted in rows:
        if element_id := element_ids.get(step):
            passes[instance].append(Pass(ended_at, started_at, element_id, is_interrupted))
            totals[element_id] += ended_at - started_at
    (xml,) = database.execute("SELECT xml FROM definitions WHERE key = ?", (definition,)).fetchone()
    precedence = _read_precedence(xml)
    added = Counter[str]()
    for of_instance in passes.values():
        added.update(divide_duration(of_instance, precedence))
    return {element_id: Sums.of_added(total, added[element_id]) for element_id, total in totals.items()}


@lru_cache(maxsize=8)
def _read_precedence(xml: bytes) -> Precedence:
    return Precedence(index_elements(xml))
