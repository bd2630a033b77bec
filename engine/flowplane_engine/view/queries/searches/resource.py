"""Declares what can be searched: the SQL of each member of a result, and of each filter."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.searches.filters import compile_group, drop_unset, read_groups
from flowplane_engine.protocol.searches.operators import choose_words
from flowplane_engine.view.queries.searches.operators import TEXT, all_of, choose, compare, whether

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from flowplane_engine.view.queries.searches.operators import Bindings, FieldFilter, ValueKind


@dataclass(frozen=True, slots=True)
class ResultMember:
    """A member of a result. One that has a `filter` can be sorted by too.

    Attributes:
        write: makes JSON of a value that is not null.
        is_required: it is never null, so an index can give its order.
        order: what to sort by, if that is not `sql`.
        if_missing: finds the rows in which it is null, if an index has all others in its order.
    """

    sql: str
    write: Callable[[Any], Any]
    filter: FieldFilter | None = None
    is_required: bool = False
    order: str = ""
    if_missing: str = ""


def column(sql: str, kind: ValueKind = TEXT, *, is_required: bool = False, **options: Any) -> ResultMember:
    """Return a member that is an expression. The options are those of `compare`."""
    return ResultMember(sql, kind.write, compare(sql, kind, **options), is_required)


def lookup(sql: str, kind: ValueKind, tables: str, inner: str, outer: str, *, share: float = 0) -> ResultMember:
    """Return a member from the row of other tables whose `inner` is this row's `outer`. Its filter begins there."""
    within = f"{outer} IN (SELECT {inner} FROM {tables} WHERE {{}})"
    if share:
        within = f"likelihood({within}, {share})"
    test = compare(sql, kind, within=within)
    return ResultMember(f"(SELECT {sql} FROM {tables} WHERE {inner} = {outer})", kind.write, test)


def choice(cases: Mapping[str, str]) -> ResultMember:
    """Return an enumeration. The conditions exclude each other, and that of a value which never occurs is ""."""
    branches = " ".join(f"WHEN {sql} THEN '{name}'" for name, sql in cases.items() if sql)
    return ResultMember(f"CASE {branches} END", str, choose(cases))


def word(sql: str, words: Sequence[str]) -> ResultMember:
    """Return an enumeration that is an expression."""
    return ResultMember(
        sql, str, lambda condition, values: f"{sql} IN {values.add_all(choose_words(condition, words))}"
    )


def flag(sql: str, indexed: str = "") -> ResultMember:
    """Return a member that is true or false. `indexed` is the same condition, but quicker to test on many rows."""
    return ResultMember(f"(({sql}) IS TRUE)", bool, whether(indexed or sql), is_required=True)


def json_value(sql: str) -> ResultMember:
    """Return a member that is stored as JSON, such as a list."""
    return ResultMember(sql, msgspec.Raw)


TENANT: Final = column("'<default>'")


@dataclass(frozen=True)
class Searchable:
    """A kind of thing that clients search.

    Attributes:
        noun: for errors, as in "process instance".
        sources: each is what follows FROM. Several have the same alias and columns, and no row in common.
        key: expressions that are never null, and find one row by an index. They break ties in every order.
        members: the members of a result, by their names. The first is the key that a get asks for.
        filters: the filters that are not members.
        joint_filters: filters that must hold for the same row of another table. Each key is SQL with `{}` for them.
        implied: what follows from a filter, and lets an index find its candidates.
        where: holds for every row.
        order: the members that a search without a `sort` ascends by, before the key.
        ties_ascend: the key ascends even after a member that descends. It needs an index in that order.
        shares_cursors: its cursors are those of `node.gateway.search`, which may answer the next page.
        counts_all: its total has no limit.
        total: how many rows match, if that is known beforehand.
    """

    noun: str
    sources: tuple[str, ...]
    key: tuple[str, ...]
    members: Mapping[str, ResultMember]
    filters: Mapping[str, FieldFilter] = field(default_factory=dict)
    joint_filters: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    implied: Mapping[str, FieldFilter] = field(default_factory=dict)
    where: str = "1"
    order: tuple[str, ...] = ()
    ties_ascend: bool = False
    shares_cursors: bool = False
    counts_all: bool = False
    total: int | None = None

    @cached_property
    def all_filters(self) -> dict[str, FieldFilter]:
        """The filters by their names."""
        return {**{name: member.filter for name, member in self.members.items() if member.filter}, **self.filters}

    def describe(self, row: Sequence[Any]) -> dict[str, Any]:
        """Return a result, from the values of all members."""
        result = dict.fromkeys(self.members)
        for (name, member), value in zip(self.members.items(), row, strict=True):
            if value is not None:
                result[name] = member.write(value)
        return result

    def compile_filter(self, conditions: Mapping[str, Any], values: Bindings) -> str:
        """Return the SQL of a client's filter, including `where`. Raises `Refused`."""
        required, alternatives = read_groups(conditions, self.all_filters)
        tests = [self.where, self._compile_group(required, values)]
        if alternatives:
            tests.append(values.join_alternatives(self._compile_group(group, values) for group in alternatives))
        return all_of(tests)

    def drop_unset(self, conditions: Mapping[str, Any]) -> dict[str, Any]:
        """Return a filter without the members that clients send although nobody has set them."""
        return drop_unset(conditions, self.all_filters)

    def _compile_group(self, conditions: Mapping[str, Any], values: Bindings) -> str:
        tests = compile_group(conditions, self.all_filters, values)
        for within, names in self.joint_filters.items():
            if joint := [tests.pop(name) for name in names if name in tests]:
                tests[within] = within.format(all_of(joint))
        implied = (self.implied[name](given, values) for name, given in conditions.items() if name in self.implied)
        return all_of([*tests.values(), *implied])
