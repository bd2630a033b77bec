"""Compiles the syntax tree of an expression to closures, which evaluate it without looking at the tree again."""

from __future__ import annotations

import difflib
from collections.abc import Callable
from functools import partial
from typing import Any

from flowplane_engine.languages.feel import arithmetic, camunda7, syntax
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.feel.context import Evaluate, Frame, Scope, scope_of_item
from flowplane_engine.languages.feel.errors import OPERATION_ERRORS, FeelSyntaxError, OperationError
from flowplane_engine.languages.feel.free_names import has_dependent_sources
from flowplane_engine.languages.feel.functions import FUNCTIONS, compile_call
from flowplane_engine.languages.feel.loops import Loop, compile_for, compile_quantifier
from flowplane_engine.languages.feel.opaque import OPAQUE, guard_opaque, refuse_opaque
from flowplane_engine.languages.feel.operators import (
    compile_membership,
    compile_operation,
    null_on_error,
    refuse,
    refuse_condition,
)
from flowplane_engine.languages.feel.properties import WITHOUT_PROPERTIES, read_property
from flowplane_engine.languages.feel.text import check_size
from flowplane_engine.languages.feel.tokens import shorten
from flowplane_engine.languages.feel.type_tests import compile_type
from flowplane_engine.languages.feel.values import Function, Range, UnaryTest, make_range, type_name

# Their results may contain the same large value many times.
_MAKES_DATA = (syntax.ListLiteral, syntax.ContextLiteral, syntax.Loop, syntax.Call)
# Their results may be a part of a variable.
_READS_DATA = (syntax.Name, syntax.Property, syntax.Filter, syntax.Call)

MAX_HEIGHT = 250
"""The maximum nesting depth. Each operator in a chain counts as one level."""


