"""Functions that use regular expressions, as XPath defines them.

They run in the package `regex`, because Python's `re` cannot be stopped: some patterns would take years.
"""

from __future__ import annotations

import functools
import re
import time
from collections.abc import Iterator

import regex  # type: ignore[import-untyped]

from flowplane_engine.feel.context import Context
from flowplane_engine.feel.errors import EvaluationError
from flowplane_engine.feel.functions.registry import builtin

_FLAGS = {"s": regex.DOTALL, "m": regex.MULTILINE, "i": regex.IGNORECASE, "x": regex.V1}
_MAX_LENGTH = 10_000
_PART = re.compile(r"\\[pP]\{[^}]*\}|\\.|-?\[|\]|[.$]", re.DOTALL)
_REFERENCE = re.compile(r"\$(\d)|\\([\\$])")


@functools.lru_cache(maxsize=500)
def compile_pattern(pattern: str, flags: str) -> regex.Pattern[str]:
    """Compile a regular expression of XPath.

    Raises:
        ValueError: The pattern or a flag is wrong.
    """
    if len(pattern) > _MAX_LENGTH:
        raise ValueError(f"a regular expression can have at most {_MAX_LENGTH:,} characters")
    if not set(flags) <= _FLAGS.keys():
        raise ValueError(f"the valid flags are s, m, i and x, not {flags!r}")
    if "x" in flags:
        pattern = _remove_space(pattern)
    options = regex.V1
    for flag in flags:
        options |= _FLAGS[flag]
    try:
        return regex.compile(_translate(pattern, flags), options)
    except (regex.error, OverflowError) as error:
        raise ValueError(f"{pattern!r} is not a regular expression: {error}") from None


def _remove_space(pattern: str) -> str:
    """Remove white space, but not from classes such as [a ]."""
    kept = []
    depth = 0
    is_escaped = False
    for character in pattern:
        if character.isspace() and not depth:
            continue
        kept.append(character)
        if is_escaped:
            is_escaped = False
        elif character == "\\":
            is_escaped = True
        else:
            depth += (character == "[") - (character == "]")
    return "".join(kept)


def _translate(pattern: str, flags: str) -> str:
    """Translate an XPath regular expression to the syntax of the `regex` package."""
    depth = 0  # of classes in classes

    def translate_part(found: re.Match[str]) -> str:
        nonlocal depth
        part = found[0]
        if part[0] == "\\":
            if (depth and part[1].isdigit()) or " " in part[2:]:
                raise ValueError(f"{pattern!r} is not a regular expression: {part!r} is not valid there")
            return part.replace("{Is", "{In", 1)  # a block of Unicode
        if part in ("[", "-["):
            depth += 1
            return "--[" if part == "-[" and depth > 1 else part  # [a-z-[aeiou]] leaves out the vowels
        if depth:
            depth -= part == "]"
            return part
        if part == ".":
            return "." if "s" in flags else r"[^\n\r]"
        return r"\Z" if part == "$" and "m" not in flags else part

    return _PART.sub(translate_part, pattern)


def search(context: Context, text: str, pattern: str, flags: str | None = None) -> Iterator[regex.Match[str]]:
    """Iterate over the matches of a pattern, within the context's remaining time for patterns.

    Raises:
        EvaluationError: The time is over.
    """
    matches = compile_pattern(pattern, flags or "").finditer(text, timeout=max(context.pattern_seconds, 1e-6))
    while True:
        start = time.process_time()
        try:
            match = next(matches, None)
        except TimeoutError:
            raise EvaluationError(f"the regular expression {pattern!r} takes too long") from None
        finally:
            context.pattern_seconds -= time.process_time() - start
        if match is None:
            return
        context.spend(1)
        yield match


@builtin("matches(input: string, pattern: string, flags?: string|null)", takes_context=True)
def matches(context: Context, text: str, pattern: str, flags: str | None = None) -> bool:
    """Return whether the pattern matches anywhere in the text."""
    return next(search(context, text, pattern, flags), None) is not None


@builtin(
    "replace(input: string, pattern: string, replacement: string, flags?: string|null)",
    takes_context=True,
)
def replace(context: Context, text: str, pattern: str, replacement: str, flags: str | None = None) -> str:
    """Replace all matches; $1 in the replacement is the first group of the match, $0 the whole of it."""
    parts = []
    end = 0
    for match in search(context, text, pattern, flags):
        groups = (match[0], *match.groups())

        def fill_in(reference: re.Match[str], groups: tuple[str | None, ...] = groups) -> str:
            if reference[2]:
                return reference[2]
            number = int(reference[1])
            return groups[number] or "" if number < len(groups) else ""

        parts += [text[end : match.start()], _REFERENCE.sub(fill_in, replacement)]
        context.spend(0, len(parts[-1]))
        end = match.end()
    return "".join([*parts, text[end:]])


@builtin("split(string: string, delimiter: string)", takes_context=True)
def split(context: Context, text: str, delimiter: str) -> list[str]:
    """Split a text wherever the pattern matches."""
    parts = []
    begin = 0
    for match in search(context, text, delimiter):
        if match[0] or 0 < match.start() < len(text):
            parts.append(text[begin : match.start()])
            begin = match.end()
    return [*parts, text[begin:]]


@builtin("extract(string: string, pattern: string)", takes_context=True)
def extract(context: Context, text: str, pattern: str) -> list[str]:
    """List all matches of the pattern."""
    return [match[0] for match in search(context, text, pattern)]
