"""Parses a whole filter, such as `{"assignee": "ada", "$or": [{"priority": 80}, {"name": "Approve"}]}`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Mapping

MAX_CONDITIONS: Final = 100
# Clients send these as empty lists when they do not filter by them.
_LISTS: Final = ("$or", "tags", "variables", "processInstanceVariables", "localVariables")


class FilterGroups(NamedTuple):
    """Conditions by their fields. A row must match the required group, and one alternative if there are any."""

    required: dict[str, Any]
    alternatives: list[dict[str, Any]]


def read_groups(conditions: Mapping[str, Any], fields: Container[str]) -> FilterGroups:
    """Divide a client's filter at its `$or`. Raises `Refused`."""
    required = drop_unset(conditions, fields)
    alternatives = required.pop("$or", [])
    if not isinstance(alternatives, list) or not all(isinstance(group, dict) for group in alternatives):
        raise _invalid_filter("The filter $or must be a list of filters.")
    groups = FilterGroups(required, [drop_unset(group, fields) for group in alternatives])
    if _count_conditions(groups) > MAX_CONDITIONS:
        raise _invalid_filter(f"A filter can have at most {MAX_CONDITIONS} conditions.")
    return groups


def drop_unset(conditions: Mapping[str, Any], fields: Container[str]) -> dict[str, Any]:
    """Return a filter without the members that clients send although nobody has set them."""
    given = {}
    for name, condition in conditions.items():
        is_unset_list = condition == [] and (name in _LISTS or name not in fields)
        if condition is not None and not is_unset_list:
            given[name] = condition
    return given


def compile_group[Compiled](
    group: Mapping[str, Any], fields: Mapping[str, Callable[..., Compiled]], *arguments: object
) -> dict[str, Compiled]:
    """Call an evaluator's function for each field, with the condition and the arguments. Raises `Refused`."""
    compiled = {}
    for name, condition in group.items():
        if name not in fields:
            raise _invalid_filter(f"There is no filter {name[:100]!r}. The filters are: {', '.join(fields)}.")
        try:
            compiled[name] = fields[name](condition, *arguments)
        except ValueError as expected:
            raise _invalid_filter(f"The filter {name} needs {expected}.") from None
    return compiled


def _count_conditions(groups: FilterGroups) -> int:
    count = len(groups.required) + len(groups.alternatives)
    for group in (groups.required, *groups.alternatives):
        for name, condition in group.items():
            if name in _LISTS and isinstance(condition, list):
                count += len(condition)
    return count


def _invalid_filter(detail: str) -> Refused:
    """A partition's leader also parses the filters that other nodes forward, and answers with a gRPC status."""
    return Refused(detail, RpcStatus.INVALID_ARGUMENT)
