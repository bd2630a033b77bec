"""Input and output mappings, and numbers that a model may give as an expression."""

from __future__ import annotations

from decimal import Decimal
from typing import TYPE_CHECKING, Any

from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import IncidentReason
from flowplane_engine.languages.bpmn.reading.activities import JOB_PRIORITIES
from flowplane_engine.languages.feel import Context, EvaluationError, as_text, check_size, type_name
from flowplane_engine.languages.feel.lazy_variables import add_variables

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.languages.bpmn.graph import Mapping
    from flowplane_engine.languages.feel import Expression

# Characters of a value that an incident's message shows.
MAX_EXAMPLE_LENGTH = 100
# With more mappings than this, values are measured before encoding: each may copy the same large variable.
FEW_MAPPINGS = 20
# The largest value that the protocol can send to a worker.
MAX_RETRIES = 2**31 - 1


def apply_mappings(
    mappings: Sequence[Mapping], context: Context, read_target: Callable[[str], Any] | None = None
) -> dict[str, Any]:
    """Evaluate mappings in their order, each seeing the ones before; return the variables to write.

    Whatever is evaluated in the context afterwards sees them too.
    A target `a.b` makes a new `a`, or changes one property of the `a` that `read_target` returns.
    """
    results: dict[str, Any] = {}
    if not mappings:
        return results
    visible = context.variables = add_variables(context.variables, {})
    for mapping in mappings:
        name, *path = mapping.target
        value = mapping.source.evaluate(context)
        if len(mappings) > FEW_MAPPINGS:
            _count_size(mapping, value, context)
        if not path:
            results[name] = visible[name] = value
        elif read_target is None:
            results[name] = visible[name] = _with_property(results.get(name), path, value)
        else:
            if name not in results:
                results[name] = read_target(name)
            results[name] = _with_property(results[name], path, value)
            # The element may have an `a` of its own, from which the next mapping takes another property.
            visible[name] = _with_property(visible.get(name), path, value)
    return results


def _count_size(mapping: Mapping, value: Any, context: Context) -> None:
    try:
        check_size([value], context)
    except EvaluationError:
        reason = f"The mappings up to the target {'.'.join(mapping.target)!r} produce too much data."
        raise CannotContinue(IncidentReason.LIMIT, reason) from None


def _with_property(original: Any, path: Sequence[str], value: Any) -> dict[str, Any]:
    """Return a copy of an object in which the property at `path` has the value."""
    if isinstance(original, dict):
        copy = dict(original)
    else:
        copy = {}
    first, *rest = path
    if rest:
        copy[first] = _with_property(copy.get(first), rest, value)
    else:
        copy[first] = value
    return copy


def describe(value: Any) -> str:
    """Return a value's type, and the value itself when it is short."""
    if isinstance(value, (str, int, Decimal)) and not isinstance(value, bool):
        text = as_text(value)
    else:
        text = ""
    if 0 < len(text) < MAX_EXAMPLE_LENGTH:
        return f"the {type_name(value)} {text!r}"
    return type_name(value)


def read_job_type(expression: Expression, context: Context) -> str:
    """Evaluate a job's type. Raises `CannotContinue` if it is empty."""
    type_: str = expression.evaluate(context, "string")
    if not type_:
        reason = f"{expression.text!r} gave an empty string, but a job needs a type"
        raise CannotContinue(IncidentReason.EVALUATION, reason)
    return type_


def read_job_priority(expression: Expression | None, context: Context) -> int:
    """Evaluate a job's priority. Raises `CannotContinue` unless it is a whole number of 32 bits."""
    if expression is None:
        return 0
    if expression.is_constant:
        return int(expression.text)
    try:
        value = expression.evaluate(context, "number")
    except EvaluationError as error:
        raise CannotContinue(IncidentReason.EVALUATION, f"The job's priority cannot be computed: {error}") from None
    if not JOB_PRIORITIES.start <= value < JOB_PRIORITIES.stop or value != int(value):
        reason = f"A job's priority must be a 32-bit whole number, not {as_text(value)[:MAX_EXAMPLE_LENGTH]}."
        raise CannotContinue(IncidentReason.EVALUATION, reason)
    return int(value)


def read_retries(expression: Expression, context: Context) -> int:
    """Evaluate a job's number of retries.

    Raises:
        CannotContinue: it is not an integer, or out of range.
    """
    value = expression.evaluate(context)
    try:
        if type(value) is int:
            retries = value
        elif isinstance(value, str | int | Decimal):
            retries = int(as_text(value))
        else:
            retries = -1
    except ValueError:
        retries = -1
    if not 0 <= retries <= MAX_RETRIES:
        reason = f"{expression.text!r} gave {describe(value)}, but retries must be an integer, 0 to {MAX_RETRIES:,}"
        raise CannotContinue(IncidentReason.EVALUATION, reason)
    return retries