class Compiler:
    """Compiles one expression."""

    def __init__(self, text: str, scope_names: set[str] | None = None, *, is_camunda7: bool = False) -> None:
        """With `scope_names`, the expression may be evaluated in a `Scope`, and may call these variables.

        With `is_camunda7`, it follows `feel.camunda7`, where an operation without a result gives null.
        """
        self._is_camunda7 = is_camunda7
        self.is_recent = False
        self._given = scope_names
        self._text = text.strip()
        self._height = 0
        # The names that scopes define, from outside to inside.
        self._defined: list[set[str]] = [scope_names] if scope_names else []
        self._uses_partial = False
        self._count = 0
        self._makes_data = False

    def compile_whole(self, node: syntax.Node) -> Evaluate:
        """Compile the whole expression.

        Raises:
            FeelSyntaxError: It calls a function or names a type that does not exist, or is too long.
        """
        evaluate = self.compile(node)
        if not self._makes_data:
            return evaluate

        def evaluate_and_check(frame: Frame) -> Any:
            value = evaluate(frame)
            if type(value) in (list, dict):
                check_size(value, frame.context)
            return value

        return evaluate_and_check

    def compile(self, node: syntax.Node, *, may_be_opaque: bool = False) -> Evaluate:
        """Compile a part of the expression. It may be `OPAQUE` if it is the whole expression, or its user says so."""
        self._makes_data = self._makes_data or type(node) in _MAKES_DATA
        self._count += 1
        self._height += 1
        if self._height > MAX_HEIGHT:
            raise self._error("this has too many nested parts")
        evaluate = _RULES[type(node)](self, node)
        self._height -= 1
        if self._is_camunda7 and self._height and not may_be_opaque and type(node) in _READS_DATA:
            evaluate = guard_opaque(evaluate, repr(shorten(node.source, 80)))
        if self._is_camunda7 and type(node) not in (syntax.Literal, syntax.Name):
            return camunda7.adapt(evaluate)
        return evaluate

    def _error(self, problem: str) -> FeelSyntaxError:
        return FeelSyntaxError(f"{shorten(self._text)!r}: {problem}")

    def _location(self, node: syntax.Node) -> str:
        """Return the location for a note, unless it is about the whole expression."""
        return "" if node.source == self._text else f" in {shorten(node.source, 80)}"

    def _compile_repeated(self, names: set[str], node: syntax.Node) -> tuple[Evaluate, int]:
        """Compile a repeatedly evaluated part with extra names in scope. Also return its steps per evaluation."""
        before = self._count
        self._defined.append(names)
        evaluate = self.compile(node)
        self._defined.pop()
        return evaluate, self._count - before

    # Values

    def literal(self, node: syntax.Literal) -> Evaluate:
        if self._is_camunda7 and node.source.startswith("@"):
            return camunda7.compile_time(node.source)
        value = node.value
        return lambda frame: value

    def name(self, node: syntax.Name) -> Evaluate:
        name = node.name
        if name == "partial":
            self._uses_partial = True
        if name == PLATFORM_NAME:
            return _read_platform
        if not self._defined:

            def read_variable(frame: Frame) -> Any:
                try:
                    return frame.variables[name]
                except KeyError:
                    return frame.context.null(f"there is no variable {name!r}")

            return read_variable

        is_in_filter = any("item" in names for names in self._defined)

        def find_variable(frame: Frame) -> Any:
            value = _look_up(frame, name)
            if is_in_filter and frame.context.objects is not None and name != "item":
                _check_items(frame, name, is_variable=value is not _NOTHING)
            if value is not _NOTHING:
                return value
            if is_in_filter and _look_up(frame, "item") is OPAQUE:
                refuse_opaque(f"the item with {name!r}")
            return frame.context.null(f"there is no variable {name!r}")

        return find_variable

    def list_literal(self, node: syntax.ListLiteral) -> Evaluate:
        items = [self.compile(item, may_be_opaque=True) for item in node.items]
        return lambda frame: [item(frame) for item in items]

    def test_list(self, node: syntax.TestList) -> Evaluate:
        raise self._error(f"{shorten(node.source, 80)} is not a value: write a list in square brackets")

    def context_literal(self, node: syntax.ContextLiteral) -> Evaluate:
        known: set[str] = set()
        self._defined.append(known)
        entries = []
        for key, value in node.entries.items():
            known.add(key)  # before its value: a function may call itself
            entries.append((key, self.compile(value, may_be_opaque=True)))
        self._defined.pop()

        def evaluate(frame: Frame) -> dict[str, Any]:
            context: dict[str, Any] = {}
            scope = Scope(context, frame)  # an entry sees those before it
            for key, value in entries:
                context[key] = value(scope)
            return context

        return evaluate

    def range_literal(self, node: syntax.RangeLiteral) -> Evaluate:
        low, high, location = self.compile(node.low), self.compile(node.high), self._location(node)
        low_included, high_included = node.low_included, node.high_included
        make: Callable[..., Any] = camunda7.make_range if self._is_camunda7 else make_range
        if node.is_bare:
            # A loop may go backwards.
            make = Range

        def evaluate(frame: Frame) -> Any:
            ends = low(frame), high(frame)
            try:
                return make(*ends, low_included=low_included, high_included=high_included)
            except ValueError as error:
                raise OperationError(f"{error}{location}") from None
            except OPERATION_ERRORS:
                return refuse(frame, "..", ends, location)

        return evaluate

    def comparison(self, node: syntax.Comparison) -> Evaluate:
        operator, operand = node.operator, self.compile(node.operand)
        return lambda frame: UnaryTest(operator, operand(frame))

    # Operators

    def operation(self, node: syntax.Operation) -> Evaluate:
        is_equality = node.operator in ("=", "!=")
        left = self.compile(node.left, may_be_opaque=is_equality and type(node.right) is syntax.Literal)
        right = self.compile(node.right, may_be_opaque=is_equality and type(node.left) is syntax.Literal)
        if is_equality:
            if _is_null(node.left):
                right = null_on_error(right)
            elif _is_null(node.right):
                left = null_on_error(left)
        return compile_operation(node.operator, left, right, self._location(node), is_camunda7=self._is_camunda7)

    def negation(self, node: syntax.Negation) -> Evaluate:
        operand, location = self.compile(node.operand), self._location(node)
        negate = camunda7.negate if self._is_camunda7 else partial(arithmetic.multiply, -1)

        def evaluate(frame: Frame) -> Any:
            value = operand(frame)
            try:
                return negate(value)
            except OPERATION_ERRORS:
                return refuse(frame, "-", (value,), location)

        return evaluate

    def between(self, node: syntax.Between) -> Evaluate:
        low, high = self.compile(node.low), self.compile(node.high)
        if self._is_camunda7:
            return camunda7.compile_between(self.compile(node.value), low, high)
        return compile_membership(
            self.compile(node.value), lambda frame: Range(low(frame), high(frame)), self._location(node)
        )

    def membership(self, node: syntax.Membership) -> Evaluate:
        if self._is_camunda7:
            tests = node.test.tests if type(node.test) is syntax.TestList else [node.test]
            return camunda7.compile_membership(self.compile(node.value), list(map(self._compile_test, tests)))
        test = (
            syntax.ListLiteral(node.test.source, node.test.tests) if type(node.test) is syntax.TestList else node.test
        )
        return compile_membership(self.compile(node.value), self.compile(test), self._location(node))

    def _compile_test(self, node: syntax.Node) -> tuple[Evaluate, bool]:
        # In a cell, `x in ?` searches the cell's input.
        if type(node) is syntax.Name or not camunda7.names_input(node.source):
            return self.compile(node), False
        evaluate, _ = self._compile_repeated({camunda7.INPUT}, node)
        return evaluate, True

    def instance_of(self, node: syntax.InstanceOf) -> Evaluate:
        value, has_type = self.compile(node.value), compile_type(node.type)
        return lambda frame: has_type(value(frame))

    # Parts of values

    def property(self, node: syntax.Property) -> Evaluate:
        subject, name, location = self.compile(node.subject), node.name, self._location(node)
        # These paths cannot reach the instance's key, so they do not count in `CHANCE`.
        if _is_platform(node.subject) and name != INSTANCE_NAME:
            subject = _read_cluster
        elif name == "businessId" and _is_instance(node.subject):
            subject = partial(_read_without_key, subject)

        def evaluate(frame: Frame) -> Any:
            value = subject(frame)
            if type(value) is dict:
                if name in value:
                    return value[name]
                frame.context.check_absent(value, name)
                return frame.context.null(f"there is no {name!r}{location}")
            if type(value) in WITHOUT_PROPERTIES:
                return frame.context.null(f"a {type_name(value)} has no {name!r}{location}")
            try:
                return read_property(value, name, frame.context)
            except LookupError:
                return refuse(frame, f".{name}", (value,), location)

        return evaluate

    def filter(self, node: syntax.Filter) -> Evaluate:
        subject, location = self.compile(node.subject), self._location(node)
        condition, steps = self._compile_repeated({"item"}, node.condition)
        if self._is_camunda7:
            is_call = type(node.condition) is syntax.Call
            return camunda7.compile_filter(subject, condition, steps, location, is_call=is_call)

        def evaluate(frame: Frame) -> Any:
            value: Any = subject(frame)
            if value is None:
                return refuse(frame, "[ ]", (value,), location)
            items = value if type(value) is list else [value]
            kept: list[Any] = []
            is_charged = False
            for item in items or [None]:
                result = condition(scope_of_item(item, frame))
                if type(result) in arithmetic.NUMBER_TYPES:
                    index = int(result)
                    if index == 0:
                        raise OperationError(f"the first item has the position 1, not 0{location}")
                    if abs(index) <= len(items):
                        return items[index - 1 if index > 0 else index]
                    return frame.context.null(f"there is no item {index}{location}")
                if not is_charged:  # a position is found at the first item already
                    frame.context.spend(steps * len(items))
                    is_charged = True
                if result is True:
                    kept.append(item)
                elif result is not False and result is not None:
                    refuse_condition(result, location)
            return kept if items else []

        return evaluate

    # Functions

    def call(self, node: syntax.Call) -> Evaluate:
        given = camunda7.list_arguments(node) if self._is_camunda7 else node.arguments
        arguments = [self.compile(argument) for argument in given]
        name = node.function.name if type(node.function) is syntax.Name else ""
        is_own = not name or any(name in names for names in self._defined)
        if not is_own and name not in FUNCTIONS:
            close = difflib.get_close_matches(name, FUNCTIONS, 1)
            raise self._error(f"there is no function {name!r}" + (f"; did you mean {close[0]!r}?" if close else ""))
        builtin = None
        if name in FUNCTIONS:
            try:
                builtin = compile_call(name, arguments, node.names, self._location(node), is_camunda7=self._is_camunda7)
            except ValueError as error:
                if not is_own:
                    raise self._error(str(error)) from None
        if builtin and not is_own:
            fitting = [it for it in FUNCTIONS[name] if it.accepts(len(arguments), node.names)]
            self.is_recent |= next((it.is_recent for it in fitting), False)
            return builtin
        own = _compile_own_call(self.compile(node.function), arguments, node.names, self._location(node))
        if not builtin:
            self.is_recent |= bool(name) and all(it is self._given for it in self._defined if name in it)
            return own
        # In {count: count(items)}, the name of the entry is not a function.
        return lambda frame: own(frame) if type(_look_up(frame, name)) is Function else builtin(frame)

    def function_definition(self, node: syntax.FunctionDefinition) -> Evaluate:
        names = [name for name, _ in node.parameters]
        types = [compile_type(declared) if declared else _has_any_type for _, declared in node.parameters]
        body, steps = self._compile_repeated(set(names), node.body)
        return lambda frame: Function(names, types, body, steps, frame)

    # Control

    def conditional(self, node: syntax.Conditional) -> Evaluate:
        condition, first, second = self.compile(node.condition), self.compile(node.first), self.compile(node.second)
        location = self._location(node)
        is_strict = not self._is_camunda7

        def evaluate(frame: Frame) -> Any:
            result = condition(frame)
            if result is True:
                return first(frame)
            if result is not False and result is not None and is_strict:  # null counts as false, as the standard has it
                refuse_condition(result, location)
            return second(frame)

        return evaluate

    def loop(self, node: syntax.Loop) -> Evaluate:
        outer_names, outer_uses_partial = len(self._defined), self._uses_partial
        self._defined.append({"partial"})
        location = self._location(node)
        sources = []
        for name, source in node.sources:
            items = self.compile(source)
            sources.append((name, camunda7.compile_source(items, location) if self._is_camunda7 else items))
            self._defined.append({name})
        self._uses_partial = False
        body, steps = self._compile_repeated(set(), node.body)
        uses_partial = self._uses_partial
        self._uses_partial = outer_uses_partial or uses_partial
        del self._defined[outer_names:]

        checks_all = self._is_camunda7 and not has_dependent_sources(node)
        loop = Loop(sources, body, steps, location, checks_all)
        return (
            compile_for(loop, uses_partial=uses_partial) if node.kind == "for" else compile_quantifier(node.kind, loop)
        )


