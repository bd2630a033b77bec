"""Operator site pages for operations. An operator can retry or cancel one on its owner's behalf."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.timesince import timesince

from provisioning import selectors, services
from provisioning.admin import status
from provisioning.domain.placement import format_minute
from provisioning.models import Operation, OperationStep
from provisioning.monitoring.operator_alerts import unfinished
from provisioning.policy.kinds import declaration_of
from tenants.actor import Actor
from tenants.admin.base import OperatorAdmin, ReadOnlyInline, operator_of
from tenants.admin.lists import RecentValuesFilter
from tenants.roles import Permission


class StepInline(ReadOnlyInline):
    """An operation's steps."""

    model = OperationStep
    fields = readonly_fields = ("position", "kind", "state", "waits_for", "attempts", "started_at", "finished_at")


class UnfinishedFilter(admin.SimpleListFilter):
    """Operations that are in progress or wait for a retry."""

    title = "progress"
    parameter_name = "unfinished"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the only choice besides the default."""
        return [("yes", "Unfinished, oldest first")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Operation]) -> QuerySet[Operation]:
        """Return unfinished operations if selected, and all otherwise."""
        return unfinished(queryset) if self.value() else queryset


@admin.register(Operation)
class OperationAdmin(OperatorAdmin):
    """Operations and their results. Each row has a `view` attribute with the details that the console shows."""

    list_display = ("__str__", "organization", "verdict", "age", "waits_for")
    list_filter = (UnfinishedFilter, "state", "kind", ("error_code", RecentValuesFilter), "created_at")
    search_fields = ("id", "cluster__name", "cluster__id", "organization__name", "actor_label", "error_code")
    list_select_related = ("cluster", "organization")
    fields = readonly_fields = (
        "id",
        "cluster",
        "organization",
        "state",
        "verdict",
        "waits_for",
        "error_code",
        "attempts",
        "actor_label",
        "created_at",
        "started_at",
        "finished_at",
        "changes",
        "deletion_report",
    )
    inlines = (StepInline,)

    def get_ordering(self, request: HttpRequest) -> tuple[str, ...]:
        """Order unfinished operations oldest first, and the full history newest first."""
        return ("created_at",) if UnfinishedFilter.parameter_name in request.GET else ("-created_at",)

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        """Load the verdicts for a whole page at once."""
        page = super().get_changelist_instance(request)
        _add_views(list(page.result_list))
        return page

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        """Return the operation with its `view` attached."""
        if row := super().get_object(request, object_id, from_field):
            _add_views([row])
        return row

    def get_urls(self) -> list[URLPattern]:
        """Add the retry and cancel URLs ahead of the admin's catch-all pattern."""
        return [
            path(f"<uuid:object_id>/{name}/", self.admin_site.admin_view(view), name=f"provisioning_operation_{name}")
            for name, view in (("retry", self.retry), ("cancel", self.cancel))
        ] + super().get_urls()

    def retry(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Ask for confirmation, then retry the operation."""
        row = get_object_or_404(Operation, pk=object_id)
        return self.confirm(
            request,
            row,
            partial(services.retry_operation, actor=_operator_in_organization(request, row), operation_id=row.pk),
            title="Retry operation",
            explanation="A worker will retry the failed step. The organization’s audit trail will name you.",
            success="A worker will retry the operation within seconds.",
        )

    def cancel(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Ask for confirmation, then cancel the operation."""
        row = get_object_or_404(Operation, pk=object_id)
        is_creation = declaration_of(row.kind).creates_cluster
        effect = "is permanently deleted" if is_creation else "returns to its state from before this change"
        return self.confirm(
            request,
            row,
            partial(services.cancel_operation, actor=_operator_in_organization(request, row), operation_id=row.pk),
            title="Cancel operation",
            explanation=f"The cluster {effect}. The organization’s audit trail will name you.",
            success="The operation was cancelled.",
        )

    @admin.display(description="status")
    def verdict(self, row: Any) -> SafeString:
        """Return a badge with the same verdict as the console."""
        return status.operation_badge(row.view)

    @admin.display(ordering="-created_at")
    def age(self, row: Operation) -> SafeString:
        """Return the time since the operation was requested."""
        return format_html('<span title="{}">{}</span>', format_minute(row.created_at), timesince(row.created_at))

    @admin.display
    def waits_for(self, row: Any) -> str:
        """Return the error or progress message that the owner sees."""
        return str(row.view.error_message or row.view.waits_for)


def _add_views(rows: Sequence[Any]) -> None:
    by_id = {row.pk: row for row in rows}
    for view in selectors.operations_across_organizations(Operation.objects.filter(pk__in=by_id)):
        by_id[view.id].view = view


def _operator_in_organization(request: HttpRequest, row: Operation) -> Actor:
    permissions = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE, Permission.CLUSTERS_DELETE})
    return replace(operator_of(request), organization_id=row.organization_id, permissions=permissions)
