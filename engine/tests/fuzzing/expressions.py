"""Expressions and variables for the fuzzers of models."""

from flowplane_engine.languages.feel.functions import FUNCTIONS
from tests.core.camunda7.build import typed
from tests.core.camunda7.walks import TYPED
from tests.core.random_models import VARIABLES as MODEL_VARIABLES
from tests.languages.juel.examples import RESULTS
from tests.languages.values import FORMULAS

VARIABLES = typed(
    MODEL_VARIABLES
    | TYPED
    | {"x": 7, "two": 2, "total": 5, "log": "", "digits": "12", "order": {"lines": [{"sku": "x"}, None]}}
)
CALLS = [
    f"{name}({', '.join(['x'] * len(overload.parameters))})"
    for name, overloads in FUNCTIONS.items()
    for overload in overloads
]
SYNTAX = [
    "x", "at", "digits", "order.lines", "?", " + x", " ** ", " in ", " < ", "..", "[1]", ".year",
    " instance of list<Any>",
    "for i in 1..x return partial", "every i in [x] satisfies i", "if x then 1 else 2", "x between 1 and 9", "not(x)",
]  # fmt: skip
FEEL = [*FORMULAS * 5, *SYNTAX * 5, *CALLS]
JUEL = [text for text, *_ in RESULTS]
