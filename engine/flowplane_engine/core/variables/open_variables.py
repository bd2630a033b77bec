"""Keeps the large documents open that were used last."""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.variable_json import LARGE_JSON_BYTES, NO_VARIABLES, OpenVariables, merge, split

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.tables.instances import ElementInstance


# Each variable of an open document takes about 150 bytes more.
_MAX_OPEN_VARIABLES: Final = 20_000
_MAX_OPEN_SCOPES: Final = 256
# One step may need those of several nested scopes, however many variables they have.
_MIN_OPEN_SCOPES: Final = 3


class OpenScopes:
    """Keeps the documents open that were used last. Which ones these are has no effect on the state."""

    def __init__(self) -> None:
        self._scopes: OrderedDict[ElementInstance, int] = OrderedDict()
        self._variables = 0

    def open(self, scope: ElementInstance) -> OpenVariables:
        """Return an active scope's document. It can be written until the next call."""
        document, scopes = scope.document, self._scopes
        if isinstance(document, bytes):
            document = scope.document = OpenVariables(document)
        self._variables += len(document.fields) - scopes.pop(scope, 0)
        scopes[scope] = len(document.fields)
        while len(scopes) > (_MIN_OPEN_SCOPES if self._variables > _MAX_OPEN_VARIABLES else _MAX_OPEN_SCOPES):
            self.close(next(iter(scopes)))
        return document

    def close(self, scope: ElementInstance) -> None:
        """Make an open document one text again."""
        self._variables -= self._scopes.pop(scope)
        scope.document = scope.variables

    def read_fields(self, scope: ElementInstance) -> Mapping[str, msgspec.Raw]:
        """Return a scope's own variables."""
        document = scope.document
        is_small = isinstance(document, bytes) and len(document) <= LARGE_JSON_BYTES
        return split(scope.variables) if is_small else self.open(scope).fields

    def write(self, scope: ElementInstance, patch: bytes) -> None:
        """Add or replace variables of a scope."""
        document = scope.document
        if document == NO_VARIABLES:
            # A copy, as after a restart. If scopes shared their bytes, a node could accept more than it can load.
            scope.document = bytes(memoryview(patch))
        elif isinstance(document, bytes) and len(document) <= LARGE_JSON_BYTES:
            scope.document = merge(document, patch)
        else:
            self.open(scope).write(patch)
