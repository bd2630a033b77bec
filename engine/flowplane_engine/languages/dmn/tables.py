"""Applies a decision table by its hit policy."""

from __future__ import annotations

from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.dmn.camunda7 import EMPTY_CELL
from flowplane_engine.languages.dmn.camunda7_cells import JuelCondition
from flowplane_engine.languages.dmn.camunda7_columns import COLUMN_TYPES, add_doubles, convert, read_aggregated
from flowplane_engine.languages.dmn.camunda7_host import DecisionHost, supply
from flowplane_engine.languages.dmn.camunda7_reentry import reenter
from flowplane_engine.languages.dmn.model import Aggregation, HitPolicy, Input, Rule, Table
from flowplane_engine.languages.dmn.results import TableTrace as TableTrace
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, UnaryTests, type_name
from flowplane_engine.languages.feel.values import is_in
from flowplane_engine.languages.juel import JuelExpression

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_AGGREGATES: Final = {it: Expression(f"={it.lower()}(results)") for it in Aggregation if it is not Aggregation.NONE}
_ARE_EQUAL: Final = Expression("=count(distinct values(results)) = 1")


def apply_table(table: Table, found: TableTrace, context: Context) -> Any:
    """Return a table's result, and record in `found` how it came about. Raises `EvaluationError`."""
    found.inputs = [column.expression.evaluate(context) for column in table.inputs]
    is_typed = any(column.type_ref for column in table.outputs)
    matches: Callable[[Table, Rule, list[Any], Context], bool] = _match_cells
    if any(column.variable for column in table.inputs):
        given = [convert(value, it.type_ref, context) for value, it in zip(found.inputs, table.inputs, strict=True)]
        found.inputs = [_show_to_cells(value, it, context) for value, it in zip(given, table.inputs, strict=True)]
        matches = partial(_match_named_cells, given)
    for position in table.index.find_candidates(found.inputs, context):
        rule = table.rules[position]
        try:
            if matches(table, rule, found.inputs, context):
                results = [cell.evaluate(context) for cell in rule.results]
                if is_typed:
                    results = [
                        convert(value, it.type_ref, context) for value, it in zip(results, table.outputs, strict=False)
                    ]
                found.matches.append((rule, results))
        except EvaluationError as error:
            raise EvaluationError(f"rule {rule.number}: {error}") from None
        if found.matches and table.hit_policy is HitPolicy.FIRST:
            break
    if found.matches:
        return _combine(table, found, context)
    if any(column.default for column in table.outputs):
        return _as_result(table, [column.default and column.default.evaluate(context) for column in table.outputs])
    return 0 if table.aggregation is Aggregation.COUNT else None


def _match_cells(table: Table, rule: Rule, inputs: list[Any], context: Context) -> bool:
    return all(cell.matches(value, context) for cell, value in zip(rule.conditions, inputs, strict=False))


def _show_to_cells(value: Any, column: Input, context: Context) -> Any:
    return value if isinstance(column.expression, JuelExpression) else reenter(value, context)


def _match_named_cells(given: list[Any], table: Table, rule: Rule, inputs: list[Any], context: Context) -> bool:
    """A cell in FEEL tests one of the `inputs`, and a cell in JUEL gets the `given` value in its class of Java."""
    cells = zip(rule.conditions, given, inputs, table.inputs, strict=False)
    return all(_match_named_cell(*cell, context) for cell in cells)


def _match_named_cell(cell: UnaryTests, given: Any, value: Any, column: Input, context: Context) -> bool:
    host = context.host
    if isinstance(cell, JuelCondition) and isinstance(host, DecisionHost):
        context.host = host.add({column.variable: supply(given, column.type_ref, column.expression, context)})
    try:
        return cell.matches(value, context, column.variable)
    finally:
        context.host = host


def _combine(table: Table, found: TableTrace, context: Context) -> Any:
    if table.hit_policy in (HitPolicy.PRIORITY, HitPolicy.OUTPUT_ORDER):
        orders = [column.priorities.evaluate(context, "list") if column.priorities else [] for column in table.outputs]
        found.matches.sort(key=lambda match: [_rank(*it, context) for it in zip(match[1], orders, strict=False)])
        if table.hit_policy is HitPolicy.PRIORITY:
            del found.matches[1:]
    results = [_as_result(table, values) for _, values in found.matches]
    if table.aggregation is Aggregation.COUNT:
        return sum(not rule.is_camunda7 or rule.result_texts != [EMPTY_CELL] for rule, _ in found.matches)
    if table.aggregation is not Aggregation.NONE:
        # An empty cell adds nothing, and must not make the sum null.
        values = [it for it in results if it is not None]
        if values and found.matches[0][0].is_camunda7:
            values = read_aggregated(_list_as_java(table, found, context))
            if table.aggregation is Aggregation.SUM and all(type(it) is Decimal for it in values):
                return add_doubles(values)
        return _calculate(_AGGREGATES[table.aggregation], values, context) if values else None
    if table.hit_policy in (HitPolicy.RULE_ORDER, HitPolicy.OUTPUT_ORDER, HitPolicy.COLLECT):
        return results
    if len(results) > 1 and (table.hit_policy is HitPolicy.UNIQUE or not _calculate(_ARE_EQUAL, results, context)):
        numbers = ", ".join(str(rule.number) for rule, _ in found.matches[:10])
        allowed = "only one may" if table.hit_policy is HitPolicy.UNIQUE else "their results must be equal"
        rules = " ".join(_describe_rule(table, rule) for rule, _ in found.matches[:3])
        raise EvaluationError(
            f"the rules {numbers} match, but with the hit policy {table.hit_policy} {allowed}. {rules}"
        )
    return results[0]


def _list_as_java(table: Table, found: TableTrace, context: Context) -> list[Any]:
    """Return the results that are not null. Only a Double is a `Decimal`."""
    values = []
    for rule, (value,) in found.matches:
        formula = rule.results[0]
        if table.outputs[0].type_ref in COLUMN_TYPES or type_name(value) != "number":
            values.append(value)
        elif isinstance(formula, JuelExpression):
            values.append(Decimal(value) if formula.evaluate_stored(context).type == "Double" else value)
        else:
            values.append(reenter(value, context))
    return [it for it in values if it is not None]


def _rank(value: Any, order: list[Any], context: Context) -> int:
    """A value that is not listed comes last."""
    context.spend(len(order))
    try:
        return next((rank for rank, it in enumerate(order) if is_in(value, it, context)), len(order))
    except TypeError as error:
        raise EvaluationError(f"the output values cannot rank a result: {error}") from None


def _describe_rule(table: Table, rule: Rule) -> str:
    tests = [
        f"{column.label or column.expression.text.removeprefix('=')} is {cell.text}"
        for column, cell in zip(table.inputs, rule.conditions, strict=False)
        if cell.text not in ("", "-")
    ]
    condition = " and ".join(tests)[:200]
    return f"Rule {rule.number} matches {f'if {condition}' if condition else 'always'}."


def _as_result(table: Table, values: list[Any]) -> Any:
    names = [column.name for column in table.outputs]
    return values[0] if len(table.outputs) == 1 else dict(zip(names, values, strict=False))


def _calculate(expression: Expression, results: list[Any], context: Context) -> Any:
    variables: Mapping[str, Any] = context.variables
    context.variables = {"results": results}
    try:
        return expression.evaluate(context)
    finally:
        context.variables = variables
