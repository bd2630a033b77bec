"""Give clusters more disk or memory before they run short, up to their ceilings.

A growth is an ordinary request, so the policy, the plan and billing judge it like a person's.

Design: docs/design/operations.md#growing-a-disk
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q
from django.db.models.functions import Now

from billing.errors import ApprovalRequired, CardRequired, InArrears, LimitReached, TermsNotAccepted
from billing.pricing.periods import Period
from billing.selectors.budgets import list_armed_budgets
from common.errors import ControlPlaneError
from provisioning.domain import sizing
from provisioning.domain.enums import OPEN_STATES, OperationKind, OperationState, StepKind
from provisioning.domain.sizing import GROWTH_ACTOR, GROWTH_PERCENT, MIB_PER_GIB, WATCH_PERCENT, Obstacle, Resource
from provisioning.domain.spec import Lifecycle
from provisioning.errors import OperationInProgress
from provisioning.models import Cluster, Operation, OperationStep, Size
from provisioning.models.clusters import HAS_CEILING, ClusterQuerySet
from provisioning.policy.confirmations import needs_confirmation
from provisioning.selectors.costs import estimate_sizes
from provisioning.selectors.options import sizes_with_more_memory
from provisioning.selectors.quota import find_largest_disk_gib
from provisioning.services.changes import apply_change
from provisioning.services.cluster.automatic_restarts import PARALLEL_RESTARTS
from provisioning.services.cluster.disks import expand_disk
from provisioning.services.notifications.growth_mails import record_obstacle
from provisioning.services.validating.resizes import validate_resize
from provisioning.services.validating.validation import ValidatedChange
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.periodic import isolating
from tenants.roles import Permission

# How many may be open in one region. An expansion restarts nothing, and mostly waits for the storage driver.
_PARALLEL = {OperationKind.EXPAND_DISK: 50, OperationKind.RESIZE: PARALLEL_RESTARTS}
# The pause after an attempt that has failed or was cancelled. A resize that fails may restart the engine twice.
_RETRY_AFTER = {OperationKind.EXPAND_DISK: timedelta(hours=1), OperationKind.RESIZE: timedelta(hours=6)}
_MAX_READING_AGE = timedelta(minutes=5)
_RESTART_STEPS = (StepKind.STOP_ENGINE, StepKind.ROLLING_RESTART)


def grow_due() -> None:
    """Grow the clusters whose last reading calls for it, the fullest first."""
    for cluster_id in list(query_candidates().order_by("-reading__fill_percent").values_list("pk", flat=True)):
        with isolating(Cluster(pk=cluster_id)):
            _grow(cluster_id)


def query_candidates() -> ClusterQuerySet:
    """Return the clusters that are filling, or could not grow. One that has reached its ceiling stays among them."""
    return Cluster.objects.counted().filter(
        HAS_CEILING,
        Q(reading__fill_percent__gte=GROWTH_PERCENT) | ~Q(growth_obstacles={}),
        reading__read_at__gt=Now() - _MAX_READING_AGE,
        lifecycle=Lifecycle.RUNNING,
        is_asleep=False,
        pause_reason="",
        region__maintenance_since=None,
        region__unreachable_since=None,
    )


@transaction.atomic
def _grow(cluster_id: UUID) -> None:
    row = query_candidates().select_for_update(of=("self",), no_key=True).filter(pk=cluster_id).first()
    if row is None:
        return
    nodes = row.reading.nodes
    disk_percent = sizing.measure_disk_percent(nodes, row.disk_mib)
    if row.max_disk_gib and disk_percent >= GROWTH_PERCENT:
        _attempt(row, Resource.DISK, OperationKind.EXPAND_DISK, lambda: _request_disk(row, disk_percent))
    elif disk_percent < WATCH_PERCENT and any(node.get("history_bytes") for node in nodes):
        record_obstacle(row, Resource.DISK, None)
    if row.max_size_id and any(node.get("lasting_memory_percent", 0) >= GROWTH_PERCENT for node in nodes):
        # A resize would supersede an open operation, and a reading from before a resize says nothing any more.
        is_newer_resize = Q(kind=OperationKind.RESIZE, finished_at__gt=row.reading.read_at)
        if not row.operations.filter(Q(state__in=OPEN_STATES) | is_newer_resize).exists():
            _attempt(row, Resource.MEMORY, OperationKind.RESIZE, lambda: _request_memory(row))
        elif _has_late_operation(row):
            record_obstacle(row, Resource.MEMORY, Obstacle.HEALTH)
    elif 0 < sizing.measure_memory_percent(nodes) < WATCH_PERCENT:
        record_obstacle(row, Resource.MEMORY, None)


def _attempt(row: Cluster, resource: Resource, kind: OperationKind, request: Callable[[], Obstacle | None]) -> None:
    """Make a request if its turn has come, and record what prevents it. Only a success clears an obstacle."""
    in_region = Operation.objects.filter(kind=kind, state__in=OPEN_STATES, cluster__region=row.region_id)
    if in_region.filter(cluster=row).exists() or in_region.filter(actor_label=GROWTH_ACTOR).count() >= _PARALLEL[kind]:
        return
    obstacle = Obstacle.FAILURE if _has_failed_lately(row, kind) else _try(row, request)
    if obstacle is not None:
        record_obstacle(row, resource, obstacle)


def _has_failed_lately(row: Cluster, kind: OperationKind) -> bool:
    recent = row.operations.filter(kind=kind, finished_at__gt=Now() - _RETRY_AFTER[kind])
    if kind is OperationKind.RESIZE:
        # A person cancels a resize by another one, which says nothing about the next attempt.
        recent = recent.filter(actor_label=GROWTH_ACTOR)
    else:
        recent = recent.filter(Q(actor_label=GROWTH_ACTOR) | Q(state=OperationState.SUCCEEDED))
        recent = recent.exclude(error_code="superseded")
    last = recent.order_by("finished_at").last()
    return last is not None and last.state != OperationState.SUCCEEDED


def _try(row: Cluster, request: Callable[[], Obstacle | None]) -> Obstacle | None:
    if _is_over_budget(row):
        return Obstacle.BUDGET
    try:
        return request()
    except LimitReached:
        return Obstacle.PLAN
    except InArrears, ApprovalRequired, CardRequired, TermsNotAccepted:
        return Obstacle.PAYMENT
    except ControlPlaneError as error:
        is_brief = isinstance(error, OperationInProgress) and row.operations.filter(state__in=OPEN_STATES).exists()
        return None if is_brief and not _has_late_operation(row) else Obstacle.HEALTH


def _has_late_operation(row: Cluster) -> bool:
    return row.operations.filter(state__in=OPEN_STATES, deadline_at__lt=Now()).exists()


def _is_over_budget(row: Cluster) -> bool:
    """A budget holds back only the clusters that it may also suspend."""
    if needs_confirmation(row.stage, is_protected=row.is_protected):
        return False
    budgets = list_armed_budgets().filter(organization=row.organization_id, spent__gte=F("amount"))
    return budgets.filter(evaluated_at__gte=Period.at(database_now()).since).exists()


def _request_disk(row: Cluster, percent: int) -> Obstacle | None:
    disk_gib = sizing.choose_disk_gib(row.disk_mib, percent, row.max_disk_gib, _count_recent_enlargements(row))
    if disk_gib * MIB_PER_GIB <= row.disk_mib:
        return Obstacle.CEILING
    # A smaller step is better than none.
    disk_gib = min(disk_gib, find_largest_disk_gib(row))
    if disk_gib * MIB_PER_GIB <= row.disk_mib:
        return Obstacle.PLAN
    expand_disk(actor=_actor_for(row), cluster_id=row.pk, disk_gib=disk_gib)
    return None


def _count_recent_enlargements(row: Cluster) -> int:
    """Count the operations that have enlarged the volumes within `EXPANSION_WINDOW`, whatever their kind."""
    ended = row.operations.exclude(finished_at=None).order_by("finished_at")
    in_window = Q(finished_at__gt=Now() - sizing.EXPANSION_WINDOW)
    operations = ended.filter(changes__has_any_keys=["disk_mib", "plan_type"])
    # A resize enlarges the volumes before it restarts a node, and its rollback leaves them as they are.
    restarts = OperationStep.objects.filter(operation=OuterRef("pk"), kind__in=_RESTART_STEPS, attempts__gt=0)
    is_certain = Q(state=OperationState.SUCCEEDED) | Q(Exists(restarts))
    judged = operations.annotate(is_recent=in_window, has_enlarged=is_certain)
    disk_of_size = dict(Size.objects.values_list("pk", "disk_mib"))
    count = 0
    largest_mib = 0
    for changes, has_enlarged, is_recent in judged.values_list("changes", "has_enlarged", "is_recent"):
        before_mib, after_mib = changes.get("disk_mib") or [disk_of_size.get(slug) for slug in changes["plan_type"]]
        # The disk of an operation that has failed or was cancelled may have arrived all the same.
        if not after_mib or (not has_enlarged and after_mib > row.disk_mib):
            continue
        # A creation has no disk before it, and a volume never shrinks with its size.
        if is_recent and before_mib and after_mib > max(before_mib, largest_mib):
            count += 1
        largest_mib = max(largest_mib, after_mib)
    return count


def _request_memory(row: Cluster) -> Obstacle | None:
    larger = sizes_with_more_memory(row)
    size = _choose_size(row, larger)
    if size is None:
        return Obstacle.CEILING if larger else Obstacle.CATALOGUE
    apply_change(_actor_for(row), row.pk, None, OperationKind.RESIZE, lambda locked: _validate_growth(locked, size))
    return None


def _choose_size(row: Cluster, larger: list[Size]) -> Size | None:
    """Return the cheapest of these sizes that exceeds the ceilings in nothing, including their price."""
    largest = row.largest_size
    sizes = [size for size in larger if size.memory_mib <= largest.memory_mib and size.disk_mib <= row.largest_disk_mib]
    if not sizes:
        return None
    prices = estimate_sizes(row, [*sizes, largest])
    cheapest = min(sizes, key=prices.__getitem__)
    return cheapest if prices[cheapest] <= prices[largest] else None


def _validate_growth(row: Cluster, size: Size) -> ValidatedChange:
    """Validate a resize that keeps the cluster's disk, even if the new size has a smaller one."""
    if size.disk_mib < row.disk_mib:
        row.expanded_disk_mib = row.disk_mib
    change = validate_resize(size.slug)(row)
    kept = {"expanded_disk_mib": row.expanded_disk_mib, "outgrown_sizes": sorted({*row.outgrown_sizes, row.size_id})}
    return replace(change, fields={**change.fields, **kept})


def _actor_for(row: Cluster) -> Actor:
    permissions = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE})
    return Actor(PrincipalKind.SYSTEM, "", GROWTH_ACTOR, row.organization_id, permissions)
