"""Cells with one number, text or range of numbers. Large tables consist of them, so they need no compiler."""

from __future__ import annotations

import re
from typing import Any, Final

from flowplane_engine.languages.feel.arithmetic import read_number
from flowplane_engine.languages.feel.values import UnaryTest, make_range

_NUMBER: Final = r"-?[0-9]{1,20}(?:\.[0-9]{1,20})?"
_VALUE: Final = rf'(?P<number>{_NUMBER})|"(?P<text>[^"\\]{{0,200}})"|(?P<boolean>true|false)|null'
PLAIN_RESULT: Final = re.compile(f"=?(?:{_VALUE})?")
PLAIN_TEST: Final = re.compile(
    rf"-?|{_VALUE}|(?P<sign>[<>]=?) ?(?P<operand>{_NUMBER})"
    rf"|[\[(\]](?P<low>{_NUMBER}) ?\.\. ?(?P<high>{_NUMBER})[\[)\]]"
)


def read_plain_cell(cell: re.Match[str]) -> Any:
    """Return the value, comparison or range that a pattern has found. Raises `ValueError` for a backward range."""
    match cell.lastgroup:
        case "number":
            return read_number(cell["number"])
        case "boolean":
            return cell["boolean"] == "true"
        case "operand":
            return UnaryTest(cell["sign"], read_number(cell["operand"]))
        case "high":
            ends = read_number(cell["low"]), read_number(cell["high"])
            return make_range(*ends, low_included=cell[0][0] == "[", high_included=cell[0][-1] == "]")
    return cell["text"]
