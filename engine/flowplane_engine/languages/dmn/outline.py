"""Describes decisions for people: the variables that they read, and their boxed expressions as text."""

from __future__ import annotations

from textwrap import indent
from typing import TYPE_CHECKING

from flowplane_engine.languages.dmn import model as m
from flowplane_engine.languages.dmn.camunda7_cells import JuelCondition
from flowplane_engine.languages.dmn.evaluation import list_result_names
from flowplane_engine.languages.feel import Expression
from flowplane_engine.languages.feel.compiler import PLATFORM_NAME
from flowplane_engine.languages.feel.names import find_tested_variables, find_variables
from flowplane_engine.languages.feel.plain_cells import PLAIN_RESULT

if TYPE_CHECKING:
    from collections.abc import Iterator


def list_knowledge(decisions: list[m.Decision]) -> dict[m.KnowledgeModel, str]:
    """Return the knowledge models that these decisions may call, with a name of each."""
    found: dict[m.KnowledgeModel, str] = {}
    waiting = [it.knowledge for it in decisions]
    while waiting:
        for name, model in waiting.pop().items():
            if model not in found:
                found[model] = name
                waiting.append(model.knowledge)
    return found


def list_variables(decisions: list[m.Decision]) -> list[str]:
    """Return the variables that a caller gives to these decisions."""
    names: list[str] = []
    for decision in decisions:
        given = {*decision.knowledge, *(name for it in decision.required for name in list_result_names(it))}
        names += (it for it in _find_names(decision.logic) if it not in given)
    for model in list_knowledge(decisions):
        names += (it for it in _find_names(model.function) if it not in model.knowledge)
    return [name for name in dict.fromkeys(names) if name != PLATFORM_NAME]


def _find_names(logic: m.Logic | None) -> Iterator[str]:
    if isinstance(logic, Expression):
        yield from sorted(find_variables(logic))
    elif isinstance(logic, m.Table):
        yield from _find_in_table(logic)
    elif logic is not None:
        defined = set(logic.parameters if isinstance(logic, m.BoxedFunction) else ())
        for name, part in _open_box(logic)[1]:
            yield from (it for it in _find_names(part) if it not in defined)
            if isinstance(logic, m.BoxedContext):
                defined.add(name)


def _find_in_table(table: m.Table) -> Iterator[str]:
    for expression in (*(it.expression for it in table.inputs), *(it.default for it in table.outputs)):
        yield from _find_names(expression)
    for rule in table.rules:
        for cell in rule.conditions:
            names = cell.expression.names if isinstance(cell, JuelCondition) else find_tested_variables(cell)
            yield from sorted(names - {column.variable for column in table.inputs})
        if not all(map(PLAIN_RESULT.fullmatch, rule.result_texts)):
            yield from (name for result in rule.results for name in _find_names(result))


def write_logic(logic: m.Logic) -> str:
    """Return an expression's FEEL, or a box with its parts indented below it."""
    if isinstance(logic, Expression):
        return logic.text.removeprefix("=")
    if isinstance(logic, m.Table):
        title = f"table {logic.hit_policy} {logic.aggregation}".strip()
        rows = [([write_logic(it.expression) for it in logic.inputs], [it.label for it in logic.outputs])]
        lines = [f"{' | '.join(left)} → {' | '.join(right)}" for left, right in (*rows, *map(write_cells, logic.rules))]
    else:
        title, parts = _open_box(logic)
        lines = [f"{name and name + ': '}{write_logic(part)}" for name, part in parts]
    return "\n".join([title, *(indent(line, "  ") for line in lines)])


def write_cells(rule: m.Rule) -> tuple[list[str], list[str]]:
    """Return a rule's conditions and its results."""
    return [it.text or "-" for it in rule.conditions], [it.removeprefix("=") for it in rule.result_texts]


def _open_box(
    box: m.BoxedContext | m.BoxedList | m.BoxedFunction | m.Invocation | m.BoxedControl,
) -> tuple[str, list[tuple[str, m.Logic]]]:
    match box:
        case m.BoxedContext():
            return "context", box.entries
        case m.BoxedList():
            return "list", [("", it) for it in box.items]
        case m.BoxedFunction():
            return f"function({', '.join(box.parameters)})", [("", box.body)]
        case m.Invocation():
            return f"call {box.name}", list(box.arguments.items())
        case m.BoxedControl():
            title = "filter" if box.is_filter else write_logic(box.expression).split()[0]
            return title, [(name, it if it.parameters else it.body) for name, it in box.parts.items()]
