"""Carries a deployment's warnings to the client.

The official protocol has no field for them. Between nodes they travel as JSON lists in a field of the engine's own,
which every release passes on. The client gets them as a member of the REST response, or as gRPC metadata.
"""

from __future__ import annotations

import json
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.warnings import MAX_WARNINGS, MORE_WARNINGS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.languages.bpmn.warnings import ModelWarning
    from flowplane_engine.node.gateway.grpc_messages.deployments import DeployedModels

_HEADER: Final = "flowplane-warnings"
# Clients fail a call whose metadata exceeds 8 KiB, and some proxies at 4 KiB.
_MAX_HEADER_BYTES: Final = 3_000


def attach_warnings(response: DeployedModels, deployed: Sequence[Deployed]) -> None:
    """Add the warnings of a deployment to its response."""
    by_resource: list[tuple[str, ModelWarning]] = []
    for item in deployed:
        by_resource += [(item.resource_name, warning) for warning in item.warnings]
    add_warnings(response, by_resource)


def add_warnings(response: DeployedModels, by_resource: Iterable[tuple[str, ModelWarning]]) -> None:
    """Add warnings before those that a response has."""
    found = (_describe(name, warning) for name, warning in by_resource)
    if warnings := list(islice(found, MAX_WARNINGS)):
        if next(found, None):
            warnings.append(_describe("", MORE_WARNINGS))
        response.warnings[:0] = warnings


def take_warning_metadata(response: DeployedModels) -> list[tuple[str, str]]:
    """Remove the warnings from a deployment's response, and return as many as fit into a header."""
    shown = warnings = response.warnings
    response.warnings = []
    while len(text := json.dumps(shown)) > _MAX_HEADER_BYTES:
        warnings.pop()
        shown = [*warnings, _describe("", MORE_WARNINGS)]
    return [(_HEADER, text)] if shown else []


def _describe(resource_name: str, warning: ModelWarning) -> dict[str, str]:
    element_id, code, message = warning
    return {"resourceName": shorten(resource_name, 200), "elementId": element_id, "code": code, "message": message}
