"""Evaluates the filter of a search on rows in memory. `protocol.searches` parses it, as it does for the view."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping, Sequence
from fnmatch import translate
from typing import Any, Final, TypeAlias

import msgspec

from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json
from flowplane_engine.protocol.searches.filters import compile_group, read_groups
from flowplane_engine.protocol.searches.operators import (
    JSON_OPERAND,
    FieldTest,
    list_tag_conditions,
    list_variable_conditions,
    read_number,
    read_tests,
    read_text,
    read_value_tests,
)

Row: TypeAlias = Mapping[str, Any]
Predicate: TypeAlias = Callable[[Any], bool]
# Turns what a filter says about a field into a predicate of rows. Raises `ValueError` as the parser does.
Field: TypeAlias = Callable[[Any], Predicate]

_ORDERS: Final = {">": operator.gt, ">=": operator.ge, "<": operator.lt, "<=": operator.le}


def compile_filter(filter_json: bytes, fields: Mapping[str, Field]) -> Predicate:
    """Return a function that says whether a row matches a filter. Raises `Refused`."""
    groups = read_groups(msgspec.json.decode(filter_json), fields)
    required = _all_of(*compile_group(groups.required, fields).values())
    alternatives = [_all_of(*compile_group(group, fields).values()) for group in groups.alternatives]
    if not alternatives:
        return required
    return lambda row: required(row) and any(matches(row) for matches in alternatives)


def column_field(column: str, read_operand: Callable[[Any], Any] = read_text) -> Field:
    """Return a field that compares a column, which has one value, a list of values, or None."""

    def compile_condition(condition: Any) -> Predicate:
        matches = _compile_tests(read_tests(condition, read_operand))
        return lambda row: matches(row[column])

    return compile_condition


def key_field(column: str) -> Field:
    """Return a field that compares keys as numbers, although the column has them as strings."""

    def compile_condition(condition: Any) -> Predicate:
        tests = read_tests(condition, _read_key)
        for test in tests:
            if test.compares_order:
                read_number(test.operand)
        matches = _compile_tests(tests)
        return lambda row: matches(int(row[column]))

    return compile_condition


def _read_key(operand: Any) -> int | str:
    """Searches of open tasks have always accepted any text as a key. A text that is no number equals no key."""
    try:
        return read_number(operand)
    except ValueError:
        if type(operand) not in (str, int):
            raise
        return str(operand)


def tags_field(column: str) -> Field:
    """Return a field that matches the rows which have all listed tags."""
    compile_tag = column_field(column)
    return lambda condition: _all_of(*map(compile_tag, list_tag_conditions(condition)))


def variables_field(column: str) -> Field:
    """Return a field that compares variables. The column maps their names to the texts of `normalize_json`."""

    def compile_variable(name: str, condition: Any) -> Predicate:
        matches = _compile_tests(read_value_tests(condition, _read_json))
        return lambda row: matches(row[column].get(name))

    def compile_condition(items: Any) -> Predicate:
        return _all_of(*(compile_variable(name, condition) for name, condition in list_variable_conditions(items)))

    return compile_condition


def normalize_json(content: bytes) -> str:
    """Return JSON in one spelling, however its writer has spaced it and escaped its characters."""
    return encode_json(decode_json(content)).decode()


def _read_json(operand: Any) -> str:
    try:
        return normalize_json(read_text(operand).encode())
    except ValueError, EvaluationError, msgspec.DecodeError:
        raise ValueError(JSON_OPERAND) from None


def _all_of(*predicates: Predicate) -> Predicate:
    return lambda subject: all(matches(subject) for matches in predicates)


def _compile_tests(tests: Sequence[FieldTest]) -> Predicate:
    """Return a predicate of a column's content, by the rule that `FieldTest` states."""
    required = [_compile_test(test) for test in tests if not test.is_negated]
    excluded = [_compile_test(test) for test in tests if test.is_negated]
    passes_required = _all_of(*required)

    def matches(content: Any) -> bool:
        values = _list_values(content)
        if required and not any(map(passes_required, values)):
            return False
        return not any(any(map(passes, values)) for passes in excluded)

    return matches


def _list_values(content: Any) -> Sequence[Any]:
    if content is None:
        return ()
    if isinstance(content, list | tuple):
        return content
    return (content,)


def _compile_test(test: FieldTest) -> Predicate:
    """Return a predicate of one value that is not missing. The caller applies the negation."""
    if test.operator == "IN":
        accepted = frozenset(test.operand)
        return lambda value: value in accepted
    if test.operator == "GLOB":
        # The expressions that `translate` writes avoid exponential backtracking.
        pattern = re.compile(translate(test.operand))
        return lambda value: pattern.match(str(value)) is not None
    if test.operator == "NOT NULL":
        return lambda _: True
    compare = _ORDERS[test.operator]
    return lambda value: compare(value, test.operand)
