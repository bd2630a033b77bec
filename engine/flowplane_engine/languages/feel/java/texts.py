"""Java's positions in a text, its white space and its searches. A pattern that Java refuses raises `ValueError`."""

from __future__ import annotations

import functools
import re
from typing import TYPE_CHECKING, Final

import regex  # type: ignore[import-untyped]

from flowplane_engine.languages.feel.errors import EvaluationError
from flowplane_engine.languages.feel.java.pattern_syntax import translate
from flowplane_engine.languages.feel.pattern_limits import MAX_PATTERN_LENGTH, find_in_time, timing_patterns

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.feel.context import Context

# What `trim` removes.
BLANKS: Final = "".join(map(chr, range(33)))
# Python also counts these as white space.
_NOT_BLANK: Final = re.compile("[\\S\x85\xa0\u2007\u202f]")
_BEYOND_16_BITS: Final = re.compile("[\U00010000-\U0010ffff]")
# Compiling an ordinary pattern takes less, and a table may have thousands of them.
_ORDINARY_SECONDS: Final = 0.02
_REFERENCE: Final = re.compile(
    r"\\(?P<escaped>.)|\$(?P<number>[0-9]+)|\$\{(?P<name>[a-zA-Z][a-zA-Z0-9]*)\}|[$\\]", re.DOTALL
)


def to_units(text: str, context: Context) -> str:
    """Return a text with one character for each UTF-16 unit, by which Java counts and compares."""

    def split(found: re.Match[str]) -> str:
        context.spend(1)
        offset = ord(found[0]) - 0x10000
        return chr(0xD800 + offset // 0x400) + chr(0xDC00 + offset % 0x400)

    return text if text.isascii() else _BEYOND_16_BITS.sub(split, text)


def from_units(units: str) -> str:
    """Undo `to_units`. Half a character becomes the replacement character, since JSON cannot hold it."""
    return units.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def is_blank(text: str) -> bool:
    """Return whether a text holds nothing but white space."""
    return _NOT_BLANK.search(text) is None


@functools.lru_cache(maxsize=500)
def _compile(pattern: str, flags: str, *, is_whole: bool) -> regex.Pattern[str]:
    if len(pattern) > MAX_PATTERN_LENGTH:
        raise EvaluationError(f"a regular expression can have at most {MAX_PATTERN_LENGTH:,} characters")
    try:
        translated = translate(pattern, flags, is_whole=is_whole)
    except RecursionError:
        raise EvaluationError("a regular expression has too many classes inside each other") from None
    except (ValueError, OverflowError) as error:
        raise ValueError(f"{pattern!r} is not a regular expression: {error}") from None
    try:
        return regex.compile(translated, regex.V1)
    except (regex.error, OverflowError) as error:
        raise EvaluationError(f"the regular expression {pattern!r} is not supported: {error.args[0]}") from None


def _compile_in_time(context: Context, pattern: str, flags: str, *, is_whole: bool) -> regex.Pattern[str]:
    if context.pattern_seconds <= 0:
        raise EvaluationError(f"the regular expression {pattern!r} takes too long")
    with timing_patterns(context, _ORDINARY_SECONDS):
        return _compile(pattern, flags, is_whole=is_whole)


def search(context: Context, text: str, pattern: str, flags: str = "") -> Iterator[regex.Match[str]]:
    """Iterate over the matches of a pattern."""
    compiled = _compile_in_time(context, pattern, flags, is_whole=False)
    matches = find_in_time(context, compiled, text, pattern)
    last_start = -1
    while match := next(matches, None):
        if match.start() == last_start:
            # After an empty match, Java moves on, while Python has tried the same position again.
            matches = find_in_time(context, compiled, text, pattern, last_start + 1)
        else:
            last_start = match.start()
            yield match


def matches_whole(context: Context, text: str, pattern: str) -> bool:
    """Return whether a pattern matches a text from its start to its end."""
    compiled = _compile_in_time(context, pattern, "", is_whole=True)
    return next(find_in_time(context, compiled, text, pattern), None) is not None


def replace(context: Context, text: str, matches: Iterator[regex.Match[str]], replacement: str) -> str:
    """Replace matches. $1 in the replacement is the first group of a match, and ${a} the one named a."""
    parts = []
    end = 0
    for match in matches:
        context.spend(0, len(replacement))
        parts += [text[end : match.start()], _REFERENCE.sub(functools.partial(_fill_in, context, match), replacement)]
        end = match.end()
    return "".join([*parts, text[end:]])


def _fill_in(context: Context, match: regex.Match[str], reference: re.Match[str]) -> str:
    if reference["escaped"]:
        return reference["escaped"]
    if name := reference["name"]:
        if name not in match.re.groupindex:
            raise ValueError(f"there is no group {name}")
        text: str = match[name] or ""
    elif digits := reference["number"]:
        number, rest = _split_group_number(digits, match.re.groups)
        text = (match[number] or "") + rest
    else:
        raise ValueError(f"a replacement needs a backslash before {reference[0]}")
    context.spend(1, len(text))
    return text


def _split_group_number(digits: str, group_count: int) -> tuple[int, str]:
    """A further digit is text, unless there are that many groups."""
    number = int(digits[0])
    if number > group_count:
        raise ValueError(f"there is no group {number}")
    for position, digit in enumerate(digits[1:], 1):
        if number * 10 + int(digit) > group_count:
            return number, digits[position:]
        number = number * 10 + int(digit)
    return number, ""


def split(context: Context, text: str, pattern: str) -> list[str]:
    """Split a text at each match, except an empty one at its start. The empty parts at its end are kept."""
    parts = []
    begin = 0
    for match in search(context, text, pattern):
        if match.end():
            parts.append(text[begin : match.start()])
            begin = match.end()
    return [*parts, text[begin:]]
