"""Splits an expression into tokens."""

from __future__ import annotations

import re
import unicodedata
from typing import NamedTuple

from flowplane_engine.languages.feel.errors import FeelSyntaxError

KEYWORDS = (
    "if", "then", "else", "for", "in", "return", "some", "every", "satisfies",
    "and", "or", "between", "true", "false", "null", "function",
)  # fmt: skip

NAME, KEYWORD, NUMBER, STRING, SIGN, END = "name", "keyword", "number", "string", "sign", "end"

# Names may hold symbols and emojis besides letters, and several words: `Monthly Salary` is one name.
_SYMBOLS = "$\u2190-\u2bff\U0001f000-\U0001faff"
# It stands for all combining marks, such as accents and the vowels of Hindi, for which `re` has no class.
_MARK = "\u0301"
_PART = rf"[\w{_SYMBOLS}{_MARK}]"
_INVISIBLE = "\u200b\u2060\ufeff"  # copied text often holds some
_NO_KEYWORD = rf"(?!(?:{'|'.join(KEYWORDS)}|instance\s+of)\b(?![${_MARK}]))"
_TOKEN_PATTERN = re.compile(
    rf"""
      (?P<name>
          (?:date\s+and\s+time | years\s+and\s+months\s+duration | get\s+or\s+else)(?=\s*\()
        | (?!\$\{{){_NO_KEYWORD}(?:[^\W\d]|[{_SYMBOLS}]){_PART}*(?:\s+{_NO_KEYWORD}{_PART}+)*
        | \?
      )
    | (?P<quoted>`[^`]+`)
    | (?P<keyword>instance\s+of\b | [a-z]+)
    | (?P<number>(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][-+]?\d+)?)
    | (?P<string>"(?:[^"\\]|\\.)*" | [“”„](?:[^“”\\]|\\.)*[“”])
    | (?P<comment>//[^\n]* | /\*.*?\*/)
    | (?P<open>" | /\*)
    | (?P<space>[\s{_INVISIBLE}]+)
    | (?P<sign>\*\*|!=|<=|>=|\.\.|->|.)
    """,
    re.DOTALL | re.VERBOSE,
)
_ESCAPE_PATTERN = re.compile(r"""\\(?:u([0-9a-fA-F]{4})|U([0-9a-fA-F]{6})|([nrt"'\\]))""")
_ESCAPED = {"n": "\n", "r": "\r", "t": "\t"}


class Token(NamedTuple):
    """A word, number, string or sign of an expression."""

    kind: str
    text: str
    start: int
    end: int


def read_tokens(text: str) -> list[Token]:
    """Split an expression into its tokens; the last one marks its end.

    Raises:
        FeelSyntaxError: A string or a comment does not end.
    """
    tokens = []
    for match in _TOKEN_PATTERN.finditer(text if text.isascii() else _mask_marks(text)):
        kind = match.lastgroup or ""
        if kind in ("comment", "space"):
            continue
        word = text[match.start() : match.end()]
        if kind == "name":
            if not word.isalnum():
                word = " ".join(word.split())
        elif kind == "quoted":
            kind, word = NAME, " ".join(word[1:-1].split())
        elif kind == "keyword":
            word = " ".join(word.split())
        elif kind == "open":
            raise error_at(
                text, match.start(), "this string is not closed" if word == '"' else "this comment is not closed"
            )
        tokens.append(Token(kind, word, match.start(), match.end()))
    tokens.append(Token(END, "", len(text), len(text)))
    return tokens


def has_marked_name(text: str) -> bool:
    """Return whether a name outside of backticks has a combining mark, which releases before 1.9.0 cannot read."""
    if text.isascii():
        return False
    return any(it.lastgroup == NAME and _MARK in it[0] for it in _TOKEN_PATTERN.finditer(_mask_marks(text)))


def _mask_marks(text: str) -> str:
    return text.translate({ord(it): _MARK for it in set(text) if unicodedata.category(it).startswith("M")})


def unquote(text: str) -> str:
    """Return the value of a string literal, without its quotation marks and with escapes decoded."""
    if "\\" not in text:
        return text[1:-1]
    value = _ESCAPE_PATTERN.sub(_unescape, text[1:-1])
    # Two escapes may stand for one character beyond the first 65,536.
    return value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _unescape(match: re.Match[str]) -> str:
    digits = match[1] or match[2]
    if digits:
        code = int(digits, 16)
        return chr(code) if code <= 0x10FFFF else match[0]
    return _ESCAPED.get(match[3], match[3])


def error_at(text: str, position: int, problem: str) -> FeelSyntaxError:
    """Return an error that quotes the expression and gives a human-readable position."""
    line = text.count("\n", 0, position) + 1
    column = position - (text.rfind("\n", 0, position) + 1) + 1
    location = f"line {line}, character {column}" if "\n" in text else f"character {column}"
    return FeelSyntaxError(f"{shorten(text)!r}, {location}: {problem}")


def shorten(text: str, length: int = 200) -> str:
    """Cut a text that is too long to quote."""
    return text if len(text) <= length else text[: length - 3] + "..."
