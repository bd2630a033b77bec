"""Evaluates the little FEEL that generated models use. Python's parser can read all of it."""

import ast
from functools import lru_cache
from typing import Any

Variables = dict[str, Any]
LITERALS = {"true": True, "false": False, "null": None}


def evaluate(text: str, variables: Variables) -> Any:
    """Return the value of an expression, or the text itself if it does not begin with an equals sign."""
    return _evaluate_node(_parse(text), variables) if text.startswith("=") else text


def apply_mappings(mappings: list[tuple[str, str]], visible: Variables, merged_with: Variables) -> Variables:
    """Return the mapped variables. A target such as `order.status` keeps the other properties from `merged_with`."""
    mapped: Variables = {}
    for target, source in mappings:
        value = evaluate(source, visible | mapped)
        name, _, member = target.partition(".")
        if member:
            existing = (merged_with | mapped).get(name) or {}
            value = existing | {member: value}
        mapped[name] = value
    return mapped


@lru_cache(maxsize=1000)
def _parse(text: str) -> ast.expr:
    return ast.parse(text[1:].replace(" = ", " == "), mode="eval").body


def _evaluate_node(node: ast.expr, variables: Variables) -> Any:
    match node:
        case ast.Constant(value):
            return value
        case ast.Name(name):
            return LITERALS.get(name, variables.get(name))
        case ast.List(items):
            return [_evaluate_node(item, variables) for item in items]
        case ast.BinOp(left, ast.Add(), right):
            return _evaluate_node(left, variables) + _evaluate_node(right, variables)
        case ast.Compare(left, [ast.Eq()], [right]):
            return _evaluate_node(left, variables) == _evaluate_node(right, variables)
        case ast.Call(ast.Name("string"), [argument]):
            return str(_evaluate_node(argument, variables))
    raise NotImplementedError(f"The reference interpreter cannot evaluate {ast.unparse(node)}.")
