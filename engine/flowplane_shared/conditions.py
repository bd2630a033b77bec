"""Reads conditions on variables as people type them: `orderId = 10482`, `customer.city = "Bonn"`, `total > 99`.

The control plane checks them too, because engines before 1.7.0 take whatever follows the operator as one text.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final, NamedTuple

_MAX_LENGTH: Final = 70_000
_CONDITION: Final = re.compile(r"([^=!<>~]++)(?:(==?|!=|<=|>=|<|>|~)\s*+([^=!<>~].*))?", re.DOTALL)
_PATH: Final = re.compile(r'([^.\[\]]+)((?:\.[^.\[\]"]+|\[[0-9]{1,9}\])*)')
_QUOTED: Final = re.compile("[\"'“„‘](.*)[\"'”“’]", re.DOTALL)
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]{0,99})(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")
_WORDS: Final = {"true": "boolean", "false": "boolean", "null": "null"}
_NOT_A_NAME: Final = re.compile(
    r"""[,;()"“”„‘`&|*≠≤≥]|^'|^\$\.|:(\s|$)|\s[-+/]\s|^(not|and|or|where)\s"""
    r"|\s(and|or|not|in|is|like|between|contains|matches|exists|equals|with|eq|ne|gt|lt)(\s|\[|$)",
    re.IGNORECASE,
)
_SEVERAL: Final = re.compile(
    r"[,;\n\r\t<>≠≤≥，、]|=[^=]|[!\s]=|&&|\|\||\s[&|/+~]|\s(and|or|nor|und|oder)(\s|\(|$)", re.IGNORECASE
)
_EXPRESSION: Final = re.compile(r"""^[(\[{'‘‚`«»]|["“”„]|['’]$|^[\w ]++\(.*(?<!\w)\)$|^\w++\(|^\$\{""")
# With these values, the operator != would exclude nothing.
_PATTERN_OR_WORD: Final = re.compile(r"\*|^%|\D%$|\w\.\.\w|^(true|false|null)$", re.IGNORECASE)
_URL: Final = re.compile(r"[a-z]++://[^\s,;|<>!\"]++")
_LIKE_A_NUMBER: Final = re.compile(r"(?:[-+−–.$€£¥\s]|EUR|USD|GBP|CHF)*+\d")
# Dates, times and codes, whose order as text is the one that people mean.
_SORTABLE: Final = re.compile(r"\d{4}-\d\d(-\d\d(T\d\d[\d:.+Z-]*+)?)?|\d\d:\d\d[\d:.]*+|0\d++")
# As text, each of these comes after every date.
_DATE_IN_WORDS: Final = re.compile(
    r"(now|today|yesterday|tomorrow|last|next|this|heute|gestern|morgen|jetzt|\w+day)\b|[a-z]++\.? \d|P\d|PT\d|.* ago$",
    re.IGNORECASE,
)
_THOUSANDS: Final = re.compile(r"-?[1-9]\d{0,2}\.\d00")
# Amounts, the nulls of other languages, several values, and what is left of a bracket or a pattern.
_NOT_EXCLUDING: Final = re.compile(
    r"^([$€£¥]|(EUR|USD|GBP|CHF) ) ?\d[\d.]*$|^[\d.]++ ?([$€£¥]|EUR|USD|GBP|CHF)$|^-?\.\d+$|^-?\d+\.$|^\d+('\d{3})+$"
    r"|^(None|nil|undefined)$|\s(but|except|not)\s|\w~|\w\w&\w\w|^[^(]*\)|[^\d.]\d*%$|´"
)
_PHONE_NUMBER: Final = re.compile(r"\+\d[\d ]{6,}")
# No variable equals two values at once, so with = these are one text.
_ONE_NAME: Final = re.compile(
    r"""(?!.*\s(?:or|oder|OR)\s)(?:[^\W\d]|[.-])++(?: (?:[^\W\d]|[.&-])++)*+|'\w[ -][\w -]++|[\w ]++['’]|[\d.]++\""""
)


class InvalidCondition(ValueError):
    """A text is not one clear condition. The message quotes it."""


class VariableCondition(NamedTuple):
    """One test of one variable.

    Attributes:
        members: the path within the variable, such as ".items[0]".
        operator: "exists", or one of = != < <= > >= ~.
        value: as it was typed, without quotes.
        types: what the value is compared as: text, number, boolean, null or json.
    """

    variable: str
    members: str
    operator: str
    value: str = ""
    types: tuple[str, ...] = ()

    def describe(self) -> Any:
        """Return the condition as JSON."""
        name = self.variable + self.members
        return {"name": name, "operator": self.operator, "value": self.value, "types": list(self.types)}


