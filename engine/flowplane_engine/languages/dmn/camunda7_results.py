"""A decision's result as a business rule task of Camunda 7 stores it, and as its REST API shows it."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.dmn.camunda7 import Cell, find_java_value, list_cells
from flowplane_engine.languages.dmn.camunda7_dates import write_date
from flowplane_engine.languages.dmn.camunda7_values import to_java
from flowplane_engine.languages.feel import Context, EvaluationError, encode_json, type_name
from flowplane_engine.languages.juel import Stored, mark_as_guessed, store_list, store_map, type_of
from flowplane_engine.languages.juel.java_times import JavaTime, write_numbers, write_time
from flowplane_engine.languages.juel.stored import load, store, to_plain
from flowplane_engine.languages.juel.values import TypedList, TypedMap
from flowplane_engine.languages.variable_json import join

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.results import Evaluation

_MAP: Final = "Object:java.util.HashMap"
# Finding the classes takes several steps for each value of a result, so it does not use up those of the expressions.
_STEPS: Final = 5_000_000
_LAST_ZEROS: Final = re.compile(r"(\.\d*[1-9])0+(?!\d)")

type Row = dict[str, Stored]


def shape_result(evaluation: Evaluation, shape: str) -> Stored:
    """Return the value of a business rule task's result variable. Raises `EvaluationError`."""
    context = _make_context(evaluation)
    rows = _store_rows(evaluation, context)
    names = {name for row in rows for name in row}
    if shape.startswith("single") and len(rows) > 1:
        raise EvaluationError(f"The decision gave {len(rows):,} rows, but {shape} takes one. Use resultList.")
    if shape in ("singleEntry", "collectEntries") and len(names) > 1:
        raise EvaluationError(f"The decision gave {len(names):,} outputs, but {shape} takes one. Use resultList.")
    entries = [entry for row in rows for entry in row.values()]
    if shape == "resultList":
        return store_list([store_map(row, _MAP, context) for row in rows], context)
    if shape == "collectEntries":
        return store_list(entries, context)
    if shape == "singleResult" and rows:
        return store_map(rows[0], _MAP, context)
    return next(iter(entries), Stored(b"null", "Null"))


def list_rows(evaluation: Evaluation) -> list[Row]:
    """Return the result list of a successful evaluation for a client. Raises `EvaluationError`."""
    rows = _store_rows(evaluation, _make_context(evaluation))
    return [{name: _show(stored) for name, stored in row.items()} for row in rows]


def _make_context(evaluation: Evaluation) -> Context:
    used = evaluation.context
    context = Context({}, used.now_ms, used.platform, used.zone, steps=_STEPS)
    context.clock_zone = evaluation.zone
    context.objects = used.objects
    return context


def _store_rows(evaluation: Evaluation, context: Context) -> list[Row]:
    found = evaluation.decisions[-1]
    store_cell = _store_as_java if found.decision.file.is_camunda7 else _store_as_json
    return [
        {name: find_java_value(found, cell) or store_cell(cell, context) for name, cell in row.items()}
        for row in list_cells(found)
    ]


def _store_as_java(cell: Cell, context: Context) -> Stored:
    if context.objects is not None and context.objects.has_unknown and type(cell.value) in (list, dict):
        return mark_as_guessed(Stored(encode_json(cell.value)))
    context.guesses_classes = False
    try:
        return store(to_java(cell.value, cell.type_ref, context), context)
    except RecursionError:
        raise EvaluationError("the result is nested too deeply") from None


def _store_as_json(cell: Cell, context: Context) -> Stored:
    """A decision of Camunda 8 has no types, and no counterpart whose classes its result would need."""
    if type_name(cell.value) == "date and time":
        with suppress(ValueError):
            return Stored(join(write_date(cell.value, context.clock_zone)), "Date")
    json = encode_json(cell.value)
    is_long = type_of(json) == "Integer" and cell.type_ref != "integer"
    return Stored(json, "Long" if is_long else type_of(json))


def _show(stored: Stored) -> Stored:
    if "java.time." not in stored.type:
        return stored
    return Stored(encode_json(_show_times(load(stored))), stored.type)


def _show_times(value: Any) -> Any:
    """Camunda 7's REST API writes a Duration as its seconds, and a time without its region or needless zeros."""
    match value:
        case TypedList():
            return [_show_times(item) for item in value]
        case TypedMap():
            return {str(key): _show_times(item) for key, item in value.items()}
        case JavaTime(kind="Duration"):
            return write_numbers(value)
        case JavaTime(kind="OffsetTime"):
            return write_time(value)
        case JavaTime():
            return _LAST_ZEROS.sub(r"\1", write_time(replace(value, zone=""), with_seconds=True))
    return to_plain(value)