PLATFORM_NAME = "camunda"
INSTANCE_NAME = "processInstance"
_NOTHING = object()


def _look_up(frame: Frame, name: str) -> Any:
    """Find a variable in the scopes around a part of the expression."""
    scope: Frame | None = frame
    while scope is not None:
        if name in scope.variables:
            return scope.variables[name]
        scope = scope.outer
    return _NOTHING


def _check_items(frame: Frame, name: str, *, is_variable: bool) -> None:
    """Raise `EvaluationError` if a name may be a getter of a Java object that a surrounding filter has as its item."""
    objects = frame.context.objects
    scope: Frame | None = frame
    while objects is not None and scope is not None and name not in scope.variables:
        for java_object in objects.list_origins(scope.variables):
            if is_variable:
                java_object.check_not_hidden(name)
            else:
                java_object.check_absent(name)
        scope = scope.outer


def _is_platform(node: syntax.Node) -> bool:
    return type(node) is syntax.Name and node.name == PLATFORM_NAME


def _is_instance(node: syntax.Node) -> bool:
    return type(node) is syntax.Property and node.name == INSTANCE_NAME and _is_platform(node.subject)


def _read_platform(frame: Frame) -> Any:
    context = frame.context
    if context.instance is None or _look_up(frame, PLATFORM_NAME) is not _NOTHING:
        return _read_cluster(frame)
    CHANCE.read_keys += 1
    return {**(context.platform or {}), INSTANCE_NAME: context.instance.describe_process_instance()}


