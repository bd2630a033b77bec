"""Evaluates a decision after those that it requires, and records how each came to its result."""

from __future__ import annotations

from contextlib import suppress
from graphlib import TopologicalSorter
from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.dmn.boxes import bind_knowledge, evaluate_logic
from flowplane_engine.languages.dmn.camunda7 import keep_java_values, name_results
from flowplane_engine.languages.dmn.camunda7_columns import convert
from flowplane_engine.languages.dmn.camunda7_host import DecisionHost
from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.dmn.results import EvaluatedDecision as EvaluatedDecision
from flowplane_engine.languages.dmn.results import Evaluation as Evaluation
from flowplane_engine.languages.dmn.tables import TableTrace, apply_table
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, check_size
from flowplane_engine.languages.feel.errors import explain_failure
from flowplane_engine.languages.feel.lazy_variables import add_variables

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.languages.dmn.model import Decision
    from flowplane_engine.languages.juel import Stored


def select_zone(decision: Decision, zone: str) -> str:
    """Return the cluster's zone if a decision has its dates in it, whichever kind of process calls it."""
    return zone if decision.file.is_camunda7 else ""


def evaluate(decision: Decision, context: Context, typed_variables: Mapping[str, Stored] | None = None) -> Evaluation:
    """Evaluate a decision within the context's budget. The context's variables stay as they are.

    `typed_variables` are those with a type of Camunda 7, unless the context has a host that knows them.
    """
    given, evaluated = context.variables, dict[Any, EvaluatedDecision]()
    # In Camunda 7, a decision sees the outputs of all that were evaluated before it.
    outputs: dict[str, Any] = {}
    # JUEL in a decision reads those too, and has no execution.
    host = context.host
    typed = DecisionHost(context, host, given, typed_variables or {}, {})
    zone = context.clock_zone = select_zone(decision, context.zone)
    try:
        for current in list_in_order(decision):
            evaluated[current] = found = EvaluatedDecision(current)
            if current.file.is_camunda7:
                required = dict(outputs)
            else:
                required = {name: evaluated[it].result for it in current.required for name in list_result_names(it)}
            required |= bind_knowledge(current.knowledge, given, context)
            context.variables = add_variables(given, required) if required else given
            context.spend(len(given) if required else 0)
            # Boxed expressions define names of their own, which only the context's variables have.
            is_plain = isinstance(current.logic, Table | Expression) and not current.knowledge
            context.host = typed if current.file.is_camunda7 and is_plain else None
            if isinstance(logic := current.logic, Table):
                found.result = apply_table(logic, found, context)
            else:
                found.result = convert(evaluate_logic(logic, context.variables, context), current.type_ref, context)
            # A table may give the same large variable in every rule.
            check_size([found.result, found.inputs, *[values for _, values in found.matches]], context)
            if current.file.is_camunda7 and is_plain:
                keep_java_values(found, context)
            if current.file.is_camunda7 and current is not decision:
                values, suppliers = name_results(found, context)
                outputs |= values
                typed = typed.add(suppliers)
    except Exception as error:  # noqa: BLE001 - no expression or value may fail its partition
        failure = explain_failure(f"The decision {current.id!r} cannot be evaluated", error)
        # The failure may be that these are too large.
        with suppress(EvaluationError):
            check_size([found.inputs, *[values for _, values in found.matches]], context)
            found.before_failure = TableTrace(inputs=found.inputs, matches=found.matches)
        found.result, found.inputs, found.matches = None, [], []
        return Evaluation(list(evaluated.values()), context, failure, zone)
    finally:
        context.variables = given
        context.host = host
        context.clock_zone = ""
    return Evaluation(list(evaluated.values()), context, "", zone)


def list_in_order(decision: Decision) -> list[Decision]:
    """Return a decision after all that it requires."""
    if not decision.required:
        return [decision]
    if decision.file.is_camunda7:
        return _list_depth_first(decision)
    graph, waiting = {}, [decision]
    while waiting:
        if (current := waiting.pop()) not in graph:
            graph[current] = current.required
            waiting += current.required
    return list(TopologicalSorter(graph).static_order())


def _list_depth_first(decision: Decision) -> list[Decision]:
    """Camunda 7 follows each requirement to its end before the next. Its decisions share outputs, so this shows."""
    ordered = []
    seen = {decision}
    # A chain of requirements may be longer than Python's stack allows.
    path = [(decision, iter(decision.required))]
    while path:
        current, requirements = path[-1]
        required = next(requirements, None)
        if required is None:
            ordered.append(current)
            path.pop()
        elif required not in seen:
            seen.add(required)
            path.append((required, iter(required.required)))
    return ordered


def list_result_names(decision: Decision) -> list[str]:
    """Return the names under which other decisions read a result."""
    if decision.file.is_camunda7 and isinstance(decision.logic, Table):
        return [column.name for column in decision.logic.outputs]
    return [decision.id, decision.variable] if decision.variable else [decision.id]
