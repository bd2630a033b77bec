"""A scope's variables as one JSON object. A large object is taken apart while it is in use.

A loop may write a counter beside its list of 10,000 items. With all variables in one text, each write of the counter
would cost as much as writing the list.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, TypeAlias

import msgspec

from flowplane_engine.languages.feel import decode_json

if TYPE_CHECKING:
    from collections.abc import Mapping


NO_VARIABLES: Final = b"{}"
LARGE_JSON_BYTES: Final = 1000
# The earlier values of the variables that a patch has written. A new variable has None.
Overwritten: TypeAlias = dict[str, msgspec.Raw | None]

# Only the top level is read: the values stay bytes.
split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
join = msgspec.json.Encoder().encode
_split_list = msgspec.json.Decoder(list[msgspec.Raw]).decode


def split_list(items: bytes | msgspec.Raw) -> list[bytes]:
    """Return the items of a JSON list, each as it was written."""
    return [bytes(item) for item in _split_list(items)]


def merge(variables: bytes, patch: bytes) -> bytes:
    """Return the variables with those of the patch added or replaced."""
    if variables == NO_VARIABLES:
        return patch
    return join(split(variables) | split(patch))


def measure_growth(fields: Mapping[str, msgspec.Raw], patch: Mapping[str, msgspec.Raw]) -> int:
    """Return by how many bytes a patch makes a JSON object grow. The object must not be empty."""
    growth = 0
    for name, value in patch.items():
        if name in fields:
            growth += len(value) - len(fields[name])
        else:
            growth += len(join(name)) + len(value) + len(":,")
    return growth


class OpenVariables:
    """A scope's variables, taken apart by name. `bytes` and `len` give the same as the text would after `merge`."""

    __slots__ = ("_next_patch", "_size", "_unchanged", "_values", "fields")

    def __init__(self, variables: bytes) -> None:
        self.fields = split(variables)
        self._unchanged = variables
        self._size = len(variables)
        # The patch that `save` has taken apart, so that `write` need not read it again.
        self._next_patch: tuple[bytes, dict[str, msgspec.Raw]] | None = None
        self._values: dict[str, Any] = {}

    def __len__(self) -> int:
        return self._size

    def __bytes__(self) -> bytes:
        return self._unchanged or join(self.fields)

    def write(self, patch: bytes) -> None:
        """Add or replace variables."""
        known = self._next_patch
        self._next_patch = None
        parts = known[1] if known is not None and known[0] is patch else split(patch)
        # Without copies, one small value would keep the whole text that it came in.
        new = {name: value.copy() for name, value in parts.items()}
        if self._unchanged or not self.fields:
            self.fields = {name: value.copy() for name, value in (self.fields | new).items()}
            self._unchanged = b""
            self._size = len(join(self.fields))
        else:
            self._size += measure_growth(self.fields, new)
            self.fields.update(new)
        for name in new.keys() & self._values.keys():
            del self._values[name]

    def save(self, patch: bytes) -> bytes | Overwritten:
        """Return what undoes a patch: the whole text if that is at hand, or else the values for `restore`."""
        if self._unchanged:
            return self._unchanged
        parts = split(patch)
        self._next_patch = patch, parts
        return {name: self.fields.get(name) for name in parts}

    def restore(self, saved: Overwritten) -> None:
        """Undo a patch."""
        self.write(join({name: value for name, value in saved.items() if value is not None}))
        added = {name: self.fields.pop(name) for name, value in saved.items() if value is None and name in self.fields}
        self._size -= measure_growth({}, added)
        self.forget_values()

    def decode(self, name: str) -> tuple[Any, int]:
        """Return a variable's value, which must not be changed, and how many bytes had to be read for that."""
        if name in self._values:
            return self._values[name], 0
        text = bytes(self.fields[name])
        value = self._values[name] = decode_json(text)
        return value, len(text)

    def forget_values(self) -> None:
        """Free the decoded values, which take many times the memory of their JSON."""
        self._values.clear()


def append_item(items: bytes, item: bytes) -> msgspec.Raw:
    """Return a JSON list that is not empty with one more item."""
    return msgspec.Raw(b"%b,%b]" % (items[:-1], item))
