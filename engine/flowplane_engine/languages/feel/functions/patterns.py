"""Functions that use regular expressions, as XPath defines them and with Java's additions."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator
from contextlib import suppress

import regex  # type: ignore[import-untyped]

from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.pattern_limits import MAX_PATTERN_LENGTH, check_pattern_size, find_in_time

_FLAGS = {"s": regex.DOTALL, "m": regex.MULTILINE, "i": regex.IGNORECASE, "x": regex.V1}
_PART = re.compile(r"\\[pP]\{[^}]*\}|\\k<\w+>|\(\?[a-z]*(?:-[a-z]+)?[:)]|[()]|\\.|-?\[|\]|[.$]", re.DOTALL)
_QUOTED = re.compile(r"\\Q(.*?)(?:\\E|\Z)|\\.", re.DOTALL)
# A backslash before a quotation mark stays, as in Camunda 8: models escape texts for JSON that way.
_REFERENCE = re.compile(r'\$(?P<number>\d\d?)|\$\{(?P<name>\w+)\}|\\(?P<escaped>[^\w"])')


@functools.lru_cache(maxsize=500)
def compile_pattern(pattern: str, flags: str) -> regex.Pattern[str]:
    """Compile a regular expression of XPath.

    Raises:
        ValueError: The pattern or a flag is wrong.
    """
    if len(pattern) > MAX_PATTERN_LENGTH:
        raise ValueError(f"a regular expression can have at most {MAX_PATTERN_LENGTH:,} characters")
    if not set(flags) <= _FLAGS.keys():
        raise ValueError(f"the valid flags are s, m, i and x, not {flags!r}")
    pattern = _QUOTED.sub(_escape_quoted, pattern)
    if "x" in flags:
        pattern = _remove_space(pattern)
    check_pattern_size(pattern)
    options = regex.V1
    for flag in flags:
        options |= _FLAGS[flag]
    try:
        return regex.compile(_translate(pattern, flags), options)
    except (regex.error, OverflowError) as error:
        raise ValueError(f"{pattern!r} is not a regular expression: {error}") from None


def _escape_quoted(found: re.Match[str]) -> str:
    return found[0] if found[1] is None else "".join(f"\\U{ord(it):08x}" for it in found[1])


def _translate_escape(part: str) -> str:
    if part.startswith("\\k<"):
        return f"(?P={part[3:-1]})"
    if "{Is" in part:
        # In XPath that is a block of Unicode, and in Java a script or a property.
        with suppress(regex.error):
            return str(regex.compile(part.replace("{Is", "{In", 1)).pattern)
    return part.replace("{Punct}", "{PosixPunct}")


def _follow_groups(modes: list[set[str]], part: str) -> None:
    """Keep the flags of each open group, which (?s) and (?s:…) change."""
    added, _, removed = part.strip("(?:)").partition("-")
    changed = (modes[-1] | set(added)) - set(removed)
    if not part.endswith(")"):
        modes.append(changed)
    elif part != ")":
        modes[-1] = changed
    elif len(modes) > 1:
        modes.pop()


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
    modes = [set(flags)]

    def translate_part(found: re.Match[str]) -> str:
        nonlocal depth
        part = found[0]
        if part[0] == "\\":
            if (depth and part[1].isdigit()) or " " in part[2:]:
                raise ValueError(f"{pattern!r} is not a regular expression: {part!r} is not valid there")
            return _translate_escape(part)
        if part in ("[", "-["):
            depth += 1
            return "--[" if part == "-[" and depth > 1 else part  # [a-z-[aeiou]] leaves out the vowels
        if depth:
            depth -= part == "]"
            return part
        if part[0] in "()":
            _follow_groups(modes, part)
        if part == ".":
            return "." if "s" in modes[-1] else r"[^\n\r]"
        return r"\Z" if part == "$" and "m" not in modes[-1] else part

    return _PART.sub(translate_part, pattern)


def search(context: Context, text: str, pattern: str, flags: str | None = None) -> Iterator[regex.Match[str]]:
    """Iterate over the matches of a pattern. Raises `EvaluationError` if that takes too long."""
    return find_in_time(context, compile_pattern(pattern, flags or ""), text, pattern)


@builtin("matches(input: string, pattern: string, flags?: string|null)", takes_context=True)
def matches(context: Context, text: str, pattern: str, flags: str | None = None) -> bool:
    """Return whether the pattern matches anywhere in the text."""
    return next(search(context, text, pattern, flags), None) is not None


@builtin(
    "replace(input: string, pattern: string, replacement: string, flags?: string|null)",
    takes_context=True,
)
def replace(context: Context, text: str, pattern: str, replacement: str, flags: str | None = None) -> str:
    """Replace all matches; $1 in the replacement is the first group of the match, ${a} the one named a."""
    parts = []
    end = 0
    for match in search(context, text, pattern, flags):
        parts += [text[end : match.start()], _REFERENCE.sub(functools.partial(_fill_in, match), replacement)]
        context.spend(0, len(parts[-1]))
        end = match.end()
    return "".join([*parts, text[end:]])


def _fill_in(match: regex.Match[str], reference: re.Match[str]) -> str:
    if reference["escaped"]:
        return reference["escaped"]
    if name := reference["name"]:
        return match[name] or "" if name in match.re.groupindex else reference[0]
    digits = reference["number"]
    # A second digit is text, unless there are that many groups.
    number, rest = (int(digits), "") if 10 <= int(digits) < len(match) else (int(digits[0]), digits[1:])
    return (match[number] or "" if number < len(match) else "") + rest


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
