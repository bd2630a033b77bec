"""Bounds a regular expression before it is compiled, since no timeout covers that.

The package `regex` copies a part once for each repetition that it requires, so `(a{9999}){9999}` takes gigabytes.
"""

from __future__ import annotations

import re
from typing import Final

_MAX_SIZE: Final = 100_000
_PART: Final = re.compile(r"\\.|\[(?:\\.|[^\]\\]){0,1000}+\]|\{(?P<least>[0-9]+)(?:,[0-9]*)?\}|.", re.DOTALL)


def check_pattern_size(pattern: str) -> None:
    """Raise `ValueError` if a pattern is too long with its required repetitions written out."""
    size = 0
    last_size = 0
    sizes_before_groups = []
    # The flag x allows white space even inside a number.
    for part in _PART.finditer(re.sub(r"(?<=[{,0-9)\]])\s+(?=[,0-9{}+])", "", pattern)):
        if part["least"] or part[0] == "+":
            size += last_size * int(part["least"] or 1)
        elif part[0] == "(":
            sizes_before_groups.append(size)
        elif part[0] == ")" and sizes_before_groups:
            size += 1
            last_size = size - sizes_before_groups.pop()
        else:
            last_size = len(part[0])
            size += last_size
        if size > _MAX_SIZE:
            raise ValueError(f"the regular expression requires too many repetitions: over {_MAX_SIZE:,} characters")
