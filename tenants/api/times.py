"""Read a point in time from a request."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from tenants.errors import InvalidTime

# A `+` that is not escaped in a query string arrives as a space, so an offset may lack its sign.
_TIME = re.compile(
    r"(?P<local>\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d{1,9})?)?|\d{8}T\d{4}(?:\d\d(?:[.,]\d{1,9})?)?)"
    r"(?: ?(?P<utc>Z|UTC)|(?: ?(?P<sign>[+-])| {1,2})(?P<offset>\d\d(?::?[0-5]\d)?))?",
    re.ASCII,
)
_EXAMPLES = "2030-03-31T14:03Z or 2030-03-31T16:03:20+02:00"


def parse_time(value: Any, *, field: str, is_exact: bool = False) -> datetime:
    """Return an ISO 8601 time in UTC, to the millisecond unless `is_exact`. Raises `InvalidTime`."""
    found = _TIME.fullmatch(value.strip().upper()) if isinstance(value, str) else None
    if found and not (found["utc"] or found["offset"]):
        raise InvalidTime(
            f"“{field}” has no time zone, and Flowplane does not guess one. Add Z for UTC or an offset, such as "
            f"{found['local']}Z or {found['local']}+02:00.",
            field=field,
        )
    if found:
        with suppress(ValueError, OverflowError):
            moment = datetime.fromisoformat(f"{found['local']}{found['sign'] or '+'}{found['offset'] or '00'}")
            unit = 1 if is_exact else 1000
            return moment.astimezone(UTC).replace(microsecond=moment.microsecond // unit * unit)
    raise InvalidTime(
        f"“{field}” is not a valid time. Give a date, a time of day and a zone, such as {_EXAMPLES}.", field=field
    )


@extend_schema_field({"type": "string", "format": "date-time"})
class InstantField(serializers.Field[datetime, Any, str, Any]):
    """A time with a zone. `purpose` begins its description, and `is_exact` keeps microseconds."""

    def __init__(self, purpose: str, *, is_exact: bool = False, **options: Any) -> None:
        self._is_exact = is_exact
        formats = f"ISO 8601 with Z or an offset, with or without seconds: {_EXAMPLES}."
        super().__init__(help_text=f"{purpose} {formats}", **options)

    def to_internal_value(self, data: Any) -> datetime:
        """Parse the time."""
        return parse_time(data, field=str(self.field_name), is_exact=self._is_exact)
