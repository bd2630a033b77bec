"""The parts of a parsed expression."""

from __future__ import annotations

from enum import Enum, auto
from typing import Any, NamedTuple


class JuelSyntaxError(ValueError):
    """An expression that cannot be read, or that can never run."""


class Kind(Enum):
    LITERAL = auto()
    NAME = auto()
    TEMPLATE = auto()
    UNARY = auto()
    BINARY = auto()
    CHOICE = auto()
    PROPERTY = auto()
    METHOD = auto()
    FUNCTION = auto()


class Node(NamedTuple):
    """A part of an expression.

    Attributes:
        value: A literal's value, an operator's sign, or the name of a variable, method or function.
        parts: The operands. The first part of a property or method is its owner.
    """

    kind: Kind
    value: Any = None
    parts: tuple[Node, ...] = ()
