"""The cells of a rule as Camunda 7 evaluates them. A value of another type passes neither a test nor its negation."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.dmn.camunda7_objects import read_stored
from flowplane_engine.languages.feel import Context, UnaryTests
from flowplane_engine.languages.feel.camunda7 import INPUT, passes
from flowplane_engine.languages.feel.context import Scope
from flowplane_engine.languages.feel.lazy_variables import add_variables
from flowplane_engine.languages.feel.temporal import Time
from flowplane_engine.languages.feel.unary_tests import CompiledTest, ConstantTests, Outcome
from flowplane_engine.languages.feel.values import Range, UnaryTest, equals
from flowplane_engine.languages.juel import TYPED_GETTERS, JuelExpression
from flowplane_engine.languages.juel.coercion import to_text
from flowplane_engine.languages.juel.stored import load


def _has_zoned_time(test: Any) -> bool:
    end = test.low if isinstance(test, Range) else test.operand if isinstance(test, UnaryTest) else test
    return type(end) is Time and end.zone is not None


class FeelCondition(UnaryTests):
    """A cell in FEEL."""

    __slots__ = ()
    is_camunda7 = True

    def read_constants(self) -> ConstantTests | None:
        """See `UnaryTests`. Among several tests, `true` holds for every value, which the index cannot express."""
        constants = super().read_constants()
        if constants and self.text != "true" and any(value is True for value in constants.values):
            return None
        # Nor can it express that two times of day in different zones are unequal, although neither comes first.
        return None if constants and any(map(_has_zoned_time, constants.values)) else constants

    def _apply(self, test: CompiledTest, value: Any, context: Context, name: str) -> Outcome:
        result = test.evaluate(Scope({INPUT: value, name: value}, context))
        if self.text == "true":
            has_passed = equals(value, result, context)
        else:
            has_passed = passes(value, result, context, is_condition=test.names_input)
        if has_passed is None:
            return Outcome.UNKNOWN
        return Outcome.PASSED if has_passed else Outcome.FAILED


class JuelCondition(UnaryTests):
    """A cell in JUEL, which reads its column's value by the name of the input variable."""

    __slots__ = ("expression",)

    def __init__(self, text: str) -> None:
        super().__init__("")
        self.text = text
        self.expression = JuelExpression(text, unsupported=TYPED_GETTERS)
        self._error = self.expression.error

    def matches(self, value: Any, context: Context, name: str = INPUT) -> bool:
        """Return whether the expression is true. Raises `EvaluationError`."""
        variables = context.variables
        context.spend(1 + len(variables))
        context.variables = add_variables(variables, {name: value})
        try:
            return self.expression.evaluate(context) is True
        finally:
            context.variables = variables


class JuelFormula(JuelExpression):
    """JUEL in an input, an output or a literal expression. `type_ref` is the type of its column or variable."""

    __slots__ = ("is_input", "type_ref")

    def __init__(self, text: str, type_ref: str = "") -> None:
        super().__init__(text, unsupported=TYPED_GETTERS)
        self.type_ref = type_ref
        self.is_input = False

    def evaluate(self, context: Context, *expected: str) -> Any:
        """See `JuelExpression`. Its Dates are those that FEEL gets from a variable."""
        if expected:
            return super().evaluate(context, *expected)
        stored = self.evaluate_stored(context)
        # In Camunda 7, the value reaches its column without passing through FEEL. Only an input's cells read it so.
        if self.type_ref == "string" and stored.json != b"null":
            return to_text(load(stored), context)
        return read_stored(stored, context.zone, context, for_camunda7=self.is_input)
