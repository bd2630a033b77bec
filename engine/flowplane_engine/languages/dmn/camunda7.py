"""Decisions as Camunda 7 sees them: a result is a list of rows, whose values have the types of their columns."""

from __future__ import annotations

from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.languages.dmn.camunda7_columns import COLUMN_TYPES
from flowplane_engine.languages.dmn.camunda7_host import Supplier, supply
from flowplane_engine.languages.dmn.camunda7_objects import read_stored
from flowplane_engine.languages.dmn.camunda7_reentry import reenter
from flowplane_engine.languages.dmn.model import Aggregation, HitPolicy, Logic, Table
from flowplane_engine.languages.feel import Context
from flowplane_engine.languages.juel import JuelExpression, Stored
from flowplane_engine.languages.juel.values import TypedList

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.results import EvaluatedDecision

# The formula of an empty output cell. Camunda 7 leaves it out of its row, unlike a cell that says null.
EMPTY_CELL: Final = "= null"

_POLICIES_WITH_LISTS: Final = (HitPolicy.COLLECT, HitPolicy.RULE_ORDER, HitPolicy.OUTPUT_ORDER)


class Cell(NamedTuple):
    """A value of a result, with its declared type. `formula` has given it, unless it is an aggregate or a default."""

    value: Any
    type_ref: str
    formula: Logic | None = None


def list_cells(found: EvaluatedDecision) -> list[dict[str, Cell]]:
    """Return the rows of a result."""
    decision = found.decision
    table = decision.logic
    if not isinstance(table, Table):
        return [{decision.variable: Cell(found.result, decision.type_ref, table)}]
    first = table.outputs[0]
    if table.aggregation is Aggregation.COUNT:
        return [{first.name: Cell(found.result, "integer")}]
    if found.result is None and (table.aggregation or not found.matches):
        return [{}] if found.matches else []
    if table.aggregation or not found.matches:
        # Without a match, these are the default outputs of a Camunda 8 table.
        values = found.result if len(table.outputs) > 1 else {first.name: found.result}
        is_double = bool(found.matches) and found.decision.file.is_camunda7 and type(found.result) is Decimal
        type_ref = "double" if is_double else first.type_ref
        return [{name: Cell(value, type_ref) for name, value in values.items()}]
    rows = []
    for rule, results in found.matches:
        cells = zip(table.outputs, results, rule.results, rule.result_texts, strict=False)
        rows.append(
            {it.name: Cell(value, it.type_ref, formula) for it, value, formula, text in cells if text != EMPTY_CELL}
        )
    if table.hit_policy is HitPolicy.ANY:
        return rows[:1]
    return rows


def keep_java_values(found: EvaluatedDecision, context: Context) -> None:
    """Fill in the `java_values` of a decision that has just been evaluated."""
    cells = [cell for row in list_cells(found) for cell in row.values() if cell.type_ref not in COLUMN_TYPES]
    formulas = [cell.formula for cell in cells if isinstance(cell.formula, JuelExpression)]
    found.java_values = {formula: formula.evaluate_stored(context) for formula in formulas}


def find_java_value(found: EvaluatedDecision, cell: Cell) -> Stored | None:
    """Return the value of a cell in JUEL that has no declared type."""
    return found.java_values.get(cell.formula) if found.java_values and cell.formula else None


def name_results(found: EvaluatedDecision, context: Context) -> tuple[dict[str, Any], dict[str, Supplier]]:
    """Return the variables that a result gives to later decisions, for FEEL and for JUEL: one for each output."""
    values: dict[str, list[Any]] = {}
    suppliers: dict[str, list[Supplier]] = {}
    for row in list_cells(found):
        for name, cell in row.items():
            stored = find_java_value(found, cell)
            value = (
                read_stored(stored, context.zone, context, for_camunda7=True)
                if stored
                else reenter(cell.value, context)
            )
            values.setdefault(name, []).append(value)
            suppliers.setdefault(name, []).append(supply(cell.value, cell.type_ref, cell.formula, context))
    table = found.decision.logic
    if isinstance(table, Table) and not table.aggregation and table.hit_policy in _POLICIES_WITH_LISTS:
        return values, {name: partial(_collect, column) for name, column in suppliers.items()}
    return {name: it[0] for name, it in values.items()}, {name: it[0] for name, it in suppliers.items()}


def _collect(column: list[Supplier]) -> TypedList:
    return TypedList([supplier() for supplier in column])
