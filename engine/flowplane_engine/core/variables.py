"""Variables: one JSON document for each scope. Values are kept as they were written, and read only where an expression
needs them.

An element sees its own variables, then those of the scopes around it, up to its process instance.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.instances import NO_VARIABLES
from flowplane_engine.feel import decode_json, encode_json

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.core.instances import ElementInstance

# Only the top level is read: the values stay bytes.
split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_split_list = msgspec.json.Decoder(list[msgspec.Raw]).decode
_encode = msgspec.json.Encoder().encode
# A document above this size is cached once it is read: a loop over 10,000 items reads its list 10,000 times.
LARGE_DOCUMENT = 1000
# Reading this many bytes of variables costs about as much as one step's expression budget.
BYTES_OF_FULL_EFFORT = 20_000_000


def merge(document: bytes, patch: bytes) -> bytes:
    """Return the document with the patch's variables added or replaced."""
    if document == NO_VARIABLES:
        return patch
    return _encode({**split(document), **split(patch)})


def select(document: bytes, names: Collection[str]) -> bytes:
    """Return the document with these variables alone; all of them when no name is given."""
    if not names:
        return document
    return _encode({name: value for name, value in split(document).items() if name in names})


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
    documents = [scope.variables for scope in scopes_of(instance) if scope.variables != NO_VARIABLES]
    if len(documents) < 2:
        return documents[0] if documents else NO_VARIABLES
    return _encode({name: value for document in reversed(documents) for name, value in split(document).items()})


def visible_size(instance: ElementInstance) -> int:
    """Return the size in bytes of the variables visible to an instance, including shadowed ones."""
    size = len(instance.variables)
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        size += len(instance.variables)
    return size


def distribute(instance: ElementInstance, patch: bytes) -> Iterator[tuple[ElementInstance, bytes]]:
    """Yield which scope gets which variables: the nearest one that has a variable of that name, else the outermost."""
    for scope in scopes_of(instance):
        if patch == NO_VARIABLES:
            return
        if scope.element.scope is None:
            yield scope, patch
        elif scope.variables != NO_VARIABLES:
            present, new = split(scope.variables), split(patch)
            if local := {name: value for name, value in new.items() if name in present}:
                yield scope, _encode(local)
                patch = _encode({name: value for name, value in new.items() if name not in present})


class VariableReader:
    """Decodes the variables visible to an instance, for expressions."""

    def __init__(self) -> None:
        # The bytes of all large documents that were read so far.
        self.read_bytes = 0
        self._cache: list[tuple[bytes, dict[str, Any]]] = []

    def read(self, instance: ElementInstance) -> dict[str, Any]:
        """Return the values that an instance sees, by name, in a new dictionary."""
        values: dict[str, Any] = {}
        large = []
        for scope in reversed(list(scopes_of(instance))):
            document = scope.variables
            if len(document) > LARGE_DOCUMENT:
                decoded = self._decode_cached(document)
                large.append((document, decoded))
                values.update(decoded)
            elif document != NO_VARIABLES:
                values.update(decode_json(document))
            if scope.loop is not None and (loop := scope.element.loop) is not None and loop.shows_results:
                self.read_bytes += scope.loop.size_of_results
                values[loop.results_name] = decode_json(b"[%b]" % b",".join(scope.loop.results))
        if large:
            self._cache = large
        return values

    def _decode_cached(self, document: bytes) -> dict[str, Any]:
        for known, values in self._cache:
            if known is document:
                return values
        self.read_bytes += len(document)
        decoded: dict[str, Any] = decode_json(document)
        return decoded


def encode(values: dict[str, Any]) -> bytes:
    """Return values as a document."""
    return encode_json(values) if values else NO_VARIABLES
