"""Evaluates a decision after those that it requires, and records how each came to its result."""

from __future__ import annotations

from dataclasses import dataclass, field
from graphlib import TopologicalSorter
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.dmn.model import Aggregation, HitPolicy, Table
from flowplane_engine.feel import Context, EvaluationError, Expression, check_size

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.dmn.model import Decision, Rule

_AGGREGATES: Final = {it: Expression(f"={it.lower()}(results)") for it in Aggregation if it is not Aggregation.NONE}
_ARE_EQUAL: Final = Expression("=count(distinct values(results)) = 1")


@dataclass(slots=True)
class EvaluatedDecision:
    """One decision's result. A table also has the values of its input columns, and of its matching rules."""

    decision: Decision
    result: Any = None
    inputs: list[Any] = field(default_factory=list)
    matches: list[tuple[Rule, list[Any]]] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Evaluation:
    """The decisions in the order of their evaluation. The last is the one that was asked for, or that has failed."""

    decisions: list[EvaluatedDecision]
    failure: str = ""

    @property
    def result(self) -> Any:
        """The result; null after a failure."""
        return None if self.failure else self.decisions[-1].result


def evaluate(decision: Decision, context: Context) -> Evaluation:
    """Evaluate a decision within the context's budget. The context's variables stay as they are."""
    given, evaluated = context.variables, dict[Any, EvaluatedDecision]()
    try:
        for current in _in_order(decision):
            evaluated[current] = found = EvaluatedDecision(current)
            required = {name: evaluated[it].result for it in current.required for name in _names_of(it)}
            context.variables = {**given, **required} if required else given
            context.spend(len(given) if required else 0)
            logic = current.logic
            found.result = _apply_table(logic, found, context) if isinstance(logic, Table) else logic.evaluate(context)
            # A table may give the same large variable in every rule.
            check_size([found.result, found.inputs, *(values for _, values in found.matches)], context)
    except EvaluationError as error:
        found.result, found.inputs, found.matches = None, [], []
        return Evaluation(list(evaluated.values()), f"The decision {current.id!r} cannot be evaluated: {error}")
    finally:
        context.variables = given
    return Evaluation(list(evaluated.values()))


def _in_order(decision: Decision) -> list[Decision]:
    graph, waiting = {}, [decision]
    while waiting:
        if (current := waiting.pop()) not in graph:
            graph[current] = current.required
            waiting += current.required
    return list(TopologicalSorter(graph).static_order())


def _names_of(decision: Decision) -> list[str]:
    """Return the names under which other decisions read a result."""
    return [decision.id, decision.variable] if decision.variable else [decision.id]


def _apply_table(table: Table, found: EvaluatedDecision, context: Context) -> Any:
    found.inputs = [column.expression.evaluate(context) for column in table.inputs]
    for rule in table.rules:
        try:
            if all(cell.matches(value, context) for cell, value in zip(rule.conditions, found.inputs, strict=False)):
                found.matches.append((rule, [cell.evaluate(context) for cell in rule.results]))
        except EvaluationError as error:
            raise EvaluationError(f"rule {rule.number}: {error}") from None
        if found.matches and table.hit_policy is HitPolicy.FIRST:
            break
    if found.matches:
        return _combine(table, found, context)
    if any(column.default for column in table.outputs):
        return _as_result(table, [column.default and column.default.evaluate(context) for column in table.outputs])
    return 0 if table.aggregation is Aggregation.COUNT else None


def _combine(table: Table, found: EvaluatedDecision, context: Context) -> Any:
    results = [_as_result(table, values) for _, values in found.matches]
    if table.aggregation is not Aggregation.NONE:
        # An empty cell adds nothing, and must not make the sum null.
        values = [it for it in results if it is not None or table.aggregation is Aggregation.COUNT]
        return _calculate(_AGGREGATES[table.aggregation], values, context) if values else None
    if table.hit_policy in (HitPolicy.RULE_ORDER, HitPolicy.COLLECT):
        return results
    if len(results) > 1 and (table.hit_policy is HitPolicy.UNIQUE or not _calculate(_ARE_EQUAL, results, context)):
        numbers = ", ".join(str(rule.number) for rule, _ in found.matches[:10])
        allowed = "only one may" if table.hit_policy is HitPolicy.UNIQUE else "their results must be equal"
        rules = " ".join(_describe_rule(table, rule) for rule, _ in found.matches[:3])
        raise EvaluationError(
            f"the rules {numbers} match, but with the hit policy {table.hit_policy} {allowed}. {rules}"
        )
    return results[0]


def _describe_rule(table: Table, rule: Rule) -> str:
    tests = (
        f"{column.label or column.expression.text.removeprefix('=')} is {cell.text}"
        for column, cell in zip(table.inputs, rule.conditions, strict=False)
        if cell.text not in ("", "-")
    )
    condition = " and ".join(tests)[:200]
    return f"Rule {rule.number} matches {f'if {condition}' if condition else 'always'}."


def _as_result(table: Table, values: list[Any]) -> Any:
    names = (column.name for column in table.outputs)
    return values[0] if len(table.outputs) == 1 else dict(zip(names, values, strict=False))


def _calculate(expression: Expression, results: list[Any], context: Context) -> Any:
    variables: Mapping[str, Any] = context.variables
    context.variables = {"results": results}
    try:
        return expression.evaluate(context)
    finally:
        context.variables = variables
