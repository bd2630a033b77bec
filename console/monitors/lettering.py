"""Measures and wraps the text of a graph. The typeface's letters are equally wide, and East Asian ones twice that."""

from __future__ import annotations

import re
from math import ceil
from unicodedata import east_asian_width

# The type sizes of monitors.css.
NAME_SIZE, NOTE_SIZE = 12, 11

_LETTER_WIDTH = 0.6
# An event's type has no spaces, so a line may also end after its punctuation.
_WORD = re.compile(r"[^\s._/:-]*[\s._/:-]*")


def measure(text: str, size: int) -> int:
    """Return a text's width in pixels."""
    return ceil(_count_columns(text) * size * _LETTER_WIDTH)


def shorten(text: str, columns: int) -> str:
    """Cut a text's middle out, because types and sources that begin alike differ at their ends."""
    half = min(len(text), columns) // 2
    short = text
    while _count_columns(short) > columns:
        short, half = f"{text[:half]}…{text[-half:]}", half - 1
    return short


def wrap(text: str, columns: int) -> list[str]:
    """Return a text as one line or two."""
    first = ""
    for word in _WORD.findall(text):
        if _count_columns((first + word).rstrip()) > columns:
            break
        first += word
    return [line for line in (first.rstrip(), shorten(text[len(first) :], columns)) if line]


def _count_columns(text: str) -> int:
    return sum(2 if east_asian_width(letter) in "WF" else 1 for letter in text)
