"""Measures the health of the web process, and of each region's engines and backups."""

from __future__ import annotations

import time
from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import urllib3
from django.conf import settings
from django.db.models import Count, F, OuterRef, Q, Subquery
from django.db.models.functions import Now

from provisioning import conditions
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.enums import BackupState
from provisioning.models import Backup, Cluster, Region
from provisioning.models.condition_filters import IS_AVAILABLE, IS_UNAVAILABLE, has_condition
from provisioning.monitoring.edges import probe_edges
from provisioning.monitoring.operator_alerts import IS_UNMANAGEABLE, expected_to_serve

MAX_AGE = timedelta(minutes=5)
# Shares of a region's clusters. A team that breaks its own cluster must not mark a large region.
DEGRADED_SHARE, OUTAGE_SHARE = 0.05, 0.5
# The pause before each request. A web process that is only starting is no outage.
WEB_PAUSES_SECONDS = (0, 3, 7)


class ServiceHealth(StrEnum):
    """A component's state, the worst first."""

    OUTAGE = "outage"
    DEGRADED = "degraded"
    UNKNOWN = "unknown"
    MAINTENANCE = "maintenance"
    OPERATIONAL = "operational"
    UNUSED = "unused"


@dataclass(frozen=True, slots=True)
class StatusComponent:
    """One line of the status page. It is public, so it has no counts either."""

    id: str
    group: str
    name: str
    state: ServiceHealth


def measure_web() -> list[StatusComponent]:
    """Ask the web process for the sign-in page and the token keys. Both need its database."""
    if not settings.STATUS_WEB_URL:
        return []
    return [
        StatusComponent("console", "Platform", "Console", _ask_web("/accounts/login/", b"<form")),
        StatusComponent("tokens", "Platform", "Token service", _ask_web("/.well-known/jwks.json", b'"kid"')),
    ]


def _ask_web(path: str, expected: bytes) -> ServiceHealth:
    with urllib3.PoolManager(headers={"Host": urlsplit(settings.PUBLIC_URL).netloc}, timeout=5, retries=False) as pool:
        for pause in WEB_PAUSES_SECONDS:
            time.sleep(pause)
            try:
                response = pool.request("GET", f"{settings.STATUS_WEB_URL}{path}", redirect=False)
            except urllib3.exceptions.HTTPError:
                continue
            if response.status == HTTPStatus.OK and expected in response.data:
                return ServiceHealth.OPERATIONAL
    return ServiceHealth.OUTAGE


def measure_regions(now: datetime) -> list[StatusComponent]:
    """Judge the regions that are open or in use, and not reserved. At most three statements."""
    counts, probes, found = _count_clusters(), probe_edges(), []
    for region in Region.objects.filter(Q(is_open=True) | Q(cluster_count__gt=0), reserved_for=[]).order_by(
        "name", "pk"
    ):
        count, connected = counts.get(region.pk, defaultdict(int)), probes.get(region.pk)
        if region.lost_since and (region.unreachable_since or not count["total"]):
            engines = backups = ServiceHealth.OUTAGE
        elif region.maintenance_since:
            engines = backups = ServiceHealth.MAINTENANCE
        elif region.unreachable_since or not region.answered_at or now - region.answered_at > MAX_AGE:
            # Engines serve without their region's API server, so only a connection can tell.
            engines = ServiceHealth.OPERATIONAL if connected and all(connected) else ServiceHealth.UNKNOWN
            backups = ServiceHealth.UNKNOWN
        else:
            engines = _judge(count["total"], count["observed"], count["down"])
            backups = _judge(count["protected"], count["protected_observed"], count["failing"])
        if connected and not any(connected):
            engines = ServiceHealth.OUTAGE
        found += [
            StatusComponent(f"{region.pk}/engines", region.name, "Engines", engines),
            StatusComponent(f"{region.pk}/backups", region.name, "Backups", backups),
        ]
    return found


def _judge(total: int, observed: int, failing: int) -> ServiceHealth:
    if not total:
        return ServiceHealth.UNUSED
    if failing >= OUTAGE_SHARE * total:
        return ServiceHealth.OUTAGE
    if failing >= DEGRADED_SHARE * total:
        return ServiceHealth.DEGRADED
    return ServiceHealth.OPERATIONAL if 2 * observed > total else ServiceHealth.UNKNOWN


def _count_clusters() -> dict[str, Any]:
    # A watched cluster is observed rarely, so its conditions hold until its next observation is overdue.
    is_observed = (IS_AVAILABLE | IS_UNAVAILABLE) & ~Q(due_at__lt=Now() - MAX_AGE)
    is_silent = (
        Q(reading__read_at__gt=F("observed_at"), reading__nodes__contains=[{"status": NodeStatus.NO_RESPONSE}])
        & Q(reading__read_at__gt=Now() - MAX_AGE, is_asleep=False)
        & ~Q(reading__nodes__contains=[{"status": NodeStatus.SERVING}])
        & ~IS_UNMANAGEABLE
    )
    is_protected = Q(archive_days__gt=0) | Q(backup_every_hours__gt=0)
    finished = Backup.objects.taken().filter(cluster=OuterRef("pk"), finished_at__gt=Now() - timedelta(hours=1))
    is_failing = (
        has_condition(reason=conditions.ARCHIVE_FAILING)
        | Q(last_backup=BackupState.FAILED)
        | Q(pk__in=Cluster.objects.backup_overdue().values("pk"))
    )
    rows: Any = expected_to_serve(Cluster.objects.named())
    counted = (
        rows.alias(last_backup=Subquery(finished.order_by("-number").values("state")[:1]))
        .values("region")
        .annotate(
            total=Count("pk"),
            observed=Count("pk", filter=is_observed),
            down=Count("pk", filter=(is_observed & IS_UNAVAILABLE) | is_silent),
            protected=Count("pk", filter=is_protected),
            protected_observed=Count("pk", filter=is_protected & is_observed),
            failing=Count("pk", filter=is_protected & is_observed & is_failing),
        )
    )
    return {row["region"]: row for row in counted}
