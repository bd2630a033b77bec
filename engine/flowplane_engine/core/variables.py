"""Variables: one JSON document for each scope. Values are kept as they were written, and read only where an expression
needs them.

An element sees its own variables, then those of the scopes around it, up to its process instance.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.documents import LARGE_DOCUMENT, NO_VARIABLES, OpenDocument, join, split
from flowplane_engine.core.open_documents import OpenDocuments
from flowplane_engine.feel import decode_json, encode_json

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.core.instances import ElementInstance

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


def scopes_of(instance: ElementInstance) -> Iterator[ElementInstance]:
    """Yield the instances whose variables this one sees, itself first."""
    yield instance
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        yield instance


def visible_document(instance: ElementInstance) -> bytes:
    """Return the variables visible to an instance as JSON, without decoding the values."""
    documents = [scope.document for scope in scopes_of(instance) if scope.document != NO_VARIABLES]
    if len(documents) < 2:
        return bytes(documents[0]) if documents else NO_VARIABLES
    fields: dict[str, msgspec.Raw] = {}
    for document in reversed(documents):
        fields.update(split(document) if isinstance(document, bytes) else document.fields)
    return join(fields)


def select_visible(
    documents: OpenDocuments, instance: ElementInstance, names: Collection[str]
) -> dict[str, msgspec.Raw]:
    """Return those of the visible variables that have these names."""
    selected: dict[str, msgspec.Raw] = {}
    for scope in reversed(list(scopes_of(instance))):
        selected |= {name: value for name, value in documents.read_fields(scope).items() if name in names}
    return selected


def visible_size(instance: ElementInstance) -> int:
    """Return the size in bytes of the variables visible to an instance, including shadowed ones."""
    size = len(instance.document)
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        size += len(instance.document)
    return size


def distribute(
    documents: OpenDocuments, instance: ElementInstance, patch: bytes
) -> Iterator[tuple[ElementInstance, bytes]]:
    """Yield which scope gets which variables: the nearest one that has a variable of that name, else the outermost."""
    for scope in scopes_of(instance):
        if patch == NO_VARIABLES:
            return
        if scope.element.scope is None:
            yield scope, patch
        elif scope.document != NO_VARIABLES:
            present, new = documents.read_fields(scope), split(patch)
            if local := {name: value for name, value in new.items() if name in present}:
                yield scope, join(local)
                patch = join({name: value for name, value in new.items() if name not in present})


class VariableReader:
    """Decodes the variables visible to an instance, for expressions."""

    def __init__(self, documents: OpenDocuments) -> None:
        # The bytes of all large documents that were read so far.
        self.read_bytes = 0
        self._documents = documents
        self._decoded: OrderedDict[OpenDocument, int] = OrderedDict()
        self._decoded_bytes = 0

    def read(self, instance: ElementInstance) -> dict[str, Any]:
        """Return the values that an instance sees, by name, in a new dictionary."""
        values: dict[str, Any] = {}
        needed_bytes = 0
        for scope in reversed(list(scopes_of(instance))):
            if len(scope.document) > LARGE_DOCUMENT:
                values.update(self._decode(self._documents.open(scope)))
                needed_bytes += len(scope.document)
            elif scope.document != NO_VARIABLES:
                values.update(decode_json(scope.variables))
            if scope.loop is not None and (loop := scope.element.loop) is not None and loop.shows_results:
                self.read_bytes += scope.loop.size_of_results
                values[loop.results_name] = decode_json(b"[%b]" % b",".join(scope.loop.results))
        while needed_bytes and self._decoded_bytes > needed_bytes + _MAX_DECODED_BYTES:
            oldest, size = self._decoded.popitem(last=False)
            oldest.forget_values()
            self._decoded_bytes -= size
        return values

    def _decode(self, document: OpenDocument) -> dict[str, Any]:
        values, read_bytes = document.decode()
        self.read_bytes += read_bytes
        self._decoded_bytes += len(document) - self._decoded.pop(document, 0)
        self._decoded[document] = len(document)
        return values


def encode(values: dict[str, Any]) -> bytes:
    """Return values as a document."""
    return encode_json(values) if values else NO_VARIABLES
