"""The methods of strings. Positions count UTF-16 units, as in Java."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from itertools import islice
from typing import Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.feel.functions.patterns import search
from flowplane_engine.languages.juel.coercion import BLANKS, from_units, to_units
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.values import TypedList

# Python also counts these as white space.
_NOT_BLANK: Final = re.compile("[\\S\x85\xa0\u2007\u202f]")
_ASCII_CLASS: Final = re.compile(
    r"\\([wdsWDS]|[pP]\{(?:Alpha|Alnum|Blank|Cntrl|Digit|Graph|Lower|Print|Punct|Space|Upper|XDigit)\})"
    r"|\\Q.*?(?:\\E|$)|\\."
)
_REFERENCE: Final = re.compile(r"\\(?P<escaped>.)|\$(?P<number>[0-9]{1,2})|\$\{(?P<name>\w+)\}|[$\\]", re.DOTALL)


def _substring(run: Run, text: str, begin: int, end: int | None = None) -> str:
    units = to_units(text, run.context)
    if end is None:
        end = len(units)
    if not 0 <= begin <= end <= len(units):
        raise EvaluationError(f"a String of length {len(units)} has no part from {begin} to {end}")
    return from_units(units[begin:end])


def _index_of(run: Run, text: str, part: str) -> int:
    return to_units(text, run.context).find(to_units(part, run.context))


def _last_index_of(run: Run, text: str, part: str) -> int:
    # `rfind` can take quadratic time.
    from_end = text[::-1].find(part[::-1])
    if from_end < 0:
        return -1
    return len(to_units(text[: len(text) - from_end - len(part)], run.context))


def _equals_ignoring_case(run: Run, text: str, other: str) -> bool:
    if len(text) != len(other):
        return False
    run.context.spend(len(text))
    return all(a.upper() == b.upper() or a.lower()[0] == b.lower()[0] for a, b in zip(text, other, strict=True))


def _replace(run: Run, text: str, old: str, new: str) -> str:
    run.context.spend(0, text.count(old) * len(new))
    return text.replace(old, new)


def _search(run: Run, text: str, pattern: str) -> Iterator[Any]:
    run.context.spend(10 * len(pattern))
    # In Java, classes such as \w match only ASCII. The flag would also restrict classes such as \p{L}.
    if "\\p" not in pattern.lower():
        pattern = f"(?a){pattern}"
    else:
        pattern = _ASCII_CLASS.sub(_restrict_to_ascii, pattern)
    last_start = -1
    for match in search(run.context, text, pattern):
        # After an empty match, Java moves on, while Python tries the same position again.
        if match.start() > last_start:
            yield match
        last_start = match.start()


def _restrict_to_ascii(found: re.Match[str]) -> str:
    if found[1] is None:
        return found[0]
    if found[1][0].isupper():
        return rf"[{found[0]}\P{{ASCII}}]"
    return rf"[{found[0]}&&\p{{ASCII}}]"


def _matches(run: Run, text: str, pattern: str) -> bool:
    return next(_search(run, text, rf"\A(?:{pattern})\Z"), None) is not None


def _replace_matches(run: Run, text: str, pattern: str, replacement: str, count: int | None = None) -> str:
    parts = []
    end = 0
    for match in islice(_search(run, text, pattern), count):
        run.context.spend(0, len(replacement))
        parts += [text[end : match.start()], _REFERENCE.sub(partial(_fill_in, run, match), replacement)]
        end = match.end()
    return "".join([*parts, text[end:]])


def _fill_in(run: Run, match: Any, reference: re.Match[str]) -> str:
    if reference["escaped"]:
        return reference["escaped"]
    digits = reference["number"]
    if reference["name"]:
        text = match[reference["name"]] or ""
    elif not digits:
        raise EvaluationError(f"a replacement needs a backslash before {reference[0]}")
    elif int(digits) < len(match):
        text = match[int(digits)] or ""
    else:
        # A second digit is text, unless there are that many groups.
        text = (match[int(digits[0])] or "") + digits[1:]
    run.context.spend(1, len(text))
    return text


def _split(run: Run, text: str, pattern: str) -> list[str]:
    parts = []
    begin = 0
    for match in _search(run, text, pattern):
        if match.end() > 0:
            parts.append(text[begin : match.start()])
            begin = match.end()
    parts.append(text[begin:])
    while text and parts and not parts[-1]:
        parts.pop()
    return TypedList(parts, "Object:[Ljava.lang.String;")


define(
    "String",
    {
        "length()": lambda run, text: len(to_units(text, run.context)),
        "isEmpty()": lambda _, text: not text,
        "isBlank()": lambda _, text: _NOT_BLANK.search(text) is None,
        "trim()": lambda _, text: text.strip(BLANKS),
        "toLowerCase()": lambda _, text: text.lower(),
        "toUpperCase()": lambda _, text: text.upper(),
        "concat(String)": lambda _, text, other: text + other,
        "contains(CharSequence)": lambda _, text, part: part in text,
        "startsWith(String)": lambda _, text, part: text.startswith(part),
        "endsWith(String)": lambda _, text, part: text.endswith(part),
        "equalsIgnoreCase(String)": _equals_ignoring_case,
        "indexOf(CharSequence)": _index_of,
        "lastIndexOf(CharSequence)": _last_index_of,
        "substring(int)": _substring,
        "substring(int, int)": _substring,
        "replace(CharSequence, CharSequence)": _replace,
        "matches(String)": _matches,
        "replaceAll(String, String)": _replace_matches,
        "replaceFirst(String, String)": partial(_replace_matches, count=1),
        "split(String)": _split,
    },
)
