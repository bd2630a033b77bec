"""The operator site's pages about the whole fleet. Their work does not depend on the number of clusters."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils import timezone

from billing.selectors import tax_sources
from provisioning import selectors
from provisioning.admin import periodic_jobs, status
from provisioning.admin.operator_alerts import SHOWN_ROWS, Section, build_section, describe_operations
from provisioning.admin.rooms import add_rooms, format_cores
from provisioning.admin.waves import describe_with_controls
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.domain.releases import version_order
from provisioning.domain.spec import Lifecycle
from provisioning.models import ClusterReading, FleetUpgrade, Installation, Operation, Release
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.survey import load_survey
from provisioning.policy.kinds import RELEASE_CHANGES
from provisioning.selectors.sanctions import is_open_without_rules
from tenants.admin.display import list_of

BUSIEST_ROWS = 50


def overview() -> dict[str, Any]:
    """Return the context of the first page."""
    survey, regions = load_survey(), list(selectors.regions())
    add_rooms(regions, survey)
    sections = [*(build_section(name, survey) for name in OPERATOR_ALERTS), periodic_jobs.build_tile()]
    sections.sort(key=lambda it: not it.is_urgent)
    return {
        "sections": sections,
        "passed": [it for it in sections if not it.count],
        "cluster_count": sum(region.cluster_count for region in regions),
        "regions": [(region, status.region_badges(region, survey.regions.get(region.pk, {}))) for region in regions],
        "stale_installation": Installation.objects.exclude(stale_since=None).first(),
        "is_open_without_rules": is_open_without_rules(),
        "tax_advice": tax_sources.list_advice(timezone.now()),
        "busiest": _list_busiest(SHOWN_ROWS),
    }


def busiest() -> dict[str, Any]:
    """Return the context of the page with the clusters that use most CPU."""
    return {"title": "Busiest clusters", "busiest": _list_busiest(BUSIEST_ROWS)}


def upgrades(request: HttpRequest) -> dict[str, Any]:
    """Return the context of the page with the latest fleet upgrade, the releases and the changes between them."""
    survey, regions = load_survey(), list(selectors.regions())
    releases = sorted(Release.objects.prefetch_related("channels"), key=lambda it: version_order(it.pk), reverse=True)
    return {
        **describe_with_controls(request, FleetUpgrade.objects.order_by("created_at").last()),
        "title": "Upgrades",
        "sections": [
            _list_changes("In progress", *OPEN_STATES),
            _list_changes("Failed or rolled back", OperationState.FAILED),
            *(build_section(name, survey) for name in ("behind", "former")),
        ],
        "cluster_count": sum(survey.releases.values()),
        "releases": [
            (
                row,
                survey.releases.get(row.pk, 0),
                [it for it in regions if not it.capacity.has_release(row.pk)],
            )
            for row in releases
            if row.is_offered or row.pk in survey.releases
        ],
    }


def _list_changes(title: str, *states: OperationState) -> Section:
    rows = Operation.objects.filter(kind__in=RELEASE_CHANGES, state__in=states).order_by("-created_at")
    url = list_of(Operation, kind__in=",".join(RELEASE_CHANGES), state__in=",".join(states))
    return Section(title, rows.count(), url, describe_operations(rows))


def _list_busiest(limit: int) -> list[tuple[ClusterReading, str, str]]:
    """Return readings, each with the CPU that its cluster uses and the share that it has."""
    running = ClusterReading.objects.filter(cluster__lifecycle=Lifecycle.RUNNING, cluster__is_asleep=False)
    running = running.exclude(read_at=None)
    rows = running.defer("nodes", "logs").select_related("cluster__organization", "cluster__region", "cluster__size")
    return [
        (row, format_cores(row.cpu_millis), format_cores(row.cluster.size.nodes * row.cluster.size.cpu_millis))
        for row in rows.order_by("-cpu_millis", "-records_per_minute")[:limit]
    ]
