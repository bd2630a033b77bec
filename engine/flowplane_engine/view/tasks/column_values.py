"""Compares the values in a column of tasks as a list shows them."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from flowplane_shared.folding import fold

if TYPE_CHECKING:
    from flowplane_engine.view.tasks.variables import TaskColumn

_NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]{1,4})?")
_WORDS: Final = {"null": "", "[]": "", "true": "Yes", "false": "No"}
# Values that agree in this many digits or bytes are in the order of their tasks' keys.
_WIDTH: Final = 80
_EXPONENT_OFFSET: Final = 100_000
_FIRST_TEXT: Final[int] = 256**_WIDTH


def write_for_search(column: TaskColumn) -> str:
    """Return the text in which a search looks. A reader's browser may write a number with a decimal comma."""
    text = _read_text(column)
    if _NUMBER.fullmatch(text):
        return f"{text} {text.replace('.', ',')}"
    return fold(text)


def rank_value(column: TaskColumn, *, is_descending: bool) -> int:
    """Return a value's place in the order, which is the same in every cell.

    Numbers come before texts. Empty values come last in both directions.
    """
    text = _read_text(column)
    if not text:
        return -_FIRST_TEXT if is_descending else 2 * _FIRST_TEXT
    if _NUMBER.fullmatch(text):
        return _rank_number(Decimal(text))
    # With its length in front, 9 comes before 10.
    natural = re.sub("0*([0-9]+)", lambda it: f"{len(it[1]):02}{it[1]}", fold(text[:_WIDTH]))
    return _FIRST_TEXT + int.from_bytes(natural.encode(errors="replace")[:_WIDTH].ljust(_WIDTH, b"\0"))


def _rank_number(number: Decimal) -> int:
    if not number:
        return 0
    digits = "".join(map(str, number.as_tuple().digits[:_WIDTH])).ljust(_WIDTH, "0")
    size = int(f"{number.adjusted() + _EXPONENT_OFFSET}{digits}")
    return size if number > 0 else -size


def _read_text(column: TaskColumn) -> str:
    if "choice" in column:
        return column["choice"]
    value = column["value"] or ""
    if value.startswith('"'):
        with suppress(ValueError):
            return str(json.loads(value)).strip()
    return _WORDS.get(value, value.removeprefix('"'))
