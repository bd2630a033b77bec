"""Expression errors."""

from __future__ import annotations


class FeelSyntaxError(ValueError):
    """An expression that cannot be read; the message quotes it and says what is wrong where."""


class EvaluationError(Exception):
    """An expression that gave no usable value; the message names it and says why."""


class OperationError(EvaluationError):
    """An operation that has no result for its values, such as `"a" > 5`.

    Where the rest of the expression decides without it, as in `"a" > 5 or true`, the evaluation continues.
    """


OPERATION_ERRORS = (TypeError, ValueError, ArithmeticError, LookupError, AttributeError)
"""What Python raises for an operation that has no result."""
