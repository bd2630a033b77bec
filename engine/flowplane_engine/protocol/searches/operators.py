"""Parses a condition, which is what a filter says about one field, such as `"ada"` or `{"$gte": 80}`.

Each function raises `ValueError` for an invalid condition. Its text ends the sentence "The filter X needs …".
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.languages.bpmn.assignments import read_time

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

MAX_PATTERN_LENGTH: Final = 256
_ORDERS: Final = {"$gt": ">", "$gte": ">=", "$lt": "<", "$lte": "<="}
_OPERATORS: Final = (
    "$eq, $neq, $gt, $gte, $lt or $lte with a value, $in or $notIn with a list, $exists with true or false, "
    "or $like with a pattern"
)
JSON_OPERAND: Final = 'JSON as text, such as "12" or "\\"ada\\""'


class FieldTest(NamedTuple):
    """One operator of a condition.

    A field may have no value or several. One value must pass all tests that are not negated, and no value may pass a
    negated test. A missing value therefore differs from every operand.

    Attributes:
        operator: "IN" with a list, "GLOB" with a pattern, an order such as ">=", or "NOT NULL" without an operand.
    """

    operator: str
    operand: Any
    is_negated: bool = False

    @property
    def compares_order(self) -> bool:
        """Whether the test asks for greater or smaller values."""
        return self.operator in _ORDERS.values()


def read_text(operand: Any) -> str:
    """Return a string. A whole number counts as its digits."""
    if isinstance(operand, bool) or not isinstance(operand, str | int):
        raise ValueError("a string")
    return str(operand)


def read_number(operand: Any) -> int:
    """Return a whole number that fits into 64 bits. Clients may send it as a string."""
    if not re.fullmatch(r"-?[0-9]{1,19}", str(operand)) or abs(int(operand)) >= 2**63:
        raise ValueError("a whole number")
    return int(operand)


def read_boolean(operand: Any) -> bool:
    """Return true or false."""
    if not isinstance(operand, bool):
        raise ValueError("true or false")
    return operand


def read_date(operand: Any) -> str:
    """Return a date and time in UTC, as a text that sorts by time."""
    return read_time(str(operand))


def read_business_id(operand: Any) -> str:
    """Return a business id without the spaces around it. A pattern keeps them, because it would match more."""
    text = read_text(operand)
    if "*" in text or "?" in text:
        return text
    return text.strip()


def read_tests(condition: Any, read: Callable[[Any], Any]) -> list[FieldTest]:
    """Return the operators of a condition. `read` converts each operand."""
    if isinstance(condition, list):
        condition = {"$in": condition}
    elif not isinstance(condition, dict):
        condition = {"$eq": condition}
    tests = []
    for word, operand in condition.items():
        # The Java client sends these empty lists beside the operators that its user has set.
        is_unset_list = operand == [] and word in ("$in", "$notIn")
        if operand is not None and not is_unset_list:
            tests.append(_read_test(word, operand, read))
    # An empty `$in` on its own matches nothing.
    if not tests and condition.get("$in") == []:
        return [FieldTest("IN", [])]
    return tests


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


def choose_words(condition: Any, words: Iterable[str]) -> list[str]:
    """Return the values of an enumeration that a condition accepts."""
    known = list(words)
    chosen = known
    for test in read_tests(condition, read_text):
        if test.operator == "NOT NULL":
            matching = known
        elif test.operator == "GLOB":
            matching = [word for word in known if fnmatchcase(word, test.operand)]
        elif test.operator == "IN" and set(test.operand) <= set(known):
            matching = test.operand
        else:
            raise ValueError(f"one of {', '.join(known)}")
        chosen = [word for word in chosen if (word in matching) != test.is_negated]
    return chosen


def list_tag_conditions(condition: Any) -> list[Any]:
    """Return a condition for each tag that an instance must have."""
    if isinstance(condition, list):
        return condition
    return [condition]


def list_variable_conditions(condition: Any) -> list[tuple[str, Any]]:
    """Return the name of each variable in a filter, with the condition for its value."""
    if not isinstance(condition, list) or not all(map(_is_variable_condition, condition)):
        raise ValueError('a list such as [{"name": "total", "value": "12"}]')
    return [(read_text(item["name"]), item["value"]) for item in condition]


def _is_variable_condition(item: Any) -> bool:
    return isinstance(item, dict) and item.keys() == {"name", "value"}


def read_value_tests(condition: Any, read_json: Callable[[Any], str]) -> list[FieldTest]:
    """Return the operators for a variable's value. `read_json` spells an operand as the evaluator spells values."""
    tests = read_tests(condition, read_json)
    if any(test.compares_order for test in tests):
        raise ValueError("another operator: it compares JSON as text, so it has no $gt, $gte, $lt, $lte")
    return tests
