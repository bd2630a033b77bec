"""How REST shows a business id."""

from __future__ import annotations

from typing import Final

_MAX_SHOWN_LENGTH: Final = 256


def write_business_id(business_id: str) -> str | None:
    """Leave out a long one: official clients would fail on the whole response, with other instances' jobs in it."""
    return business_id if 0 < len(business_id) <= _MAX_SHOWN_LENGTH else None
