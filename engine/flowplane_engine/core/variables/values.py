"""Variables: one JSON document for each scope. Values are kept as they were written, and read only where an expression
needs them.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.variables.open_variables import OpenScopes
from flowplane_engine.core.variables.output_collections import list_results, name_collection
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.languages.feel import decode_json, encode_json
from flowplane_engine.languages.variable_json import LARGE_JSON_BYTES, NO_VARIABLES, OpenVariables, join, merge, split

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.tables.loop_progress import LoopProgress

_split_list = msgspec.json.Decoder(list[msgspec.Raw]).decode
# Besides those that the last step has read, the values of this many bytes stay decoded.
_MAX_DECODED_BYTES = 512 * 1024
# Reading this many bytes of variables costs about as much as one step's expression budget.
BYTES_OF_FULL_EFFORT = 20_000_000


def select(document: bytes, names: Collection[str]) -> bytes:
    """Return the document with these variables alone; all of them when no name is given."""
    if not names:
        return document
    return join({name: value for name, value in split(document).items() if name in names})


def split_list(document: bytes) -> list[bytes]:
    """Return the items of a JSON list, each as it was written."""
    return [bytes(item) for item in _split_list(document)]


def own_json(scope: ElementInstance) -> bytes:
    """Return a scope's own variables as JSON, with its output collection."""
    name = name_collection(scope)
    return merge(scope.variables, join({name: list_results(scope)})) if name else scope.variables


def visible_json(
    instance: ElementInstance, includes_collection: Callable[[ElementInstance], bool] = lambda _: True
) -> bytes:
    """Return the variables visible to an instance as JSON, without decoding the values.

    `includes_collection` chooses among the output collections of multi-instance activities.
    """
    scopes = [scope for scope in scopes_of(instance) if scope.document != NO_VARIABLES or scope.element.loop]
    if not scopes:
        return NO_VARIABLES
    if len(scopes) == 1 and scopes[0].element.loop is None:
        return bytes(scopes[0].document)
    fields: dict[str, msgspec.Raw] = {}
    for scope in reversed(scopes):
        document = scope.document
        fields.update(split(document) if isinstance(document, bytes) else document.fields)
        if scope.element.loop and (name := name_collection(scope)):
            fields.pop(name, None)
            if includes_collection(scope):
                fields[name] = list_results(scope)
    return join(fields)


def select_visible(documents: OpenScopes, instance: ElementInstance, names: Collection[str]) -> dict[str, msgspec.Raw]:
    """Return those of the visible variables that have these names."""
    selected: dict[str, msgspec.Raw] = {}
    for scope in reversed(list(scopes_of(instance))):
        selected |= {name: value for name, value in documents.read_fields(scope).items() if name in names}
        if scope.element.loop and (name := name_collection(scope)) and name in names:
            selected[name] = list_results(scope)
    return selected


def visible_size(instance: ElementInstance) -> int:
    """Return the size in bytes of the variables visible to an instance, including shadowed ones."""
    size = len(instance.document)
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        size += len(instance.document)
    return size


class VariableReader:
    """Decodes the variables visible to an instance, for expressions."""

    def __init__(self, documents: OpenScopes) -> None:
        # The bytes of all large documents that were read so far.
        self.read_bytes = 0
        self._documents = documents
        self._decoded: OrderedDict[OpenVariables | LoopProgress, int] = OrderedDict()
        self._decoded_bytes = 0

    def read(self, instance: ElementInstance) -> dict[str, Any]:
        """Return the values that an instance sees, by name, in a new dictionary."""
        values: dict[str, Any] = {}
        needed_bytes = 0
        for scope in reversed(list(scopes_of(instance))):
            if len(scope.document) > LARGE_JSON_BYTES:
                values.update(self._decode(self._documents.open(scope), len(scope.document)))
                needed_bytes += len(scope.document)
            elif scope.document != NO_VARIABLES:
                values.update(decode_json(scope.variables))
            loop = scope.element.loop
            if loop and loop.results_name and scope.loop and (loop.shows_results or scope.element.has_conditions):
                values[loop.results_name] = self._decode(scope.loop, scope.loop.size)
                needed_bytes += scope.loop.size
        while needed_bytes and self._decoded_bytes > needed_bytes + _MAX_DECODED_BYTES:
            oldest, size = self._decoded.popitem(last=False)
            oldest.forget_values()
            self._decoded_bytes -= size
        return values

    def _decode(self, document: OpenVariables | LoopProgress, size: int) -> Any:
        values, read_bytes = document.decode()
        self.read_bytes += read_bytes
        self._decoded_bytes += size - self._decoded.pop(document, 0)
        self._decoded[document] = size
        return values


def encode(values: dict[str, Any]) -> bytes:
    """Return values as a document."""
    return encode_json(values) if values else NO_VARIABLES
