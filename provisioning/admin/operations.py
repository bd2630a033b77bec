"""Operations with their verdicts. An operator can retry or cancel one in its owner's place."""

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
from provisioning.admin.concerns import unfinished
from provisioning.models import (
    Operation,
    OperationStep,
)
from provisioning.placement import minute
from provisioning.states import (
    OperationKind,
)
from tenants.actor import Actor
from tenants.admin.base import OperatorAdmin, ReadOnlyInline, operator_of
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
        """Only the exception needs a name."""
        return [("yes", "Unfinished, oldest first")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Operation]) -> QuerySet[Operation]:
        """Those, or all."""
        return unfinished(queryset) if self.value() else queryset


@admin.register(Operation)
class OperationAdmin(OperatorAdmin):
    """What was asked for, and how it went. Each row carries the console's `view` of it."""

    list_display = ("__str__", "organization", "verdict", "age", "waits_for")
    list_filter = (UnfinishedFilter, "state", "kind", "error_code")
    search_fields = ("id", "cluster__name", "cluster__id", "organization__name", "actor_label")
    list_select_related = ("cluster", "organization")
    date_hierarchy = "created_at"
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
        "receipt",
    )
    inlines = (StepInline,)

    def get_ordering(self, request: HttpRequest) -> tuple[str, ...]:
        """History begins with the newest, unfinished work with the oldest."""
        return ("created_at",) if UnfinishedFilter.parameter_name in request.GET else ("-created_at",)

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        """Judge a whole page at once."""
        page = super().get_changelist_instance(request)
        _add_views(list(page.result_list))
        return page

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        """With its verdict."""
        if row := super().get_object(request, object_id, from_field):
            _add_views([row])
        return row

    def get_urls(self) -> list[URLPattern]:
        """The two actions, before the catch-all of the row's own page."""
        return [
            path(f"<uuid:object_id>/{name}/", self.admin_site.admin_view(view), name=f"provisioning_operation_{name}")
            for name, view in (("retry", self.retry), ("cancel", self.cancel))
        ] + super().get_urls()

    def retry(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Try it again now."""
        row = get_object_or_404(Operation, pk=object_id)
        return self.confirm(
            request,
            row,
            partial(services.retry_operation, actor=_acting_for(request, row), operation_id=row.pk),
            title="Retry the operation",
            explanation="A worker tries the failed step again. The organization’s audit trail names you.",
            success="A worker tries it again within seconds.",
        )

    def cancel(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Take the change back."""
        row = get_object_or_404(Operation, pk=object_id)
        is_creation = row.kind == OperationKind.CREATE
        effect = "is deleted for good" if is_creation else "returns to its state from before this change"
        return self.confirm(
            request,
            row,
            partial(services.cancel_operation, actor=_acting_for(request, row), operation_id=row.pk),
            title="Cancel the operation",
            explanation=f"The cluster {effect}. The organization’s audit trail names you.",
            success="The operation was cancelled.",
        )

    @admin.display
    def verdict(self, row: Any) -> SafeString:
        """As the console judges it."""
        return status.of_operation(row.view)

    @admin.display(ordering="-created_at")
    def age(self, row: Operation) -> SafeString:
        """How long ago it was requested."""
        return format_html('<span title="{}">{}</span>', minute(row.created_at), timesince(row.created_at))

    @admin.display
    def waits_for(self, row: Any) -> str:
        """The sentence that its owner reads."""
        return str(row.view.error_message or row.view.waits_for)


def _add_views(rows: Sequence[Any]) -> None:
    by_id = {row.pk: row for row in rows}
    for view in selectors.operations_across_organizations(Operation.objects.filter(pk__in=by_id)):
        by_id[view.id].view = view


def _acting_for(request: HttpRequest, row: Operation) -> Actor:
    rights = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE, Permission.CLUSTERS_DELETE})
    return replace(operator_of(request), organization_id=row.organization_id, permissions=rights)
