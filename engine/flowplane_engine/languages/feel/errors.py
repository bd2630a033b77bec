"""Expression errors."""

from __future__ import annotations

from flowplane_engine.languages.defects import DEFECTS


class FeelSyntaxError(ValueError):
    """An expression that cannot be read; the message quotes it and says what is wrong where."""


class EvaluationError(Exception):
    """An expression that gave no usable value; the message names it and says why."""


class OperationError(EvaluationError):
    """An operation that has no result for its values, such as `"a" > 5`.

    Where the rest of the expression decides without it, as in `"a" > 5 or true`, the evaluation continues.
    """


class NumberTooLarge(OperationError):
    """An operation whose result is beyond the range of numbers."""


OPERATION_ERRORS = (TypeError, ValueError, ArithmeticError, LookupError, AttributeError)
"""What Python raises for an operation that has no result."""

MACHINE_ERRORS = (OSError, MemoryError)
"""These are no fault of a model or a value, so they must reach the node."""


def explain_failure(subject: str, error: Exception) -> str:
    """Return the message for any exception from an evaluation. One of the `MACHINE_ERRORS` is raised again."""
    if isinstance(error, MACHINE_ERRORS):
        raise error
    if isinstance(error, EvaluationError):
        return f"{subject}: {error}"
    if isinstance(error, RecursionError):
        return f"{subject} is nested too deeply"
    DEFECTS.report(error)
    return f"{subject}: the engine failed unexpectedly ({type(error).__name__})"
