"""Finds the FEEL that works here as the standard has it, and that Camunda 7 lacks or reads in another way."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.camunda7.difference_table import Decisions
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.feel import FeelSyntaxError, syntax, tokens
from flowplane_engine.languages.feel.camunda7 import INPUT
from flowplane_engine.languages.feel.free_names import has_dependent_sources
from flowplane_engine.languages.feel.functions import FUNCTIONS
from flowplane_engine.languages.feel.functions.ranges import RELATION_NAMES
from flowplane_engine.languages.feel.plain_cells import PLAIN_TEST
from flowplane_engine.languages.feel.unary_tests import parse_tests

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding

_LACKED: Final = frozenset(("cycle", "from base64", "from json", "fromAi", "is", "list replace", "range", "to json"))
_NEEDS_TWO_ARGUMENTS: Final = frozenset(("sort", "round up", "round down", "round half up", "round half down"))
# Camunda 7 has other names for some parameters of these, or none.
_WITHOUT_NAMES: Final = frozenset(
    ("append", "concatenate", "extract", "floor", "round half down", "sublist", "union", *RELATION_NAMES)
)
_ARITHMETIC: Final = frozenset(("+", "-", "*", "/", "**"))
_TESTS: Final = (syntax.RangeLiteral, syntax.Comparison)
_OPERATOR_IN_NAME: Final = re.compile(r" (?:in|or|and|between)\w")
_OTHER_ESCAPE: Final = re.compile(r"""(?<!\\)(?:(?:\\\\)*+\\(?:[bf]|[uU][0-9a-fA-F]{4})|(?:\\\\)++\\[nrt"'])""")

type _Found = tuple[Decisions, str]


def list_feel_differences(texts: list[str]) -> list[Finding]:
    """Check the cells and expressions of a decision. Each row of the table names only the first part that it fits."""
    first_parts: dict[Decisions, str] = {}
    for text in dict.fromkeys(texts):
        # Such a text is in another language, or the deployment refuses it.
        with suppress(FeelSyntaxError, RecursionError):
            for row, part in _check_text(text.strip()):
                first_parts.setdefault(row, part)
    return [row.describe(part=shorten(part)) for row, part in first_parts.items()]


def _check_text(text: str) -> Iterator[_Found]:
    if PLAIN_TEST.fullmatch(text):
        return
    tests = parse_tests(text)
    yield from _check_words(text)
    if INPUT in text:
        for test in tests:
            yield from _find_hidden_input(test)
    # Each part comes with whether Camunda 7 takes a range or a function at its place.
    pending = [(test, True) for test in tests]
    while pending:
        node, is_expected = pending.pop()
        yield from _check_node(node, is_expected=is_expected)
        expected = {id(it) for it in _list_expected(node, is_test=is_expected)}
        pending += [(child, id(child) in expected) for child in syntax.list_children(node)]


def _check_words(text: str) -> Iterator[_Found]:
    for token in tokens.read_tokens(text):
        if token.kind == tokens.STRING and _OTHER_ESCAPE.search(token.text):
            yield Decisions.ESCAPE, token.text
        elif token.kind == tokens.NAME and text[token.start] != "`" and _OPERATOR_IN_NAME.search(token.text):
            yield Decisions.NAME_WITH_SPACES, token.text


def _find_hidden_input(test: syntax.Node) -> Iterator[_Found]:
    """Camunda 7 provides `?` only after an evaluation without it has failed, and some parts swallow that failure."""
    pending: list[tuple[syntax.Node, syntax.Node | None]] = [(test, None)]
    while pending:
        node, hiding = pending.pop()
        if hiding and type(node) is syntax.Name and node.name == INPUT:
            yield Decisions.HIDDEN_INPUT, hiding.source
        elif type(node) is syntax.Membership:
            pending += [(node.value, hiding), (node.test, None)]
        else:
            hidden = {id(it) for it in _list_hiding(node)}
            pending += [(child, node if id(child) in hidden else hiding) for child in syntax.list_children(node)]


def _list_hiding(node: syntax.Node) -> list[syntax.Node]:
    match node:
        case syntax.ListLiteral() | syntax.ContextLiteral() | syntax.FunctionDefinition():
            return syntax.list_children(node)
        case syntax.Loop(kind="for"):
            return [node.body]
        case syntax.Filter(condition=syntax.Name()):
            # The position in an empty list is not evaluated at all.
            return [node.condition]
        case syntax.Call(function=syntax.Name(name=name), names=[]) if name in FUNCTIONS and name != "count":
            builtin = FUNCTIONS[name][0]
            if builtin.takes_items or any(it.is_repeated for it in builtin.parameters):
                return node.arguments[len(builtin.parameters) - 1 :]
    return []


def _check_node(node: syntax.Node, *, is_expected: bool) -> Iterator[_Found]:
    match node:
        case syntax.Call(function=syntax.Name(name=name)) if _is_lacked(name, node):
            yield Decisions.FURTHER_FUNCTION, name
        case syntax.RangeLiteral() | syntax.Comparison() if not is_expected:
            yield Decisions.RANGE_AS_VALUE, node.source
        case syntax.FunctionDefinition() if not is_expected:
            yield Decisions.FUNCTION_AS_VALUE, node.source
        case syntax.Loop() if has_dependent_sources(node):
            yield Decisions.DEPENDENT_LOOP, node.source
        case _ if _is_grouped_otherwise(node):
            yield Decisions.GROUPING, node.source


def _list_expected(node: syntax.Node, *, is_test: bool) -> list[syntax.Node]:
    """Return the parts of a node that may be a range or a function."""
    match node:
        case syntax.Membership():
            return [node.test]
        case syntax.TestList():
            return node.tests
        case syntax.Conditional() if is_test:
            return [node.first, node.second]
        case syntax.Loop():
            return [source for _, source in node.sources]
        case syntax.Call(function=syntax.Name(name="sort")):
            return [it for it in node.arguments if type(it) is syntax.FunctionDefinition]
        case syntax.Call(function=syntax.Name(name=name)) if name in RELATION_NAMES:
            return [it for it in node.arguments if type(it) is syntax.RangeLiteral and not _is_enclosed(it, node)]
    return []


def _is_enclosed(argument: syntax.Node, call: syntax.Call) -> bool:
    return f"({argument.source})" in call.source


def _is_lacked(name: str, call: syntax.Call) -> bool:
    count = len(call.arguments)
    has_other_count = (name in _NEEDS_TWO_ARGUMENTS and count < 2) or (name == "count" and count > 1)
    has_other_names = bool(call.names) and (name in _WITHOUT_NAMES or "timezone" in call.names)
    return name in _LACKED or has_other_count or has_other_names


def _is_grouped_otherwise(node: syntax.Node) -> bool:
    """A part has no parentheses if its text begins or ends that of the whole."""
    match node:
        case syntax.Operation(right=syntax.InstanceOf() as last) if node.operator in _ARITHMETIC:
            return node.source.endswith(last.source)
        case syntax.Negation(operand=syntax.InstanceOf() as last):
            return node.source.endswith(last.source)
        case syntax.Operation(left=first) | syntax.Membership(value=first) | syntax.Between(value=first):
            return node.source.startswith(first.source) and _ends_in_open_search(first)
    return False


def _ends_in_open_search(node: syntax.Node) -> bool:
    """Return whether a part ends in `in` and an expression, which Camunda 7 continues as far as it can."""
    while type(node) is syntax.Operation and node.source.endswith(node.right.source):
        node = node.right
    if type(node) is not syntax.Membership:
        return False
    return node.source.endswith(node.test.source) and not isinstance(node.test, (*_TESTS, syntax.TestList))
