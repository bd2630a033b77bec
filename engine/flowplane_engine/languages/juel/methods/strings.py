"""The methods of strings. Positions count UTF-16 units, as in Java."""

from __future__ import annotations

from functools import partial
from itertools import islice
from typing import Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.feel.java import texts
from flowplane_engine.languages.feel.java.texts import from_units, to_units
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.values import TypedList

# What compiling costs for each character of a pattern.
_PATTERN_STEPS: Final = 10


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


def _matches(run: Run, text: str, pattern: str) -> bool:
    run.context.spend(_PATTERN_STEPS * len(pattern))
    return texts.matches_whole(run.context, text, pattern)


def _replace_matches(run: Run, text: str, pattern: str, replacement: str, count: int | None = None) -> str:
    run.context.spend(_PATTERN_STEPS * len(pattern))
    return texts.replace(run.context, text, islice(texts.search(run.context, text, pattern), count), replacement)


def _split(run: Run, text: str, pattern: str) -> list[str]:
    run.context.spend(_PATTERN_STEPS * len(pattern))
    parts = texts.split(run.context, text, pattern)
    while text and parts and not parts[-1]:
        parts.pop()
    return TypedList(parts, "Object:[Ljava.lang.String;")


define(
    "String",
    {
        "length()": lambda run, text: len(to_units(text, run.context)),
        "isEmpty()": lambda _, text: not text,
        "isBlank()": lambda _, text: texts.is_blank(text),
        "trim()": lambda _, text: text.strip(texts.BLANKS),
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
