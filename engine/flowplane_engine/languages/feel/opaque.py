"""A Java object for which Camunda 7's FEEL has no type, such as a set, an array or a UUID.

There it is a context without entries, whose Java methods are its properties, and in which no function finds an item.
Here it is an empty context wherever that gives the same result. Any other use fails its decision.
"""

from __future__ import annotations

from typing import Any, Final, NoReturn

from flowplane_engine.languages.feel.context import Evaluate, Frame
from flowplane_engine.languages.feel.errors import EvaluationError

# Its identity tells it from other empty contexts.
OPAQUE: Final[dict[str, Any]] = {}


def refuse_opaque(subject: str) -> NoReturn:
    """Fail the decision. An `OperationError` would only become null."""
    raise EvaluationError(
        f"{subject} is a Java set, array or other object for which FEEL has no type, "
        "so Camunda 7 finds no items in it. Store it as a list or a text, or read it with JUEL"
    )


def guard_opaque(evaluate: Evaluate, subject: str) -> Evaluate:
    """Wrap a compiled part so that it fails if its value is such an object."""

    def evaluate_or_refuse(frame: Frame) -> Any:
        value = evaluate(frame)
        if value is OPAQUE:
            refuse_opaque(subject)
        return value

    return evaluate_or_refuse
