"""Read what the reconciler needs: the clusters that are due, and the inputs of one reconciliation."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Exists, F, OuterRef, Subquery
from django.db.models.functions import Now

from provisioning import conditions, policy
from provisioning.domain.deadlines import MAX_GAP, Deadline, after_gap
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupState,
    Condition,
    ConditionStatus,
    ConditionType,
    StepKind,
)
from provisioning.domain.health import Health, assess
from provisioning.domain.situation import Attempts, Deletion, PendingResize, Situation
from provisioning.domain.spec import (
    DesiredCluster,
    ObservedCluster,
)
from provisioning.domain.start_backoff import StartBackoff
from provisioning.models import Backup, Cluster, Operation, OperationStep
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.policy.declaration import Declaration, Undo
from provisioning.policy.kinds import RELEASE_CHANGES, ROLLOUT_TIMEOUT, declaration_of
from provisioning.selectors.automatic_restarts import is_automatic_restart
from provisioning.selectors.desired_state import desired_of, lifecycle_at
from provisioning.selectors.situations import situation_of


@dataclass(frozen=True, slots=True)
class ReconcileInput:
    """The inputs of one reconciliation. Its open operation is the cluster's change, never a side operation."""

    row: Cluster
    desired: DesiredCluster
    situation: Situation
    attempts: Attempts
    open_operation_id: UUID | None
    deadline: Deadline
    side_operations: tuple[Operation, ...]
    _assessed: list[tuple[ObservedCluster, Health]] = field(default_factory=list, init=False, repr=False, compare=False)

    @property
    def declared(self) -> Declaration:
        """The declaration of the open change, or the defaults without one."""
        return declaration_of(self.situation.operation)

    @property
    def desired_by_change(self) -> DesiredCluster:
        """The desired state without a backup that has an operation of its own."""
        if any(declaration_of(operation.kind).only_backs_up for operation in self.side_operations):
            return replace(self.desired, backup=None)
        return self.desired

    @property
    def now(self) -> datetime:
        """The database's time."""
        return self.attempts.now

    @property
    def is_in_undo_window(self) -> bool:
        """Whether a requested deletion can still be undone."""
        return self.situation.deletion is Deletion.UNDOABLE

    @property
    def awaits_upgrade_backup(self) -> bool:
        """Whether an upgrade or downgrade is waiting for its backup, so that `desired` has the previous release."""
        return self.desired.release.version != self.row.release_id

    @property
    def stall(self) -> Condition | None:
        """The permanent failure that waits for a user, if any. A new change or a retry clears it."""
        stored = conditions.from_json(self.row.conditions)
        return next((c for c in stored if c.type is ConditionType.STALLED and c.status is ConditionStatus.TRUE), None)

    @property
    def resize(self) -> PendingResize | None:
        """The resize that a failure would undo. One query if there is one."""
        previous = self.row.previous_size if self.open_operation_id else None
        if previous is None:
            return None
        # Memory says nothing about whether a conversion should go back.
        added_mib = 0 if self.row.is_converting else self.row.size.memory_mib - previous.memory_mib
        return PendingResize(previous.name, added_mib)

    def assess(self, observed: ObservedCluster | None) -> Health:
        """Return the cluster's health after this observation. Without one, only the nodes' past is known."""
        previous = self.situation.health
        if observed is None:
            return Health(nodes=previous.nodes)
        for known, health in self._assessed:
            if known is observed:
                return health
        # The clock may have jumped in either direction.
        gap = self.now - (self.row.observed_at or self.now)
        elapsed = min(max(gap, timedelta(0)), MAX_GAP)
        health = assess(self.desired, observed, previous, elapsed.total_seconds())
        self._assessed.append((observed, health))
        return health

    def after_gap(self, deadline: Deadline) -> Deadline:
        """Return a stored deadline as it stands now."""
        if deadline.at is None:
            return deadline
        return replace(deadline, at=after_gap(deadline.at, reconciled_at=self.row.observed_at, now=self.now))

    @property
    def rollout_deadline(self) -> datetime | None:
        """The row's `rollout_deadline` as it stands now. A retry may have renewed it since the last reconciliation."""
        if self.row.rollout_deadline is None:
            return None
        if self.row.pause_reason:
            return self.now + ROLLOUT_TIMEOUT
        moved = after_gap(self.row.rollout_deadline, reconciled_at=self.row.observed_at, now=self.now)
        return min(moved, self.now + ROLLOUT_TIMEOUT)

    def with_observed(self, observed: ObservedCluster) -> policy.Reconciliation:
        """Return what the policy needs to judge an action."""
        return policy.Reconciliation(
            self.situation, self.desired, observed, self.attempts, self.resize, self.assess(observed)
        )


def due_clusters(limit: int) -> list[tuple[UUID, float]]:
    """Return (id, seconds overdue) of due clusters, most overdue first. One query on a partial index."""
    rows = Cluster.objects.due().annotate(overdue=Now() - F("due_at")).order_by("due_at")
    return [(pk, overdue.total_seconds()) for pk, overdue in rows.values_list("pk", "overdue")[:limit]]


