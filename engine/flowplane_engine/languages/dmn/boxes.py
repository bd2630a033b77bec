"""Evaluates boxed expressions, and makes functions of knowledge models."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.dmn.model import BoxedContext, BoxedControl, BoxedFunction, BoxedList, Invocation, Table
from flowplane_engine.languages.dmn.tables import TableTrace, apply_table
from flowplane_engine.languages.feel import Context, EvaluationError, Expression
from flowplane_engine.languages.feel.lazy_variables import add_variables
from flowplane_engine.languages.feel.values import Function

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.languages.dmn.model import KnowledgeModel, Logic
    from flowplane_engine.languages.feel.context import Frame

_BOX_STEPS: Final = 10
# About this many variables are copied, or characters of FEEL evaluated, in the time of one step.
_VARIABLES_PER_STEP: Final = 20
_CHARACTERS_PER_STEP: Final = 4
_MAX_MESSAGE_LENGTH: Final = 1000


def evaluate_logic(logic: Logic, variables: Mapping[str, Any], context: Context) -> Any:
    """Return the value of any logic for these variables. Raises `EvaluationError`."""
    context.spend(_BOX_STEPS + len(variables) // _VARIABLES_PER_STEP + _measure(logic) // _CHARACTERS_PER_STEP)
    outer, context.variables = context.variables, variables
    try:
        if isinstance(logic, Expression):
            return logic.evaluate(context)
        if isinstance(logic, Table):
            return apply_table(logic, TableTrace(), context)
        return _evaluate_box(logic, variables, context)
    except RecursionError:
        raise EvaluationError("its functions and boxed expressions are nested too deeply") from None
    finally:
        context.variables = outer


def _measure(logic: Logic) -> int:
    """FEEL charges only for what it repeats itself, but here any expression may be repeated."""
    if isinstance(logic, Table):
        return logic.characters
    return len(logic.text) if isinstance(logic, Expression) else 0


def bind_knowledge(knowledge: dict[str, KnowledgeModel], given: Mapping[str, Any], context: Context) -> dict[str, Any]:
    """Return knowledge models as functions. Besides their parameters, they see the variables of the evaluation."""

    def bind(model: KnowledgeModel) -> Function:
        return _make_function(
            model.function, lambda _: add_variables(given, bind_knowledge(model.knowledge, given, context)), context
        )

    context.spend(_BOX_STEPS * len(knowledge))
    return {name: bind(model) for name, model in knowledge.items()}


def _evaluate_box(
    box: BoxedContext | BoxedList | BoxedFunction | Invocation | BoxedControl,
    variables: Mapping[str, Any],
    context: Context,
) -> Any:
    match box:
        case BoxedContext():
            visible = add_variables(variables, {})
            entries: dict[str, Any] = {}
            for name, logic in box.entries:
                visible[name] = entries[name] = evaluate_logic(logic, visible, context)
            return entries.get("", entries)
        case BoxedList():
            return [evaluate_logic(it, variables, context) for it in box.items]
        case BoxedFunction():
            return _make_function(box, lambda _: variables, context)
        case Invocation():
            return _invoke(box, variables, context)
        case BoxedControl():
            is_filter = box.is_filter

            def surround(arguments: Mapping[str, Any]) -> Mapping[str, Any]:
                item = arguments.get("item")
                return add_variables(variables, item) if is_filter and type(item) is dict else variables

            parts = {name: _make_function(part, surround, context) for name, part in box.parts.items()}
            return evaluate_logic(box.expression, parts, context)


def _invoke(invocation: Invocation, variables: Mapping[str, Any], context: Context) -> Any:
    function = variables.get(invocation.name)
    if type(function) is not Function:
        raise EvaluationError(f"{invocation.name!r} is not a function")
    arguments = {name: evaluate_logic(it, variables, context) for name, it in invocation.arguments.items()}
    try:
        return function.call_by_name(dict.fromkeys(function.names) | arguments)
    except ValueError as error:
        raise EvaluationError(f"{invocation.name!r}: {error}") from None


def _make_function(
    function: BoxedFunction, surround: Callable[[Mapping[str, Any]], Mapping[str, Any]], context: Context
) -> Function:
    """`surround` gets the arguments of a call, and returns the other variables that the body sees."""

    def run(frame: Frame) -> Any:
        try:
            return evaluate_logic(function.body, add_variables(surround(frame.variables), frame.variables), context)
        except EvaluationError as error:
            if len(str(error)) <= _MAX_MESSAGE_LENGTH:
                raise
            # Each level of a recursion quotes its expression, and the cause comes last.
            raise EvaluationError(f"…{str(error)[-_MAX_MESSAGE_LENGTH:]}") from None

    count = len(function.parameters)
    return Function(function.parameters, [lambda _: True] * count, run, count, context)
