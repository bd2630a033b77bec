"""Closures of organizations and accounts."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from rest_framework import serializers

from tenants.api.base import StrictSerializer
from tenants.api.response_schema import ResponseSchema


class ClosureBody(StrictSerializer):
    """Confirms a closure."""

    typed_name = serializers.CharField(
        required=False, help_text="The organization's name, or the account's address. A dry run needs none."
    )


class ClosurePreviewSchema(ResponseSchema):
    """What a closure would do."""

    notes = serializers.ListField(
        child=serializers.CharField(), help_text="What the closure would do, in sentences for people."
    )


class ClosureSchema(ResponseSchema):
    """A closure's progress, and when it is completed its report."""

    id = serializers.UUIDField(help_text="Identifies the closure. Whoever knows it can read the report.")
    kind = serializers.CharField(help_text="`organization` or `account`.")
    subject_id = serializers.UUIDField(help_text="The id of the organization or the user.")
    state = serializers.CharField(help_text="`scheduled`, `deleting`, `settling` or `completed`.")
    is_by_operator = serializers.BooleanField(
        help_text="If true, an operator has requested it, and the customer cannot undo it."
    )
    created_at = serializers.DateTimeField(help_text="When the closure was requested.")
    undo_until = serializers.DateTimeField(help_text="Until this time, the closure can be undone.")
    completed_at = serializers.DateTimeField(allow_null=True, help_text="When everything was done. Null until then.")
    waits_for = serializers.CharField(allow_blank=True, help_text="What it is waiting for, for people. Usually empty.")
    removed = serializers.ListField(
        child=serializers.CharField(), help_text="What was deleted, in sentences with counts and without names."
    )
    kept = serializers.ListField(
        child=serializers.CharField(),
        help_text="What Flowplane still keeps, in sentences with counts and without names.",
    )
    report_url = serializers.CharField(help_text="Needs no sign-in. With `Accept: application/json` it returns this.")

    @staticmethod
    def read_removed(row: Any) -> list[str]:
        return list(row.report.get("removed", ()))

    @staticmethod
    def read_kept(row: Any) -> list[str]:
        return list(row.report.get("kept", ()))

    @staticmethod
    def read_report_url(row: Any) -> str:
        return f"{settings.PUBLIC_URL}{row.report_path}"
