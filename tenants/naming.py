"""Name validation. Names must not contain invisible or misleading characters."""

from __future__ import annotations

import re
import unicodedata

from common.errors import InvalidRequest
from tenants.errors import InvalidName

MAX_NAME_LENGTH = 50
MAX_GROUP_NAME_LENGTH = 256
MAX_MEMBER_NAME_LENGTH = 100
MAX_REASON_LENGTH = 500

# Cc control, Cf format (right-to-left marks, zero-width spaces), Cs surrogate, Co private, Cn unassigned,
# Zl and Zp line and paragraph separators: all invisible or misleading in a list of names.
_REFUSED_CATEGORIES = frozenset({"Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"})

# The zero-width non-joiner and joiner, and the Mongolian vowel separator: Persian, Indic scripts and emoji need them.
_JOINERS = "\u200c\u200d\u180e"
_VIRAMA_CLASS = 9
# Flags such as Scotland's are spelt with invisible tags. The emoji blocks hold characters newer than Python's tables.
_EMOJI = re.compile("\U0001f3f4[\U000e0061-\U000e007a]{5}\U000e007f|[\U0001f300-\U0001faff]")


def clean_name(name: str, *, field: str = "name", max_length: int = MAX_NAME_LENGTH) -> str:
    """Return the name in NFC with outer spaces removed.

    Raises:
        InvalidName: empty, longer than `max_length` characters, or containing invisible or control characters.
    """
    cleaned = unicodedata.normalize("NFC", name).strip()
    if not cleaned:
        raise InvalidName("Enter a name.", field=field)
    if len(cleaned) > max_length:
        raise InvalidName(
            f"This name has {len(cleaned)} characters. The maximum is {max_length}.",
            field=field,
            limit=max_length,
        )
    checked = _EMOJI.sub(lambda emoji: "\N{WHITE SMILING FACE}" * len(emoji[0]), cleaned)
    for position, character in enumerate(checked, start=1):
        if unicodedata.category(character) in _REFUSED_CATEGORIES and not _is_valid_joiner(checked, position - 1):
            raise InvalidName(
                f"Character {position} of this name (U+{ord(character):04X}) is invisible or a control character. "
                "Remove it.",
                field=field,
                position=position,
            )
    return cleaned


def fold_name(name: str) -> str:
    """Return a group's name or an address as engines compare it."""
    return unicodedata.normalize("NFC", name.strip().lower())


def clean_reason(reason: str) -> str:
    """Return an operator's reason as one line. Raises `InvalidRequest`."""
    return clean_line(reason, field="reason", max_length=MAX_REASON_LENGTH)


def clean_line(text: str, *, field: str, max_length: int) -> str:
    """Return a text as one line. Raises `InvalidRequest`."""
    try:
        return clean_name(" ".join(text.split()), max_length=max_length)
    except InvalidName:
        raise InvalidRequest(
            f"Give a {field} of 1 to {max_length} characters, without invisible ones.", field=field
        ) from None


def _is_valid_joiner(name: str, index: int) -> bool:
    """Return whether this is a joiner that shapes its neighbours. In ASCII it would only create a look-alike name."""
    before, character, after = tuple(f" {name} "[index : index + 3])
    if character not in _JOINERS:
        return False
    if unicodedata.combining(before) == _VIRAMA_CLASS:
        return True
    neighbours = before + after
    return not neighbours.isascii() and all(unicodedata.category(neighbour)[0] not in "CZ" for neighbour in neighbours)
