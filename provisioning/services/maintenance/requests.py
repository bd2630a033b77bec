"""What a team decides: its cluster's window, and to apply or postpone maintenance."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.db import transaction

from billing.pricing.hours import WeeklyHours
from common.errors import Conflict, InvalidRequest, NotFound
from provisioning import policy
from provisioning.domain.enums import OperationKind
from provisioning.models import Cluster, MaintenanceWindow, Operation, PendingMaintenance
from provisioning.policy.maintenance import MIN_WINDOW, MaintenanceState
from provisioning.selectors import maintenance as read
from provisioning.services.changes import lock_for_change
from provisioning.services.maintenance import pending
from tenants import audit
from tenants.actor import Actor
from tenants.services.organizations import lock_organization


@transaction.atomic
def save_window(
    *, actor: Actor, cluster_id: UUID, hours: WeeklyHours, is_volunteer: bool = False, now: datetime
) -> read.WindowDetail:
    """Set a cluster's window. Pending maintenance moves with it, but never past its deadline."""
    cluster, _ = lock_for_change(actor, cluster_id, None, policy.OtherChange.SCHEDULE)
    if hours.length < MIN_WINDOW:
        raise InvalidRequest("A maintenance window lasts at least an hour.", field="ends")
    before = read.window_of(cluster)
    MaintenanceWindow(
        organization_id=cluster.organization_id,
        cluster=cluster,
        weekdays=sorted(hours.weekdays),
        starts=hours.starts,
        ends=hours.ends,
        time_zone=hours.time_zone,
        is_volunteer=is_volunteer,
    ).save()
    return _follow_window(actor, cluster, before, now)


@transaction.atomic
def reset_window(*, actor: Actor, cluster_id: UUID, now: datetime) -> None:
    """Go back to the default window, and stop volunteering."""
    cluster, _ = lock_for_change(actor, cluster_id, None, OperationKind.UPDATE)
    before = read.window_of(cluster)
    MaintenanceWindow.objects.filter(cluster=cluster).delete()
    cluster.refresh_from_db()
    _follow_window(actor, cluster, before, now)


def _follow_window(actor: Actor, cluster: Cluster, before: read.WindowDetail, now: datetime) -> read.WindowDetail:
    after = read.window_of(cluster)
    if after != before:
        pending.replan(read.all_waiting().filter(cluster=cluster).select_for_update(of=("self",)), now)
        changes = {
            "cluster": (None, cluster.name),
            "window": (before.hours, after.hours),
            "is_volunteer": (before.is_volunteer, after.is_volunteer),
        }
        audit.record(actor, action="cluster.maintenance_window_changed", target=cluster, changes=changes)
    return after


@transaction.atomic
def apply_now(
    *, actor: Actor, cluster_id: UUID, maintenance_id: UUID, expected_generation: int | None = None
) -> Operation:
    """Start maintenance as the team's own change, which waits for no window or limit. Raises what that change does."""
    lock_organization(actor.organization)
    return pending.start(actor, _lock_waiting(actor, cluster_id, maintenance_id, expected_generation))


@transaction.atomic
def postpone(*, actor: Actor, cluster_id: UUID, maintenance_id: UUID, now: datetime) -> read.MaintenanceDetail:
    """Move maintenance to the window after the planned one. Raises `Conflict` if that is past the deadline."""
    row = _lock_waiting(actor, cluster_id, maintenance_id, None)
    detail = read.detail_of(row, now)
    if row.deadline is None:
        raise Conflict("This maintenance has no date yet. You can postpone it when it has one.")
    if detail.postpones_to is None:
        raise Conflict(f"No later window begins before the deadline, {policy.format_instant(row.deadline)}.")
    row.not_before = detail.postpones_to
    pending.replan([row], now)
    changes = {"cluster": (None, row.cluster.name), "starts_at": (detail.starts_at, row.due_at)}
    audit.record(actor, action="cluster.maintenance_postponed", target=row.cluster, changes=changes)
    return read.detail_of(row, now)


def _lock_waiting(actor: Actor, cluster_id: UUID, maintenance_id: UUID, generation: int | None) -> PendingMaintenance:
    cluster, _ = lock_for_change(actor, cluster_id, generation, policy.OtherChange.SCHEDULE)
    row = cluster.maintenance.select_for_update().filter(pk=maintenance_id).first()
    if row is None:
        raise NotFound("This cluster has no such maintenance.")
    if row.state != MaintenanceState.WAITING or not pending.is_needed(row):
        raise Conflict("This maintenance has already started, or is no longer needed.")
    return row
