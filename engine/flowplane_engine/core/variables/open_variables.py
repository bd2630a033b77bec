"""Keeps the variables of recently used large scopes open: taken apart, so that writing one of them is cheap."""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.variable_json import LARGE_JSON_BYTES, NO_VARIABLES, OpenVariables, merge, split

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.tables.instances import ElementInstance


# Each variable of an open scope takes about 150 bytes more.
_MAX_OPEN_VARIABLES: Final = 20_000
_MAX_OPEN_SCOPES: Final = 1024
# One step may need several nested scopes open, however many variables they have.
_MIN_OPEN_SCOPES: Final = 3


class OpenScopes:
    """The scopes whose variables are open. Which scopes these are has no effect on the state."""

    def __init__(self) -> None:
        self._scopes: OrderedDict[ElementInstance, int] = OrderedDict()
        self._variables = 0
        # What the scopes have grown by beyond the log's own bytes. The node resets this when it has counted it.
        self.copied_bytes = 0

    def open(self, scope: ElementInstance) -> OpenVariables:
        """Return an active scope's open variables. They can be written until the next call."""
        stored = scope.stored_variables
        scopes = self._scopes
        if isinstance(stored, bytes):
            stored = scope.stored_variables = OpenVariables(stored)
        self._variables += len(stored.fields) - scopes.pop(scope, 0)
        scopes[scope] = len(stored.fields)
        while len(scopes) > _MAX_OPEN_SCOPES or (
            len(scopes) > _MIN_OPEN_SCOPES and self._variables > _MAX_OPEN_VARIABLES
        ):
            self.close(next(iter(scopes)))
        return stored

    def close(self, scope: ElementInstance) -> None:
        """Store an open scope's variables as one JSON text again."""
        self._variables -= self._scopes.pop(scope)
        scope.stored_variables = scope.variables

    def read_fields(self, scope: ElementInstance) -> Mapping[str, msgspec.Raw]:
        """Return a scope's own variables."""
        stored = scope.stored_variables
        is_small = isinstance(stored, bytes) and len(stored) <= LARGE_JSON_BYTES
        if is_small:
            return split(scope.variables)
        return self.open(scope).fields

    def write(self, scope: ElementInstance, patch: bytes) -> None:
        """Add or replace variables of a scope."""
        stored = scope.stored_variables
        if stored == NO_VARIABLES:
            # A copy, as after a restart. If scopes shared their bytes, a node could accept more than it can load.
            scope.stored_variables = bytes(memoryview(patch))
        elif isinstance(stored, bytes) and len(stored) <= LARGE_JSON_BYTES:
            scope.stored_variables = merge(stored, patch)
        else:
            self.open(scope).write(patch)
