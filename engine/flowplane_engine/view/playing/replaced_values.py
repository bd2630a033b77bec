"""Chooses the stand-in for the type of a replaced value. The history has only the type of a variable's last value."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

import msgspec

from flowplane_engine.languages.juel.unknown_types import ANY_FRACTION, ANY_TYPE, ANY_WHOLE
from flowplane_engine.languages.juel.value_classes import KINDS, read_value
from flowplane_engine.languages.variable_types import fits_type

# No date, duration, zone or UUID is longer.
_MAX_VALUE_CLASS_BYTES: Final = 100


def choose_stand_in(value: bytes, last_type: str) -> str:
    """Return one of `UNKNOWN_TYPES`, or "" if the JSON tells the type."""
    if value == b"null":
        return ""
    # Any JSON fits these types, so the variable may have had them all along.
    if value.startswith((b"{", b"[")) or last_type == "Json" or last_type.startswith("Object:"):
        return ANY_TYPE
    if fits_type(value, "Boolean"):
        return ""
    if fits_type(value, "String"):
        return ANY_TYPE if len(value) <= _MAX_VALUE_CLASS_BYTES and _may_be_other_class(value) else ""
    if not value.lstrip(b"-").isdigit():
        return ANY_FRACTION
    return ANY_WHOLE if fits_type(value, "Long") and last_type != "Double" else ANY_TYPE


@lru_cache(maxsize=256)
def _may_be_other_class(text: bytes) -> bool:
    if fits_type(text, "Date") or fits_type(text, "Double"):
        return True
    plain = msgspec.json.decode(text)
    # Any text can be read as the name of a region, but a real one is like Europe/Berlin.
    kinds = (kind for kind in KINDS.values() if kind != "ZoneRegion" or "/" in plain)
    return any(read_value(kind, plain) is not plain for kind in kinds)
