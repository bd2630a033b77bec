"""Suspends and resumes clusters for their schedules and budgets. Several clock processes may do so at once.

Each check compares what is wanted now with the cluster, so one that is late, repeated or cut off does no harm.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from billing.enums import BudgetAction
from billing.selectors.budgets import list_armed_budgets, list_suspension_orders
from billing.services import budget_evaluation
from common.errors import ControlPlaneError
from provisioning.domain.enums import OPEN_STATES, SuspensionReason
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation, SuspensionState
from provisioning.policy.confirmations import needs_confirmation
from provisioning.policy.kinds import list_kinds
from provisioning.policy.suspensions import Suspension, choose_suspension
from provisioning.selectors import suspensions as read
from provisioning.services.cluster.clusters import resume_cluster, suspend_cluster
from tenants.actor import Actor, PrincipalKind
from tenants.db_errors import is_unavailable
from tenants.models import Organization
from tenants.periodic import isolating, skip_locked
from tenants.roles import Permission

logger = logging.getLogger(__name__)

BATCH = 500
RETRY_DELAY = timedelta(minutes=1)

_BUDGET_REASONS = {
    BudgetAction.SUSPEND_AT_NIGHT: SuspensionReason.BUDGET_AT_NIGHT,
    BudgetAction.SUSPEND: SuspensionReason.BUDGET,
}
# Operations and the audit trail name these as the actor, and so say why.
_ACTOR_LABELS = {
    SuspensionReason.SCHEDULE: "Suspension schedule",
    SuspensionReason.BUDGET_AT_NIGHT: "Budget’s night rule",
    SuspensionReason.BUDGET: "Budget",
}


def evaluate_due_budgets(*, now: datetime) -> None:
    """Evaluate a batch of budgets, and make the clusters due that they want suspended."""
    claimed = budget_evaluation.claim_due(now=now)
    if not claimed:
        return
    try:
        _evaluate(claimed, now)
    except Exception as error:
        if is_unavailable(error):
            raise
        for organization_id in claimed:
            with isolating(Organization(pk=organization_id)):
                _evaluate([organization_id], now)


@transaction.atomic
def _evaluate(organization_ids: list[UUID], now: datetime) -> None:
    suspending = budget_evaluation.evaluate_budgets(organization_ids=organization_ids, now=now)
    clusters = Cluster.objects.counted().filter(read.IS_DEVELOPMENT, organization_id__in=suspending)
    request_checks(clusters.order_by("pk").only("organization_id"), now=now)
    # A budget may have been changed and armed again before anything saw it disarmed.
    states = SuspensionState.objects.filter(organization_id__in=organization_ids)
    states.filter(reason__in=_BUDGET_REASONS.values()).update(due_at=now)


def request_checks(clusters: Iterable[Cluster], *, now: datetime) -> None:
    """Make these clusters due for a check."""
    states = [SuspensionState(organization_id=row.organization_id, cluster=row, due_at=now) for row in clusters]
    SuspensionState.objects.bulk_create(
        states, update_conflicts=True, unique_fields=["cluster"], update_fields=["due_at"]
    )


def check_due_clusters(*, now: datetime) -> None:
    """Suspend or resume a batch of due clusters. A refused change is tried again a minute later."""
    for cluster_id in list(query_due(now).order_by("due_at").values_list("pk", flat=True)[:BATCH]):
        with isolating(Cluster(pk=cluster_id)):
            _check_cluster(cluster_id, now)


def query_due(now: datetime | Now) -> QuerySet[SuspensionState]:
    """Return the states of the clusters that `check_due_clusters` would check."""
    has_changed = ~Q(checked_generation=F("cluster__spec_generation"))
    is_disarmed = Q(reason__in=_BUDGET_REASONS.values()) & ~Q(
        organization__in=list_armed_budgets().values("organization")
    )
    return SuspensionState.objects.filter(
        Q(due_at__lte=now) | has_changed | is_disarmed, cluster__deleted_at=None
    ).exclude(cluster__lifecycle=Lifecycle.DELETED)


@transaction.atomic
def _check_cluster(cluster_id: UUID, now: datetime) -> None:
    # The cluster is locked first, as for any change. Its stage and protection then hold until it is suspended.
    cluster = skip_locked(Cluster.objects.filter(pk=cluster_id)).first()
    due = query_due(now).select_for_update(of=("self",)).filter(pk=cluster_id)
    if cluster is None or (state := due.first()) is None:
        return
    overruled_at = read.find_overruled_at(cluster)
    if not read.is_current(state, cluster, overruled_at):
        _describe_suspension(state, None, now)
    suspension, state.due_at = choose_suspension(_list_wanted(cluster, now), overruled_at=overruled_at, now=now)
    if not _follow(cluster, state, suspension, now):
        state.due_at = now + RETRY_DELAY
    state.checked_generation = Cluster.objects.values_list("spec_generation", flat=True).get(pk=cluster_id)
    state.save()


def _list_wanted(cluster: Cluster, now: datetime) -> Iterator[Suspension]:
    schedule = read.find_schedule(cluster)
    if schedule and read.is_schedule_active(schedule, cluster):
        since, until = schedule.hours.find_pause(now)
        yield Suspension(SuspensionReason.SCHEDULE, max(since, schedule.saved_at), until)
    if not needs_confirmation(cluster.stage, is_protected=cluster.is_protected):
        for order in list_suspension_orders(cluster.organization_id, now):
            yield Suspension(_BUDGET_REASONS[order.action], order.since, order.until)


def _follow(cluster: Cluster, state: SuspensionState, suspension: Suspension | None, now: datetime) -> bool:
    """Bring the cluster and its state in line with `suspension`. Return False if that must wait."""
    if state.reason in read.TEMPORARY_REASONS:
        if suspension is None and not _try_change(resume_cluster, cluster, SuspensionReason(state.reason)):
            return False
        _describe_suspension(state, suspension, now)
    elif suspension and cluster.lifecycle == Lifecycle.RUNNING:
        if _must_keep_running(cluster) or not _try_change(suspend_cluster, cluster, suspension.reason):
            return False
        _describe_suspension(state, suspension, now)
    return True


def _must_keep_running(cluster: Cluster) -> bool:
    """Return whether a suspension would cancel a backup or a decision, or stop the nodes that survived a loss."""
    if read.runs_for_last_backup(cluster):
        return True
    kinds = list_kinds(lambda declared: declared.defers_suspension or declared.is_rollout or declared.changes_region)
    return cluster.data_loss is not None or cluster.operations.filter(kind__in=kinds, state__in=OPEN_STATES).exists()


def _describe_suspension(state: SuspensionState, suspension: Suspension | None, now: datetime) -> None:
    if suspension:
        state.reason, state.since, state.until = suspension.reason, now, suspension.until
    else:
        state.reason, state.since, state.until = "", None, None


def _try_change(change: Callable[..., Operation], cluster: Cluster, reason: SuspensionReason) -> bool:
    if cluster.pause_reason:  # its row may be outdated
        return False
    permissions = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE})
    actor = Actor(PrincipalKind.SYSTEM, "", _ACTOR_LABELS[reason], cluster.organization_id, permissions)
    try:
        change(actor=actor, cluster_id=cluster.pk)
    except ControlPlaneError as error:
        logger.info("suspension change postponed: %s", error.code, extra={"cluster_id": cluster.pk})
        return False
    return True
