"""Reads conditions on variables as people type them: `orderId = 10482`, `customer.city = "Bonn"`, `total > 99`."""

from __future__ import annotations

import json
import re
from typing import Any, Final

from flowplane_engine.view.api.request import Refused
from flowplane_engine.view.store.database import INDEXED_VALUE

_CONDITION: Final = re.compile(r"([^=!<>~]+?)\s*(?:(==?|!=|<=|>=|<|>|~)\s*+([^=!<>~].*))?", re.DOTALL)
_PATH: Final = re.compile(r'([^.\[\]]+)((?:\.[^.\[\]"]+|\[[0-9]{1,9}\])*)')
_QUOTED: Final = re.compile("[\"'“„‘](.*)[\"'”“’]", re.DOTALL)
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]{0,17})(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")


def compile_condition(text: str) -> tuple[str, list[Any]]:
    """Return a condition on the table `variables`, and its values. Raises `Refused`."""
    found = _CONDITION.fullmatch(text.strip())
    path = found and _PATH.fullmatch(found[1])
    if not found or not path:
        raise Refused(f"{text[:100]!r} is not a condition such as orderId = 10482, customer.city ~ bonn or total > 99.")
    name, operator, operand = path[1], found[2], found[3] or ""
    if not path[2] and operator is None:
        return "name = ?", [name]
    if not path[2] and operator in ("=", "=="):
        forms = _list_json_forms(operand)
        marks, starts = ", ".join("?" * len(forms)), ", ".join([INDEXED_VALUE.replace("value", "?")] * len(forms))
        return f"name = ? AND {INDEXED_VALUE} IN ({starts}) AND value IN ({marks})", [name, *forms, *forms]
    json_path = "$" + re.sub(r"\.([^.\[]+)", r'."\1"', path[2])
    test, values = _compile_test(operator, operand)
    # A value that was cut off is not valid JSON.
    member = "SELECT json_type(value, ?) AS type, json_extract(value, ?) AS member WHERE json_valid(value)"
    return f"name = ? AND EXISTS (SELECT 1 FROM ({member}) WHERE {test})", [name, json_path, json_path, *values]


def _compile_test(operator: str | None, operand: str) -> tuple[str, list[Any]]:
    quoted = _QUOTED.fullmatch(operand)
    text = quoted[1] if quoted else operand
    number = json.loads(operand) if _NUMBER.fullmatch(operand) else None
    if operator is None:
        return "type IS NOT NULL", []
    if operator == "~":
        return "instr(lower(member), lower(?))", [text]
    if operator in ("=", "==", "!="):
        word = operand if operand in ("true", "false", "null") else ""
        equal = "(type = 'text' AND member = ? OR type IN ('integer', 'real') AND member IS ? OR type = ?)"
        return f"{'NOT ' if operator == '!=' else ''}{equal}", [text, number, word]
    if number is None:
        return f"type = 'text' AND member {operator} ?", [text]
    return f"type IN ('integer', 'real') AND member {operator} ?", [number]


def _list_json_forms(operand: str) -> list[str]:
    """Without quotes, 10482 finds the number and the text."""
    if quoted := _QUOTED.fullmatch(operand):
        return [json.dumps(quoted[1], ensure_ascii=False)]
    forms = [operand, json.dumps(operand, ensure_ascii=False)]
    if _NUMBER.fullmatch(operand):
        number = float(operand)
        forms += [repr(number), f"{number:.2f}" if round(number, 2) == number else operand]
        forms += [str(int(number))] if number.is_integer() and abs(number) < 2**53 else []
    return forms