def _read_without_key(read_instance: Evaluate, frame: Frame) -> Any:
    read_keys = CHANCE.read_keys
    instance = read_instance(frame)
    CHANCE.read_keys = read_keys
    return instance


def _read_cluster(frame: Frame) -> Any:
    value = _look_up(frame, PLATFORM_NAME)
    if value is not _NOTHING:
        return value
    return frame.context.platform or frame.context.null(f"there is no variable {PLATFORM_NAME!r}")


def _compile_own_call(function: Evaluate, arguments: list[Evaluate], names: list[str], location: str) -> Evaluate:
    """Compile the call of a function that the expression defines."""

    def evaluate(frame: Frame) -> Any:
        called = function(frame)
        values = [argument(frame) for argument in arguments]
        if type(called) is not Function:
            return refuse(frame, "a call", (called,), location)
        try:
            return called.call_by_name(dict(zip(names, values, strict=True))) if names else called(*values)
        except ValueError as error:
            raise OperationError(f"{error}{location}") from None

    return evaluate


def _has_any_type(value: Any) -> bool:
    return True


def _is_null(node: syntax.Node) -> bool:
    return type(node) is syntax.Literal and node.value is None


_RULES: dict[type[syntax.Node], Callable[[Compiler, Any], Evaluate]] = {
    syntax.Literal: Compiler.literal,
    syntax.Name: Compiler.name,
    syntax.ListLiteral: Compiler.list_literal,
    syntax.TestList: Compiler.test_list,
    syntax.ContextLiteral: Compiler.context_literal,
    syntax.RangeLiteral: Compiler.range_literal,
    syntax.Comparison: Compiler.comparison,
    syntax.Operation: Compiler.operation,
    syntax.Negation: Compiler.negation,
    syntax.Between: Compiler.between,
    syntax.Membership: Compiler.membership,
    syntax.InstanceOf: Compiler.instance_of,
    syntax.Property: Compiler.property,
    syntax.Filter: Compiler.filter,
    syntax.Call: Compiler.call,
    syntax.FunctionDefinition: Compiler.function_definition,
    syntax.Conditional: Compiler.conditional,
    syntax.Loop: Compiler.loop,
}
