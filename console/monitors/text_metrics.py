"""Measures and wraps the text of a graph. The typeface's letters are equally wide, and East Asian ones twice that."""

from __future__ import annotations

import re
from math import ceil
from unicodedata import east_asian_width

# The type sizes of monitors.css.
NAME_SIZE, NOTE_SIZE = 12, 11

_LETTER_WIDTH = 0.6
# Each unit with its milliseconds, and the least amount that is given in it.
_UNITS = (("days", 86_400_000, 2), ("h", 3_600_000, 1), ("min", 60_000, 1), ("s", 1000, 1), ("ms", 1, 0))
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


def format_wait(milliseconds: int) -> str:
    """Format a duration with one unit, because each label widens the graph."""
    unit, length = next((unit, length) for unit, length, least in _UNITS if milliseconds >= least * length)
    amount = milliseconds / length
    return f"{round(amount, 1 if amount < 10 else None):g} {unit}"


def _count_columns(text: str) -> int:
    return sum(2 if east_asian_width(letter) in "WF" else 1 for letter in text)
