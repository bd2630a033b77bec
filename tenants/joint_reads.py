"""Reads several independent query sets with one statement, and so with one round trip and from one snapshot.

Django has no public way to build instances from rows that it has not fetched. Only this module uses the private one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from django.core.exceptions import EmptyResultSet
from django.db import connection
from django.db.models import FETCH_ONE, Model, QuerySet
from django.db.models.query import get_related_populators


def read_together(*query_sets: QuerySet[Any]) -> list[list[Any]]:
    """Return each query set's instances, in its order. They must not use `values` or `prefetch_related`."""
    compilers: list[Any] = [rows.all().query.get_compiler(connection.alias) for rows in query_sets]
    queries = {}
    for index, compiler in enumerate(compilers):
        with suppress(EmptyResultSet):
            queries[index] = compiler.as_sql(with_col_aliases=True)
    found: list[list[Any]] = [[] for _ in query_sets]
    rows, start = _fetch_side_by_side(list(queries.values())) if queries else [], 1
    for index in queries:
        end = start + 1 + compilers[index].col_count
        found[index].extend(_build(compilers[index], [row[start + 1 : end] for row in rows if row[start]]))
        start = end
    return found


def set_prefetched(parent: Any, relation: str, children: Iterable[Model]) -> None:
    """Give an instance its related rows, as `prefetch_related` would."""
    rows = getattr(parent, relation).all()
    rows._result_cache, rows._prefetch_done = list(children), True
    vars(parent).setdefault("_prefetched_objects_cache", {})[relation] = rows


def _fetch_side_by_side(queries: Sequence[tuple[str, Sequence[Any]]]) -> list[tuple[Any, ...]]:
    """Row n has its number, and for each query whether that has an nth row, and then its columns."""
    first, *others = (
        f"(SELECT row_number() OVER () AS nth, true, * FROM ({sql}) AS found) AS part{index}"  # noqa: S608 - Django's
        for index, (sql, _) in enumerate(queries)
    )
    joined = first + "".join(f" FULL JOIN {other} USING (nth)" for other in others)
    parameters = [value for _, values in queries for value in values]
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT * FROM {joined} ORDER BY nth", parameters)  # noqa: S608 - no user input
        return list(cursor.fetchall())


def _build(compiler: Any, rows: list[tuple[Any, ...]]) -> Iterator[Model]:
    positions = compiler.klass_info["select_fields"]
    names = [compiler.select[position][0].target.attname for position in positions]
    relations = get_related_populators(compiler.klass_info, compiler.select, connection.alias, FETCH_ONE)
    for row in compiler.results_iter([rows]):
        instance = compiler.query.model.from_db(connection.alias, names, [row[position] for position in positions])
        for relation in relations:
            relation.populate(row, instance)
        for name, position in compiler.annotation_col_map.items():
            setattr(instance, name, row[position])
        yield instance
