"""What a dry run shows of a repair: how its conditions were read, and some of its instances."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.api.instances import INSTANCE
from flowplane_engine.view.api.request import Scope
from flowplane_engine.view.api.rows import read_rows
from flowplane_engine.view.api.tokens import describe_tokens
from flowplane_engine.view.api.variable_filters import excludes_any, read_condition, read_values

if TYPE_CHECKING:
    from flowplane_engine.view.api.request import Json, ViewRequest

_SAMPLES: Final = 10
_TOKENS: Final = 3


def describe_preview(request: ViewRequest, instances: list[int], variable_filters: list[str]) -> Json:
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
    return {
        "instance_count": len(instances),
        "conditions": [it.describe() for it in conditions],
        "samples": samples,
        "warnings": [
            f"The condition on “{it.variable}{it.members}” excludes no running instance that has this variable."
            for it in conditions
            if instances and it.operator[0] in "!<>" and not excludes_any(request.database, it)
        ],
        "preview_id": request.view.previews.add(instances),
    }
