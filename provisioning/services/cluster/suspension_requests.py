"""What members and programs decide about suspensions: a cluster's schedule, and the answer to a budget."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db import transaction

from billing.pricing.hours import WeeklyHours
from billing.services.budgets import record_answer
from common.errors import Conflict
from provisioning.domain.enums import OperationKind, SuspensionReason
from provisioning.errors import ConfirmationNeeded
from provisioning.models import Cluster, SuspensionSchedule, SuspensionState
from provisioning.policy import OtherChange
from provisioning.policy.confirmations import needs_confirmation
from provisioning.selectors import suspensions as read
from provisioning.services.changes import lock_for_change
from provisioning.services.cluster.automatic_suspensions import request_checks
from provisioning.services.cluster.clusters import suspend_cluster
from provisioning.services.validating.spending import check_longer_hours
from tenants import audit
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now


@transaction.atomic
def save_schedule(
    *, actor: Actor, cluster_id: UUID, hours: WeeklyHours, is_confirmed: bool = False, now: datetime
) -> SuspensionSchedule:
    """Set the hours in which a cluster runs. Outside them it is suspended, also right now.

    Raises:
        ConfirmationNeeded: the cluster is protected or not for development, and no person has confirmed these hours.
    """
    cluster, _ = lock_for_change(actor, cluster_id, None, OtherChange.SCHEDULE)
    before = read.find_schedule(cluster)
    if before and before.hours == hours and read.is_schedule_active(before, cluster):
        return before
    if before and hours.share_paused < before.hours.share_paused:
        check_longer_hours(actor, cluster)
    confirmed_by = _check_confirmation(actor, cluster, is_confirmed=is_confirmed)
    fields = {"starts": hours.starts, "ends": hours.ends, "time_zone": hours.time_zone, "confirmed_by": confirmed_by}
    schedule = SuspensionSchedule(
        organization_id=actor.organization, cluster=cluster, weekdays=sorted(hours.weekdays), saved_at=now, **fields
    )
    schedule.save()
    request_checks([cluster], now=now)
    changes = {"cluster": (None, cluster.name), "runs": (before, hours), "confirmed_by": (None, confirmed_by)}
    audit.record(actor, action="cluster.sleep_calendar_saved", target=cluster, changes=changes)
    return schedule


@transaction.atomic
def remove_schedule(*, actor: Actor, cluster_id: UUID, now: datetime) -> None:
    """Remove a cluster's schedule. If that has suspended the cluster, it is resumed. Raises `NotFound`."""
    cluster, _ = lock_for_change(actor, cluster_id, None, OperationKind.UPDATE)
    schedule = read.get_schedule(cluster)
    check_longer_hours(actor, cluster)
    changes = {"cluster": (None, cluster.name), "runs": (schedule.hours, None)}
    schedule.delete()
    request_checks([cluster], now=now)
    audit.record(actor, action="cluster.sleep_calendar_removed", target=cluster, changes=changes)


@transaction.atomic
def answer_budget(*, actor: Actor, cluster_ids: Collection[str], now: datetime) -> None:
    """Answer a budget's question: suspend these clusters, or none, until somebody resumes them.

    Raises:
        Conflict: the question is closed, or one of the clusters cannot be suspended. Nothing is changed then.
    """
    clusters = [row for row in read.list_suspendable_clusters(actor) if str(row.pk) in cluster_ids]
    if len(clusters) != len(set(cluster_ids)):
        raise Conflict("One of these clusters was suspended, protected or deleted in the meantime. Choose again.")
    record_answer(actor=actor, suspended_names=[row.name for row in clusters], now=now)
    for row in clusters:
        suspend_cluster(actor=actor, cluster_id=row.pk, expected_generation=row.spec_generation)
        # Later than the operation, which would otherwise count as overruling this suspension.
        state = {"reason": SuspensionReason.BUDGET_CONFIRMED, "since": database_now(), "until": None}
        SuspensionState.objects.update_or_create(organization_id=row.organization_id, cluster=row, defaults=state)


def _check_confirmation(actor: Actor, cluster: Cluster, *, is_confirmed: bool) -> str:
    """Return who has confirmed the schedule, or "" if the cluster needs no confirmation."""
    if not needs_confirmation(cluster.stage, is_protected=cluster.is_protected):
        return ""
    problem = "This cluster is protected or not for development. Clients cannot reach a suspended cluster."
    if actor.kind is not PrincipalKind.PERSON:
        raise ConfirmationNeeded(f"{problem} A person must set its suspension schedule, in the console.")
    if not is_confirmed:
        raise ConfirmationNeeded(f"{problem} Confirm that it may be suspended.", field="is_confirmed")
    return actor.label
