"""Unary tests: the conditions in a decision table's cells, such as `< 5`, `"a", "b"` or `not([1..3])`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from flowplane_engine.languages.feel import camunda7, syntax, tokens
from flowplane_engine.languages.feel.camunda7 import INPUT
from flowplane_engine.languages.feel.compiler import Compiler
from flowplane_engine.languages.feel.context import Context, Evaluate, Scope
from flowplane_engine.languages.feel.errors import EvaluationError, FeelSyntaxError, explain_failure
from flowplane_engine.languages.feel.parser import Parser
from flowplane_engine.languages.feel.plain_cells import PLAIN_TEST, read_plain_cell
from flowplane_engine.languages.feel.tokens import shorten
from flowplane_engine.languages.feel.values import COMPARE, ORDERED_TYPES, Range, UnaryTest, describe_type, is_in

# What a cell and each of its tests cost, in the steps of a context's budget.
_CELL_STEPS: Final = 10
_TEST_STEPS: Final = 5
_CONDITION_OPERATORS: Final = frozenset(("=", "!=", "<", "<=", ">", ">=", "and", "or"))
_CONDITION_NODES: Final = (syntax.Between, syntax.Membership, syntax.InstanceOf, syntax.Call, syntax.Loop)
_CONVERSIONS: Final = ("date and time", "date", "time", "duration")
_LITERALS: Final = re.compile(
    rf'(?:not\s*\()?(?:"(?:[^"\\]|\\.)*+"|(?:{"|".join(_CONVERSIONS)})\(|true|false|null|[-0-9.,<>=@()\[\]\s])++'
)
# These are valid FEEL, but never mean what their author did.
_MISTAKES: Final = {
    re.compile(r"[<>]=?\s*\d{1,3}(,\d{3})+(\.\d+)?"): "write numbers without separators",
    re.compile(r"[\d.]+\s*-\s*[\d.]+"): "write a range as [10..20]",
    re.compile(r"[≤≥≠].*", re.DOTALL): "write <=, >= or !=",
}


class Outcome(Enum):
    """The outcome of one test. It is UNKNOWN if it has met a null."""

    PASSED = auto()
    FAILED = auto()
    UNKNOWN = auto()
    OTHER_TYPE = auto()


class CompiledTest(NamedTuple):
    """One of the tests between commas. `is_condition`: its boolean result is the outcome, and no value to compare."""

    evaluate: Evaluate
    is_literal: bool
    is_condition: bool
    names_input: bool = False


class ConstantTests(NamedTuple):
    """A cell that reads nothing but its input. Each of its `values` is a scalar, a range or a comparison by order."""

    values: list[Any]
    is_negated: bool


class UnaryTests:
    """A cell's tests, of which one must hold. An empty cell, or `-`, matches every value.

    The text is compiled at its first use, because most cells of most versions are never reached.
    """

    __slots__ = ("_error", "_functions", "_is_negated", "_tests", "is_recent", "text")
    is_camunda7 = False

    def __init__(self, text: str, functions: frozenset[str] = frozenset()) -> None:
        """`functions` is as for an `Expression`, and so is `is_recent` once the text is compiled."""
        self._functions = functions
        self.is_recent = False
        self.text = text.strip()
        self._error = "" if self.text in ("", "-") else None
        self._tests: list[CompiledTest] = []
        self._is_negated = False

    @property
    def error(self) -> str:
        """Why the text cannot be compiled, or ""."""
        if self._error is None:
            try:
                self._compile()
            except FeelSyntaxError as error:
                self._error = str(error)
            except RecursionError:
                self._error = f"{shorten(self.text)!r}: this is nested too deeply"
            else:
                self._error = ""
        return self._error

    @property
    def likely_mistake(self) -> str:
        """Advice if the text is valid but probably wrong, or ""."""
        return next((advice for pattern, advice in _MISTAKES.items() if pattern.fullmatch(self.text)), "")

    def list_nodes(self) -> list[syntax.Node]:
        """Return the syntax of the tests, unless the cell is a plain value."""
        is_plain = self.text in ("", "-") or PLAIN_TEST.fullmatch(self.text)
        return [] if is_plain or self.error else parse_tests(self.text)

    def read_constants(self) -> ConstantTests | None:
        """Return the tests if they consist of literals. An empty cell is the negation of no test."""
        if self.text in ("", "-"):
            return ConstantTests([], is_negated=True)
        if not _LITERALS.fullmatch(self.text) or self.error or not self._functions.isdisjoint(_CONVERSIONS):
            return None
        context = Context({}, 0)
        try:
            values = [test.evaluate(Scope({}, context)) for test in self._tests]
        except Exception:  # noqa: BLE001 - `matches` reports it if an evaluation reaches the cell
            return None
        # A note says that a name was looked up, such as `nullnull`.
        if context.notes or not all(map(_is_constant, self._tests, values, strict=False)):
            return None
        return ConstantTests(values, self._is_negated)

    def _compile(self) -> None:
        if plain := PLAIN_TEST.fullmatch(self.text):
            with suppress(ValueError):
                value = read_plain_cell(plain)
                self._tests.append(CompiledTest(lambda _: value, is_literal=True, is_condition=False))
                return
        parser = Parser(self.text)
        self._is_negated = _is_one_negation(self.text)
        for node in _read_tests(parser, is_negated=self._is_negated):
            compiler = Compiler(self.text, {INPUT, *self._functions}, is_camunda7=self.is_camunda7)
            evaluate = compiler.compile_whole(node)
            self.is_recent |= parser.is_recent or compiler.is_recent
            names_input = camunda7.names_input(node.source)
            is_condition = names_input or _is_condition(node)
            self._tests.append(CompiledTest(evaluate, isinstance(node, syntax.Literal), is_condition, names_input))

    def matches(self, value: Any, context: Context, name: str = INPUT) -> bool:
        """Return whether a value passes. Null passes no comparison by order, nor its negation.

        The tests can read the value as `?`, and by the given name.

        Raises:
            EvaluationError: a test compares the value by order with another type, or its evaluation fails.
        """
        if self.error:
            raise EvaluationError(self.error)
        context.spend(_CELL_STEPS + _TEST_STEPS * len(self._tests))
        if not self._tests:
            return True
        try:
            results = [self._apply(test, value, context, name) for test in self._tests]
        except Exception as error:  # noqa: BLE001 - no expression or value may fail its partition
            raise EvaluationError(explain_failure(repr(shorten(self.text)), error)) from None
        if Outcome.PASSED in results:
            return not self._is_negated
        if Outcome.OTHER_TYPE in results:
            raise EvaluationError(f"{shorten(self.text)!r} cannot be compared with a {describe_type(value)}")
        return self._is_negated and Outcome.UNKNOWN not in results

    def _apply(self, test: CompiledTest, value: Any, context: Context, name: str) -> Outcome:
        result = test.evaluate(Scope({INPUT: value, name: value}, context))
        if result is None and not test.is_literal:
            return Outcome.UNKNOWN
        # A boolean variable is a value for a boolean input, and otherwise a condition.
        if type(result) is bool and (test.is_condition or not (test.is_literal or type(value) is bool)):
            return Outcome.PASSED if result else Outcome.FAILED
        try:
            passes = is_in(value, result, context)
        except TypeError as error:
            # Two times have the same type, but no order if only one of them has a zone.
            raise EvaluationError(str(error)) from None
        if passes is None:
            if isinstance(result, UnaryTest) and result.operator == "!=":
                return Outcome.PASSED
            if isinstance(result, Range) or (isinstance(result, UnaryTest) and result.operator != "="):
                has_null = value is None or (isinstance(result, UnaryTest) and result.operand is None)
                return Outcome.UNKNOWN if has_null else Outcome.OTHER_TYPE
        return Outcome.PASSED if passes else Outcome.FAILED


def parse_tests(text: str) -> list[syntax.Node]:
    """Return the syntax of a cell's tests, without the negation of them all. Raises `FeelSyntaxError`."""
    return list(_read_tests(Parser(text), is_negated=_is_one_negation(text)))


def _read_tests(parser: Parser, *, is_negated: bool) -> Iterator[syntax.Node]:
    if is_negated:
        parser.advance()
        parser.advance()
    for _ in parser.separated(")" if is_negated else ""):
        yield parser.parse_test()


def _is_constant(test: CompiledTest, value: Any) -> bool:
    if isinstance(value, UnaryTest):
        return value.operator in COMPARE and type(value.operand) in ORDERED_TYPES
    return test.is_literal or isinstance(value, Range) or type(value) in ORDERED_TYPES


def _is_condition(node: syntax.Node) -> bool:
    is_operation = isinstance(node, syntax.Operation) and node.operator in _CONDITION_OPERATORS
    return is_operation or isinstance(node, _CONDITION_NODES)


def _is_one_negation(text: str) -> bool:
    """Return whether `not(` and its closing parenthesis enclose the whole text."""
    if not text.startswith("not"):
        return False
    parser = Parser(text)
    if (parser.advance().text, parser.advance().text) != ("not", "("):
        return False
    for _ in parser.separated(")"):
        parser.parse_test()
    return parser.token.kind == tokens.END
