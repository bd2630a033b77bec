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

    notes = serializers.ListField(child=serializers.CharField())


class ClosureSchema(ResponseSchema):
    """A closure's progress, and when it is completed its report."""

    id = serializers.UUIDField()
    kind = serializers.CharField(help_text="`organization` or `account`.")
    subject_id = serializers.UUIDField(help_text="The id of the organization or the user.")
    state = serializers.CharField(help_text="`scheduled`, `deleting`, `settling` or `completed`.")
    is_by_operator = serializers.BooleanField()
    created_at = serializers.DateTimeField()
    undo_until = serializers.DateTimeField()
    completed_at = serializers.DateTimeField(allow_null=True)
    waits_for = serializers.CharField(allow_blank=True)
    removed = serializers.ListField(child=serializers.CharField())
    kept = serializers.ListField(child=serializers.CharField())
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