def parse_condition(text: str) -> VariableCondition:
    """Return the condition that a text stands for. Raises `InvalidCondition`."""
    found = _CONDITION.fullmatch(text.strip()) if len(text) <= _MAX_LENGTH else None
    name = ""
    if found:
        name = found[1].strip()
    is_quoted = name.startswith("`") and name.count("`") == 2
    path = _PATH.fullmatch(name.replace("`", "") if is_quoted else name)
    # Without an operator, "orderId:A-1" and "orderId A-1" would ask whether such a variable exists.
    if (
        not found
        or not path
        or (not is_quoted and (_NOT_A_NAME.search(name) or (not found[2] and re.search(r"[:\s]", name))))
    ):
        raise InvalidCondition(
            f"{text[:100]!r} is not a condition such as orderId = 10482, customer.city ~ bonn or total > 99. "
            "The operators are =, !=, <, <=, >, >= and ~ (contains). An unusual name goes in backticks."
        )
    if found[2] is None:
        return VariableCondition(path[1], path[2], "exists")
    operator = found[2].replace("==", "=")
    value = found[3]
    if (quoted := _QUOTED.fullmatch(value)) and not {value[0], value[-1]} & set(re.sub(r"\b['’]\b", "", quoted[1])):
        return VariableCondition(path[1], path[2], operator, quoted[1], ("text",))
    if operator == "=" and not path[2] and _is_list_or_object(value):
        return VariableCondition(path[1], "", operator, value, ("json", "text"))
    if _THOUSANDS.fullmatch(value):
        raise InvalidCondition(
            f"{text[:100]!r} can mean two numbers. Write {value.replace('.', '')} or {float(value):g}."
        )
    types = _find_types(operator, value)
    if types == ("text",) and (doubt := _find_doubt(operator, value)):
        raise InvalidCondition(f"{text[:100]!r} {doubt} If the value is one text, put it in quotes.")
    return VariableCondition(path[1], path[2], operator, value, types)


def _find_types(operator: str, value: str) -> tuple[str, ...]:
    kind = "number" if _NUMBER.fullmatch(value) else _WORDS.get(value)
    if kind and operator in ("=", "!="):
        return kind, "text"
    if kind == "number" and operator != "~":
        return ("number",)
    return ("text",)


def _find_doubt(operator: str, value: str) -> str:
    """Return why a value without quotes may not be meant as one text, or ""."""
    if not value.isprintable() and not _SEVERAL.search(value):
        return "has an invisible character, which may have been pasted with it."
    if operator == "=" and re.search(r"^not |^(True|False|TRUE|FALSE|NULL)$|\d\|\w*\W?\d|^[^*]+\*$", value):
        return "is not clear. There are no wildcards or alternatives, and true, false and null go in lower case."
    is_name = operator in ("=", "~") and (
        _ONE_NAME.fullmatch(value) or (operator == "~" and re.fullmatch(r"\[\w+\]", value))
    )
    if is_name or _URL.fullmatch(value) or (operator == "!=" and _PHONE_NUMBER.fullmatch(value)):
        return ""
    return _find_second_meaning(operator, value)


def _find_second_meaning(operator: str, value: str) -> str:
    is_digits = re.fullmatch(r"[-+\d.,' ]+", value) and ", " not in value
    is_several = _SEVERAL.search(value) or _is_series(operator, value)
    if is_several and not is_digits:
        return "has more than one condition or value. Give each condition separately; all of them have to match."
    is_order = operator[0] in "<>"
    is_quantity = _LIKE_A_NUMBER.match(value) or _DATE_IN_WORDS.match(value)
    if is_several or (is_order and is_quantity and not _SORTABLE.fullmatch(value)):
        return "has no clear number or date. Write one number as 1234.5, without a unit, or a time as 2026-12-31T10:00."
    if _EXPRESSION.search(value):
        return "has a list, a function or unpaired quotes, but a condition takes one plain value."
    if (is_order or operator == "!=") and _PATTERN_OR_WORD.search(value):
        return "is not clear. There are no wildcards or ranges, and true, false and null go in lower case with = or !=."
    if operator == "!=" and _NOT_EXCLUDING.search(value):
        return "would probably exclude nothing. Give one value as it is stored, and a number without its unit."
    return ""


def _is_series(operator: str, value: str) -> bool:
    """Return whether a value looks like several ids, as "A-1 A-2" does."""
    if operator != "!=":
        return False
    shapes = [re.sub(r"[^\W\d]+", "a", re.sub(r"\d+", "0", word)) for word in re.split(r"[\s&/+]+", value)]
    numbered = [shape for shape in shapes if "0" in shape]
    return "|" in value or len(set(numbered)) < len(numbered)


def _is_list_or_object(value: str) -> bool:
    try:
        return isinstance(json.loads(value), list | dict)
    except ValueError, RecursionError:
        return False
