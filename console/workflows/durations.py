"""Durations as people type them, such as "2 h 30 min"."""

from __future__ import annotations

import re
from typing import Any

from django import forms

UNITS = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1000, "ms": 1}
_WORDS = {"day": "d", "hour": "h", "minute": "min", "m": "min", "second": "s", "sec": "s"}
_PART = r"([0-9]{1,12})\s*([a-z]+)\s*"
_MAX_DAYS = 3650


def write_duration(milliseconds: int) -> str:
    """Return the exact text that `DurationField` reads as this duration."""
    parts = []
    for name, size in UNITS.items():
        count, milliseconds = divmod(milliseconds, size)
        if count:
            parts.append(f"{count} {name}")
    return " ".join(parts) or "0 s"


class DurationField(forms.Field):
    """Its value is in milliseconds. It takes no fractions, because "1.500" differs from country to country."""

    def to_python(self, value: Any) -> int | None:
        """Read the text."""
        if not (text := str(value or "").strip().lower()):
            return None
        parts = [(int(count), _find_unit(word)) for count, word in re.findall(_PART, text[:100])]
        if len(text) > 100 or not re.fullmatch(f"(?:{_PART})+", text) or not all(unit for _, unit in parts):
            raise forms.ValidationError(
                "Enter a duration in whole numbers with units, such as 90 s, 2 h 30 min or 3 days."
            )
        total = sum(count * unit for count, unit in parts)
        if total > _MAX_DAYS * UNITS["d"]:
            raise forms.ValidationError(f"Enter a duration of at most {_MAX_DAYS:,} days.")
        return total

    def prepare_value(self, value: Any) -> Any:
        """Show a stored value as text."""
        return write_duration(value) if isinstance(value, int) else value


def _find_unit(word: str) -> int:
    singular = word.removesuffix("s")
    return UNITS.get(word) or UNITS.get(_WORDS.get(singular, singular), 0)
