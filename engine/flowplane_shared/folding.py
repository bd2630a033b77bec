"""How the searches and orders of a cluster's history compare what people have typed."""

from __future__ import annotations

import unicodedata


def fold(text: str) -> str:
    """Return a text without case and accents, however its letters were composed."""
    if text.isascii():
        return text.lower()
    letters = unicodedata.normalize("NFKD", text)
    return "".join(letter for letter in letters if not unicodedata.combining(letter)).casefold()
