"""The JSON document with a scope's variables. A large one is taken apart while it is in use.

A loop writes a counter beside its list of 10,000 items. With the document as one text, each write would cost as much as
the list.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.feel import decode_json

if TYPE_CHECKING:
    from collections.abc import Mapping


NO_VARIABLES: Final = b"{}"
LARGE_JSON_BYTES: Final = 1000

# Only the top level is read: the values stay bytes.
split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
join = msgspec.json.Encoder().encode


def merge(document: bytes, patch: bytes) -> bytes:
    """Return the document with the patch's variables added or replaced."""
    if document == NO_VARIABLES:
        return patch
    return join(split(document) | split(patch))


def measure_growth(fields: Mapping[str, msgspec.Raw], patch: Mapping[str, msgspec.Raw]) -> int:
    """Return by how many bytes a patch makes a document grow that is not empty."""
    return sum(
        len(value) - len(fields[name]) if name in fields else len(join(name)) + len(value) + len(":,")
        for name, value in patch.items()
    )


class OpenVariables:
    """A document as its variables. It has the same bytes and length as the text would have after `merge`."""

    __slots__ = ("_changed", "_size", "_unchanged", "_values", "fields")

    def __init__(self, document: bytes) -> None:
        self.fields = split(document)
        self._unchanged = document
        self._size = len(document)
        self._values: dict[str, Any] | None = None
        self._changed: dict[str, msgspec.Raw] = {}

    def __len__(self) -> int:
        return self._size

    def __bytes__(self) -> bytes:
        return self._unchanged or join(self.fields)

    def write(self, patch: bytes) -> None:
        """Add or replace variables."""
        # Without copies, one small value would keep the whole text that it came in.
        new = {name: value.copy() for name, value in split(patch).items()}
        if self._unchanged or not self.fields:
            self.fields = {name: value.copy() for name, value in (self.fields | new).items()}
            self._unchanged, self._size = b"", len(join(self.fields))
        else:
            self._size += measure_growth(self.fields, new)
            self.fields.update(new)
        if self._values is not None:
            self._changed.update(new)

    def decode(self) -> tuple[dict[str, Any], int]:
        """Return the values, which must not be changed, and how many bytes had to be read for that."""
        text = b""
        if self._values is None:
            self._values = decode_json(text := bytes(self))
        elif self._changed:
            self._values.update(decode_json(text := join(self._changed)))
            self._changed.clear()
        return self._values, len(text)

    def forget_values(self) -> None:
        """Free the decoded values, which take many times the memory of their JSON."""
        self._values = None
        self._changed.clear()
