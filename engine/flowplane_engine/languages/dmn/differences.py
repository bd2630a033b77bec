"""Finds the decisions to which a row of `difference_table` applies."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.difference_table import Decisions, Events, Expressions
from flowplane_engine.languages.bpmn.dialects import read_setting
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.dmn.feel_differences import list_feel_differences
from flowplane_engine.languages.dmn.logic_reader import children_of, list_formulas, name_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding
    from flowplane_engine.languages.bpmn.document import XmlElement

_MAKES_TIME: Final = re.compile(r'(?:date and time|date|time|duration|now|today)\s*\([^()]*\)\s*(?:$|[-+])|@"')
_WITHOUT_OFFSET: Final = re.compile(r'|null|"[0-9-]+T[0-9:.]+"')
_USES_LOCAL_TIME: Final = re.compile(r'\b(?:date and time|dateTime|now|today)\s*\(|@"[0-9-]+T')
_STRING: Final = re.compile(r'"(?:[^"\\]|\\.)*"?')
# A property, or a filter that may name one.
_READS_PART: Final = re.compile(r"[\w\])](?:\.[^\W\d]|\[(?!-?\d++\]))|\bget value\b")
_CALL_WITHOUT_DOUBLE: Final = (
    r"(?:decimal|date|time|date and time|duration|count|floor|round[a-z ]*|today|now)\s*+\((?:[^()]|\([^()]*+\))*+\)"
)
# Unless its whole argument is a literal or such a call, `string` may get a Double.
_WRITES_VALUE: Final = re.compile(rf'\bstring\s*+\(\s*+(?!(?:[\d.]++|@?""|{_CALL_WITHOUT_DOUBLE}(?:\.\w++)?)\s*+\))')
_ROUNDS_TO_DOUBLE: Final = re.compile(r"\b(?:log|exp|stddev)\s*+\(|\*\*(?!\s*+-?\d++(?!\.))")
_CONTEXT: Final = re.compile(r"(?<![$#])\{")
# The `in` of a loop follows `for`, `some` or `every`.
_LOOP: Final = re.compile(r"\b(?:for|some|every)\s++\w++\s++in\b")
_SEARCHES: Final = re.compile(r"\b(?:list contains|index of|in)\b")
_SEARCHED_NAME: Final = re.compile(r"\bin\b[\s(]*+(\?|\w++)(?!\s*[<>=!])")
_JAVA_CLASS: Final = re.compile(r"\\[pP]\{java\w{1,30}\}")
_GETS_ENTRIES: Final = re.compile(r"\bget entries\b")


class _Column(NamedTuple):
    """An input or an output, with the formulas whose values are converted to its type."""

    name: str
    type_ref: str
    formulas: list[str]


def list_differences(decision: XmlElement) -> Iterator[Finding]:
    """Check a decision of a file that is read as Camunda 7."""
    columns = list(_list_columns(decision))
    for column in columns:
        yield from _describe_conversion(column)
    texts = list_formulas(decision)
    yield from list_feel_differences(texts)
    if pattern := next(filter(None, map(_JAVA_CLASS.search, texts)), None):
        yield Expressions.JAVA_PATTERN.describe(pattern=repr(pattern[0]))
    if any(it.type_ref == "date" for it in columns) or any(map(_USES_LOCAL_TIME.search, texts)):
        yield Events.TIME_ZONE.describe(noun="dates")
    formulas = [_STRING.sub('""', text) for text in texts]
    if any(_SEARCHES.search(_LOOP.sub("", it)) and _CONTEXT.search(it) for it in formulas):
        yield Decisions.WRITTEN_CONTEXT.describe()
    code = " ".join(formulas)
    inputs = {read_setting(it, "inputVariable") or "cellInput" for it in decision.iter("{*}input")}
    if not {"?", "true", *inputs}.isdisjoint(_SEARCHED_NAME.findall(_LOOP.sub("", code))):
        yield Decisions.SEARCH_OF_INPUT.describe()
    if _GETS_ENTRIES.search(code):
        yield Decisions.ORDER_OF_ENTRIES.describe()
    if _WRITES_VALUE.search(code):
        yield Decisions.STRING_OF_DOUBLE.describe()
    if _ROUNDS_TO_DOUBLE.search(code):
        yield Decisions.LAST_DIGIT.describe()
    if _READS_PART.search(code):
        yield Expressions.UNDECLARED_CLASSES.describe()


def _describe_conversion(column: _Column) -> Iterator[Finding]:
    name = repr(shorten(column.name))
    others = [it for it in column.formulas if not _MAKES_TIME.match(it)]
    if column.type_ref == "date" and not all(map(_WITHOUT_OFFSET.fullmatch, others)):
        yield Decisions.OFFSET_OF_TEXT.describe(name=name)


def _list_columns(decision: XmlElement) -> Iterator[_Column]:
    for table in children_of(decision, "decisionTable"):
        for column in children_of(table, "input"):
            for expression in children_of(column, "inputExpression"):
                formula = _read_text(expression)
                yield _Column(document.attribute(column, "label") or formula, _read_type(expression), [formula])
    for output, cells in _list_outputs(decision):
        yield _Column(name_of(output), _read_type(output), [_read_text(cell) for cell in cells])


def _list_outputs(decision: XmlElement) -> Iterator[tuple[XmlElement, list[XmlElement]]]:
    """Yield each output column or result variable, with the cells that give its values."""
    for table in children_of(decision, "decisionTable"):
        rows = [children_of(rule, "outputEntry") for rule in children_of(table, "rule")]
        for index, output in enumerate(children_of(table, "output")):
            yield output, [row[index] for row in rows if index < len(row)]
    if expressions := children_of(decision, "literalExpression"):
        for variable in children_of(decision, "variable")[:1]:
            yield variable, expressions


def _read_type(column: XmlElement) -> str:
    return document.attribute(column, "typeRef").lower()


def _read_text(cell: XmlElement) -> str:
    return "".join(map(document.text, children_of(cell, "text")))
