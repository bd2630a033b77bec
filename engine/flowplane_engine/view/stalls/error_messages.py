"""Tells which messages report the same error: those that differ only in stack frames, ids, numbers and times."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import Final

_MAX_LENGTH: Final = 2000
_PYTHON_TRACE: Final = "Traceback"
_FRAME: Final = re.compile(
    r'\s+at (?!least |most )|at \S+ ?\(|\s*(File "|\.\.\. \d+ |#\d+ |goroutine \d|Traceback( \(|:?$))|\t/'
)
_WORD: Final = re.compile(r"\w++(?:(?:[-.@+]|(?<=\d)[:,](?=\d))\w++)*")
_VARIES: Final = re.compile(r"[\d@]")
_CODE: Final = re.compile(r"(E|ERR|ERROR|ORA|SQL|HTTP)[-_]?\d{1,5}|.*(Error|Exception)")
_BEFORE_CODE: Final = re.compile(
    r"((?<!zip )(?<!postal )code|status|error|errno|http|sqlstate|rules?( \d+,)*)\W{1,4}$", re.IGNORECASE
)
_BEFORE_STATUS: Final = re.compile(
    r"(^|[(\[]|: |\b(answer\w*|respon\w+|return\w*|with|got|received|1\.1) |[-=]> |/\S* )$", re.IGNORECASE
)
_STATUSES: Final = frozenset(str(status.value) for status in HTTPStatus)
_MAX_CODE_LENGTH: Final = 12
# Hexadecimal or random ids, times, and quantities with a unit.
_VALUE: Final = re.compile(
    r"[0-9a-fA-F-]{6,}|0x\w+|\d[\d.,:TZ+-]*+[a-zA-Zµ]{0,3}|.*@.*|.*\d[a-zA-Z]++\d.*|[a-z]{2,4}_(?=.*[A-Z])[a-zA-Z0-9]{8,}|[A-Z0-9]{6,}"
)
# Short names and codes, such as S3, DB2 and AC04.
_NAME: Final = re.compile(r"[A-Z]{1,3}\d\d?")
# A cause often follows one of these, so the text after it needs a common beginning of its own.
_BEFORE_CAUSE: Final = re.compile(r"([:;] | [-–] | \(| because | due to )")
_MIN_BEGINNING_WORDS: Final = 4
_MIN_BEGINNING_LENGTH: Final = 24
_NAMES_AN_ERROR: Final = re.compile(r"\d|_|Error|Exception")


def strip_frames(message: str) -> str:
    """Return a message in one line, without its stack frames. Python names the error after them."""
    lines = [line for line in message.splitlines() if not _FRAME.match(line)]
    if _PYTHON_TRACE in message:
        lines = [line for line in lines if not line.startswith("  ")]
    return " ".join((" ".join(lines).strip() or message)[:_MAX_LENGTH].split())


def mask_values(text: str) -> str:
    """Replace ids, numbers, times and mail addresses with "…". Status and error codes stay."""
    if _VARIES.search(text):
        return _WORD.sub(_mask, text)
    return text


def keep_beginnings(masked: str) -> str:
    """Replace the end of each long clause with "…", because it may be a name. A clause that ends in a code stays."""
    return "".join(map(_keep_beginning, _BEFORE_CAUSE.split(masked)))


def _keep_beginning(clause: str) -> str:
    words = clause.split(" ")
    for count in range(_MIN_BEGINNING_WORDS, len(words)):
        beginning = " ".join(words[:count])
        if len(beginning) >= _MIN_BEGINNING_LENGTH:
            if _NAMES_AN_ERROR.search(clause, len(beginning)):
                return clause
            return f"{beginning} …"
    return clause


def _mask(found: re.Match[str]) -> str:
    word = found[0]
    if not _VARIES.search(word) or _CODE.fullmatch(word):
        return word
    before = found.string[max(found.start() - 30, 0) : found.start()]
    # A long number that a sentence goes on about is an id, as in "Error: 10482 not found".
    is_id = word.isdecimal() and len(word) > 4 and before.lower().endswith("error: ")
    is_code = len(word) <= _MAX_CODE_LENGTH and not is_id and (_BEFORE_CODE.search(before) or word == found.string)
    if is_code or before.endswith("variable '") or (word in _STATUSES and _BEFORE_STATUS.search(before)):
        return word
    if _NAME.fullmatch(word) and (not before or before.endswith(": ")):
        return word
    # The letters may be all that names the error, as in ERR_3DS_TIMEOUT.
    has_words = re.search(r"[^\W\d_]{2}", word) and not _VALUE.fullmatch(word)
    if has_words:
        return re.sub(r"\b[0-9a-f]{8}(-[0-9a-f]+)*\b|\d+", "…", word)
    return "…"
