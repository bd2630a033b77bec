"""Functions for text."""

from __future__ import annotations

import base64
import re
from typing import Any

from flowplane_engine.languages.feel.arithmetic import Number, read_number
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.text import write_for_people

_NUMBER = re.compile(r"[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?", re.ASCII)


@builtin("string(from: any)", takes_context=True)
def write_string(context: Context, value: Any) -> str | None:
    """Write a value as text."""
    return None if value is None else write_for_people(value, context)


@builtin("number(from: string, grouping separator?: string|null, decimal separator?: string|null)")
def parse_number(text: str, grouping: str | None = None, decimal_separator: str | None = None) -> Number:
    """Read a number from text."""
    point = decimal_separator or "."
    if grouping not in (None, " ", ",", ".") or point not in (",", ".") or grouping == point:
        raise ValueError("the separators must differ: comma, point or, for grouping, space")
    if grouping:
        text = text.replace(grouping, "")
    if point == ",":
        text = text.replace(".", "?").replace(",", ".")  # a point is wrong here, and must not pass for a comma
    if not _NUMBER.fullmatch(text):
        raise ValueError("the text is not a number")
    return read_number(text)


@builtin("substring(string: string, start position: number, length?: number)")
def cut(text: str, start: Number, length: Number | None = None) -> str:
    """Return the text from a position on, counted from 1, or backwards from -1."""
    position = int(start)
    if position == 0 or (length is not None and length < 0):
        raise ValueError("positions start at 1 or -1, and the length cannot be negative")
    begin = position - 1 if position > 0 else max(len(text) + position, 0)
    return text[begin:] if length is None else text[begin : begin + int(length)]


@builtin("substring before(string: string, match: string)")
def cut_before(text: str, match: str) -> str:
    """Return the text before the first match, or "" if there is none."""
    return text[: max(text.find(match), 0)]


@builtin("substring after(string: string, match: string)")
def cut_after(text: str, match: str) -> str:
    """Return the text after the first match, or "" if there is none."""
    position = text.find(match)
    return "" if position < 0 else text[position + len(match) :]


@builtin("contains(string: string, match: string)")
def contains(text: str, match: str) -> bool:
    """Return whether the text holds another."""
    return match in text


@builtin("string join(list: list, delimiter?: string|null)", takes_context=True)
def join(context: Context, texts: list[str | None], delimiter: str | None = None) -> str:
    """Join strings, skipping nulls."""
    present = [text for text in texts if text is not None]
    delimiter = delimiter or ""
    context.spend(0, sum(map(len, present)) + len(delimiter) * len(present))
    return delimiter.join(present)


@builtin(
    "string join(list: list, delimiter: string|null, prefix: string|null, suffix: string|null)", takes_context=True
)
def join_within(context: Context, texts: list[str | None], *around: str | None) -> str:
    """Join strings, with a prefix and a suffix."""
    delimiter, prefix, suffix = around
    return f"{prefix or ''}{join(context, texts, delimiter)}{suffix or ''}"


@builtin("uuid()")
def make_uuid() -> str:
    """Return a new UUID."""
    return CHANCE.draw_uuid()


@builtin("is blank(string: string)")
def is_blank(text: str) -> bool:
    """Return whether a text holds nothing but white space."""
    return not text.strip()


@builtin("to base64(value: string)")
def encode_base64(text: str) -> str:
    """Write the text's UTF-8 bytes in Base64."""
    return base64.b64encode(text.encode()).decode()


@builtin("from base64(value: string)")
def decode_base64(text: str) -> str:
    """Read text whose UTF-8 bytes are written in Base64."""
    try:
        return base64.b64decode(text, validate=True).decode()
    except ValueError:
        raise ValueError("this is not Base64-encoded text") from None


builtin("string length(string: string)")(len)
builtin("upper case(string: string)")(str.upper)
builtin("lower case(string: string)")(str.lower)
builtin("starts with(string: string, match: string)")(str.startswith)
builtin("ends with(string: string, match: string)")(str.endswith)
builtin("trim(string: string)")(str.strip)
