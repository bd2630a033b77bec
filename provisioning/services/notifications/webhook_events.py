"""What an organization's webhooks learn about its clusters.

They get ids and codes. A message may hold a region's words or a note for operators, so receivers fetch that by REST.
"""

from __future__ import annotations

from typing import Any

from provisioning.domain.enums import OperationKind, OperationState
from provisioning.models import Backup, Cluster, Operation
from provisioning.policy.kinds import declaration_of
from tenants.services.webhooks.incidents import end_for_cluster
from tenants.services.webhooks.outbox import Event, queue_events


def announce_operation(row: Cluster, operation: Operation) -> None:
    """Queue an event if the operation has succeeded or failed."""
    if operation.state in (OperationState.SUCCEEDED, OperationState.FAILED):
        data = {"id": operation.pk, "kind": operation.kind, "error_code": operation.error_code or None}
        _announce(Event(f"operation.{operation.state}"), row, operation=data)
    # A restore test's copy is deleted right after its failure, which somebody must still look at.
    is_deleted = declaration_of(operation.kind).deletes_cluster and operation.state == OperationState.SUCCEEDED
    if is_deleted and row.drill_of_id is None:
        end_for_cluster(row.organization_id, row.pk)


def announce_request(row: Cluster, kind: OperationKind) -> None:
    """Page nobody about an unhealthy cluster while its deletion can be undone, and again if it is undone."""
    declared = declaration_of(kind)
    if declared.deletes_cluster and row.is_announced_unhealthy and row.drill_of_id is None:
        end_for_cluster(row.organization_id, row.pk)
    elif declared.undoes_deletion and row.is_announced_unhealthy:
        announce_health(row, is_unhealthy=True)


def announce_backup(row: Cluster, backup: Backup) -> None:
    """Queue the event of a backup that has completed or failed."""
    _announce(Event(f"backup.{backup.state}"), row, backup={"id": backup.pk, "reason": backup.reason})


def announce_health(row: Cluster, *, is_unhealthy: bool) -> None:
    """Queue the event of a cluster that has become unhealthy, or healthy again."""
    _announce(Event.CLUSTER_UNHEALTHY if is_unhealthy else Event.CLUSTER_HEALTHY, row)


def _announce(event: Event, row: Cluster, **data: Any) -> None:
    # Of a restore test's temporary copy, only a failure matters.
    if row.drill_of_id is None or event is Event.OPERATION_FAILED:
        cluster = {"id": row.pk, "name": row.name, "stage": row.stage}
        queue_events(event, [(row.organization_id, {"cluster": cluster, **data})])
