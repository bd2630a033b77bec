"""Reads the parameters that an expression declares with `fromAi`, without evaluating anything."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import syntax
from flowplane_engine.languages.feel.parser import Parser

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.feel.expression import Expression

_FUNCTION: Final = "fromAi"
_DETAILS: Final[dict[str, type]] = {"description": str, "type": str, "schema": dict, "options": dict}


def find_ai_calls(expression: Expression) -> list[syntax.Call]:
    """Return the calls of `fromAi`, in the order of the text."""
    if expression.is_constant or expression.error or _FUNCTION not in expression.text:
        return []
    return list(_find_calls(Parser(expression.text.lstrip()[1:]).parse()))


def _find_calls(root: syntax.Node) -> Iterator[syntax.Call]:
    pending = [root]
    while pending:
        match part := pending.pop():
            case syntax.Call(function=syntax.Name(name=name)) if name == _FUNCTION:
                yield part
            case _:
                pending += reversed(syntax.list_children(part))


def describe_parameter(call: syntax.Call) -> dict[str, Any]:
    """Return the name and the given details of a call's parameter. Raises `ValueError` with what it needs."""
    arguments = dict(zip(call.names or ("value", *_DETAILS), call.arguments, strict=False))
    described: dict[str, Any] = {"name": _read_path(arguments.get("value"))}
    for name, expected in _DETAILS.items():
        if name in arguments and (value := _read_constant(arguments[name], name)) is not None:
            if not isinstance(value, expected):
                raise ValueError(f"a {'string' if expected is str else 'context'} as its {name}")
            described[name] = value
    return described


def _read_path(part: syntax.Node | None) -> str:
    match part:
        case syntax.Name():
            return part.name
        case syntax.Property():
            return f"{_read_path(part.subject)}.{part.name}"
    raise ValueError("a variable such as toolCall.city as its value")


def _read_constant(part: syntax.Node, name: str) -> Any:
    match part:
        case syntax.Literal():
            return part.value
        case syntax.Negation(operand=syntax.Literal(value=int() | Decimal() as number)):
            return -number
        case syntax.ListLiteral():
            return [_read_constant(item, name) for item in part.items]
        case syntax.ContextLiteral():
            return {key: _read_constant(value, name) for key, value in part.entries.items()}
    raise ValueError(f"a constant as its {name}")
