"""Finds the names that a file declares, but that its FEEL does not read as their author means them.

The standard lets a name hold signs and keywords, such as `Pre-bureau` or `values in a list`. Camunda reads those as
operations, and so does this engine: variables need no declaration, so `total-discount` may well be a subtraction beside
a decision with that id. Such a name usually gives null, so each use without backticks gets a warning.
"""

from __future__ import annotations

import re
from itertools import chain
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.dmn.logic_reader import children_of, name_of, variable_of
from flowplane_engine.languages.feel import tokens
from flowplane_engine.languages.feel.errors import FeelSyntaxError
from flowplane_engine.languages.feel.plain_cells import PLAIN_RESULT, PLAIN_TEST

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement

# The signs that the standard allows in a name.
_NAME: Final = re.compile(r"[^\W\d][\w ./'+*-]{0,200}")
_DECLARING: Final = ("variable", "formalParameter", "itemComponent", "output", "column", "inputData")
_NOT_FEEL: Final = ("annotationEntry", "textAnnotation")
_MAX_TOKENS: Final = 30


class _Names:
    """The names that consist of several of FEEL's tokens."""

    def __init__(self, names: Iterable[str]) -> None:
        self._by_tokens: dict[tuple[str, ...], str] = {}
        self._beginnings: set[tuple[str, ...]] = set()
        for name in filter(_NAME.fullmatch, dict.fromkeys(names)):
            words = tuple(it.text for it in _read_tokens(name))
            if 1 < len(words) <= _MAX_TOKENS:
                self._by_tokens[words] = name
                self._beginnings.update(words[:length] for length in range(1, len(words) + 1))

    def find_uses(self, found: list[tokens.Token]) -> Iterator[str]:
        """Yield the names that these tokens spell, except as the key of a context."""
        for start in range(len(found)):
            words: tuple[str, ...] = ()
            for end in range(start, len(found)):
                words += (found[end].text,)
                if words not in self._beginnings:
                    break
                if words in self._by_tokens and not _is_colon(found, end + 1):
                    yield self._by_tokens[words]


class DeclaredNames:
    """The names of one file."""

    def __init__(self, root: XmlElement, *, is_camunda7: bool) -> None:
        self._is_camunda7 = is_camunda7
        self._decisions = {document.attribute(it, "id"): it for it in children_of(root, "decision")}
        self._tokens = {text: _read_tokens(document.text(text)) for text in _list_feel(root)}
        names = [name_of(it) for it in root.iter(*(f"{{*}}{kind}" for kind in _DECLARING)) if not _is_label(it)]
        self._variables = set(names)
        if not is_camunda7:
            # Only in Camunda 7 is an output column a variable of later decisions.
            self._variables = {name_of(it) for it in root.iter("{*}variable", "{*}formalParameter", "{*}inputData")}
        names += map(name_of, children_of(root, "businessKnowledgeModel"))
        names += root.xpath("//@iteratorVariable")
        for text, found in self._tokens.items():
            names += _list_keys(document.text(text), found)
        self._names = _Names(names)

    def list_misread(self, owner: XmlElement) -> Iterator[str]:
        """Describe the names that a decision or knowledge model misreads. Each text follows the owner's name."""
        texts = [self._tokens[it] for it in owner.iter("{*}text") if it in self._tokens]
        required = self._list_required(owner)
        # Only the decisions that require a decision see its id.
        ids = _Names(() if self._is_camunda7 else (document.attribute(it, "id") for it in required))
        used = [name for found in texts for name in chain(self._names.find_uses(found), ids.find_uses(found))]
        for name in dict.fromkeys(used):
            yield (
                f"reads {shorten(name)} as an operation on other variables, which is null if they are missing. "
                f"For the name that the file declares, write `{shorten(name)}` with the backticks"
            )
        yield from self._list_titles(required, texts)

    def _list_required(self, owner: XmlElement) -> list[XmlElement]:
        references = owner.iterfind("{*}informationRequirement/{*}requiredDecision")
        ids = dict.fromkeys(document.attribute(it, "href").removeprefix("#") for it in references)
        return [self._decisions[it] for it in ids if it in self._decisions]

    def _list_titles(self, required: list[XmlElement], texts: list[list[tokens.Token]]) -> Iterator[str]:
        """The standard reads a decision by its name, which Camunda's modellers do not give to its variable."""
        by_title = {}
        for decision in required:
            title = name_of(decision)
            is_id = not self._is_camunda7 and title == document.attribute(decision, "id")
            if title and not is_id and title not in self._variables:
                by_title[title] = decision
        titles = _Names(by_title)
        read = [name for found in texts for name in chain(titles.find_uses(found), _list_variables(found))]
        for title in (it for it in dict.fromkeys(read) if it in by_title):
            decision = by_title[title]
            way_out = f"write `{shorten(variable_of(decision) or document.attribute(decision, 'id'))}`"
            if self._is_camunda7:
                way_out = "write the name of its output"
            yield (
                f"reads {shorten(title)}, which is null unless a variable has that name. "
                f"For the result of the decision with that name, {way_out}"
            )


def _list_feel(root: XmlElement) -> Iterator[XmlElement]:
    """Leave out plain values, other languages, and the name in an invocation, which is not parsed."""
    default_language = document.attribute(root, "expressionLanguage")
    for text in root.iter("{*}text"):
        content = document.text(text)
        if PLAIN_TEST.fullmatch(content) or PLAIN_RESULT.fullmatch(f"={content}"):
            continue
        cell = text.getparent()
        is_invoked = _kind(cell) == "literalExpression" and _kind(cell.getparent()) == "invocation"
        language = document.attribute(cell, "expressionLanguage") or default_language
        if content and not is_invoked and _kind(cell) not in _NOT_FEEL and language.lower() != "juel":
            yield text


def _is_label(element: XmlElement) -> bool:
    """Modellers write a path such as `customer.age` on an input's shape. That declares no name."""
    return _kind(element) == "inputData" and "." in name_of(element)


def _kind(element: XmlElement | None) -> str:
    return "" if element is None else str(element.tag.rpartition("}")[2])


def _read_tokens(text: str) -> list[tokens.Token]:
    try:
        return tokens.read_tokens(text)[:-1]
    except FeelSyntaxError:
        return []


def _is_colon(found: list[tokens.Token], index: int) -> bool:
    return index < len(found) and found[index].text == ":"


def _list_keys(text: str, found: list[tokens.Token]) -> Iterator[str]:
    """Yield the keys of the contexts in an expression."""
    start = 0
    for token in found:
        if token.kind != tokens.SIGN:
            continue
        if token.text == ":":
            yield " ".join(text[start : token.start].split()).strip('"`')
        if token.text in "{,:":
            start = token.end


def _list_variables(found: list[tokens.Token]) -> Iterator[str]:
    """Yield the names that are no property, function or key."""
    texts = ["", *(it.text for it in found), ""]
    for index, token in enumerate(found, 1):
        if token.kind == tokens.NAME and texts[index - 1] != "." and texts[index + 1] not in ("(", ":"):
            yield token.text
