"""Expressions as models hold them."""

from __future__ import annotations

import functools
from typing import Any

from flowplane_engine.languages.feel.compiler import Compiler
from flowplane_engine.languages.feel.context import Context, Evaluate, Frame
from flowplane_engine.languages.feel.errors import EvaluationError, FeelSyntaxError, explain_failure
from flowplane_engine.languages.feel.parser import Parser
from flowplane_engine.languages.feel.plain_cells import PLAIN_RESULT, read_plain_cell
from flowplane_engine.languages.feel.tokens import shorten
from flowplane_engine.languages.feel.values import type_name


@functools.lru_cache(maxsize=1000)
def compile_text(
    text: str, functions: frozenset[str] = frozenset(), is_camunda7: bool = False
) -> tuple[Evaluate, bool]:
    """Compile FEEL, and tell whether it is recent. Versions of a process share most of their expressions.

    Raises:
        FeelSyntaxError: It cannot be read.
    """
    if text and (plain := PLAIN_RESULT.fullmatch(f"={text}")):
        value = read_plain_cell(plain)
        return (lambda _: value), False
    parser, compiler = Parser(text), Compiler(text, set(functions), is_camunda7=is_camunda7)
    return compiler.compile_whole(parser.parse()), parser.is_recent or compiler.is_recent


class Expression:
    """A text of a model: with "=" at its beginning FEEL, otherwise a constant.

    Attributes:
        text: The text as the model has it.
        is_constant: Whether the text itself is the value.
        is_recent: Whether releases before 1.7.0 cannot compile it.
        error: Why the expression cannot be compiled, or "". A model from the log must not fail for it, so only the
            reader of new models refuses one.
    """

    __slots__ = ("_run", "error", "is_constant", "is_recent", "text")

    def __init__(
        self, text: str, functions: frozenset[str] = frozenset(), *, is_cached: bool = True, is_camunda7: bool = False
    ) -> None:
        """`functions` names the variables that it may call. A client's text must not displace models from the cache."""
        self.is_recent = False
        self.text = text
        self.error = ""
        self._run: Evaluate = self._return_text
        formula = text.lstrip()
        self.is_constant = not formula.startswith("=")
        if not self.is_constant:
            try:
                read = compile_text if is_cached else compile_text.__wrapped__
                self._run, self.is_recent = read(formula[1:], functions, is_camunda7)
            except FeelSyntaxError as error:
                self.error = str(error)
            except RecursionError:
                self.error = f"{shorten(text)!r}: this is nested too deeply"

    def _return_text(self, frame: Frame) -> str:
        return self.text

    def evaluate(self, context: Context, *expected: str) -> Any:
        """Return the value, which must have one of the given types if any are given.

        Raises:
            EvaluationError: An operation has no result for its values, the value has another type than expected, or
                the evaluation does too much.
        """
        if self.error:
            raise EvaluationError(self.error)
        context.notes.clear()
        try:
            value = self._run(context)
        except Exception as error:  # noqa: BLE001 - no expression or value may fail its partition
            raise EvaluationError(explain_failure(repr(shorten(self.text)), error)) from None
        if expected and type_name(value) not in expected:
            notes = f": {'; '.join(context.notes)}" if context.notes else ""
            raise EvaluationError(
                f"{shorten(self.text)!r} gave {type_name(value)}, not a {' or a '.join(expected)}{notes}"
            )
        return value
