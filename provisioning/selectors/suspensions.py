"""Reads suspension schedules, why clusters are suspended, and what a budget would do to them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from django.db.models import Max, Q, QuerySet

from billing.models import Budget
from billing.pricing.hours import WeeklyHours
from billing.pricing.simulation import Simulation
from billing.selectors.forecast import estimate_saving
from billing.selectors.simulations import simulate_last_month
from common.errors import NotFound
from provisioning.domain.enums import Stage, SuspensionReason
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation, SuspensionSchedule, SuspensionState
from provisioning.policy.confirmations import needs_confirmation
from provisioning.policy.kinds import list_kinds
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission

# The opposite of `policy.confirmations.needs_confirmation`, as a filter for clusters.
IS_DEVELOPMENT = Q(stage=Stage.DEV, is_protected=False, drill_of=None)
TEMPORARY_REASONS = (SuspensionReason.SCHEDULE, SuspensionReason.BUDGET_AT_NIGHT, SuspensionReason.BUDGET)
# In the changes of the operations with which an operator's suspension begins and ends. They overrule no schedule.
OPERATOR_SUSPENSION = "suspended_by_operator"
CLOSURE_SUSPENSION = "organization_closing"
DEBT_SUSPENSION = "suspended_for_debt"
# Likewise, when a suspended cluster runs only for the backup before its deletion.
LAST_BACKUP = "runs_for_last_backup"
_IMPOSED = (OPERATOR_SUSPENSION, CLOSURE_SUSPENSION, DEBT_SUSPENSION, LAST_BACKUP)


@dataclass(frozen=True, slots=True)
class BudgetSimulation:
    """A budget's simulation, with the name of each cluster that it would have suspended, and the seconds."""

    result: Simulation
    suspended: list[tuple[str, int]]


@dataclass(frozen=True, slots=True)
class SchedulePreview:
    """What a schedule means for a cluster. `since` and `until` are those of the present or next suspension."""

    hours_suspended: float
    saving: int
    currency: str
    since: datetime
    until: datetime
    is_suspended_now: bool


def preview_schedule(cluster: Cluster, hours: WeeklyHours, now: datetime) -> SchedulePreview:
    """Return the hours suspended in a week, and the saving in a month."""
    share = hours.share_paused
    saving, currency = estimate_saving(
        cluster.organization_id, cluster.pk, cluster.size_id, share_paused=share, now=now
    )
    since, until = hours.find_pause(now)
    return SchedulePreview(round(share * 7 * 24, 1), saving, currency, since, until, is_suspended_now=since <= now)


def find_schedule(cluster: Cluster) -> SuspensionSchedule | None:
    """Return a cluster's schedule, if it has one."""
    return SuspensionSchedule.objects.for_organization(cluster.organization_id).filter(cluster=cluster).first()


def get_schedule(cluster: Cluster) -> SuspensionSchedule:
    """Return a cluster's schedule. Raises `NotFound`."""
    if (schedule := find_schedule(cluster)) is None:
        raise NotFound("This cluster has no suspension schedule.")
    return schedule


def is_schedule_active(schedule: SuspensionSchedule, cluster: Cluster) -> bool:
    """Return whether a schedule applies. It does not if the cluster has come to need a confirmation that it lacks."""
    return bool(schedule.confirmed_by) or not needs_confirmation(cluster.stage, is_protected=cluster.is_protected)


def find_suspension(cluster: Cluster) -> SuspensionState | None:
    """Return which schedule or budget keeps a cluster suspended, if any. No query for one that runs."""
    if cluster.lifecycle != Lifecycle.SUSPENDED:
        return None
    state = SuspensionState.objects.for_organization(cluster.organization_id).filter(cluster=cluster).first()
    return state if state and is_current(state, cluster, find_overruled_at(cluster)) else None


def is_current(state: SuspensionState, cluster: Cluster, overruled_at: datetime | None) -> bool:
    """Return whether the cluster's suspension is still the one that the state describes."""
    is_overruled = state.since is None or (overruled_at is not None and overruled_at > state.since)
    return cluster.lifecycle == Lifecycle.SUSPENDED and not is_overruled


def find_overruled_at(cluster: Cluster) -> datetime | None:
    """Return when a person or a program last started or suspended the cluster. An undone deletion does neither."""
    creations = list_kinds(lambda declared: declared.creates_cluster)
    operations = Operation.objects.filter(Q(kind__in=creations) | Q(changes__has_key="lifecycle"))
    is_imposed = Q(actor_kind=PrincipalKind.SYSTEM) | Q(changes__has_any_keys=_IMPOSED)
    requested = operations.exclude(is_imposed).filter(cluster=cluster)
    deletions = list_kinds(lambda declared: declared.deletes_cluster or declared.undoes_deletion)
    latest: datetime | None = requested.exclude(kind__in=deletions).aggregate(at=Max("created_at"))["at"]
    return latest


def runs_for_last_backup(cluster: Cluster) -> bool:
    """Return whether the cluster was started only for the backup before its deletion."""
    if cluster.lifecycle != Lifecycle.RUNNING:
        return False
    latest = cluster.operations.filter(changes__has_key="lifecycle").order_by("spec_generation", "created_at").last()
    return latest is not None and LAST_BACKUP in latest.changes


def list_development_clusters(actor: Actor) -> list[Cluster]:
    """Return the clusters that an armed budget may suspend."""
    return list(_list_clusters(actor).filter(IS_DEVELOPMENT))


def list_suspendable_clusters(actor: Actor) -> list[Cluster]:
    """Return the clusters that a budget asks about: the unprotected ones that run, or will run again by themselves."""
    resuming = SuspensionState.objects.filter(reason__in=TEMPORARY_REASONS).values("cluster")
    clusters = _list_clusters(actor).filter(Q(lifecycle=Lifecycle.RUNNING) | Q(pk__in=resuming), is_protected=False)
    return list(clusters.filter(suspension_reason="").select_related("size"))


def simulate_budget(budget: Budget, now: datetime) -> BudgetSimulation:
    """Simulate the budget on last month. Clusters count with their latest stage, also those deleted since."""
    clusters = Cluster.objects.for_organization(budget.organization_id).filter(IS_DEVELOPMENT)
    names = dict(clusters.values_list("pk", "name"))
    result = simulate_last_month(budget, names, now)
    suspended = sorted((names[key], seconds) for key, seconds in result.suspended_seconds.items())
    return BudgetSimulation(result, suspended)


def _list_clusters(actor: Actor) -> QuerySet[Cluster]:
    actor.require(Permission.CLUSTERS_READ)
    return Cluster.objects.for_actor(actor).counted().order_by("name")
