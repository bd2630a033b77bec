"""What a dry run shows of a repair: how its conditions were read, and some of its instances."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.business_keys import show_identity
from flowplane_engine.view.queries.instances import INSTANCE
from flowplane_engine.view.queries.tokens import describe_tokens
from flowplane_engine.view.queries.variable_filters import count_other_types, excludes_any, read_condition, read_values
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.view.actions.repairs.previews import Previews
    from flowplane_engine.view.actions.repairs.schemas import DryRun
    from flowplane_engine.view.queries.request import ViewRequest
    from flowplane_shared.conditions import VariableCondition

_SAMPLES: Final = 10
_TOKENS: Final = 3


def describe_preview(
    request: ViewRequest, previews: Previews, instances: list[int], variable_filters: list[str]
) -> DryRun:
    """Return the answer to a dry run, and remember its instances."""
    conditions = [read_condition(text) for text in variable_filters]
    by_name = {it.variable + it.members: it for it in conditions}
    samples = []
    for key in instances[:_SAMPLES] if request.may(Scope.READ) else ():
        variables = [
            {"name": name, "value": value}
            for name, condition in by_name.items()
            for value in read_values(request.database, key, condition)
        ]
        details = {"tokens": describe_tokens(request, key, _TOKENS), "variables": variables}
        samples += [row | details for row in read_rows(request.database, INSTANCE, (key,))]
    for sample in samples:
        show_identity(request, sample)
    return {
        "instance_count": len(instances),
        "conditions": [it.describe() for it in conditions],
        "samples": samples,
        "warnings": [text for it in conditions for text in _warn(request, it, has_matches=bool(instances))],
        "preview_id": previews.add(instances),
    }


def _warn(request: ViewRequest, condition: VariableCondition, *, has_matches: bool) -> Iterator[str]:
    subject = f"The condition on “{condition.variable}{condition.members}”"
    if has_matches and condition.operator[0] in "!<>" and not excludes_any(request.database, condition):
        yield f"{subject} excludes no running instance that has this variable."
    if condition.operator[0] in "<>" and (count := count_other_types(request.database, condition)):
        if "number" in condition.types:
            compared = "numbers"
            found = "text"
        else:
            compared = "texts"
            found = "a number"
        skipped = count_of(count, "running instance")
        yield f"{subject} compares {compared}. It skips {skipped} where the value is {found}."
