"""Selects what a batch operation changes. A search may pass over an empty condition, but here that would widen it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.searches.operators import read_tests
from flowplane_engine.view.actions.repairs.schemas import MAX_INSTANCES
from flowplane_engine.view.actions.repairs.selection import check_count
from flowplane_engine.view.queries.searches.operators import Bindings

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.queries.searches.resource import Searchable

# Applications list single instances by these.
_SELECTIONS: Final = ("processInstanceKey", "businessId", "decisionEvaluationKey", "decisionEvaluationInstanceKey")


def select_keys(
    database: sqlite3.Connection, resource: Searchable, conditions: dict[str, Any], scope: str
) -> list[int]:
    """Return the keys that match a client's filter and also `scope`. Raises `Refused`."""
    where = resource.compile_filter(conditions, values := Bindings())
    for group in (conditions, *(conditions.get("$or") or ())):
        _check_group(resource, group)
    (source,) = resource.sources
    query = f"SELECT DISTINCT {resource.key[0]} FROM {source} WHERE {where} AND {scope} LIMIT {MAX_INSTANCES + 1}"
    keys = sorted(key for (key,) in database.execute(query, values))
    check_count(len(keys))
    return keys


def _check_group(resource: Searchable, group: dict[str, Any]) -> None:
    for name, condition in group.items():
        if name not in (*resource.all_filters, "$or") and condition is not None:
            raise Refused(f"There is no filter {name[:100]!r}. Nothing was changed.")
    if not (given := resource.drop_unset(group)):
        raise Refused(
            "The filter or one of its alternatives is empty. "
            "Nothing was changed. To select all instances, give a state."
        )
    for name, condition in given.items():
        if name == "variables":
            parts = [it["value"] for it in condition]
        else:
            if name == "tags" and isinstance(condition, list):
                parts = condition
            else:
                parts = [condition]
        if name != "$or" and not all(read_tests(it, str) for it in parts):
            raise Refused(f"The filter {name} has no condition. Nothing was changed.")
        if name in _SELECTIONS and _hides_empty_selection(condition):
            raise Refused(f"The filter {name} has an empty $in beside another operator. Nothing was changed.")


def _hides_empty_selection(condition: Any) -> bool:
    """Such as "none of these, except those". Two empty lists are how the Java client says that neither is set."""
    if not isinstance(condition, dict) or condition.get("$in") != [] or condition.get("$notIn") == []:
        return False
    return all(it.is_negated or it.operator != "IN" for it in read_tests(condition, str))
