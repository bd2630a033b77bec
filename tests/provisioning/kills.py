"""Forked workers that run on committed rows and are killed at a chosen point.

The region is real or stored in a folder, so a killed worker's actions persist.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import fields, replace
from datetime import timedelta
from enum import StrEnum
from typing import Any, Protocol
from unittest.mock import patch
from uuid import UUID

from django.db import connection
from django.db.models import F
from django.db.models.functions import Now

from provisioning import executor, planner, reconciler, services
from provisioning.domain.enums import OPEN_STATES
from provisioning.models import Backup, Cluster, Operation
from provisioning.services import ReconcileResult
from tests.factories import Person
from tests.provisioning.forking import is_killed_during
from tests.provisioning.shared_region import SharedRegion

# A reconciliation's action; None if nothing is left to do.
Step = planner.Action | None


def step_of(action: Step) -> Step:
    """Normalize an action. Which of several nodes are still to start or to retire depends on timing."""
    return replace(action, node_ids=()) if isinstance(action, planner.StartEngine | planner.RetireNodes) else action


class KillPoint(StrEnum):
    """The point in a reconciliation at which the worker is killed."""

    BEFORE_CALL = "before_call"
    AFTER_CALL = "after_call"
    BEFORE_RECORD = "before_record"
    AFTER_RECORD = "after_record"


class Owner(Protocol):
    """A user with committed rows, in any kind of region."""

    @property
    def person(self) -> Person: ...

    def create(self, **overrides: Any) -> Operation:
        """Request a new cluster."""

    def create_backup(self, **overrides: Any) -> Backup:
        """Create a cluster and return its only backup."""

    def healthy(self, **overrides: Any) -> Cluster:
        """Create a cluster and wait until it has converged."""

    def run(self, cluster: Cluster) -> Cluster:
        """Reconcile until nothing is left to do."""

    def request_change(self, service: Callable[..., Operation], cluster: Cluster, **arguments: Any) -> Operation:
        """Request a change by calling a service."""


def from_healthy(
    service: Callable[..., Operation], initial_size: str = "small", **arguments: Any
) -> Callable[[Owner], Operation]:
    return lambda owner: owner.request_change(service, owner.healthy(size=initial_size), **arguments)


def request_resume(owner: Owner) -> Operation:
    cluster = owner.healthy()
    owner.request_change(services.suspend_cluster, cluster)
    return owner.request_change(services.resume_cluster, owner.run(cluster))


def deletion_after_window(owner: Owner) -> Operation:
    operation = owner.request_change(services.request_deletion, owner.healthy())
    Cluster.objects.filter(pk=operation.cluster_id).update(delete_after=Now())
    return operation


def request_scale_down(owner: Owner) -> Operation:
    return owner.request_change(services.resize_cluster, owner.healthy(size="resilient-4"), size="resilient")


def restore_scenario(size: str) -> Callable[[Owner], Operation]:
    def start(owner: Owner) -> Operation:
        backup = owner.create_backup(size=size)
        return owner.request_change(services.restore_backup, backup.cluster, backup_id=backup.pk)

    return start


def request_clone(owner: Owner) -> Operation:
    return owner.create(name="copy", from_backup=owner.create_backup().pk)


def request_drill(owner: Owner) -> Operation:
    return services.drill_backup(actor=owner.person.actor, backup_id=owner.create_backup().pk)


def region_state_of(region: SharedRegion, cluster_id: UUID) -> dict[str, Any]:
    """Return a cluster's state in the region, without the fields that depend on the number of attempts."""
    state = region.read()
    former = {"former": state.former_engines[cluster_id]} if cluster_id in state.former_engines else {}
    cluster = state.clusters.get(cluster_id)
    if cluster is None:
        return former
    kept = {field.name: getattr(cluster, field.name) for field in fields(cluster) if field.name not in _HISTORY}
    nodes = {node_id: (node.running, node.release, node.previous) for node_id, node in cluster.nodes.items()}
    return {**kept, **former, "nodes": nodes, "address": bool(cluster.address), "restored": len(cluster.restored)}


_HISTORY = ("starts", "last_exit", "backups", "manifest")


NO_RESULT = services.ReconcileResult(None, None)


