"""Checks a filter before a view gets it, and adds to a dry run what earlier engine releases leave out."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from common.errors import InvalidRequest
from flowplane_shared.conditions import InvalidCondition, VariableCondition, parse_condition
from provisioning import policy
from provisioning.domain.releases import Feature, supports
from provisioning.workflows.contract import members_of

_SAMPLES = 5
_MAX_VALUE_LENGTH = 200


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


def list_samples(query: Callable[..., dict[str, Any]], wanted: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the oldest running instances that match, each with the variables that the filter names."""
    names = {condition.variable for condition in read_conditions(wanted)}
    samples = query("instances", {"state": "active", **wanted, "order": "asc", "limit": _SAMPLES})["items"]
    for sample in samples:
        # So many values of the largest size fit into one answer.
        variables = query(f"instances/{sample['key']}/variables", {"limit": 50})["items"] if names else []
        sample["variables"] = [
            {"name": it["name"], "value": it["value"][:_MAX_VALUE_LENGTH]} for it in variables if it["name"] in names
        ]
    return list(samples)
