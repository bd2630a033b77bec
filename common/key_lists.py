"""Settings that hold one secret of any form, or a list of them during a rotation."""

from __future__ import annotations

import re

_GENERATED = re.compile(r"\s*[A-Za-z0-9+/=_-]{32,}\s*")


def split_keys(text: str) -> list[str]:
    """Return the secrets in a setting, beginning with the current one.

    A single secret may contain commas. So a comma separates only where it sets off a long hex or base64 string.
    """
    first, comma, later = text.partition(",")
    if comma and _GENERATED.fullmatch(first):
        return [first.strip(), *split_keys(later.strip())]
    earlier, comma, last = text.rpartition(",")
    if comma and _GENERATED.fullmatch(last):
        return [*split_keys(earlier.strip()), last.strip()]
    # Stray commas must not add a secret that everybody can guess.
    return [text] if text.strip(", ") else []
