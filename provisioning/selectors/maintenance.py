"""Read a cluster's maintenance window and its pending maintenance."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from django.db.models.functions import Now

from billing.pricing.hours import WeeklyHours
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, MaintenanceWindow, PendingMaintenance
from provisioning.policy import maintenance as rules
from provisioning.policy.maintenance import MaintenanceKind, MaintenanceState
from tenants.actor import Actor
from tenants.scoping import OrganizationQuerySet

MAX_ANNOUNCED = 10


@dataclass(frozen=True, slots=True)
class WindowDetail:
    """A cluster's window, chosen or not."""

    hours: WeeklyHours
    is_volunteer: bool = False
    is_default: bool = False


@dataclass(frozen=True, slots=True)
class MaintenanceDetail:
    """Pending maintenance as its team sees it. The times are None if it has no date, or cannot be postponed."""

    row: PendingMaintenance
    starts_at: datetime | None = None
    postpones_to: datetime | None = None
    waits_for: str = ""


def window_of(cluster: Cluster) -> WindowDetail:
    """Return a cluster's window. One query, unless `window` was selected with it."""
    try:
        return WindowDetail(cluster.window.hours, cluster.window.is_volunteer)
    except MaintenanceWindow.DoesNotExist:
        return WindowDetail(rules.default_window(cluster.pk), is_default=True)


def all_waiting() -> OrganizationQuerySet[PendingMaintenance]:
    """Return the maintenance that has not started, in all organizations."""
    return PendingMaintenance.objects.filter(state=MaintenanceState.WAITING).select_related("cluster__window")


def planned_start(row: PendingMaintenance, now: datetime) -> datetime | None:
    """Return when it may start next, or None if it is only announced."""
    if row.deadline is None:
        return None
    return rules.next_start(window_of(row.cluster).hours, earliest=max(now, row.not_before), deadline=row.deadline)


def list_announced(actor: Actor) -> list[PendingMaintenance]:
    """Return the organization's next maintenance, for notifications. One query."""
    rows = all_waiting().for_actor(actor).exclude(cluster__lifecycle=Lifecycle.DELETED)
    return list(rows.order_by("due_at", "pk")[:MAX_ANNOUNCED])


def list_pending(cluster: Cluster) -> list[MaintenanceDetail]:
    """Return the unfinished maintenance of a cluster that the caller may read: at most one of each kind."""
    rows = cluster.maintenance.filter(state__in=rules.UNFINISHED).annotate(now=Now()).order_by("kind")
    return [detail_of(row, row.now) for row in rows]


def detail_of(row: PendingMaintenance, now: datetime) -> MaintenanceDetail:
    """Return when maintenance starts, and what it waits for besides that time."""
    if row.state != MaintenanceState.WAITING:
        return MaintenanceDetail(row)
    if row.deadline is None or (start := planned_start(row, now)) is None:
        return MaintenanceDetail(
            row, waits_for="This maintenance gets a date when the release has run well on other clusters."
        )
    later = rules.postponed_start(window_of(row.cluster).hours, planned=start, deadline=row.deadline)
    is_stopped = row.kind == MaintenanceKind.UPGRADE and row.cluster.lifecycle != Lifecycle.RUNNING
    return MaintenanceDetail(
        row, start, later, "This maintenance waits while the cluster is suspended." if is_stopped else row.refusal
    )
