"""Turns what a filter says about one field, such as `"ada"` or `{"$gte": 80}`, into SQL."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from fnmatch import fnmatchcase
from typing import Any, Final, NamedTuple, TypeAlias

import msgspec

from flowplane_engine.languages.bpmn.assignments import read_time, write_time
from flowplane_engine.support.times import to_datetime, to_ms

MAX_PATTERN_LENGTH: Final = 256
_ORDERS: Final = {"$gt": ">", "$gte": ">=", "$lt": "<", "$lte": "<="}
_OPERATORS: Final = (
    "$eq, $neq, $gt, $gte, $lt or $lte with a value, $in or $notIn with a list, $exists with true or false, "
    "or $like with a pattern"
)


class Bindings(dict[str, Any]):
    """The values of a query's parameters."""

    def add(self, value: Any) -> str:
        """Return the SQL for a value."""
        self[name := f"p{len(self)}"] = value
        return f":{name}"

    def add_all(self, values: list[Any]) -> str:
        """Return the SQL for what follows IN."""
        if len(values) == 1:
            return f"({self.add(values[0])})"
        return f"(SELECT it.value FROM json_each({self.add(msgspec.json.encode(values).decode())}) it)"


# Returns the SQL for what a filter says about a field. Its `ValueError` ends the sentence "The filter X needs …".
FieldFilter: TypeAlias = Callable[[Any, Bindings], str]


class ValueKind(NamedTuple):
    """How an operand becomes a column's value, and how that is written as JSON."""

    read: Callable[[Any], Any]
    write: Callable[[Any], Any]


def _read_text(value: Any) -> str:
    if isinstance(value, bool) or not isinstance(value, str | int):
        raise ValueError("a string")
    return str(value)


def _read_number(value: Any) -> int:
    if not re.fullmatch(r"-?[0-9]{1,19}", str(value)) or abs(int(value)) >= 2**63:
        raise ValueError("a whole number")
    return int(value)


def _read_boolean(value: Any) -> bool:
    if not isinstance(value, bool):
        raise ValueError("true or false")
    return value


TEXT: Final = ValueKind(_read_text, str)
NUMBER: Final = ValueKind(_read_number, int)
KEY: Final = ValueKind(_read_number, str)
BOOLEAN: Final = ValueKind(_read_boolean, bool)
TIME: Final = ValueKind(
    lambda value: to_ms(datetime.fromisoformat(read_time(str(value)))),
    lambda time: write_time(to_ms(to_datetime(time))),
)


class FieldTest(NamedTuple):
    """One operator: "IN" with a list, "GLOB", an order such as ">=", or "NOT NULL" without an operand."""

    operator: str
    operand: Any
    is_negated: bool = False


def read_tests(condition: Any, read: Callable[[Any], Any]) -> list[FieldTest]:
    """Return the operators of a condition. Raises `ValueError`."""
    if not isinstance(condition, dict):
        condition = {"$in" if isinstance(condition, list) else "$eq": condition}
    # The Java client sends an empty `$in` beside other operators. On its own, it matches nothing.
    given = {
        word: it for word, it in condition.items() if it is not None and (it != [] or word not in ("$in", "$notIn"))
    }
    if not given and condition.get("$in") == []:
        given = {"$in": []}
    return [_read_test(word, operand, read) for word, operand in given.items()]


def _read_test(word: str, operand: Any, read: Callable[[Any], Any]) -> FieldTest:
    if word in _ORDERS:
        return FieldTest(_ORDERS[word], read(operand))
    if word in ("$eq", "$neq"):
        return FieldTest("IN", [read(operand)], word == "$neq")
    if word in ("$in", "$notIn") and isinstance(operand, list):
        return FieldTest("IN", list(map(read, operand)), word == "$notIn")
    if word == "$exists" and isinstance(operand, bool):
        return FieldTest("NOT NULL", None, not operand)
    if word != "$like" or not isinstance(operand, str):
        raise ValueError(_OPERATORS)
    if len(operand) > MAX_PATTERN_LENGTH or "\0" in operand:
        raise ValueError(f"a pattern of at most {MAX_PATTERN_LENGTH} characters, without U+0000")
    # `*` and `?` are wildcards, unless a backslash escapes them.
    return FieldTest("GLOB", re.sub(r"\\([*?\\])|(\[)", lambda found: f"[{found[1] or found[2]}]", operand))


def all_of(conditions: Iterable[str]) -> str:
    """Join conditions with AND."""
    return " AND ".join(f"({it})" for it in conditions) or "1"


def any_of(conditions: Iterable[str]) -> str:
    """Join conditions with OR."""
    return " OR ".join(f"({it})" for it in conditions) or "0"


def compare(
    sql: str,
    kind: ValueKind = TEXT,
    *,
    within: str = "{}",
    share: float = 0,
    equals: Callable[[list[Any], Bindings], str] | None = None,
) -> FieldFilter:
    """Return the filter of an expression. A missing value differs from every operand.

    Args:
        sql: the expression.
        kind: that of its values.
        within: surrounds the test if the values are in another table: "key IN (SELECT owner FROM names WHERE {})".
        share: of all rows, that a common value has. SQLite has no statistics, and would take it for a rare one.
        equals: tests for a list of values in a way that can use an index.
    """

    def write(test: FieldTest, values: Bindings) -> str:
        if test.operator == "IN":
            text = equals(test.operand, values) if equals else f"{sql} IN {values.add_all(test.operand)}"
            return f"likelihood({text}, {share})" if share else text
        if test.operator == "GLOB" and kind is TIME:
            raise ValueError("a date and time, not a pattern")
        return f"{sql} {test.operator} {'' if test.operand is None else values.add(test.operand)}"

    def compile_tests(condition: Any, values: Bindings) -> str:
        tests = read_tests(condition, kind.read)
        required = [write(it, values) for it in tests if not it.is_negated]
        excluded = [f"({within.format(write(it, values))}) IS NOT TRUE" for it in tests if it.is_negated]
        return all_of([within.format(all_of(required)), *excluded] if required else excluded)

    return compile_tests


def choose_words(condition: Any, words: Iterable[str]) -> list[str]:
    """Return the values of an enumeration that a condition accepts. Raises `ValueError`."""
    known = chosen = list(words)
    for operator, operand, is_negated in read_tests(condition, _read_text):
        if operator in _ORDERS.values() or (operator == "IN" and not set(operand) <= set(known)):
            raise ValueError(f"one of {', '.join(known)}")
        matching = operand if operator == "IN" else [it for it in known if operand is None or fnmatchcase(it, operand)]
        chosen = [it for it in chosen if (it in matching) != is_negated]
    return chosen


def choose(cases: Mapping[str, str]) -> FieldFilter:
    """Return the filter of an enumeration, from each value's condition. That of a value which never occurs is ""."""
    return lambda condition, _: any_of(filter(None, (cases[it] for it in choose_words(condition, cases))))


def whether(sql: str, otherwise: str = "") -> FieldFilter:
    """Return a filter for true or false."""
    return lambda condition, _: sql if _read_boolean(condition) else otherwise or f"({sql}) IS NOT TRUE"


def refuse(reason: str) -> FieldFilter:
    """Return a filter that clients know, but that cannot be answered."""

    def explain(_condition: Any, _values: Bindings) -> str:
        raise ValueError(f"something that this engine lacks: {reason}")

    return explain
