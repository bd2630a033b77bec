"""Finds what the JUEL of an element does with variables, and where it has another result than in Camunda 7."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.languages.bpmn.camunda7.difference_table import Expressions, Variables
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.juel import TYPED_GETTERS, JuelExpression
from flowplane_engine.languages.juel.syntax import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings, Value
    from flowplane_engine.languages.juel.syntax import Node

_VARIABLE_METHOD: Final = re.compile(r"(get|has|set|remove)Variable(Local)?(?:Typed)?")
_DATE_TIME_METHOD: Final = re.compile(r"dateTime|(?:plus|minus|with)[A-Z]\w+")
_LIST_METHODS: Final = ("split", "keySet", "values", "elements", "elementList")
_PATTERN_METHODS: Final = ("matches", "replaceAll", "replaceFirst", "split")
_OWNERS: Final = ("execution", "task", "externalTask")
_QUOTED: Final = re.compile(r"'[^']*'")
_NAME_IN_DATE: Final = re.compile(r"MMM|E")


class VariableCall(NamedTuple):
    """A call such as `execution.setVariable('name', 1)`. `name` is "" if it is computed."""

    name: str
    writes: bool
    is_local: bool

    @property
    def label(self) -> str:
        """What a sentence calls the variable."""
        return repr(shorten(self.name)) if self.name else "with a computed name"


def list_variable_calls(expressions: Iterable[JuelExpression]) -> Iterator[VariableCall]:
    """Yield the calls for variables, without those for the local variables of a user task itself."""
    for node in _walk(expressions):
        found = _VARIABLE_METHOD.fullmatch(node.value) if node.kind is Kind.METHOD else None
        if found is None or len(node.parts) == 1:
            continue
        owner, name = node.parts[:2]
        is_local = bool(found[2])
        if not (is_local and _is_name(owner, "task")):
            text = str(name.value) if name.kind is Kind.LITERAL else ""
            yield VariableCall(text, found[1] in ("set", "remove"), is_local)


def reads_clock(expression: JuelExpression) -> bool:
    """Return whether its value can change although no variable does."""
    return any(_is_function(it, "now", "dateTime") for it in _walk([expression]))


def reads_local_time(expressions: Iterable[JuelExpression]) -> bool:
    """Return whether they use `dateTime()`, or write `now()` into a text."""
    for node in _walk(expressions):
        if _is_function(node, "dateTime") or any(_is_function(it, "now") for it in _list_written(node)):
            return True
    return False


def describe_expressions(expressions: list[JuelExpression]) -> Iterator[Finding]:
    """Check all expressions of an element or a flow."""
    if any(map(_reads_property, _walk(expressions))):
        yield Expressions.UNDECLARED_CLASSES.describe()
    for node in _walk(expressions):
        if _reads_execution_id(node):
            yield Variables.EXECUTION_ID.describe()
        for written in _list_written(node):
            if written.kind is Kind.METHOD and written.value in TYPED_GETTERS:
                yield Expressions.TYPED_VALUE_AS_TEXT.describe(method=written.value)
        if node.kind is not Kind.METHOD or len(node.parts) == 1 or node.parts[1].kind is not Kind.LITERAL:
            continue
        argument = node.parts[1].value
        if not isinstance(argument, str):
            # `indexOf` with a number is also how a list is searched.
            if node.value in ("lastIndexOf", "replace"):
                yield Expressions.CHARACTER_NUMBER.describe(method=node.value)
        elif node.value == "toString" and _NAME_IN_DATE.search(_QUOTED.sub("", argument)):
            yield Expressions.LANGUAGE.describe(pattern=repr(shorten(argument)))
        elif node.value in _PATTERN_METHODS and "p{java" in argument:
            yield Expressions.JAVA_PATTERN.describe(pattern=repr(shorten(argument)))


def describe_stored_values(settings: Settings, expressions: list[JuelExpression]) -> Iterator[Finding]:
    """Check the values that an element puts into variables."""
    values: list[Value | str] = [it.source for it in (*settings.passed, *settings.returned)]
    if settings.result_name:
        values.append(settings.expression)
    values += [value for _, value in (*settings.inputs, *settings.outputs)]
    stored = [it.tree for it in values if isinstance(it, JuelExpression)]
    for node in _walk(expressions):
        if node.kind is Kind.METHOD and node.value in ("setVariable", "setVariableLocal"):
            stored.append(node.parts[-1])
    for node in stored:
        if node.kind is Kind.METHOD and node.value in _LIST_METHODS:
            yield Expressions.CLASS_OF_RESULT.describe(method=node.value, stored="a list")
        elif node.kind in (Kind.METHOD, Kind.FUNCTION) and _DATE_TIME_METHOD.fullmatch(node.value):
            yield Expressions.CLASS_OF_RESULT.describe(method=node.value, stored="a Date")


def _list_written(node: Node) -> tuple[Node, ...]:
    """Return the parts that a node turns into texts."""
    is_text_method = node.kind is Kind.METHOD and node.value in ("concat", "toString")
    return node.parts if is_text_method or node.kind is Kind.TEMPLATE else ()


def _reads_execution_id(node: Node) -> bool:
    member = _name_member(node)
    if member in ("executionId", "getExecutionId"):
        return _is_name(node.parts[0], "task") or _is_name(node.parts[0], "externalTask")
    if member not in ("id", "getId"):
        return False
    owner = node.parts[0]
    is_of_task = _name_member(owner) in ("execution", "getExecution") and _is_name(owner.parts[0], "task")
    return is_of_task or _is_name(owner, "execution")


def _name_member(node: Node) -> str:
    if node.kind is Kind.PROPERTY and node.parts[1].kind is Kind.LITERAL:
        return str(node.parts[1].value)
    return str(node.value) if node.kind is Kind.METHOD else ""


def _is_function(node: Node, *names: str) -> bool:
    return node.kind is Kind.FUNCTION and node.value in names


def _is_name(node: Node, name: str) -> bool:
    return node.kind is Kind.NAME and node.value == name


def _walk(expressions: Iterable[JuelExpression]) -> Iterator[Node]:
    waiting = [it.tree for it in expressions]
    for node in waiting:
        yield node
        waiting.extend(node.parts)


def _find_root(node: Node) -> Node:
    while node.kind is Kind.PROPERTY:
        node = node.parts[0]
    return node


def _reads_property(node: Node) -> bool:
    """Return whether it reads a part of a value by a name, and not by a position."""
    if node.kind is not Kind.PROPERTY or any(_is_name(_find_root(node), it) for it in _OWNERS):
        return False
    return node.parts[1].kind is not Kind.LITERAL or isinstance(node.parts[1].value, str)
