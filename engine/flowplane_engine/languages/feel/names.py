"""Finds the variables that an expression reads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.feel import syntax
from flowplane_engine.languages.feel.parser import Parser

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.feel.expression import Expression
    from flowplane_engine.languages.feel.unary_tests import UnaryTests


def find_variables(expression: Expression) -> frozenset[str]:
    """Return the names of the variables that an expression may read.

    A name in a filter counts too, since only the data tells whether it is a variable or a property of the items.
    """
    if expression.is_constant or expression.error:
        return frozenset()
    # An expression of another language has found its names itself.
    if (names := getattr(expression, "names", None)) is not None:
        return frozenset(names)
    return frozenset(_find_names(Parser(expression.text.lstrip()[1:]).parse(), frozenset()))


def find_tested_variables(tests: UnaryTests) -> frozenset[str]:
    """Return the same for a cell of a table's input column."""
    return frozenset(_find_names(tests.list_nodes(), frozenset("?")))


def has_dependent_sources(loop: syntax.Loop) -> bool:
    """Return whether a source of a loop reads or repeats the variable of an earlier one."""
    earlier: set[str] = set()
    for name, source in loop.sources:
        if earlier and (name in earlier or not earlier.isdisjoint(_find_names(source, frozenset()))):
            return True
        earlier.add(name)
    return False


def _find_names(part: object, defined: frozenset[str]) -> Iterator[str]:
    match part:
        case syntax.Name() if part.name not in defined:
            yield part.name
        case syntax.Call(function=syntax.Name()):
            yield from _find_names(part.arguments, defined)
        case syntax.Filter():
            yield from _find_names(part.subject, defined)
            yield from _find_names(part.condition, defined | {"item"})
        case syntax.Loop():
            for name, source in part.sources:
                yield from _find_names(source, defined)
                defined |= {name}
            yield from _find_names(part.body, defined)
        case syntax.FunctionDefinition():
            yield from _find_names(part.body, defined | {name for name, _ in part.parameters})
        case syntax.ContextLiteral():
            for name, value in part.entries.items():
                yield from _find_names(value, defined)
                defined |= {name}
        case syntax.Node():
            yield from _find_names(syntax.list_children(part), defined)
        case list():
            for item in part:
                yield from _find_names(item, defined)
