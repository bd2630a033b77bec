"""Carries a deployment's warnings to the client.

The protocol has no field for them. Between nodes they travel in a field that it does not know, which every release
passes on. REST then makes a member of them, and gRPC metadata.
"""

from __future__ import annotations

import json
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.warnings import MAX_WARNINGS, MORE_WARNINGS
from flowplane_engine.node.gateway.later_fields import encode_field, read_field

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from google.protobuf.message import Message

    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.languages.bpmn.warnings import ModelWarning

_FIELD_NUMBER: Final = 2047
_HEADER: Final = "flowplane-warnings"
# Clients fail a call whose metadata exceeds 8 KiB, and some proxies at 4 KiB.
_MAX_HEADER_BYTES: Final = 3_000


def attach_warnings(response: Message, deployed: Sequence[Deployed]) -> None:
    """Add the warnings of a deployment to its response."""
    add_warnings(response, ((it.resource_name, warning) for it in deployed for warning in it.warnings))


def add_warnings(response: Message, by_resource: Iterable[tuple[str, ModelWarning]]) -> None:
    """Add warnings before those that a response has."""
    found = (_describe(*it) for it in by_resource)
    if warnings := list(islice(found, MAX_WARNINGS)):
        if next(found, None):
            warnings.append(_describe("", MORE_WARNINGS))
        response.MergeFromString(encode_field(_FIELD_NUMBER, json.dumps(warnings)))


def take_warnings(response: Message) -> list[dict[str, str]]:
    """Remove the warnings from a deployment's response, and return them."""
    found = [json.loads(it) for it in read_field(response, _FIELD_NUMBER)]
    response.DiscardUnknownFields()
    return [warning for some in reversed(found) for warning in some]


def take_warning_metadata(response: Message) -> list[tuple[str, str]]:
    """Like `take_warnings`, but return as many as fit into a header."""
    shown = warnings = take_warnings(response)
    while len(text := json.dumps(shown)) > _MAX_HEADER_BYTES:
        warnings.pop()
        shown = [*warnings, _describe("", MORE_WARNINGS)]
    return [(_HEADER, text)] if shown else []


def _describe(resource_name: str, warning: ModelWarning) -> dict[str, str]:
    element_id, code, message = warning
    return {"resourceName": shorten(resource_name, 200), "elementId": element_id, "code": code, "message": message}
