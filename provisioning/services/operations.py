"""Create and cancel operations. An operation is an accepted change with its expected steps."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from django.db.models import F, Q
from django.db.models.functions import Now

from provisioning import workqueue
from provisioning.conditions import from_json, to_json
from provisioning.domain.enums import OPEN_STATES, ConditionType, OperationKind, OperationState, StepKind, StepState
from provisioning.domain.steps import STEPS
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.policy.kinds import declaration_of
from provisioning.services import backups
from provisioning.services.notifications.webhook_events import announce_operation, announce_request
from provisioning.sql import insert
from tenants.actor import Actor

Changes = Mapping[str, Sequence[Any]]


def open_operation(
    actor: Actor, row: Cluster, kind: OperationKind, steps: Sequence[StepKind], changes: Changes, **completion: Any
) -> Operation:
    """Create an operation with its steps and notify a worker. Pass `completion` fields if it is already finished."""
    operation = Operation(
        **completion,
        organization_id=row.organization_id,
        cluster=row,
        kind=kind.value,
        changes=changes,
        spec_generation=row.spec_generation,
        actor_kind=actor.kind.value,
        actor_label=actor.label,
    )
    if completion:
        operation.save(force_insert=True)
        announce_operation(row, operation)
    else:
        insert(operation)
        announce_request(row, kind)
    if steps:
        # Position 0 is kept free for a step that turns out to be needed first.
        insert(*(_build_step(operation, position, kind) for position, kind in enumerate(steps, start=1)))
    workqueue.notify_on_commit(row.pk)
    return operation


def _build_step(operation: Operation, position: int, kind: StepKind) -> OperationStep:
    return OperationStep(
        organization_id=operation.organization_id, operation=operation, position=position, kind=kind.value
    )


def reopen_operation(operation: Operation) -> None:
    """Give a failed or waiting operation another attempt, with new deadlines."""
    retried_steps = operation.steps.filter(state__in=(StepState.FAILED, StepState.RUNNING))
    keep_attempts = [kind for kind, declared in STEPS.items() if declared.keeps_attempts]
    retried_steps.exclude(kind__in=keep_attempts).update(attempts=0)
    retried_steps.update(state=StepState.PENDING)
    operation.state = OperationState.RUNNING
    operation.attempts += 1
    operation.error_code = operation.error_message = ""
    operation.finished_at = None
    operation.deadline_at, operation.timed_steps = None, []
    operation.save()


def supersede_operations(row: Cluster, *, error_code: str, message: str, only: Q | None = None) -> None:
    """Cancel a cluster's open operations, or those that match `only`, and fail the pending backup of any of them."""
    operations = list(Operation.objects.filter(only or Q(), cluster=row, state__in=OPEN_STATES))
    for operation in operations:
        operation.state = OperationState.CANCELLED
        operation.finished_at = Now()
        operation.error_code, operation.error_message = error_code, message
        operation.save()
        operation.steps.filter(state=StepState.RUNNING).update(finished_at=Now())
        operation.steps.exclude(state=StepState.DONE).update(state=StepState.SKIPPED, waits_for="")
    if only is None or any(StepKind.TAKE_BACKUP in declaration_of(it.kind).steps for it in operations):
        backups.fail_pending(row, message, is_cancelled=True)


def make_due_beside(row: Cluster) -> None:
    """Make a cluster due for a side operation. The open change keeps its deadline, its failures and its stall.

    A reconciliation in progress is fenced off: it does not know the operation, and could stop the nodes that it needs.
    """
    fields = {"fencing_token": F("fencing_token") + 1, "lease_expires_at": None, "worker_crashes": 0}
    Cluster.objects.filter(pk=row.pk).update(due_at=Now(), **fields)


def make_due(row: Cluster) -> None:
    """Clear a cluster's stall and failure counts, and make it due immediately.

    A reconciliation in progress is fenced off: it uses the previous desired state and would write the stall back.
    """
    kept = [condition for condition in from_json(row.conditions) if condition.type is not ConditionType.STALLED]
    row.conditions = to_json(kept)
    row.failures = 0
    Cluster.objects.filter(pk=row.pk).update(
        conditions=row.conditions,
        failures=0,
        worker_crashes=0,
        start_attempts=0,
        start_after=None,
        rollout_deadline=None,
        failing_since=None,
        due_at=Now(),
        fencing_token=F("fencing_token") + 1,
        lease_expires_at=None,
    )