def reconcile_next(cluster_id: UUID) -> services.ReconcileResult:
    """Reconcile the cluster once in this process, and return the result."""
    results: list[services.ReconcileResult] = []
    record = services.record_reconciliation

    def capture(inputs: Any, result: services.ReconcileResult) -> None:
        results.append(result)
        record(inputs, result)

    skip_delays(cluster_id)
    with patch.object(services, "record_reconciliation", capture):
        reconciler.reconcile_once(cluster_id)
    return results[0] if results else NO_RESULT


def skip_delays(cluster_id: UUID) -> None:
    """Skip all delays before the next reconciliation, including a crashed worker's lease."""
    past = Now() - timedelta(seconds=1)
    rows = Cluster.objects.filter(pk=cluster_id, deleted_at=None)
    rows.update(due_at=past, lease_expires_at=None, start_after=F("start_after") - timedelta(minutes=10))


def reconcile_and_crash(cluster_id: UUID, point: KillPoint) -> None:
    """Reconcile once in a process that is killed at this point."""
    assert reconcile_or_crash(cluster_id, point), "the worker was not killed"


@contextmanager
def _kill_at(point_of: Callable[[Any], KillPoint | None], report: Callable[[Any], object]) -> Iterator[None]:
    """Kill this process at the point that `point_of` returns for an action, after reporting the action."""
    execute, record = executor.execute, services.record_reconciliation

    def run_or_kill(action: Any, before: KillPoint, after: KillPoint, do: Callable[[], Any]) -> Any:
        point = point_of(action)
        if point not in (before, after):
            return do()
        if point is after:
            do()
        report(action)
        os.kill(os.getpid(), signal.SIGKILL)
        return None

    def patched_execute(action: Any, *arguments: Any, **kwargs: Any) -> Any:
        return run_or_kill(
            action, KillPoint.BEFORE_CALL, KillPoint.AFTER_CALL, lambda: execute(action, *arguments, **kwargs)
        )

    def patched_record(inputs: Any, result: services.ReconcileResult) -> Any:
        return run_or_kill(
            result.action, KillPoint.BEFORE_RECORD, KillPoint.AFTER_RECORD, lambda: record(inputs, result)
        )

    with (
        patch.object(executor, "execute", patched_execute),
        patch.object(services, "record_reconciliation", patched_record),
    ):
        yield


def act_as_system() -> None:
    """Access all organizations, as the worker and clock processes do."""
    with connection.cursor() as cursor:
        cursor.execute("SET ROLE flowplane_system")


def reconcile_or_crash(cluster_id: UUID, point: KillPoint, action: type = object) -> bool:
    """Reconcile once in a process that is killed at `point` if the action has this type. Return whether it was.

    This is for regions whose timing decides the number of reconciliations.
    """
    return _is_killed(cluster_id, lambda planned: point if isinstance(planned, action) else None)


def reconcile_with_kill_points(cluster_id: UUID, points: Mapping[Step, KillPoint]) -> list[Step]:
    """Reconcile once in a process that is killed if its step is in `points`. Return that step if it was killed."""
    reader, writer = os.pipe()
    try:
        _is_killed(
            cluster_id,
            lambda action: points.get(step_of(action)),
            lambda action: os.write(writer, repr(step_of(action)).encode()),
        )
        os.close(writer)
        reported = os.read(reader, 1000).decode()
        return [step for step in points if repr(step) == reported]
    finally:
        os.close(reader)


def _is_killed(
    cluster_id: UUID, point_of: Callable[[Any], KillPoint | None], report: Callable[[Any], object] = lambda _: None
) -> bool:
    def reconcile() -> None:
        act_as_system()
        with _kill_at(point_of, report):
            reconciler.reconcile_once(cluster_id)

    skip_delays(cluster_id)
    connection.close()
    try:
        return is_killed_during(reconcile)
    finally:
        act_as_system()


def is_finished(result: ReconcileResult, cluster: Cluster) -> bool:
    """Return whether nothing is left to do."""
    return isinstance(result.action, planner.FinishDeletion) or (result.action is None and not is_busy(cluster))


def is_busy(cluster: Cluster) -> bool:
    """Return whether an operation is in progress."""
    return Operation.objects.filter(cluster=cluster, state__in=OPEN_STATES).exists()
