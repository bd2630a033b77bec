"""The values of variables: how they are stored, and their one spelling for searches."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

# Of a longer value, `variables` has the start. `large_values` has all of it while the disk has space.
MAX_VALUE_BYTES: Final = 64 * 1024
# Up to this size, the history and the exports have each value of an output collection that is being filled.
SMALL_COLLECTION_BYTES: Final = 1024
_STRING: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"')


class StoredValue(NamedTuple):
    """A value's size in the engine, its text for `variables`, and that for `large_values` if it has one."""

    size: int
    text: str
    whole: str | None = None

    @classmethod
    def from_json(cls, value: msgspec.Raw) -> StoredValue:
        """Return a value of the log as it is stored."""
        whole = str(value, "utf-8", "ignore") if len(value) > MAX_VALUE_BYTES else None
        return cls(len(value), store_value(value), whole)


def compact_json(text: str) -> str:
    """Return JSON without spaces and needless escapes. Numbers keep their digits, and a cut value stays as it is."""
    with suppress(msgspec.DecodeError, RecursionError):
        text = msgspec.json.format(text, indent=-1)
        if "\\" in text:
            return _STRING.sub(lambda found: msgspec.json.encode(msgspec.json.decode(found[0])).decode(), text)
    return text


def store_value(value: msgspec.Raw) -> str:
    """Return a variable's JSON as it is stored. Clients escape strings in different ways, and a search needs one."""
    if len(value) <= MAX_VALUE_BYTES and "\\" not in (text := str(value, "utf-8", "ignore")):
        return text
    content = bytes(memoryview(value)[:MAX_VALUE_BYTES])
    if content.startswith(b'"') and b"\\" in content:
        with suppress(msgspec.DecodeError):
            content = msgspec.json.encode(msgspec.json.decode(content))
    return content.decode(errors="ignore")
