"""Finds a business key in an event or a variable."""

from __future__ import annotations

import math
import re
from typing import Any, Final

import msgspec

MAX_KEY_LENGTH: Final = 256
_NAME: Final = r"[^.\[\]\s](?:[^.\[\]]*[^.\[\]\s])?"
_PATH: Final = re.compile(rf"{_NAME}(?:\.{_NAME}|\[[0-9]{{1,9}}\])*")
_MEMBER: Final = re.compile(r"\[([0-9]+)\]|([^.\[]+)")

# With this hook, a number that no float can hold is infinite, and does not hide the keys beside it.
_decode = msgspec.json.Decoder(float_hook=float).decode


def clean_path(text: str) -> str:
    """Return a path without what FEEL and JSONPath put before it. Raises `ValueError`."""
    path = text.strip().removeprefix("=").strip().removeprefix("$.")
    if not _PATH.fullmatch(path):
        raise ValueError(f"{text!r} is not a name, or a path such as order.id or items[0].order.")
    return path


def split_path(path: str) -> list[str | int]:
    """Return the names and indexes of a clean path."""
    return [name or int(index) for index, name in _MEMBER.findall(path)]


def find_key(document: bytes | str, members: list[str | int]) -> str | None:
    """Return the key at a path in a JSON document."""
    try:
        value = _decode(document)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None
    for member in members:
        if isinstance(value, dict):
            value = value.get(member)
        elif isinstance(value, list) and isinstance(member, int) and member < len(value):
            value = value[member]
        else:
            return None
    return to_key(value)


def find_attribute(event: bytes, name: str) -> str | None:
    """Return the key in a stored event's attribute. CloudEvents forbids capitals in its name, but senders use them."""
    return next((to_key(value) for member, value in _decode(event).items() if member.lower() == name), None)


def to_key(value: Any) -> str | None:
    """Return the key that a value stands for. Systems write the same one as 17, 17.0 and "17"."""
    if isinstance(value, float) and math.isinf(value):
        return None
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    key = str(value).strip() if type(value) in (str, int, float) else ""
    return key if 0 < len(key) <= MAX_KEY_LENGTH else None
