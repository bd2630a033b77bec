"""Finds the variables that an expression reads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.feel.free_names import find_free_names
from flowplane_engine.languages.feel.parser import Parser

if TYPE_CHECKING:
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
    return frozenset(find_free_names(Parser(expression.text.lstrip()[1:]).parse(), frozenset()))


def find_tested_variables(tests: UnaryTests) -> frozenset[str]:
    """Return the same for a cell of a table's input column."""
    return frozenset(find_free_names(tests.list_nodes(), frozenset("?")))
