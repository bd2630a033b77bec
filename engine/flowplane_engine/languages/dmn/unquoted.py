"""Finds results in decision tables that look like a text without its quotes. FEEL reads such a word as a variable."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.dmn.logic_reader import children_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement

_WORD: Final = re.compile(r"[^\W\d]\w*")
_WORDS: Final = re.compile(r"[^\W\d][\w -]*")
_WITHOUT_TEXTS: Final = ("integer", "long", "double", "number", "boolean", "date")
_KEYWORDS: Final = ("true", "false", "null", "if", "for", "some", "every", "and", "or", "in", "instance")


def list_known_words(root: XmlElement) -> set[str]:
    """Return FEEL's own words, and those of the names that a file declares or reads as inputs."""
    texts = [document.text(it) for it in root.iter("{*}inputExpression")]
    for element in root.iter("{*}inputData", "{*}decision", "{*}variable", "{*}formalParameter"):
        texts += [document.attribute(element, "id"), document.attribute(element, "name")]
    texts += root.xpath("//@iteratorVariable")
    return {*_KEYWORDS, "item", *_WORD.findall(" ".join(texts))}


def list_unquoted(table: XmlElement, known_words: set[str]) -> Iterator[str]:
    """Describe each such result once. Each text follows the decision's name."""
    seen = set()
    for number, rule in enumerate(children_of(table, "rule"), 1):
        for cell, column in zip(children_of(rule, "outputEntry"), children_of(table, "output"), strict=False):
            # A description may come before the cell's text.
            text = document.text(cell[-1]) if len(cell) else ""
            if text not in seen and _WORDS.fullmatch(text) and known_words.isdisjoint(_WORD.findall(text)):
                seen.add(text)
                word = shorten(text)
                problem = f"has the result {word} in rule {number}, which is null unless a variable has that name"
                takes_text = document.attribute(column, "typeRef").lower() not in _WITHOUT_TEXTS
                yield f'{problem}. For a text, write "{word}" with the quotes' if takes_text else problem
