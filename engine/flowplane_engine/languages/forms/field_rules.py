"""The rules that one field of a form-js form sets for its value. Each problem continues "The field …"."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import TYPE_CHECKING, Any, Final

import regex  # type: ignore[import-untyped]

from flowplane_engine.languages.feel.pattern_limits import check_pattern_size

if TYPE_CHECKING:
    from collections.abc import Iterator

TEXT_FIELDS: Final = ("textfield", "textarea")
LIST_FIELDS: Final = ("checklist", "taglist")
_NUMBER: Final = re.compile(r"[+-]?([0-9]{1,400}(\.[0-9]{0,400})?|\.[0-9]{1,400})([eE][+-]?[0-9]{1,3})?")
_FORMATS: Final = {
    "email": (r"^[^@\s]+@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*\Z", "an e-mail address"),
    "phone": (r"(\+|00)[1-9][0-9]{5,29}\Z", "an international phone number"),
}
_MOMENTS: Final = {"date": "2030-12-31", "time": "14:30", "datetime": "2030-12-31T14:30Z"}
_PATTERN_SECONDS: Final = 0.5


def read_number(value: object) -> Decimal | None:
    """Return the number that a value is or spells, or None."""
    text = str(value).strip()
    return Decimal(text) if _NUMBER.fullmatch(text) else None


def is_empty(value: object) -> bool:
    """Return whether a field with this value is not filled in."""
    return value in (None, "", [])


def check_type(field: dict[str, Any], value: Any, now_ms: int) -> Iterator[str]:
    """Yield why the field cannot have produced this value."""
    kind = field.get("type")
    is_text = isinstance(value, str)
    if kind == "number" and (read_number(value) is None or (is_text and not field.get("serializeToString"))):
        yield "must be a number"
    elif kind in TEXT_FIELDS and not is_text:
        yield "must be a text"
    elif kind == "checkbox" and not isinstance(value, bool):
        yield "must be true or false"
    elif kind in LIST_FIELDS and not isinstance(value, list):
        yield "must be a list"
    elif kind == "datetime" and str(field.get("subtype")) in _MOMENTS:
        yield from _check_moment(field, value, now_ms)


def check_value(field: dict[str, Any], rules: dict[str, Any], value: Any) -> Iterator[str]:
    """Yield the rules that a value breaks. `rules` is the field's `validate`, with its expressions evaluated."""
    if is_empty(value) or (value is False and field.get("type") == "checkbox"):
        if rules.get("required"):
            yield "is required"
        return
    if (number := read_number(value)) is not None:
        yield from _check_range(rules, number)
        if field.get("type") == "number":
            yield from _check_precision(field, Fraction(number))
    if isinstance(value, str):
        yield from _check_text(rules, value)


def _check_moment(field: dict[str, Any], value: Any, now_ms: int) -> Iterator[str]:
    subtype = field["subtype"]
    try:
        if subtype == "time":
            time.fromisoformat(value)
            return
        day = date.fromisoformat(value) if subtype == "date" else datetime.fromisoformat(value).date()
    except TypeError, ValueError:
        noun = "date and time" if subtype == "datetime" else subtype
        yield f"must be a valid {noun}, written like {_MOMENTS[subtype]}"
        return
    # The person's day may have begun on the day before in UTC.
    earliest = datetime.fromtimestamp(now_ms / 1000, UTC).date() - timedelta(days=1)
    if field.get("disallowPassedDates") and day < earliest:
        yield "must not be in the past"


def _check_range(rules: dict[str, Any], number: Decimal) -> Iterator[str]:
    if (lowest := read_number(rules.get("min"))) is not None and number < lowest:
        yield f"must be at least {lowest}"
    if (highest := read_number(rules.get("max"))) is not None and number > highest:
        yield f"must be at most {highest}"


def _check_precision(field: dict[str, Any], number: Fraction) -> Iterator[str]:
    digits = field.get("decimalDigits")
    if isinstance(digits, int) and digits >= 0 and pow(10, digits, number.denominator):
        yield f"must have at most {digits} decimal digits" if digits else "must be a whole number"
    if (increment := read_number(field.get("increment"))) and number % Fraction(increment):
        yield f"must be a multiple of {increment}"


def _check_text(rules: dict[str, Any], text: str) -> Iterator[str]:
    # JavaScript counts an emoji as two characters.
    length = len(text.strip().encode("utf-16-le", "surrogatepass")) // 2
    if (shortest := read_number(rules.get("minLength"))) is not None and length < shortest:
        yield f"must have at least {shortest} characters"
    if (longest := read_number(rules.get("maxLength"))) is not None and length > longest:
        yield f"must have at most {longest} characters"
    if (known := _FORMATS.get(str(rules.get("validationType")))) and not _matches(known[0], text):
        yield f"must be {known[1]}"
    if isinstance(pattern := rules.get("pattern"), str) and not _matches(pattern, text):
        yield f"must match the pattern {pattern}"


def _matches(pattern: str, text: str) -> bool:
    # In JavaScript, digits and letters are those of ASCII, but spaces are those of Unicode.
    spellings = {text, re.sub(r"[^\S\x00-\x7f]", " ", text)}
    try:
        check_pattern_size(pattern)
        return any(regex.search(pattern, it, regex.ASCII, timeout=_PATTERN_SECONDS) for it in spellings)
    except TimeoutError:
        return False
    except regex.error, OverflowError, ValueError:
        # Only JavaScript can run this pattern. Refusing every text would make the task impossible.
        return True
