"""Decisions as Camunda 7 sees them: a result is a list of rows, whose values have the types of their columns."""

from __future__ import annotations

from contextlib import suppress
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.languages.dmn.camunda7_columns import COLUMN_TYPES
from flowplane_engine.languages.dmn.camunda7_dates import write_date
from flowplane_engine.languages.dmn.camunda7_host import Supplier, supply
from flowplane_engine.languages.dmn.camunda7_objects import read_stored
from flowplane_engine.languages.dmn.camunda7_values import to_java
from flowplane_engine.languages.dmn.model import Aggregation, HitPolicy, Logic, Table
from flowplane_engine.languages.feel import Context, EvaluationError, encode_json, type_name
from flowplane_engine.languages.juel import JuelExpression, Stored, store_list, store_map, type_of
from flowplane_engine.languages.juel.stored import mark_as_guessed, store
from flowplane_engine.languages.juel.values import TypedList
from flowplane_engine.languages.variable_json import join
from flowplane_engine.languages.variable_types import fits_type

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.languages.dmn.results import EvaluatedDecision, Evaluation

# The formula of an empty output cell. Camunda 7 leaves it out of its row, unlike a cell that says null.
EMPTY_CELL: Final = "= null"

# Finding the classes in more JSON would use up the steps that an expression has.
_MAX_TYPED_BYTES: Final = 100_000
_MAP: Final = "Object:java.util.HashMap"
_POLICIES_WITH_LISTS: Final = (HitPolicy.COLLECT, HitPolicy.RULE_ORDER, HitPolicy.OUTPUT_ORDER)

type Row = dict[str, Stored]


class _Cell(NamedTuple):
    """A value of a result, with its declared type. `formula` has given it, unless it is an aggregate or a default."""

    value: Any
    type_ref: str
    formula: Logic | None = None


def _list_cells(found: EvaluatedDecision) -> list[dict[str, _Cell]]:
    """Return the rows of a result."""
    decision = found.decision
    table = decision.logic
    if not isinstance(table, Table):
        return [{decision.variable: _Cell(found.result, decision.type_ref, table)}]
    first = table.outputs[0]
    if table.aggregation is Aggregation.COUNT:
        return [{first.name: _Cell(found.result, "integer")}]
    if found.result is None and (table.aggregation or not found.matches):
        return [{}] if found.matches else []
    if table.aggregation or not found.matches:
        # Without a match, these are the default outputs of a Camunda 8 table.
        values = found.result if len(table.outputs) > 1 else {first.name: found.result}
        is_double = bool(found.matches) and found.decision.file.is_camunda7 and type(found.result) is Decimal
        type_ref = first.type_ref or ("double" if is_double else "")
        return [{name: _Cell(value, type_ref) for name, value in values.items()}]
    rows = []
    for rule, results in found.matches:
        cells = zip(table.outputs, results, rule.results, rule.result_texts, strict=False)
        rows.append(
            {it.name: _Cell(value, it.type_ref, formula) for it, value, formula, text in cells if text != EMPTY_CELL}
        )
    if table.hit_policy is HitPolicy.ANY:
        return rows[:1]
    return rows


def keep_java_values(found: EvaluatedDecision, context: Context) -> None:
    """Fill in the `java_values` of a decision that has just been evaluated."""
    cells = [cell for row in _list_cells(found) for cell in row.values() if cell.type_ref not in COLUMN_TYPES]
    formulas = [cell.formula for cell in cells if isinstance(cell.formula, JuelExpression)]
    found.java_values = {formula: formula.evaluate_stored(context) for formula in formulas}


def _find_java_value(found: EvaluatedDecision, cell: _Cell) -> Stored | None:
    return found.java_values.get(cell.formula) if found.java_values and cell.formula else None


def name_results(found: EvaluatedDecision, context: Context) -> tuple[dict[str, Any], dict[str, Supplier]]:
    """Return the variables that a result gives to later decisions, for FEEL and for JUEL: one for each output."""
    values: dict[str, list[Any]] = {}
    suppliers: dict[str, list[Supplier]] = {}
    for row in _list_cells(found):
        for name, cell in row.items():
            stored = _find_java_value(found, cell)
            value = read_stored(stored, context.zone, context, has_opaque=True) if stored else cell.value
            values.setdefault(name, []).append(value)
            suppliers.setdefault(name, []).append(supply(cell.value, cell.type_ref, cell.formula, context))
    table = found.decision.logic
    if isinstance(table, Table) and not table.aggregation and table.hit_policy in _POLICIES_WITH_LISTS:
        return values, {name: partial(_collect, column) for name, column in suppliers.items()}
    return {name: it[0] for name, it in values.items()}, {name: it[0] for name, it in suppliers.items()}


def _collect(column: list[Supplier]) -> TypedList:
    return TypedList([supplier() for supplier in column])


def list_rows(evaluation: Evaluation) -> list[Row]:
    """Return the result list of a successful evaluation. Raises `EvaluationError`."""
    return _store_rows(evaluation, list)


def _store_rows[Shaped](evaluation: Evaluation, shape: Callable[[list[Row]], Shaped]) -> Shaped:
    """Give a result its shape, with a type that names the classes inside FEEL's lists and contexts.

    Without declared objects, those are only Longs. Where a type cannot name them all, a comparison may guess them.
    """
    found = evaluation.decisions[-1]
    context = evaluation.context
    cells = _list_cells(found)

    def store_with(store_collection: Callable[[Any, Context], Stored]) -> Shaped:
        def store_cell(cell: _Cell) -> Stored:
            if stored := _find_java_value(found, cell):
                return stored
            if type(cell.value) in (list, dict):
                return store_collection(cell.value, context)
            return _store(cell.value, cell.type_ref, evaluation.zone)

        return shape([{name: store_cell(cell) for name, cell in row.items()} for row in cells])

    collections = [it.value for row in cells for it in row.values() if type(it.value) in (list, dict)]
    objects = context.objects
    if objects is not None and objects.find_inside(collections, context):
        try:
            return store_with(_store_with_classes)
        except OverflowError, RecursionError:
            raise EvaluationError("the result has a number beyond a Double, or is nested too deeply") from None
    has_unknown = objects is not None and objects.has_unknown
    if collections and not has_unknown and len(encode_json(collections)) <= _MAX_TYPED_BYTES:
        with suppress(EvaluationError, OverflowError, RecursionError):
            return store_with(_store_with_classes)
    return store_with(lambda value, _: mark_as_guessed(Stored(encode_json(value))))


def _store_with_classes(value: Any, context: Context) -> Stored:
    context.guesses_classes = False
    return store(to_java(value, "", context), context)


def _store(value: Any, type_ref: str, zone: str) -> Stored:
    if type_name(value) == "date and time":
        with suppress(ValueError):
            return Stored(join(write_date(value, zone)), "Date")
    json = encode_json(value)
    if type_ref == "double" and json.lstrip(b"-").isdigit():
        json += b".0"
    if value is not None and type_ref in COLUMN_TYPES and fits_type(json, type_ref.title()):
        return Stored(json, type_ref.title())
    if type_of(json) == "Integer":
        return Stored(json, "Long")
    return Stored(json, type_of(json))


def shape_result(evaluation: Evaluation, shape: str, context: Context) -> Stored:
    """Return the value of a business rule task's result variable. Raises `EvaluationError`."""
    return _store_rows(evaluation, partial(_shape_rows, shape, context))


def _shape_rows(shape: str, context: Context, rows: list[Row]) -> Stored:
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
