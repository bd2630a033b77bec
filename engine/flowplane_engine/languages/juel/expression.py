"""Expressions as the models of Camunda 7 hold them."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError, Expression, type_name
from flowplane_engine.languages.feel.errors import explain_failure
from flowplane_engine.languages.feel.tokens import shorten
from flowplane_engine.languages.juel.coercion import to_text
from flowplane_engine.languages.juel.evaluation import MissingVariable, evaluate
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.inspection import Inspection
from flowplane_engine.languages.juel.own_classes import VARIABLE_NAME
from flowplane_engine.languages.juel.parser import parse
from flowplane_engine.languages.juel.stored import UNWRAPPED_TYPES, Stored, store, to_feel, type_of
from flowplane_engine.languages.juel.syntax import JuelSyntaxError, Kind, Node

_MAX_PROBLEMS: Final = 5
_DECLARE: Final = f". If a field of your own class has another type, declare it in the cluster variable {VARIABLE_NAME}"
_READ_ONLY: Final = "an expression at this place cannot change anything. Move the change to a listener"


@functools.lru_cache(maxsize=1000)
def _compile(text: str, owners: tuple[str, ...], unsupported: frozenset[str]) -> tuple[Node, Inspection]:
    try:
        tree = parse(text)
        return tree, Inspection(tree, owners, unsupported)
    except RecursionError:
        raise JuelSyntaxError("this is nested too deeply") from None


class JuelExpression(Expression):
    """A text of a model: with `${…}` or `#{…}` in it JUEL, otherwise a constant.

    Attributes:
        variable: The name `x` if the text is exactly `${x}`, and otherwise None.
        names: The variables that it reads by their bare names.
        objects: Those of them whose properties or methods it uses.
        methods: The methods of `execution` and `task` that it calls.
        writes: Whether it changes a variable or the task.
    """

    __slots__ = ("_owners", "_tree", "methods", "names", "objects", "variable", "writes")

    def __init__(
        self, text: str, *, task_object: str = "", can_write: bool = False, unsupported: frozenset[str] = frozenset()
    ) -> None:
        """`task_object` is `task` or `externalTask` where that exists beside `execution`.

        `unsupported` names their methods and properties that the host lacks.
        """
        super().__init__("")
        self.text = text
        self.is_constant = "${" not in text and "#{" not in text
        self.variable: str | None = None
        self.names: frozenset[str] = frozenset()
        self.objects: frozenset[str] = frozenset()
        self.methods: frozenset[str] = frozenset()
        self.writes = False
        self._owners = ("execution", task_object) if task_object else ("execution",)
        self._tree = Node(Kind.LITERAL, text)
        if self.is_constant:
            return
        try:
            self._tree, inspection = _compile(text, self._owners, unsupported)
        except JuelSyntaxError as error:
            self.error = f"{shorten(text)!r}: {error}"
            return
        self.names = frozenset(inspection.names)
        self.objects = frozenset(inspection.objects)
        self.methods = frozenset(inspection.methods)
        self.writes = inspection.writes
        problems = list(dict.fromkeys(inspection.problems))[:_MAX_PROBLEMS]
        if self.writes and not can_write:
            problems.append(_READ_ONLY)
        if problems:
            self.error = f"{shorten(text)!r}: {'; '.join(problems)}"
        elif self._tree.kind is Kind.NAME:
            self.variable = self._tree.value

    @property
    def tree(self) -> Node:
        """Its syntax. A constant, or a text that cannot be read, is one literal."""
        return self._tree

    def evaluate(self, context: Context, *expected: str) -> Any:
        """Return the value as FEEL has it. It must have one of the given types of FEEL, if any are given."""
        value = self._evaluate(context, to_feel)
        if expected and type_name(value) not in expected:
            raise EvaluationError(f"{shorten(self.text)!r} gave {type_name(value)}, not a {' or a '.join(expected)}")
        return value

    def evaluate_stored(self, context: Context) -> Stored:
        """Return the value with its type, as a variable holds it."""
        if self.variable is not None:
            # A copy keeps every digit, also of a number that no Double can hold.
            stored = Run(context, self._owners).find(self.variable)
            if stored is not None and stored.json != b"null" and stored.type not in UNWRAPPED_TYPES:
                context.spend(1, len(stored.json))
                return Stored(stored.json, stored.type or type_of(stored.json))
        return self._evaluate(context, store)

    def evaluate_text(self, context: Context) -> str | None:
        """Return the value as Java writes it, or None for null."""
        return self._evaluate(context, _to_optional_text)

    def _evaluate[T](self, context: Context, convert: Callable[[Any, Context], T]) -> T:
        if self.error:
            raise EvaluationError(self.error)
        try:
            return convert(evaluate(self._tree, Run(context, self._owners)), context)
        except MissingVariable as missing:
            raise MissingVariable(f"{shorten(self.text)!r}: {missing}") from None
        except (EvaluationError, ValueError, OverflowError, IndexError) as error:
            # Python's own errors are about dates out of range, unreadable JSON, and regular expressions.
            reason = shorten(str(error), 500)
            if context.guesses_classes and VARIABLE_NAME not in reason:
                reason += _DECLARE
            raise EvaluationError(f"{shorten(self.text)!r}: {reason}") from None
        except Exception as defect:  # noqa: BLE001 - no expression or value may fail its partition
            raise EvaluationError(explain_failure(repr(shorten(self.text)), defect)) from None


def _to_optional_text(value: Any, context: Context) -> str | None:
    return None if value is None else to_text(value, context)
