"""Finds the decisions to which a row of `difference_table` applies."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.difference_table import Decisions
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.dmn.logic_reader import children_of, name_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding
    from flowplane_engine.languages.bpmn.document import XmlElement

_STORED_AS: Final = {"date": "a text", "long": "an Integer"}
_MAKES_TIME: Final = re.compile(r'(?:date and time|date|time|duration|now|today)\s*\([^()]*\)\s*(?:$|[-+])|@"')
_TAKES_PATTERN: Final = re.compile(r"\b(?:matches|replace|split|extract)\s*\(")


def list_differences(decision: XmlElement) -> Iterator[Finding]:
    """Check a decision of a file that is read as Camunda 7."""
    for output, cells in _list_outputs(decision):
        name = repr(shorten(name_of(output)))
        type_ref = document.attribute(output, "typeRef").lower()
        if type_ref in _STORED_AS:
            yield Decisions.PLAIN_RESULT.describe(type=type_ref, name=name, stored=_STORED_AS[type_ref])
        elif not type_ref and any(_MAKES_TIME.match(_read_text(cell)) for cell in cells):
            yield Decisions.UNTYPED_OUTPUT.describe(name=name)
    for text in map(document.text, decision.iter("{*}text")):
        if "\\w" in text.lower() and _TAKES_PATTERN.search(text):
            yield Decisions.WORD_CHARACTERS.describe()


def _list_outputs(decision: XmlElement) -> Iterator[tuple[XmlElement, list[XmlElement]]]:
    """Yield each output column or result variable, with the cells that give its values."""
    for table in children_of(decision, "decisionTable"):
        rows = [children_of(rule, "outputEntry") for rule in children_of(table, "rule")]
        for index, output in enumerate(children_of(table, "output")):
            yield output, [row[index] for row in rows if index < len(row)]
    if expressions := children_of(decision, "literalExpression"):
        for variable in children_of(decision, "variable")[:1]:
            yield variable, expressions


def _read_text(cell: XmlElement) -> str:
    return "".join(map(document.text, children_of(cell, "text")))
