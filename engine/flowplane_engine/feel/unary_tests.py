"""Unary tests: the conditions in a decision table's cells, such as `< 5`, `"a", "b"` or `not([1..3])`."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from flowplane_engine.feel import syntax, tokens
from flowplane_engine.feel.compiler import Compiler
from flowplane_engine.feel.context import Context, Evaluate, Scope
from flowplane_engine.feel.errors import EvaluationError, FeelSyntaxError
from flowplane_engine.feel.parser import Parser
from flowplane_engine.feel.tokens import read_tokens, shorten
from flowplane_engine.feel.values import Range, UnaryTest, describe_type, is_in

_INPUT: Final = "?"


class _Test(NamedTuple):
    """One of the tests between commas."""

    evaluate: Evaluate
    is_literal: bool
    names_input: bool


class UnaryTests:
    """A cell's tests, of which one must hold. An empty cell, or `-`, matches every value.

    Attributes:
        error: why the text cannot be compiled, or "", as in `Expression`.
    """

    __slots__ = ("_is_negated", "_tests", "error", "text")

    def __init__(self, text: str) -> None:
        self.text = text.strip()
        self.error = ""
        self._tests: list[_Test] = []
        self._is_negated = False
        if self.text not in ("", "-"):
            try:
                self._compile()
            except FeelSyntaxError as error:
                self.error = str(error)
            except RecursionError:
                self.error = f"{shorten(self.text)!r}: this is nested too deeply"

    def _compile(self) -> None:
        parser = Parser(self.text)
        self._is_negated = _is_one_negation(self.text)
        if self._is_negated:
            parser.advance()
            parser.advance()
        for _ in parser.separated(")" if self._is_negated else ""):
            node = parser.parse_test()
            names_input = any(token.text == _INPUT for token in read_tokens(node.source))
            evaluate = Compiler(self.text, {_INPUT}).compile_whole(node)
            self._tests.append(_Test(evaluate, isinstance(node, syntax.Literal), names_input))

    def matches(self, value: Any, context: Context) -> bool:
        """Return whether a value passes. Null passes no comparison by order, nor its negation.

        Raises:
            EvaluationError: a test compares the value by order with another type, or its evaluation fails.
        """
        if self.error:
            raise EvaluationError(self.error)
        context.spend(1 + len(self._tests))
        if not self._tests:
            return True
        try:
            results = [_apply(test, value, context) for test in self._tests]
        except EvaluationError as error:
            raise EvaluationError(f"{shorten(self.text)!r}: {error}") from None
        except RecursionError:
            raise EvaluationError(f"{shorten(self.text)!r} is nested too deeply") from None
        if any(results):
            return not self._is_negated
        if None in results and value is not None:
            raise EvaluationError(f"{shorten(self.text)!r} cannot be compared with a {describe_type(value)}")
        return self._is_negated and None not in results


def _apply(test: _Test, value: Any, context: Context) -> bool | None:
    """Return whether a value passes one test, or None if they cannot be compared by order."""
    result = test.evaluate(Scope({_INPUT: value}, context))
    is_condition = test.names_input or not (test.is_literal or type(value) is bool)
    if type(result) is bool and is_condition:
        return result
    if test.names_input and result is None:
        return False
    is_ordered = isinstance(result, Range) or (isinstance(result, UnaryTest) and result.operator not in ("=", "!="))
    passes = is_in(value, result, context)
    if passes is None and not is_ordered:
        # Values of different types are unequal.
        return isinstance(result, UnaryTest) and result.operator == "!="
    return passes


def _is_one_negation(text: str) -> bool:
    """Return whether `not(` and its closing parenthesis enclose the whole text."""
    parser = Parser(text)
    if (parser.advance().text, parser.advance().text) != ("not", "("):
        return False
    for _ in parser.separated(")"):
        parser.parse_test()
    return parser.token.kind == tokens.END
