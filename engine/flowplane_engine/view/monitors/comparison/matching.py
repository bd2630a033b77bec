"""Finds the elements of a model that an activity stands for."""

from __future__ import annotations

import re
import unicodedata
from collections import defaultdict
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.view.monitors.comparison.model import Element

_ARTICLES: Final = frozenset(("a", "an", "the"))
_WORD: Final = re.compile(r"[^\W_]+")
_CAMEL_CASE: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
_SEGMENTS: Final = re.compile(r"[./:]")
_VERSION: Final = re.compile(r"[./:_-]v\d+$", re.IGNORECASE)
_ENDING: Final = re.compile(r"(?<=...)(?:ie[ds]|y|ing|e[ds]|e|s)$")
_DOUBLED_LETTER: Final = re.compile(r"([a-z])\1$")
_MAX_SEGMENTS: Final = 8


class Matcher:
    """Tries an element's id, then its name, then its message, and last its words in any form and order."""

    def __init__(self, elements: Iterable[Element]) -> None:
        self._index: dict[tuple[str, str], list[Element]] = defaultdict(list)
        for element in elements:
            keys = {
                "exact id": element.id,
                "name": _spell(element.name),
                "id": _spell(element.id),
                "message": _spell(element.message),
                "stems": _stem(element.name),
            }
            for key in keys.items():
                if key[1] and element.is_step:
                    self._index[key].append(element)

    def find(self, identifier: str, name: str = "") -> list[Element]:
        """Return the elements for an event's type, or for an engine's element. Several may have the same name."""
        return next((self._index[key] for key in _list_keys(identifier, name) if key in self._index), [])


def _list_keys(identifier: str, name: str) -> Iterator[tuple[str, str]]:
    yield "exact id", identifier
    # A type begins with its owner, as in com.example.order.placed.v1. The longest ending that matches wins.
    segments = _SEGMENTS.split(_VERSION.sub("", identifier))[-_MAX_SEGMENTS:]
    texts = [name, *(" ".join(segments[first:]) for first in range(len(segments)))]
    for text in texts:
        yield from ((kind, _spell(text)) for kind in ("name", "id", "message"))
    yield from (("stems", _stem(text)) for text in texts)


def _split(text: str) -> list[str]:
    letters = "".join(letter for letter in unicodedata.normalize("NFKD", text) if not unicodedata.combining(letter))
    words = _WORD.findall(_CAMEL_CASE.sub(" ", letters).casefold())
    # As the last word, "A" is a name, as in "Plan A".
    return [word for word in words[:-1] if word not in _ARTICLES] + words[-1:]


def _spell(text: str) -> str:
    return "".join(_split(text))


def _stem(text: str) -> str:
    """Return the same for "Ship the orders" and "order-shipped"."""
    return " ".join(sorted(_DOUBLED_LETTER.sub(r"\1", _ENDING.sub("", word)) for word in _split(text)))
