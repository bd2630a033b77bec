"""Checks a filter before a view gets it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from common.errors import InvalidRequest
from flowplane_shared.conditions import InvalidCondition, VariableCondition, parse_condition
from provisioning import policy
from provisioning.domain.releases import Feature, supports
from provisioning.workflows.contract import members_of


def tells_errors_apart(release: str) -> bool:
    """Return whether this engine release groups incidents by their error, and filters by messages and keys."""
    return supports(release, Feature.LIMITS)


def check_filter(release: str, wanted: Mapping[str, Any], request: str) -> None:
    """Raise `InvalidRequest` for an unclear condition, and `NoView` for a filter that this release lacks."""
    read_conditions(wanted)
    for name, member in members_of(request).items():
        if name in wanted and "since" in member:
            policy.enforce(policy.release_refusal(release, member["since"], f"has no filter “{name}”"))
        if "several_since" in member and isinstance(given := wanted.get(name), list) and len(given) > 1:
            policy.enforce(policy.release_refusal(release, member["several_since"], f"takes only one “{name}”"))


def read_conditions(wanted: Mapping[str, Any]) -> list[VariableCondition]:
    """Return a filter's conditions on variables. Raises `InvalidRequest`."""
    given = wanted.get("variable", [])
    try:
        return [parse_condition(text) for text in ([given] if isinstance(given, str) else given)]
    except InvalidCondition as error:
        raise InvalidRequest(str(error), field="variable") from None
