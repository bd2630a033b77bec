"""The clock process's part: start the maintenance that is due, and record how it has ended."""

from __future__ import annotations

from collections import Counter
from datetime import datetime, timedelta
from functools import reduce
from operator import or_
from uuid import UUID

from django.db import connection, transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet

from common.errors import ControlPlaneError
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.models import Cluster, Operation, PendingMaintenance
from provisioning.policy.maintenance import MaintenanceState
from provisioning.selectors.maintenance import all_waiting, planned_start
from provisioning.services.maintenance import pending
from provisioning.services.maintenance.kinds import KINDS, STARTERS
from tenants.actor import Actor, PrincipalKind
from tenants.periodic import isolating, skip_locked
from tenants.roles import Permission
from tenants.services.organizations import lock_organization

BATCH = 500
MAX_STARTS = 25
RETRY_DELAY = timedelta(minutes=5)
# A team that cancels the operation is left alone for this long.
CANCEL_DELAY = timedelta(hours=12)

# Maintenance never supersedes another change.
IS_IDLE = Q(
    ~Exists(Operation.objects.filter(cluster=OuterRef("cluster"), state__in=OPEN_STATES)),
    cluster__previous_release=None,
)
_PERMISSIONS = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE})


def actor_in(organization_id: UUID) -> Actor:
    """Return the actor that a team sees on the operations of maintenance."""
    return Actor(PrincipalKind.SYSTEM, "", "Maintenance", organization_id, _PERMISSIONS)


def lock_starts() -> None:
    """Keep every clock process from starting maintenance until this transaction ends. Take it before any row's lock."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended('flowplane.maintenance', 0))")


@transaction.atomic
def record_results(now: datetime) -> None:
    """Follow the operations that have ended, and cancel the maintenance that is no longer needed."""
    lock_starts()
    _started().filter(operation__state=OperationState.SUCCEEDED).update(state=MaintenanceState.COMPLETED)
    _started().filter(operation__state=OperationState.FAILED).update(state=MaintenanceState.FAILED)
    interrupted = list(_started().filter(operation__state=OperationState.CANCELLED).select_related("cluster__window"))
    for row in interrupted:
        row.state, row.operation, row.not_before = MaintenanceState.WAITING, None, now + CANCEL_DELAY
    pending.replan(interrupted, now)
    has_left = reduce(or_, (Q(kind=kind) & ~Q(source=F(f"cluster__{it.source_field}")) for kind, it in KINDS.items()))
    pending.cancel(all_waiting().filter((has_left & IS_IDLE) | Q(cluster__deleted_at__isnull=False)))


def start_due(now: datetime) -> None:
    """Start what is due, within the limits: a few in each region, and one in each organization."""
    in_region = Counter(_started().values_list("cluster__region", flat=True))
    rows = _startable(now)
    for region, running in in_region.items():
        rows = rows.exclude(cluster__region=region, max_parallel__lte=running)
    with transaction.atomic():
        batch = list(skip_locked(rows).order_by("due_at", "pk")[:BATCH])
        missed = {row for row in batch if planned_start(row, now) != now}
        pending.replan(missed, now)
    tried = set()
    for row in batch:
        if row in missed or row.organization_id in tried or in_region[row.cluster.region_id] >= row.max_parallel:
            continue
        in_region[row.cluster.region_id] += _try_start(row, now)
        tried.add(row.organization_id)
        if len(tried) == MAX_STARTS:
            return


def query_unhindered(now: datetime) -> QuerySet[PendingMaintenance]:
    """Return the due maintenance that no limit holds back, because none runs in its region."""
    return _startable(now).filter(max_parallel__gt=0).exclude(cluster__region__in=_started().values("cluster__region"))


def _started() -> QuerySet[PendingMaintenance]:
    return PendingMaintenance.objects.filter(state=MaintenanceState.STARTED)


def _startable(now: datetime) -> QuerySet[PendingMaintenance]:
    return all_waiting().filter(
        reduce(or_, (Q(kind=kind) & KINDS[kind].is_ready for kind in STARTERS)),
        IS_IDLE,
        ~Q(organization__in=_started().values("organization")),
        due_at__lte=now,
        cluster__pause_reason="",
        cluster__region__maintenance_since=None,
        cluster__region__unreachable_since=None,
    )


@transaction.atomic
def _try_start(seen: PendingMaintenance, now: datetime) -> bool:
    lock_starts()
    lock_organization(seen.organization_id)
    cluster = Cluster.objects.select_for_update(no_key=True).get(pk=seen.cluster_id)
    row = _startable(now).select_for_update(of=("self",)).filter(pk=seen.pk).first()
    running = _started().filter(cluster__region=cluster.region_id)
    if row is None or not pending.is_needed(row) or running.count() >= row.max_parallel:
        return False
    refusal = "Flowplane could not start this maintenance, and tries again."
    with isolating(cluster):
        try:
            with transaction.atomic():
                pending.start(actor_in(row.organization_id), row)
        except ControlPlaneError as error:
            refusal = error.message
        else:
            return True
    all_waiting().filter(pk=row.pk).update(refusal=refusal, due_at=planned_start(row, now + RETRY_DELAY))
    return False
