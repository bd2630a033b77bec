"""Tells a name, which a provider or a directory may give to somebody else, from an id that stays with one person."""

from __future__ import annotations

import re
from collections.abc import Iterable

# A UUID or a hash, a user's id at Okta, and bytes in Base64. These are ids even where they also serve as user names.
_GENERATED = re.compile(r"\{?[0-9a-f-]{24,}\}?|00u[0-9a-z]{17}|[0-9a-z+/_-]{20,}==?", re.IGNORECASE)
# Such as “4711”, “E4711”, “EMP4711” or “user-7”. Other letters may be a name, as in “js1985” and “jsmith_2”. So may one
# letter before a small number or a year, as in “j2” and “j1985”.
_NUMBER = re.compile(r"(?:emp|employee|id|user)?[-_]?\d+|[a-z][-_]?(?!(?:19|20)\d\d$)\d{4,}", re.IGNORECASE)
# Random text changes to a capital, or between letters and digits, more often than a name does.
_TOKEN = re.compile(r"[0-9A-Za-z+/_-]{16,}")
_CHANGE = re.compile(r"[a-z](?=[A-Z])|[A-Za-z](?=\d)|\d(?=[A-Za-z])")
_MAX_CHANGES_IN_NAME = 3
# Such as the directory's name in “CORP\jsmith” or “auth0|4711”.
_QUALIFIER = re.compile(r".*[\\|:]", re.DOTALL)


def is_name(identifier: str, names: Iterable[str], *, is_declared_lasting: bool = False) -> bool:
    """Return whether an identifier may pass to another person.

    `names` are the person's addresses and user names. An alias need not resemble those, so an identifier is a name
    unless it looks generated, or its protocol declares that it lasts.
    """
    own = _QUALIFIER.sub("", identifier, count=1) or identifier
    local_part = own.partition("@")[0]
    if _GENERATED.fullmatch(local_part):
        return False
    if {identifier.lower(), own.lower()} & spellings_of(names):
        return True
    # Okta and Google call any name ID persistent if an administrator selects that format.
    if is_declared_lasting and "@" not in own:
        return False
    is_random = _TOKEN.fullmatch(local_part) and len(_CHANGE.findall(local_part)) > _MAX_CHANGES_IN_NAME
    return not (is_random or _NUMBER.fullmatch(own))


def spellings_of(names: Iterable[str]) -> set[str]:
    """Return these addresses and user names with their local parts, as they are written and in lower case."""
    written = {part for name in names for part in (name, name.partition("@")[0]) if not _GENERATED.fullmatch(part)}
    return (written | {it.lower() for it in written}) - {""}
