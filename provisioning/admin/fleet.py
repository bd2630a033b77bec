"""Data for the operator site's overview page. The query count does not depend on the number of clusters."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django.db.models import Count, Q
from django.utils.safestring import SafeString
from django.utils.timesince import timesince

from provisioning import selectors
from provisioning.admin import status
from provisioning.admin.concerns import CONCERNS, unfinished
from provisioning.admin.usage import ALLOTTED, format_gib
from provisioning.domain.enums import OrphanState
from provisioning.domain.verdicts import Verdict
from provisioning.models import Cluster, Installation, Operation, Orphan
from tenants.admin.display import link, list_of, page_of
from tenants.models import Organization

SHOWN_ROWS = 10
# A verdict needs an operation's steps and its organization's history, so only the oldest operations get one here.
MAX_VERDICTS = 200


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
    """The first rows of one list, and the URL of the full list. If `is_partial`, `count` is a lower bound."""

    title: str
    count: int
    url: str
    headings: Sequence[str]
    lines: Sequence[SectionRow]
    is_partial: bool = False


def overview() -> dict[str, Any]:
    """Return the page's context."""
    return {
        "sections": [_operations_section(), *map(_clusters_section, CONCERNS)],
        "cluster_count": Cluster.objects.live().count(),
        "regions": _region_rows(),
        "stale_installation": Installation.objects.exclude(stale_since=None).first(),
        "orphans": Orphan.objects.aggregate(
            found=Count("pk", filter=Q(state=OrphanState.FOUND)),
            missing=Count("pk", filter=Q(state=OrphanState.MISSING)),
        ),
    }


def _operations_section() -> Section:
    oldest = unfinished(Operation.objects.select_related("cluster", "organization")).order_by("created_at")
    rows = {row.pk: row for row in oldest[:MAX_VERDICTS]}
    views = selectors.operations_across_organizations(Operation.objects.filter(pk__in=rows).order_by("created_at"))
    stuck = [(rows[view.id], view) for view in views if view.verdict not in (None, Verdict.PROGRESSING)]
    lines = [
        SectionRow(
            link(page_of(row), row),
            row.organization,
            status.operation_badge(view),
            timesince(row.created_at),
            view.error_message or view.waits_for,
        )
        for row, view in stuck[:SHOWN_ROWS]
    ]
    headings = ("Operation", "Organization", "Status", "Age", "Waits for")
    url = list_of(Operation, unfinished="yes")
    return Section("Stuck or slow operations", len(stuck), url, headings, lines, len(rows) == MAX_VERDICTS)


def _clusters_section(name: str) -> Section:
    concern = CONCERNS[name]
    rows = concern.select(Cluster.objects.live())
    first = selectors.with_operation(rows).select_related("organization", "region", "channel").order_by("created_at")
    lines = [
        SectionRow(
            link(page_of(row), row), row.organization, status.cluster_badges(row), row.region.name, concern.explain(row)
        )
        for row in first[:SHOWN_ROWS]
    ]
    headings = ("Cluster", "Organization", "Status", "Region", "Details")
    return Section(concern.title, rows.count(), list_of(Cluster, concern=name), headings, lines)


def _region_rows() -> list[dict[str, Any]]:
    sums: dict[str, Any] = {
        totals["region"]: totals for totals in Cluster.objects.live().values("region").annotate(**ALLOTTED)
    }
    return [
        {
            "row": region,
            "name": link(page_of(region), region),
            "status": status.region_badges(region),
            "memory": format_gib(sums.get(region.pk, {}).get("memory_mib", 0)),
            "disk": format_gib(sums.get(region.pk, {}).get("disk_mib", 0)),
        }
        for region in selectors.regions()
    ]
