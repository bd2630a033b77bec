"""Measures and wraps a diagram's text, as the browser will draw it."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple
from unicodedata import east_asian_width

TEXT_SIZE = 11

# The typeface's widths, as shares of the size. Its other letters have 0.6.
_LETTERS = {0.3: " |", 0.35: "!',.:;`ijl", 0.45: "()f-[]r", 0.5: "IJct", 0.55: "EFLsz", 0.65: "ADGHNOQUVY"}
_LETTERS |= {0.85: "Mwm¼½¾Ææ…", 1.05: "W@"}
_WIDTHS = {letter: width for width, letters in _LETTERS.items() for letter in letters}
_WORD = re.compile(r"[^ _/-]+[ _/-]*|[ _/-]+")


class Rectangle(NamedTuple):
    """A part of a diagram's area."""

    left: float
    top: float
    right: float
    bottom: float

    def overlaps(self, other: Rectangle) -> bool:
        """Return whether the two share more than a side."""
        return self[0] < other[2] and other[0] < self[2] and self[1] < other[3] and other[1] < self[3]


class TextLine(NamedTuple):
    """A line of text. Its baseline's middle is at x and y."""

    x: int
    y: int
    text: str
    size: int = TEXT_SIZE
    is_upright: bool = False

    @property
    def bounds(self) -> Rectangle:
        """The space that it takes."""
        half = measure_text(self.text, self.size) / 2
        if self.is_upright:
            return Rectangle(self.x - self.size, self.y - half, self.x + 3, self.y + half)
        return Rectangle(self.x - half, self.y - self.size, self.x + half, self.y + 3)


def measure_text(text: str, size: int) -> float:
    """Return a text's width."""
    return sum(map(_measure_letter, text)) * size


def measure_longest_word(text: str, size: int) -> float:
    """Return the least width in which no word is broken."""
    return max((measure_text(it.rstrip(), size) for it in _WORD.findall(text)), default=0)


def wrap_text(text: str, width: float, size: int, max_lines: int | None = None) -> list[str]:
    """Return a text's lines. If it has too many, the last one ends in an ellipsis."""
    lines = [""]
    for word in _WORD.findall(text):
        for piece in [word] if measure_text(word.rstrip(), size) <= width else list(word):
            if lines[-1] and measure_text((lines[-1] + piece).rstrip(), size) > width:
                lines.append("")
            lines[-1] += piece
    if max_lines and len(lines) > max_lines:
        last = lines[max_lines - 1].rstrip()
        while last and measure_text(f"{last}…", size) > width:
            last = last[:-1]
        lines[max_lines - 1 :] = [f"{last}…"]
    return [it.strip() for it in lines]


@lru_cache(maxsize=4096)
def _measure_letter(letter: str) -> float:
    if letter in _WIDTHS or letter <= "ÿ":
        return _WIDTHS.get(letter, 0.65 if "À" <= letter <= "Ý" else 0.6)
    # The reader's own typefaces draw the other scripts and emoji, so these are generous.
    if east_asian_width(letter) in "WF":
        return 1.0 if letter.isalpha() else 1.3
    return 0.7 if letter.islower() else 0.85
