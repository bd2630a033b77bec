"""Fields that several request bodies share."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, date, datetime, time, timedelta
from typing import Any

from django.utils.dateparse import parse_date
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from tenants.naming import MAX_NAME_LENGTH


def documented[Field: serializers.Field[Any, Any, Any, Any]](field: type[Field], **schema: Any) -> type[Field]:
    """Return a field class that only documents limits in OpenAPI. A service enforces them with its own errors."""
    described: type[Field] = extend_schema_field(schema)(type(field.__name__, (field,), {}))
    return described


def one_of(values: Iterable[str]) -> type[serializers.CharField]:
    """Return a text field class that documents the values a service accepts."""
    return documented(serializers.CharField, type="string", enum=[str(value) for value in values])


@extend_schema_field({"type": "string", "minLength": 1, "maxLength": MAX_NAME_LENGTH})
class NameField(serializers.CharField):
    """A raw name, which `clean_name` validates later."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**{"trim_whitespace": False, "allow_blank": True, **options})


# No format covers both a time and a date, and generated clients cannot compile a choice of formats.
@extend_schema_field({"type": "string"})
class ExpiryField(serializers.DateTimeField):
    """When a credential expires. A plain date includes that whole day, as in the console."""

    def __init__(self) -> None:
        formats = (
            "Use a time such as 2030-03-31T18:00:00+02:00 (UTC without an offset), a date such as 2030-03-31 "
            "(valid through that day, UTC), or null for never."
        )
        super().__init__(required=False, allow_null=True, help_text=formats, error_messages={"invalid": formats})

    def to_internal_value(self, value: Any) -> datetime:
        """Return the first instant at which the credential is no longer valid."""
        try:
            day = parse_date(value)
        except TypeError, ValueError:
            self.fail("invalid")
        if day is None:
            return super().to_internal_value(value)
        return datetime.combine(day if day == date.max else day + timedelta(days=1), time(), UTC)
