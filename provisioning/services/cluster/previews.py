"""Preview a change: run it, describe its effect, and roll it back."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any
from uuid import UUID

from django.db import transaction

from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import (
    OperationKind,
    StepKind,
)
from provisioning.domain.health import describe_missing
from provisioning.domain.releases import is_managed
from provisioning.domain.sizing import CEILINGS
from provisioning.domain.steps import declaration_of_step
from provisioning.models import Backup, Cluster, Operation
from provisioning.policy.declaration import Need, Rank
from provisioning.policy.kinds import advise_undo, declaration_of
from provisioning.policy.undo_advice import UndoFacts
from provisioning.selectors.costs import CostChange, estimate_change, load_footprint
from provisioning.services.backups import delete_backup
from provisioning.services.cluster.losses import find_losses, warn_of_backup_labels, warn_of_room
from provisioning.services.cluster.sleep_warnings import describe_end_of_sleep, warn_of_sleep, will_sleep
from provisioning.services.cluster.undo import (
    DRILL_UNDO_TEXT,
)
from provisioning.services.operations import Changes
from provisioning.services.rollouts import plan_interruption
from provisioning.services.validating.release_changes import can_change_back
from tenants.actor import Actor

# Steps during which clients cannot reach the engine.
_is_previewing = ContextVar("is_previewing", default=False)


@dataclass(frozen=True, slots=True)
class Preview:
    """The result of a dry run.

    Attributes:
        is_partly_reversible: whether the log archive can bring back most of what an irreversible change replaces.
        interrupts_engine: whether clients will be disconnected.
        expected_seconds: the sum of the steps' typical durations.
        how_to_undo: how the change can be undone and until when; "" if nothing would change.
        waits_for: what would delay the steps.
        cost: the cluster's month before and after, if there are prices and the change affects what is charged.
        warnings: what the change deletes, leaves unguarded, or does not bring back.
        backups_deleted: how many of the existing backups it deletes, at once or later.
        ends_sleep: whether the cluster stops sleeping when it is unused. The cost before is then a month asleep.
    """

    steps: Sequence[StepKind]
    changes: Changes
    is_reversible: bool
    is_partly_reversible: bool = False
    interrupts_engine: bool = False
    expected_seconds: float = 0.0
    how_to_undo: str = ""
    waits_for: str = ""
    cost: CostChange | None = None

    warnings: Sequence[str] = ()
    backups_deleted: int = 0
    ends_sleep: bool = False


def is_previewing() -> bool:
    """Return whether `preview` runs the current change, which must then write nothing outside the database."""
    return _is_previewing.get()


def _run_as_preview(change: Callable[..., Operation], arguments: dict[str, Any]) -> Operation:
    token = _is_previewing.set(True)
    try:
        return change(**arguments)
    finally:
        _is_previewing.reset(token)


def preview(change: Callable[..., Operation], /, **arguments: Any) -> Preview:
    """Run a change in a transaction, roll it back, and describe its effect. Raises the same errors as the change."""
    with transaction.atomic():
        operation = _run_as_preview(change, arguments)
        steps = [StepKind(step.kind) for step in operation.steps.all()]
        is_drill = operation.cluster.drill_of_id is not None and is_managed(operation.cluster.release_id)
        can_undo_release = can_change_back(operation.cluster)
        footprint = load_footprint(operation.cluster_id)
        lost_labels = warn_of_backup_labels(operation)  # the rollback removes a pinned backup
        transaction.set_rollback(True)
    kind = OperationKind(operation.kind)
    asks_for_sleep = bool(arguments.get("sleeps_when_unused"))
    if not steps and not operation.changes and declaration_of(kind).completes_at_once:
        reasons = warn_of_sleep(operation, asks_for_sleep=asks_for_sleep)
        return Preview((), {}, is_reversible=True, warnings=tuple(reasons))
    if (stored := Operation.objects.filter(pk=operation.pk).first()) is not None:
        if stored.state == operation.state:
            # A no-op may return an earlier operation, whose steps do not belong in this preview.
            return Preview((), {}, is_reversible=True)
        state_change = {"state": [stored.state, operation.state]}
        return Preview(
            (),
            state_change,
            is_reversible=False,
            how_to_undo="Request the operation again. Its partial results are deleted.",
        )
    if not steps and not operation.changes:
        return Preview((), {}, is_reversible=True)
    usual = read.baselines_of(operation.organization_id)
    baselines = [usual[step] for step in steps]
    is_archiving = operation.cluster.archive_days > 0
    facts = UndoFacts(
        steps=steps, changes=operation.changes, is_archiving=is_archiving, can_undo_release=can_undo_release
    )
    advice = advise_undo(kind, facts)
    losses = find_losses(operation, steps)
    can_undo, how_to_undo = advice.is_reversible, advice.text
    if can_undo and losses.backups:
        can_undo, how_to_undo = False, "You can change the settings back, but that brings back no deleted backup."
    before = load_footprint(operation.cluster_id)
    end_of_sleep = describe_end_of_sleep(operation) if footprint else ""
    if before and end_of_sleep:
        before = replace(before, is_running=False)
    sleeps = not end_of_sleep and will_sleep(operation)
    sets_range = any(name in operation.changes for name in CEILINGS) or (sleeps and asks_for_sleep)
    cost = estimate_change(operation.cluster, before, footprint, sets_range=sets_range, sleeps=sleeps)
    return Preview(
        steps=steps,
        changes=_without_unsaved_backup(operation.changes),
        is_reversible=can_undo,
        is_partly_reversible=advice.is_partly_reversible,
        interrupts_engine=not is_drill and any(declaration_of_step(step).interrupts_clients for step in steps),
        expected_seconds=sum(baseline.median for baseline in baselines if baseline),
        how_to_undo=DRILL_UNDO_TEXT if is_drill else how_to_undo,
        waits_for=policy.waiting_reason(read.load_situation(operation.cluster)) if steps else "",
        cost=cost,
        warnings=(
            *lost_labels,
            *losses.warnings,
            *warn_of_room(operation),
            *warn_of_sleep(operation, asks_for_sleep=asks_for_sleep, ending=end_of_sleep, cost=cost),
            *_warn_of_faults(operation, steps),
        ),
        backups_deleted=losses.backups,
        ends_sleep=bool(end_of_sleep),
    )


def _warn_of_faults(operation: Operation, steps: Sequence[StepKind]) -> list[str]:
    """Say what a missing node means for a change, and whether the change ends a rollout that waits."""
    declared = declaration_of(operation.kind)
    warnings = []
    health = operation.cluster.health
    if steps and (missing := health.missing_nodes or health.down_nodes):
        if declared.needs is Need.NO_MISSING_NODE:
            warnings.append(
                f"{describe_missing(missing)} This change fails unless every node that it keeps comes back."
            )
        else:
            warnings.append(f"{describe_missing(missing)} This operation runs on the other nodes.")
    if declared.rank is Rank.CURE:
        # The previewed change has ended the rollout in its own row, so only the stored row still shows it.
        rollout = plan_interruption(Cluster.objects.get(pk=operation.cluster_id)).rolled_back
        if rollout is not None and rollout.kind != operation.kind:
            warnings.append(
                f"The waiting operation “{declaration_of(rollout.kind).title}” is cancelled and rolled back."
            )
    return warnings


def _without_unsaved_backup(changes: Changes) -> Changes:
    """Drop the id of a backup that the preview has pinned. The real change will pin another."""
    backup_id = changes.get("data_source", (None, None))[1]
    if "as_of" not in changes or backup_id is None or Backup.objects.filter(pk=backup_id).exists():
        return changes
    return {name: pair for name, pair in changes.items() if name != "data_source"}


def preview_backup_deletion(*, actor: Actor, backup_id: UUID) -> Preview:
    """Preview a backup's deletion, which has no operation. Raises the same errors as `delete_backup`."""
    with transaction.atomic():
        backup = delete_backup(actor=actor, backup_id=backup_id)
        transaction.set_rollback(True)
    changes = {"backup": [backup.number, None]}
    return Preview(
        (), changes, is_reversible=False, how_to_undo="The backup’s data is permanently deleted.", backups_deleted=1
    )
