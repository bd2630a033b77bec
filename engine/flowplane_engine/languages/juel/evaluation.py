"""Computes the value of a tree that has passed its inspection."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.coercion import refuse_conversion, to_boolean, to_text, to_whole
from flowplane_engine.languages.juel.fields import read_field
from flowplane_engine.languages.juel.guesses import find_key
from flowplane_engine.languages.juel.host import MISSING, Run
from flowplane_engine.languages.juel.methods import FUNCTIONS, call, find_getter
from flowplane_engine.languages.juel.object_types import has_guesses, read_object_type
from flowplane_engine.languages.juel.operators import apply_binary, apply_unary
from flowplane_engine.languages.juel.syntax import Kind, Node
from flowplane_engine.languages.juel.values import Owner, TypedList, TypedMap, TypedValue, name_type


class MissingVariable(EvaluationError):
    """An expression names a variable that does not exist."""


def evaluate(node: Node, run: Run) -> Any:
    """Return the value of a part of an expression. The context's `guesses_classes` is then that of this value."""
    context = run.context
    context.spend(1)
    context.guesses_classes = False
    parts = node.parts
    match node.kind:
        case Kind.LITERAL:
            return node.value
        case Kind.NAME:
            return _read_name(node.value, run)
        case Kind.CHOICE:
            chosen = parts[1] if to_boolean(evaluate(parts[0], run)) else parts[2]
            return evaluate(chosen, run)
        case Kind.PROPERTY:
            return _note_guesses(_evaluate_property(parts[0], parts[1], run), run)
        case Kind.METHOD:
            return _note_guesses(_call_method(node, run), run)
    value = _compute(node, run)
    context.guesses_classes = False
    return value


def _note_guesses(value: Any, run: Run) -> Any:
    """A part of a collection may have guessed classes, although the collection has none."""
    if isinstance(value, TypedList | TypedMap):
        run.context.guesses_classes |= has_guesses(value.stored_type)
    return value


def _compute(node: Node, run: Run) -> Any:
    parts = node.parts
    match node.kind:
        case Kind.BINARY if node.value == "&&":
            return to_boolean(evaluate(parts[0], run)) and to_boolean(evaluate(parts[1], run))
        case Kind.BINARY if node.value == "||":
            return to_boolean(evaluate(parts[0], run)) or to_boolean(evaluate(parts[1], run))
        case Kind.BINARY:
            left, right = _evaluate_operands(parts, run)
            return apply_binary(node.value, left, right, run.context)
        case Kind.UNARY:
            return apply_unary(node.value, evaluate(parts[0], run), run.context)
        case Kind.TEMPLATE:
            texts = [to_text(evaluate(part, run), run.context) for part in parts]
            run.context.spend(0, sum(map(len, texts)))
            return "".join(texts)
    return call(run, FUNCTIONS, node.value, None, _evaluate_operands(parts, run))


def _call_method(node: Node, run: Run) -> Any:
    receiver = evaluate(node.parts[0], run)
    if receiver is None:
        raise EvaluationError(f"{node.value}() cannot be called on null")
    value = call(run, name_type(receiver), node.value, receiver, _evaluate_operands(node.parts[1:], run))
    # Only what holds other values can give one whose class is a guess.
    if not isinstance(receiver, list | dict | TypedValue | Owner):
        run.context.guesses_classes = False
    return value


def _evaluate_operands(parts: Sequence[Node], run: Run) -> list[Any]:
    """Return their values. The classes then count as guessed if they did before, or if those of one value are."""
    is_guessed = run.context.guesses_classes
    values = []
    for part in parts:
        values.append(evaluate(part, run))
        is_guessed |= run.context.guesses_classes
    run.context.guesses_classes = is_guessed
    return values


def _evaluate_property(owner: Node, name: Node, run: Run) -> Any:
    receiver = evaluate(owner, run)
    if receiver is None:
        return None
    (key,) = _evaluate_operands([name], run)
    return _read_property(receiver, key, run)


def _read_name(name: str, run: Run) -> Any:
    if name in run.owners:
        return Owner(name)
    value = run.read(name)
    if value is MISSING:
        raise MissingVariable(f"there is no variable {name[:100]!r}")
    return value


def _read_property(receiver: Any, key: Any, run: Run) -> Any:
    if key is None:
        return None
    if (
        type(receiver) is TypedMap
        and type(key) is str
        and (known := read_object_type(receiver.stored_type)).is_own_class
    ):
        return read_field(receiver, known, key, run.context)
    if isinstance(receiver, dict):
        return receiver.get(find_key(receiver, key, run.context))
    if isinstance(receiver, list):
        if key == "":
            raise refuse_conversion(key, "Integer")
        position = to_whole(key, 32)
        return receiver[position] if 0 <= position < len(receiver) else None
    owner = name_type(receiver)
    name = to_text(key, run.context)[:100]
    getter = find_getter(owner, name)
    if getter is None and owner == "Json":
        raise EvaluationError(f"the type Json has no property {name!r}. Write .prop({name!r})")
    if getter is None:
        raise EvaluationError(f"the type {owner} has no property {name!r}")
    return call(run, owner, getter, receiver, [])
