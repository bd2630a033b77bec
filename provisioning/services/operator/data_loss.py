"""An operator's decision that a cluster continues without the data that most of its nodes have lost."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.db import transaction

from provisioning.domain.data_loss import AWAITS_ERASURES, DataLoss, format_second
from provisioning.domain.enums import BackupState, OperationKind, StepKind
from provisioning.models import IS_MANAGED, Backup, Cluster, Operation
from provisioning.services.changes import apply_change
from provisioning.services.older_data import forget_lost_moves
from provisioning.services.operator.run import ActionRun
from provisioning.services.validating.validation import ValidatedChange, now_of
from tenants.actor import Actor

_STEPS = (StepKind.CONTINUE, StepKind.AWAIT_HEALTHY, StepKind.DISCARD_PREVIOUS)


def continue_after_loss(run: ActionRun, row: Cluster, *, without_erasures: bool = False) -> None:
    """Record the decision, and say what it gives up and what the alternative is."""
    run.change(accept_loss, row, without_erasures=without_erasures)
    run.notes.append(_loss_of(row).describe())
    run.notes.append("Any acknowledged work that the remaining data lacks is permanently lost.")
    if without_erasures:
        run.notes.append("Erased instances may run again and be shown, until an intact cell is back.")
    elif _loss_of(row).lacks_erasures:
        run.notes.append(AWAITS_ERASURES)
    if run.is_dry_run:
        run.notes.append(_describe_newest_backup(row))
        if row.archive_days:
            run.notes.append("The team can also restore a point in time, which may be later than the remaining data.")


def continue_without_erasures(run: ActionRun, row: Cluster) -> None:
    """Record a decision that does not wait for another cell."""
    continue_after_loss(run, row, without_erasures=True)


@transaction.atomic
def accept_loss(*, actor: Actor, cluster_id: UUID, without_erasures: bool = False) -> Operation:
    """Request that a cluster continues from its remaining data."""
    validate = partial(_validate, without_erasures=without_erasures)
    operation = apply_change(actor, cluster_id, None, OperationKind.CONTINUE, validate)
    forget_lost_moves(operation.cluster, _loss_of(operation.cluster).complete_until)
    return operation


def _validate(row: Cluster, *, without_erasures: bool) -> ValidatedChange:
    loss = _loss_of(row)
    changes = {
        "empty_nodes": [None, ", ".join(map(str, loss.empty_nodes))],
        "surviving_nodes": [None, ", ".join(map(str, loss.surviving_nodes))],
    }
    accepted_at = now_of(row)
    if loss.complete_until is not None:
        changes["complete_until"] = [None, loss.complete_until.isoformat()]
        # The engine's clock may be ahead of the database's.
        accepted_at = max(accepted_at, loss.complete_until)
    fields = {
        "loss_accepted_at": accepted_at,
        "loss_accepted_cell": loss.cell,
        "continues_without_erasures": without_erasures,
    }
    return ValidatedChange(OperationKind.CONTINUE, fields, changes, _STEPS)


def _loss_of(row: Cluster) -> DataLoss:
    assert row.data_loss is not None, "the policy refuses the change without a loss"
    return DataLoss.from_json(row.data_loss)


def _describe_newest_backup(row: Cluster) -> str:
    backups = Backup.objects.taken().undamaged().filter(IS_MANAGED, cluster=row, state=BackupState.COMPLETED)
    newest = backups.order_by("-number").first()
    if newest is None:
        return "The cluster has no backup that its team could restore instead."
    sentence = f"The team can instead restore the newest backup, from {format_second(newest.taken_at)}."
    complete_until = _loss_of(row).complete_until
    if complete_until is not None and newest.taken_at > complete_until:
        return f"{sentence} That backup may have work that the remaining data lacks."
    return sentence
