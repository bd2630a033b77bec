"""Tests whether a value has a type, as `instance of` and the parameters of functions name it."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.feel import syntax
from flowplane_engine.languages.feel.errors import FeelSyntaxError
from flowplane_engine.languages.feel.values import TYPES, TypeTest, UnaryTest, type_name

_NAMES = frozenset((*TYPES.values(), "Any"))


def compile_type(node: syntax.Type) -> TypeTest:
    """Create the test for a type; null has no type.

    Raises:
        FeelSyntaxError: There is no such type.
    """
    name = node.name
    if name not in _NAMES:
        raise FeelSyntaxError(f"{node.source!r}: there is no type {name!r}")
    arguments = {key: compile_type(argument) for key, argument in node.arguments.items()}
    if name == "Any":
        return lambda value: value is not None
    if not arguments:
        return lambda value: value is not None and type_name(value) == name
    first = next(iter(arguments.values()))

    def has_type(value: Any) -> bool:
        if value is None or type_name(value) != name:
            return False
        if name == "list":
            return all(item is None or first(item) for item in value)
        if name == "range":
            return first(value.operand if isinstance(value, UnaryTest) else value.low)
        if name == "context":
            return all(key in value and (value[key] is None or test(value[key])) for key, test in arguments.items())
        return name != "function" or len(value.names) == len(arguments)

    return has_type
