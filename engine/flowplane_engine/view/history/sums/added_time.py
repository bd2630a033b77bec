"""Sums up what each step has added to the durations of completed instances."""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.definitions import index_elements
from flowplane_engine.view.history.sums.critical_path import Pass, divide_duration
from flowplane_engine.view.history.sums.precedence import Precedence

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

# The steps inside a scope have its time already.
SCOPE_KINDS: Final = ("subProcess", "adHocSubProcess", "transaction")
_PASSES: Final = """
SELECT instance, step, coalesce(completed_at, ended_at) AS left_at, started_at, state != 'completed'
FROM json_each(?) it CROSS JOIN elements e ON e.instance = it.value
WHERE left_at > started_at AND state != 'unknown' AND {is_timed}"""


def sum_added_time(
    database: sqlite3.Connection, definition: int, listed: str, element_ids: Mapping[int, str], is_timed: str
) -> Counter[str]:
    """Return the milliseconds on the critical paths, by element id.

    Args:
        listed: the keys of the instances, as JSON.
        element_ids: of the steps that can add time.
        is_timed: the SQL condition for a pass whose start is known.
    """
    passes: defaultdict[int, list[Pass]] = defaultdict(list)
    rows = database.execute(_PASSES.format(is_timed=is_timed), (listed,))
    for instance, step, ended_at, started_at, is_interrupted in rows:
        if element_id := element_ids.get(step):
            passes[instance].append(Pass(ended_at, started_at, element_id, is_interrupted))
    (xml,) = database.execute("SELECT xml FROM definitions WHERE key = ?", (definition,)).fetchone()
    precedence = _read_precedence(xml)
    added = Counter[str]()
    for of_instance in passes.values():
        added.update(divide_duration(of_instance, precedence))
    return added


@lru_cache(maxsize=8)
def _read_precedence(xml: bytes) -> Precedence:
    return Precedence(index_elements(xml))
