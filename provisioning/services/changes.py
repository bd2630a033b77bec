"""What every change of a cluster goes through: the row lock, the policy, its validator and the operation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from common.errors import NotFound, StaleGeneration
from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import (
    OPEN_STATES,
    OperationKind,
    OperationState,
    StepKind,
)
from provisioning.domain.situation import Situation
from provisioning.models import Cluster, Operation
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.policy import Change, OtherChange
from provisioning.policy.changes import declaration_for
from provisioning.policy.declaration import Rank
from provisioning.policy.kinds import NO_OP_KIND, declaration_of, list_kinds, title_of_kind
from provisioning.services.backups import request_backup
from provisioning.services.operations import Changes, make_due, make_due_beside, open_operation, supersede_operations
from provisioning.services.rollouts import plan_interruption
from provisioning.services.validating import spending
from provisioning.services.validating.validation import (
    ChangeValidator,
    ValidatedChange,
    now_of,
)
from tenants import audit
from tenants.actor import Actor


@transaction.atomic
def apply_change(
    actor: Actor,
    cluster_id: UUID,
    expected_generation: int | None,
    requested: Change,
    validator: ChangeValidator,
    *,
    former_validator: ChangeValidator | None = None,
    release: str = "",
) -> Operation:
    """Under the row lock, ask the policy, validate the change and save it.

    Args:
        former_validator: replaces `validator` for a cluster on a former engine.
        release: the target of an upgrade or downgrade.
    """
    row, situation = lock_for_change(actor, cluster_id, expected_generation, requested, release=release)
    if former_validator and not situation.is_managed:
        change = former_validator(row)
    elif situation.rollout is not None and declaration_for(requested).rank is Rank.CURE:
        change = _validate_instead_of_rollout(row, validator)
    else:
        change = validator(row)
    # Cancelling only returns to what was admitted before.
    if requested is not OtherChange.ROLL_BACK:
        spending.check_change(actor, row, change.kind, change.fields, change.changes)
    return save_change(actor, row, change)


def _validate_instead_of_rollout(row: Cluster, validator: ChangeValidator) -> ValidatedChange:
    """Validate a cure on the cluster as it is once its rollout has ended, and end the rollout with that change."""
    lifecycle = row.lifecycle
    interruption = plan_interruption(row)
    for name, value in interruption.fields.items():
        setattr(row, name, value)
    change = validator(row)
    changes = change.changes
    if not changes and row.lifecycle != lifecycle and "lifecycle" in change.fields:
        # The rollback of a restore into a suspended cluster is itself the requested suspension.
        changes = {"lifecycle": [lifecycle, row.lifecycle]}
    warning = "This operation is rolled back." if interruption.rolled_back else ""
    return replace(change, fields={**interruption.fields, **change.fields}, changes=changes, warning=warning)


def save_change(actor: Actor, row: Cluster, change: ValidatedChange) -> Operation:
    """Write a validated change to a locked row, and return its operation."""
    if not change.changes:
        return _operation_for_noop(actor, row, change.kind)
    for name, value in change.fields.items():
        setattr(row, name, value)
    row.spec_generation += 1
    declared = declaration_of(change.kind)
    if declared.completes_at_once:
        # It neither clears a stall nor fences off a reconciliation.
        Cluster.objects.filter(pk=row.pk).update(due_at=Now())
    elif _leaves_engine_alone(row, change):
        make_due_beside(row)
    else:
        make_due(row)
    row.save(update_fields=[*change.fields, "spec_generation"])
    operation = record_operation(actor, row, change.kind, change.steps, change.changes, warning=change.warning)
    if declared.on_accept:
        declared.on_accept(row)
    if change.backup is not None:
        request_backup(row, change.backup)
    return operation


def _leaves_engine_alone(row: Cluster, change: ValidatedChange) -> bool:
    """Return whether a change is a side operation, unless it has to clear a stall to restart an older engine."""
    if declaration_of(change.kind).rank is not Rank.BESIDE:
        return False
    restarts = StepKind.AWAIT_HEALTHY in change.steps
    return not restarts or row.operations.filter(~IS_SIDE_OPERATION, state__in=OPEN_STATES).exists()


def _operation_for_noop(actor: Actor, row: Cluster, kind: OperationKind) -> Operation:
    """Return the unfinished operation that already targets the requested state, or a completed one without changes."""
    current = Operation.objects.filter(cluster=row, spec_generation=row.spec_generation).order_by("-created_at")
    unfinished = current.filter(state__in=(*OPEN_STATES, OperationState.FAILED)).exclude(IS_SIDE_OPERATION)
    if not declaration_of(kind).completes_at_once and (found := unfinished.first()):
        return found
    # A tool that repeatedly applies the same state must not flood the history.
    earlier = current.filter(kind=NO_OP_KIND, changes={}, actor_label=actor.label).first()
    return earlier or open_operation(actor, row, NO_OP_KIND, (), {}, **_completion_fields())


def _completion_fields() -> dict[str, Any]:
    return {"state": OperationState.SUCCEEDED.value, "started_at": Now(), "finished_at": Now()}


def require_change(actor: Actor, cluster_id: UUID, expected_generation: int | None, requested: Change) -> None:
    """Raise what the change would raise whatever its arguments are. No lock is held afterwards."""
    with transaction.atomic():
        lock_for_change(actor, cluster_id, expected_generation, requested)
        transaction.set_rollback(True)


def lock_for_change(
    actor: Actor, cluster_id: UUID, expected_generation: int | None, requested: Change, *, release: str = ""
) -> tuple[Cluster, Situation]:
    """Lock a cluster for a change. Raises why the actor may not make that change now."""
    actor.require(policy.permission_for_change(requested))
    row = _lock_cluster(actor, cluster_id, expected_generation)
    situation = read.load_situation(row, now_of(row))
    policy.enforce(policy.change_refusal(requested, situation, release=release))
    return row, situation


def _lock_cluster(actor: Actor, cluster_id: UUID, expected_generation: int | None) -> Cluster:
    rows = Cluster.objects.for_actor(actor).live().select_for_update(of=("self",), no_key=True)
    related = rows.select_related(
        "audience", "region", "size", "release", "previous_release", "channel", "data_source"
    ).annotate(now=Now())
    try:
        # `first` would order the query, which Django compiles slowly for so many columns.
        row = related.get(pk=cluster_id)
    except Cluster.DoesNotExist:
        raise NotFound("There is no such cluster in this organization.") from None
    if expected_generation is not None and expected_generation != row.spec_generation:
        raise StaleGeneration(
            "The cluster has changed since you read it. Look at its present state, and then repeat your change.",
            spec_generation=row.spec_generation,
        )
    return row


def record_operation(
    actor: Actor, row: Cluster, kind: OperationKind, steps: Sequence[StepKind], changes: Changes, *, warning: str = ""
) -> Operation:
    """Create the operation and the audit event for an accepted change."""
    declared = declaration_of(kind)
    completion = _completion_fields() if declared.completes_at_once or row.is_observe_only else {}
    if not declared.creates_cluster:  # a new cluster has no other operations
        _make_way(row, kind, warning)
    operation = open_operation(actor, row, kind, steps, changes, **completion)
    audit.record(actor, action=f"cluster.{kind.value}_requested", target=row, changes=changes)
    return operation


def _make_way(row: Cluster, kind: OperationKind, warning: str) -> None:
    """Cancel the operations that a new one supersedes, and take the others along to the new generation."""
    declared = declaration_of(kind)
    if declared.rank is Rank.BESIDE:
        superseded = Q(kind=kind)
        if declared.ends_move:
            superseded |= Q(kind__in=list_kinds(lambda other: other.is_planned_move), move__switched_at=None)
    else:
        # No change takes a revocation back.
        superseded = ~Q(kind__in=list_kinds(lambda other: other.revokes_tokens), state__in=OPEN_STATES)
    if declared.steps:
        message = f"Superseded by a later change ({title_of_kind(kind).lower()}). {warning}".rstrip()
        supersede_operations(row, error_code="superseded", message=message, only=superseded)
    ongoing = Operation.objects.filter(cluster=row, spec_generation=row.spec_generation - 1).exclude(superseded)
    ongoing.filter(state__in=(*OPEN_STATES, OperationState.FAILED)).update(spec_generation=row.spec_generation)
