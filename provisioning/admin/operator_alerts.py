"""The tiles, tables and filters of what calls for an operator."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.safestring import SafeString
from django.utils.timesince import timesince

from provisioning import selectors
from provisioning.admin import status
from provisioning.models import Cluster, Operation
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.survey import Survey, select_alerting
from tenants.admin.display import link, list_of, page_of
from tenants.models import Organization

SHOWN_ROWS = 5


class OperatorAlertFilter(admin.SimpleListFilter):
    """Filters a list by the tiles of the overview."""

    title = "problem"
    parameter_name = "concern"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the alerts of the list's model."""
        return [(name, alert.title) for name, alert in OPERATOR_ALERTS.items() if alert.model is model_admin.model]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        """Return the rows that have the selected alert."""
        name = self.value() or ""
        return select_alerting(name, queryset) if name in dict(self.lookup_choices) else queryset


def add_filters() -> None:
    """Put the filter on every list that has an alert, including those of apps that cannot import this one."""
    for model in {alert.model for alert in OPERATOR_ALERTS.values()}:
        page: Any = admin.site.get_model_admin(model)
        page.list_filter = (OperatorAlertFilter, *page.list_filter)


@dataclass(frozen=True, slots=True)
class SectionRow:
    """One cluster or operation that needs attention."""

    name: SafeString
    organization: Organization
    status: SafeString
    detail: str
    message: str


@dataclass(frozen=True, slots=True)
class Section:
    """A tile: the length of a list, its URL, and for clusters and operations its first rows."""

    title: str
    count: int
    url: str
    lines: Sequence[SectionRow] = ()
    is_urgent: bool = False


def build_section(name: str, survey: Survey) -> Section:
    """Return an alert's tile. It reads only the rows that it shows."""
    alert = OPERATOR_ALERTS[name]
    keys = survey.keys[name][:SHOWN_ROWS]
    lines: list[SectionRow] = []
    if keys and alert.model is Operation:
        lines = describe_operations(Operation.objects.filter(pk__in=keys).order_by("created_at"))
    elif keys and alert.explain:
        rows = selectors.with_operation(alert.select(Cluster.objects.filter(pk__in=keys))).order_by("created_at")
        lines = [
            SectionRow(
                link(page_of(row), row),
                row.organization,
                status.cluster_badges(row),
                row.region.name,
                alert.explain(row),
            )
            for row in rows.select_related("organization", "region", "channel")
        ]
    return Section(alert.title, survey.count(name), list_of(alert.model, concern=name), lines, alert.is_urgent)


def describe_operations(operations: QuerySet[Operation]) -> list[SectionRow]:
    """Return the first of these operations, with the verdicts that their owners see."""
    rows = list(operations.select_related("cluster", "organization")[:SHOWN_ROWS])
    found = selectors.operations_across_organizations(Operation.objects.filter(pk__in=[row.pk for row in rows]))
    views = {view.id: view for view in found}
    return [
        SectionRow(
            link(page_of(row), row),
            row.organization,
            status.operation_badge(views[row.pk]),
            f"{timesince(row.created_at)} ago",
            views[row.pk].error_message or views[row.pk].waits_for,
        )
        for row in rows
    ]
