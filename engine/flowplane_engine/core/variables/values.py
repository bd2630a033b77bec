"""Reads the variables that an element instance sees.

Each scope has one JSON object. Values are kept as they were written, and decoded only for expressions.
"""

from __future__ import annotations

from collections import OrderedDict
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.variables.open_variables import OpenScopes
from flowplane_engine.core.variables.output_collections import list_results, name_collection
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.languages.feel import decode_json, encode_json
from flowplane_engine.languages.feel.lazy_variables import LazyVariables
from flowplane_engine.languages.variable_json import LARGE_JSON_BYTES, NO_VARIABLES, OpenVariables, join, merge, split

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.tables.loop_progress import LoopProgress


# Besides those that the last step has read, the values of this many bytes stay decoded.
_MAX_DECODED_BYTES = 512 * 1024
# A shorter value is decoded again for each step.
_MIN_KEPT_BYTES = 100
# Reading this many bytes of variables costs about as much as one step's expression budget.
BYTES_OF_FULL_EFFORT = 20_000_000


def select(variables: bytes, names: Collection[str]) -> bytes:
    """Return only the variables with these names, or all of them if no name is given."""
    if not names:
        return variables
    return join({name: value for name, value in split(variables).items() if name in names})


def own_json(scope: ElementInstance) -> bytes:
    """Return a scope's own variables as JSON, with its output collection."""
    name = name_collection(scope)
    if name:
        return merge(scope.variables, join({name: list_results(scope)}))
    return scope.variables


def visible_json(
    instance: ElementInstance, includes_collection: Callable[[ElementInstance], bool] = lambda _: True
) -> bytes:
    """Return the variables visible to an instance as JSON, without decoding the values.

    `includes_collection` chooses among the output collections of multi-instance activities.
    """
    scopes = [scope for scope in scopes_of(instance) if scope.stored_variables != NO_VARIABLES or scope.element.loop]
    if not scopes:
        return NO_VARIABLES
    if len(scopes) == 1 and scopes[0].element.loop is None:
        return bytes(scopes[0].stored_variables)
    fields: dict[str, msgspec.Raw] = {}
    for scope in reversed(scopes):
        stored = scope.stored_variables
        if isinstance(stored, bytes):
            fields.update(split(stored))
        else:
            fields.update(stored.fields)
        if scope.element.loop and (name := name_collection(scope)):
            fields.pop(name, None)
            if includes_collection(scope):
                fields[name] = list_results(scope)
    return join(fields)


def select_visible(
    open_scopes: OpenScopes, instance: ElementInstance, names: Collection[str]
) -> dict[str, msgspec.Raw]:
    """Return those of the visible variables that have these names."""
    selected: dict[str, msgspec.Raw] = {}
    for scope in reversed(list(scopes_of(instance))):
        fields = open_scopes.read_fields(scope)
        if not fields.keys().isdisjoint(names):
            selected |= {name: value for name, value in fields.items() if name in names}
        if scope.element.loop and (name := name_collection(scope)) and name in names:
            selected[name] = list_results(scope)
    return selected


def visible_size(instance: ElementInstance) -> int:
    """Return the size in bytes of the variables visible to an instance, including shadowed ones."""
    size = len(instance.stored_variables)
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        size += len(instance.stored_variables)
    return size


class VariableReader:
    """Decodes the variables visible to an instance, for expressions."""

    def __init__(self, open_scopes: OpenScopes) -> None:
        # The bytes that were decoded so far for large scopes and output collections.
        self.read_bytes = 0
        self._open_scopes = open_scopes
        self._decoded: OrderedDict[OpenVariables | LoopProgress, int] = OrderedDict()
        self._decoded_bytes = 0

    def read(self, instance: ElementInstance) -> Mapping[str, Any]:
        """Return the values that an instance sees now. Those of large scopes are decoded when they are read."""
        values: dict[str, Any] = {}
        encoded: dict[str, msgspec.Raw] = {}
        large_scopes = []
        needed_bytes = 0
        for scope in reversed(list(scopes_of(instance))):
            size = len(scope.stored_variables)
            if size > LARGE_JSON_BYTES:
                opened = self._open_scopes.open(scope)
                large_scopes.append(opened)
                encoded.update(opened.fields)
                if values:
                    values = {name: value for name, value in values.items() if name not in opened.fields}
                if opened in self._decoded:
                    self._keep(opened, size)
                needed_bytes += size
            elif size > len(NO_VARIABLES):
                values.update(decode_json(scope.variables))
            loop = scope.element.loop
            if loop and loop.results_name and scope.loop and (loop.shows_results or scope.element.has_conditions):
                values[loop.results_name], read_bytes = scope.loop.decode()
                self.read_bytes += read_bytes
                self._keep(scope.loop, scope.loop.size)
                needed_bytes += scope.loop.size
        while needed_bytes and self._decoded_bytes > needed_bytes + _MAX_DECODED_BYTES:
            oldest, size = self._decoded.popitem(last=False)
            oldest.forget_values()
            self._decoded_bytes -= size
        if encoded:
            return LazyVariables(values, encoded, partial(self._decode, large_scopes))
        return values

    def _decode(self, scopes: list[OpenVariables], name: str, encoded: msgspec.Raw) -> Any:
        if len(encoded) > _MIN_KEPT_BYTES:
            for scope in scopes:
                # The variable may have been written since `read`.
                if scope.fields.get(name) is encoded:
                    value, read_bytes = scope.decode(name)
                    self.read_bytes += read_bytes
                    self._keep(scope, len(scope))
                    return value
        self.read_bytes += len(encoded)
        return decode_json(bytes(encoded))

    def _keep(self, source: OpenVariables | LoopProgress, size: int) -> None:
        self._decoded_bytes += size - self._decoded.pop(source, 0)
        self._decoded[source] = size


def encode(values: dict[str, Any]) -> bytes:
    """Return variables as a JSON object."""
    if values:
        return encode_json(values)
    return NO_VARIABLES
