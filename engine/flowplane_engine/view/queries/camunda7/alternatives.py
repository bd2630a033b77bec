"""Compiles `orQueries`: a list of groups of filters, of which each group needs one match."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.searches.filters import MAX_CONDITIONS, compile_group
from flowplane_engine.view.history.deployments import read_tenant
from flowplane_engine.view.queries.camunda7.empty_values import is_ignored_member
from flowplane_engine.view.queries.camunda7.tenants import take_tenant_filters
from flowplane_engine.view.queries.searches.operators import Bindings, FieldFilter, all_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.protocol.types import Json

_SHAPE: Final = f"a list of objects with up to {MAX_CONDITIONS} conditions in all, in the body of a POST"
_OF_TENANTS: Final = ("tenantIdIn", "withoutTenantId")


def of_alternatives(choose_filters: Callable[[Json], Mapping[str, FieldFilter]]) -> FieldFilter:
    """Return the filter. `choose_filters` gives those for one group, and takes the options out of that group."""

    def compile_groups(given: Any, values: Bindings) -> str:
        if not isinstance(given, list) or len(given) > MAX_CONDITIONS or not all(isinstance(it, dict) for it in given):
            raise ValueError(_SHAPE)
        groups = [{name: value for name, value in group.items() if _is_set(name, value)} for group in given]
        filters = [choose_filters(group) for group in groups]
        conditions = list(map(_list_conditions, groups))
        if sum(map(len, conditions)) > MAX_CONDITIONS:
            raise ValueError(_SHAPE)
        # A group without conditions excludes nothing.
        return all_of(
            values.join_alternatives(_compile(name, value, known, values) for name, value in group)
            for group, known in zip(conditions, filters, strict=True)
            if group
        )

    return compile_groups


def _is_set(name: str, given: object) -> bool:
    """Clients send the filters that their users have not set. As an alternative, such a one would match everything."""
    if given is False or (given == [] and name in ("sorting", "orQueries")):
        return False
    return not is_ignored_member("", name, given)


def _list_conditions(group: Json) -> list[tuple[str, Any]]:
    """Each condition on a variable is an alternative of its own."""
    conditions: list[tuple[str, Any]] = []
    for name, given in group.items():
        if name.endswith("Variables") and isinstance(given, list):
            conditions += [(name, [condition]) for condition in given]
        elif not _is_false_flag(name, given):
            conditions.append((name, given))
    return conditions


def _is_false_flag(name: str, given: object) -> bool:
    """Camunda 7 also reads a flag from a text."""
    is_flag = name.startswith("with") or name.endswith(("assigned", "active", "suspended", "IgnoreCase"))
    return is_flag and str(given).lower() == "false"


def _compile(name: str, given: object, filters: Mapping[str, FieldFilter], values: Bindings) -> str:
    if name in _OF_TENANTS:
        assert values.database is not None
        return values.add(take_tenant_filters({name: given}, read_tenant(values.database)))
    return compile_group({name: given}, filters, values)[name]
