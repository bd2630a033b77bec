"""Turns what a filter says about one field, such as `"ada"` or `{"$gte": 80}`, into SQL."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple, TypeAlias

import msgspec

from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.protocol.searches.operators import (
    FieldTest,
    choose_words,
    read_boolean,
    read_date,
    read_number,
    read_tests,
    read_text,
)
from flowplane_engine.support.times import to_datetime, to_ms

# Up to this many candidates are sorted. With more, a walk along the order soon fills a page.
FEW_ROWS: Final = 500


class Bindings(dict[str, Any]):
    """The values of a query's parameters.

    Attributes:
        database: the file that the query will read, if it is known.
        has_few_rows: a filter has found only a few rows, which are cheaper to sort than to meet in an index's order.
    """

    def __init__(self, given: Mapping[str, Any] | None = None, database: sqlite3.Connection | None = None) -> None:
        super().__init__(given or {})
        self.database = database
        self.has_few_rows = False

    def add(self, value: Any) -> str:
        """Return the SQL for a value."""
        name = f"p{len(self)}"
        self[name] = value
        return f":{name}"

    def join_alternatives(self, conditions: Iterator[str]) -> str:
        """Join conditions with OR, while they are compiled. They find few rows only if each of them does."""
        had_few_rows = self.has_few_rows
        are_few = {}
        for condition in conditions:
            are_few[condition] = self.has_few_rows
            self.has_few_rows = had_few_rows
        self.has_few_rows = all(are_few.values())
        return any_of(are_few)

    def add_all(self, values: list[Any]) -> str:
        """Return the SQL for what follows IN."""
        if len(values) == 1:
            return f"({self.add(values[0])})"
        return f"(SELECT it.value FROM json_each({self.add(msgspec.json.encode(values).decode())}) it)"


# Returns the SQL for what a filter says about a field. Its `ValueError` ends the sentence "The filter X needs …".
FieldFilter: TypeAlias = Callable[[Any, Bindings], str]


class Related(NamedTuple):
    """The two ways to ask whether a row has a related row that meets a condition. Both queries have `{}` for it.

    SQLite has no statistics, and so cannot know that a value is rare. Counting the first matches tells.

    Attributes:
        key: the row's column.
        keys: selects that column's values for all matches.
        own: selects the matches of one row.
    """

    key: str
    keys: str
    own: str

    def narrow(self, condition: str) -> Related:
        """Return the same with a further condition, which has `{}` for the next one."""
        return Related(self.key, self.keys.format(condition), self.own.format(condition))

    def write(self, condition: str, values: Bindings) -> str:
        """Return the SQL that suits the number of matches."""
        keys = self.keys.format(condition)
        if values.database is None:
            return f"{self.key} IN ({keys})"
        if values.has_few_rows or values.database.execute(f"{keys} LIMIT 1 OFFSET {FEW_ROWS}", values).fetchone():
            # Without the limit, a recent SQLite turns this into a join, and sorts all matches.
            return f"EXISTS ({self.own.format(condition)} LIMIT 1)"
        values.has_few_rows = True
        return f"likelihood({self.key} IN ({keys}), 0.0001)"


def surround(within: str | Related, condition: str, values: Bindings) -> str:
    """Return the SQL for a condition on another table. A text has `{}` for it."""
    if isinstance(within, Related):
        return within.write(condition, values)
    return within.format(condition)


class ValueKind(NamedTuple):
    """How an operand becomes a column's value, and how that is written as JSON.

    Attributes:
        look_up: takes the place of `read` where the file is known.
    """

    read: Callable[[Any], Any]
    write: Callable[[Any], Any]
    look_up: Callable[[sqlite3.Connection, Any], Any] | None = None


TEXT: Final = ValueKind(read_text, str)
NUMBER: Final = ValueKind(read_number, int)
KEY: Final = ValueKind(read_number, str)
BOOLEAN: Final = ValueKind(read_boolean, bool)
TIME: Final = ValueKind(
    lambda value: to_ms(datetime.fromisoformat(read_date(value))),
    lambda time: write_time(to_ms(to_datetime(time))),
)


def all_of(conditions: Iterable[str]) -> str:
    """Join conditions with AND."""
    return " AND ".join(f"({condition})" for condition in conditions) or "1"


def any_of(conditions: Iterable[str]) -> str:
    """Join conditions with OR."""
    return " OR ".join(f"({condition})" for condition in conditions) or "0"


def compare(
    sql: str,
    kind: ValueKind = TEXT,
    *,
    within: str | Related = "{}",
    share: float = 0,
    equals: Callable[[list[Any], Bindings], str] | None = None,
) -> FieldFilter:
    """Return the filter of an expression. A missing value differs from every operand.

    Args:
        sql: the expression.
        kind: the kind of the expression's values.
        within: surrounds the test if the values are in another table: "key IN (SELECT owner FROM names WHERE {})".
        share: the share of all rows that have a common value. SQLite has no statistics, and would assume few.
        equals: tests for a list of values in a way that can use an index.
    """

    def write_equality(operands: list[Any], values: Bindings) -> str:
        if equals:
            return equals(operands, values)
        return f"{sql} IN {values.add_all(operands)}"

    def write(test: FieldTest, values: Bindings) -> str:
        if test.operator == "IN":
            text = write_equality(test.operand, values)
            return f"likelihood({text}, {share})" if share else text
        if test.operator == "GLOB" and kind is TIME:
            raise ValueError("a date and time, not a pattern")
        if test.operand is None:
            return f"{sql} {test.operator}"
        return f"{sql} {test.operator} {values.add(test.operand)}"

    def compile_tests(condition: Any, values: Bindings) -> str:
        read = kind.read
        if kind.look_up is not None and values.database is not None:
            read = partial(kind.look_up, values.database)
        tests = read_tests(condition, read)
        required = [write(test, values) for test in tests if not test.is_negated]
        each = f"EXISTS ({within.own})" if isinstance(within, Related) else within
        excluded = [f"({each.format(all_of([write(test, values)]))}) IS NOT TRUE" for test in tests if test.is_negated]
        if not required:
            return all_of(excluded)
        return all_of([surround(within, all_of(required), values), *excluded])

    return compile_tests


def choose(cases: Mapping[str, str]) -> FieldFilter:
    """Return the filter of an enumeration, from each value's condition. That of a value which never occurs is ""."""
    return lambda condition, _: any_of(filter(None, (cases[word] for word in choose_words(condition, cases))))


def whether(sql: str, otherwise: str = "") -> FieldFilter:
    """Return a filter for true or false."""
    by_value = {True: sql, False: otherwise or f"({sql}) IS NOT TRUE"}
    return lambda condition, _: by_value[read_boolean(condition)]


def refuse(reason: str) -> FieldFilter:
    """Return a filter that clients know, but that cannot be answered."""

    def explain(_condition: Any, _values: Bindings) -> str:
        raise ValueError(f"something that this engine lacks: {reason}")

    return explain