def load_reconcile_input(cluster_id: UUID) -> ReconcileInput:
    """Load a reconciliation's inputs without claiming the cluster, for previews. One query."""
    tried = OperationStep.objects.filter(operation=OuterRef("open_operation_id"), attempts__gt=0)
    operations = Operation.objects.filter(cluster=OuterRef("pk"), state__in=OPEN_STATES)
    change = operations.exclude(IS_SIDE_OPERATION)
    row = (
        Cluster.objects.select_related("audience", "region", "size", "release", "previous_release", "data_source")
        .annotate(
            now=Now(),
            open_operation_id=Subquery(change.values("pk")),
            open_operation_kind=Subquery(change.values("kind")),
            deadline_at=Subquery(change.values("deadline_at")),
            timed_steps=Subquery(change.values("timed_steps")),
            has_side_operations=Exists(operations.filter(IS_SIDE_OPERATION)),
        )
        .annotate(tried_steps=ArraySubquery(tried.values("kind")))
        .annotate(
            pending_backup_number=_pending_backup("number"),
            pending_backup_reason=_pending_backup("reason"),
        )
        .get(pk=cluster_id)
    )
    return build_reconcile_input(row)


def build_reconcile_input(row: Cluster) -> ReconcileInput:
    """Build the inputs from a row that `claim` returned, or one with its annotations.

    Only a resize, a restart and side operations need a query.
    """
    annotated: Any = row  # the annotations are invisible to the type checker
    desired = desired_of(
        row,
        lifecycle=lifecycle_at(row, annotated.now),
        backup=annotated.pending_backup_number,
        is_before_release_change=annotated.pending_backup_reason in RELEASE_CHANGES.values(),
    )
    situation = situation_of(row, now=annotated.now, operation_kind=annotated.open_operation_kind)
    side_operations: tuple[Operation, ...] = ()
    if annotated.has_side_operations:
        side_operations = tuple(row.operations.filter(IS_SIDE_OPERATION, state__in=OPEN_STATES))
    desired = replace(
        desired,
        succeeds_with_majority=_succeeds_with_majority(row, situation),
        is_revoking=any(declaration_of(operation.kind).revokes_tokens for operation in side_operations),
        tried_settings=_find_tried_settings(row),
        unsuited_settings=row.region.settings_checked_for_zones if row.lacking_zone else None,
    )
    if is_automatic_restart(row, situation.operation, annotated.open_operation_id):
        desired = replace(desired, tries_settings=True)
    declared = declaration_of(situation.operation)
    if declared.changes_size or (situation.operation and row.previous_size_id):
        desired = replace(desired, is_resizing=True, gains_room=_gains_room(row))
    if StepKind.CONTINUE in declared.steps:
        desired = replace(
            desired,
            loss_accepted_at=row.loss_accepted_at,
            loss_accepted_cell=row.loss_accepted_cell,
            continues_without_erasures=row.continues_without_erasures,
        )
    backoff = StartBackoff.from_fields(row.start_attempts, row.start_after, row.cell_starts)
    if delayed_cells := backoff.list_delayed(annotated.now):
        desired = replace(desired, delayed_cells=delayed_cells)
    attempts = Attempts(
        now=annotated.now,
        tried_steps=frozenset(StepKind(kind) for kind in annotated.tried_steps),
        failures=row.failures,
        starts=row.start_attempts,
        backoff=backoff,
        rollout_deadline=row.rollout_deadline,
        failing_since=row.failing_since,
    )
    deadline = Deadline(annotated.deadline_at, tuple(annotated.timed_steps or ()))
    inputs = ReconcileInput(row, desired, situation, attempts, annotated.open_operation_id, deadline, side_operations)
    if inputs.stall is not None:
        # A plan to stop a node would not be carried out, and would only keep exited nodes from starting.
        return replace(inputs, desired=replace(desired, is_stalled=True))
    return inputs


def _find_tried_settings(row: Cluster) -> str:
    """Settings count as tried for a cluster only if they also select a machine where its volumes are."""
    region = row.region
    has_machines = region.settings_checked_for_zones == region.tried_settings and not row.lacking_zone
    return region.tried_settings if has_machines else ""


def _succeeds_with_majority(row: Cluster, situation: Situation) -> bool:
    """A change that could be the cause of a node's fault waits for that node, but only while it can be rolled back."""
    declared = declaration_of(situation.operation)
    if declared.succeeds_with_majority:
        return True
    has_way_back = row.is_rolling_out or row.previous_size_id is not None
    return not has_way_back and (situation.operation is None or declared.undo is Undo.ROLL_BACK)


def _gains_room(row: Cluster) -> bool:
    return row.previous_size is not None and row.size.has_more_room_than(row.previous_size, row.expanded_disk_mib)


def _pending_backup(name: str) -> Subquery:
    """Select a field of the cluster's pending backup. There is at most one."""
    return Subquery(Backup.objects.filter(cluster=OuterRef("pk"), state=BackupState.PENDING).values(name)[:1])
