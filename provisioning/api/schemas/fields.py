"""Response fields for durations and times."""

from __future__ import annotations

from datetime import datetime

from rest_framework import serializers

from provisioning.policy import format_instant
from tenants.api.response_schema import FormattedField


class SecondsField(FormattedField, serializers.FloatField):
    """A duration, rounded to milliseconds."""

    def format_value(self, value: float) -> float:
        """Round the seconds."""
        return round(value, 3)


class RestorableTimeField(FormattedField, serializers.DateTimeField):
    """A time in the form in which a restore takes it."""

    def format_value(self, value: datetime) -> str:
        """Format the time so that a request can repeat it exactly."""
        return format_instant(value)
