"""Compares values whose classes are guessed, because they come from a field that nobody has declared (`own_classes`).

In Java, values of different classes are never equal. So if an application compares a field with a value, they have one
class.
"""

from __future__ import annotations

import re
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from flowplane_engine.languages.feel import Context
from flowplane_engine.languages.juel.java_times import Constant, JavaTime
from flowplane_engine.languages.juel.moments import from_millis, read_iso
from flowplane_engine.languages.juel.object_types import VALUE_CLASSES
from flowplane_engine.languages.juel.own_classes import check_not_copied, find_classes
from flowplane_engine.languages.juel.stored import to_plain
from flowplane_engine.languages.juel.value_classes import read_value
from flowplane_engine.languages.juel.values import Date, Long, Short, TypedMap, has_key, is_whole, name_type

NO_KEY: Final = object()
_WHOLE_NUMBER: Final = re.compile(r"0|-?[1-9][0-9]{0,18}")
_WIDER_NUMBERS: Final = (Long, Short, float)


def match_classes(left: Any, right: Any) -> tuple[Any, Any]:
    """Read the one value in the class of the other, if it is JSON of that class."""
    converted = _read_like(left, right)
    if name_type(converted) == name_type(right):
        return converted, right
    return left, _read_like(right, left)


def _read_like(guessed: Any, known: Any) -> Any:
    kind = name_type(known)
    # A number that is too large for an Integer becomes a Long when it is stored.
    plain = int(guessed) if type(guessed) is Long and name_type(int(guessed)) == "Long" else guessed
    with suppress(ValueError, OverflowError):
        if kind == "Date" and type(plain) is int:
            return Date(from_millis(plain))
        if kind == "Date" and type(plain) is str:
            return Date(read_iso(plain))
    if kind in VALUE_CLASSES:
        converted = read_value(kind, Decimal(repr(plain)) if type(plain) is float else plain)
        if type(converted) is Decimal and converted == known:
            # The JSON has been read as a Double, which keeps no zeros at its end.
            return known
        return converted if name_type(converted) == kind else guessed
    if type(plain) is str and is_whole(known) and plain == str(int(known)):
        # JSON writes the keys of a map as texts.
        return known
    if type(plain) is int and type(known) in _WIDER_NUMBERS:
        return type(known)(plain)
    return guessed


def find_key(entries: dict[Any, Any], key: Any, context: Context) -> Any:
    """Return the key under which a map has an entry for this one, or `NO_KEY`. Raises `EvaluationError`."""
    if has_key(entries, key):
        return key
    if type(entries) is TypedMap and type(key) is str:
        check_not_copied(entries.origins, key, find_classes(context.platform))
    if not context.guesses_classes:
        return NO_KEY
    if is_whole(key) and key in entries:
        return key
    # JSON writes each key as a text.
    if type(key) is str and _WHOLE_NUMBER.fullmatch(key) and int(key) in entries:
        return int(key)
    if is_whole(key) or isinstance(key, UUID | JavaTime | Constant):
        text = str(to_plain(key))
        if text in entries:
            return text
    return NO_KEY
