"""Bounds the size of a regular expression, and the time of a search.

Searches run in the package `regex`, because Python's `re` cannot be stopped: some patterns would take years.
"""

from __future__ import annotations

import re
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.feel.errors import EvaluationError

if TYPE_CHECKING:
    from collections.abc import Iterator

    import regex  # type: ignore[import-untyped]

    from flowplane_engine.languages.feel.context import Context

MAX_PATTERN_LENGTH: Final = 10_000
_MAX_SIZE: Final = 100_000
_PART: Final = re.compile(r"\\.|\[(?:\\.|[^\]\\]){0,1000}+\]|\{(?P<least>[0-9]+)(?:,[0-9]*)?\}|.", re.DOTALL)


def check_pattern_size(pattern: str) -> None:
    """Raise `ValueError` if a pattern is too long with its required repetitions written out.

    No timeout covers compiling. It copies a part for each required repetition, so `(a{9999}){9999}` takes gigabytes.
    """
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


@contextmanager
def timing_patterns(context: Context, free_seconds: float = 0) -> Iterator[None]:
    """Take the time of a block, beyond `free_seconds`, from what the context has left for patterns."""
    began = time.process_time()
    try:
        yield
    finally:
        context.pattern_seconds -= max(time.process_time() - began - free_seconds, 0)


def find_in_time(
    context: Context, compiled: regex.Pattern[str], text: str, pattern: str, start: int = 0
) -> Iterator[regex.Match[str]]:
    """Iterate over the matches within the context's remaining time for patterns. `pattern` is what the user wrote.

    Raises:
        EvaluationError: The time is over.
    """
    matches = compiled.finditer(text, start, timeout=max(context.pattern_seconds, 1e-6))
    while True:
        try:
            with timing_patterns(context):
                match = next(matches, None)
        except TimeoutError:
            raise EvaluationError(f"the regular expression {pattern!r} takes too long") from None
        if match is None:
            return
        context.spend(1)
        yield match
