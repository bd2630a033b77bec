"""The filters of searches, such as `{"assignee": "ada", "priority": {"$gte": 80}}`. Pure."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping, Sequence
from fnmatch import translate
from typing import Any, Final, TypeAlias

import msgspec

from flowplane_engine.languages.bpmn.assignments import read_time
from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json
from flowplane_engine.node.gateway.arguments import invalid_argument

Row: TypeAlias = Mapping[str, Any]
Test: TypeAlias = Callable[[Any], bool]
# Makes the test of a row from a field's name and what the filter says about it.
Field: TypeAlias = Callable[[str, Any], Test]

# Every condition is tested on every row.
MAX_CONDITIONS: Final = 100
MAX_PATTERN_LENGTH: Final = 256

_ORDERS: Final = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}
_OPPOSITES: Final = {"$neq": "$eq", "$notIn": "$in"}


def _read_text(value: Any) -> str:
    if isinstance(value, bool) or not isinstance(value, str | int):
        raise ValueError("a string")
    return str(value)


def normalize_json(content: bytes) -> str:
    """Return JSON in one spelling, however its writer has spaced it and escaped its characters."""
    return encode_json(decode_json(content)).decode()


def _read_json(value: Any) -> str:
    text = _read_text(value)
    try:
        return normalize_json(text.encode())
    except (EvaluationError, msgspec.DecodeError):
        raise ValueError('JSON as text, such as "12" or "\\"ada\\""') from None


def _read_number(value: Any) -> int:
    if not re.fullmatch(r"-?[0-9]{1,18}", str(value)):
        raise ValueError("a whole number")
    return int(value)


def field_of(read_operand: Callable[[Any], Any], column: str = "") -> Field:
    """Return a field that compares a column, by default the one of its name."""

    def make_test(name: str, condition: Any) -> Test:
        test, source = _compile_condition(name, condition, read_operand), column or name
        return lambda row: test(row[source])

    return make_test


TEXT: Final = field_of(_read_text)
NUMBER: Final = field_of(_read_number)
TIME: Final = field_of(lambda value: read_time(str(value)))


def any_text_of(column: str) -> Field:
    """Return a field that matches if one of the strings in a column does."""
    return field_of(_read_text, column)


def variables_field(name: str, condition: Any) -> Test:
    """Match a list of variables, each with a `name` and a `value` as JSON text. The column has them by name."""
    if not isinstance(condition, list) or not all(
        isinstance(item, dict) and item.keys() == {"name", "value"} for item in condition
    ):
        raise invalid_argument(f'The filter {name} must be a list such as [{{"name": "total", "value": "12"}}].')
    if any(isinstance(item["value"], dict) and _ORDERS.keys() & item["value"] for item in condition):
        raise invalid_argument(f"The filter {name} compares JSON as text, so it has no {', '.join(_ORDERS)}.")
    tests = [(str(item["name"]), _compile_condition(name, item["value"], _read_json)) for item in condition]
    return lambda row: all(test(row[name].get(variable)) for variable, test in tests)


def tags_field(name: str, condition: Any) -> Test:
    """Return the test that a row has all these tags."""
    if not isinstance(condition, list) or not all(isinstance(it, str) for it in condition):
        raise invalid_argument(f"The filter {name!r} must be a list of strings.")
    wanted = set(condition)
    return lambda row: wanted.issubset(row[name])


_LIST_FIELDS: Final = (tags_field, variables_field)


def compile_filter(document: bytes, fields: Mapping[str, Field]) -> Test:
    """Return the test of a row for a JSON object. Raises `Refused`."""
    conditions: dict[str, Any] = msgspec.json.decode(document)
    if _count_conditions(conditions) > MAX_CONDITIONS:
        raise invalid_argument(f"A filter can have at most {MAX_CONDITIONS} conditions.")
    alternatives = conditions.get("$or") or []
    if not isinstance(alternatives, list) or not all(isinstance(item, dict) for item in alternatives):
        raise invalid_argument("The filter $or must be a list of filters.")
    required = _compile_all({name: value for name, value in conditions.items() if name != "$or"}, fields)
    tests = [_compile_all(alternative, fields) for alternative in alternatives]
    return lambda row: required(row) and (not tests or any(test(row) for test in tests))


def _count_conditions(conditions: Mapping[str, Any]) -> int:
    items = [item for value in conditions.values() if isinstance(value, list) for item in value]
    nested = [value for item in items if isinstance(item, dict) for value in item.values() if isinstance(value, list)]
    return len(conditions) + len(items) + sum(map(len, nested))


def _compile_all(conditions: Mapping[str, Any], fields: Mapping[str, Field]) -> Test:
    tests = []
    for name, condition in conditions.items():
        # Clients send what they do not filter by as null, and the filters that are lists as empty ones.
        if condition is None or (condition == [] and fields.get(name, variables_field) in _LIST_FIELDS):
            continue
        if name not in fields:
            raise invalid_argument(f"There is no filter {name[:100]!r}. The filters are: {', '.join(fields)}.")
        tests.append(fields[name](name, condition))
    return lambda row: all(test(row) for test in tests)


def _compile_condition(name: str, condition: Any, read_operand: Callable[[Any], Any]) -> Test:
    """Return the test of a value, which may be missing or a list."""
    operators = (
        condition if isinstance(condition, dict) else {"$in" if isinstance(condition, list) else "$eq": condition}
    )
    # The Java client sends an empty `$in` beside other operators. On its own, it matches nothing.
    given = {word: operand for word, operand in operators.items() if operand not in (None, [])}
    if not given and operators.get("$in") == []:
        given = {"$in": []}
    try:
        tests = [_compile_operator(word, operand, read_operand) for word, operand in given.items()]
    except ValueError as expected:
        raise invalid_argument(f"The filter {name} needs {expected}.") from None

    def test_value(value: Any) -> bool:
        values = value if isinstance(value, list | tuple) else () if value is None else (value,)
        return all(test(values) for test in tests)

    return test_value


def _compile_operator(word: str, operand: Any, read: Callable[[Any], Any]) -> Callable[[Sequence[Any]], bool]:
    if word in _OPPOSITES:
        opposite = _compile_operator(_OPPOSITES[word], operand, read)
        return lambda values: not opposite(values)
    if word in _ORDERS:
        compare, bound = _ORDERS[word], read(operand)
        return lambda values: any(compare(value, bound) for value in values)
    if word == "$eq" or (word == "$in" and isinstance(operand, list)):
        accepted = frozenset(map(read, operand if word == "$in" else [operand]))
        return lambda values: not accepted.isdisjoint(values)
    if word == "$exists" and isinstance(operand, bool):
        return lambda values: bool(values) is operand
    if word == "$like" and isinstance(operand, str):
        match = _compile_pattern(operand).match
        return lambda values: any(match(str(value)) for value in values)
    raise ValueError(
        "$eq, $neq, $gt, $gte, $lt or $lte with a value, $in or $notIn with a list, $exists with true or false, "
        "or $like with a pattern"
    )


def _compile_pattern(pattern: str) -> re.Pattern[str]:
    """Read `*` and `?` as wildcards, unless a backslash escapes them. `translate` avoids exponential backtracking."""
    if len(pattern) > MAX_PATTERN_LENGTH:
        raise ValueError(f"a pattern of at most {MAX_PATTERN_LENGTH} characters")
    return re.compile(translate(re.sub(r"\\([*?\\])|(\[)", lambda found: f"[{found[1] or found[2]}]", pattern)))
