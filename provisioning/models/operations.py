"""Operations and their steps."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.domain.deadlines import Deadline
from provisioning.domain.enums import (
    OPEN_STATES,
    OperationKind,
    OperationState,
    StepKind,
    StepState,
)
from provisioning.domain.steps import declaration_of_step
from provisioning.models.choices import choices_of
from provisioning.models.clusters import Cluster
from provisioning.policy.kinds import SIDE_KINDS, title_of_kind
from tenants.models import OwnedByOrganization

_IS_OPEN = Q(state__in=[state.value for state in OPEN_STATES])
# A cluster has at most one open change, and beside it one open operation of each of these kinds.
IS_SIDE_OPERATION = Q(kind__in=[kind.value for kind in SIDE_KINDS])


def list_operation_kinds() -> list[tuple[str, str]]:
    """Return the choices of `Operation.kind`. Migrations name this function, so a new kind needs no migration."""
    return [(kind.value, title_of_kind(kind)) for kind in OperationKind]


def list_step_kinds() -> list[tuple[str, str]]:
    """Return the choices of a field that holds a step. A new step needs no migration either."""
    return [(kind.value, declaration_of_step(kind).title) for kind in StepKind]


class Operation(OwnedByOrganization):
    """An accepted change and its steps, which show history and progress to users.

    For programs, the cluster's `spec_generation` and `observed_generation` remain the source of truth.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(Cluster, on_delete=models.PROTECT, related_name="operations")
    kind = models.CharField(max_length=16, choices=list_operation_kinds)
    state = models.CharField(max_length=12, choices=choices_of(OperationState), default=OperationState.PENDING.value)
    changes = models.JSONField(default=dict)
    # Written before a deletion starts: the kinds and names of the deleted resources, and the backups that are kept.
    deletion_report = models.JSONField(null=True, blank=True, db_column="receipt")
    spec_generation = models.PositiveIntegerField()
    actor_kind = models.CharField(max_length=12)
    actor_label = models.CharField(max_length=254, verbose_name="requested by")
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    started_at = models.DateTimeField(null=True, blank=True)
    finished_at = models.DateTimeField(null=True, blank=True)
    error_code = models.CharField(max_length=40, blank=True)
    error_message = models.TextField(blank=True)
    attempts = models.PositiveSmallIntegerField(default=1)
    # See `Deadline`. None until a worker has begun, and while the operation waits for a date or an operator's pause.
    deadline_at = models.DateTimeField(null=True, blank=True, editable=False, verbose_name="deadline")
    timed_steps = ArrayField(models.CharField(max_length=16), default=list, db_default=[], editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["cluster"], condition=_IS_OPEN & ~IS_SIDE_OPERATION, name="operation_one_change"
            ),
            models.UniqueConstraint(fields=["cluster", "kind"], condition=_IS_OPEN, name="operation_one_of_kind"),
        ]
        indexes = [
            models.Index(fields=["organization", "-created_at", "-id"], name="operation_newest_first"),
            models.Index(fields=["created_at"], name="operation_created"),
            models.Index(
                fields=["kind", "created_at"], condition=Q(state=OperationState.FAILED.value), name="operation_failed"
            ),
        ]

    def __str__(self) -> str:
        return f"{title_of_kind(self.kind)}: {self.cluster}"

    @property
    def deadline(self) -> Deadline:
        """The time limit of its current step."""
        return Deadline(self.deadline_at, tuple(self.timed_steps))


class OperationStep(OwnedByOrganization):
    """One step of an operation. `waits_for` comes from Flowplane or the region, never from the engine's log."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    operation = models.ForeignKey(Operation, on_delete=models.CASCADE, related_name="steps")
    position = models.PositiveSmallIntegerField()
    kind = models.CharField(max_length=16, choices=list_step_kinds)
    state = models.CharField(max_length=8, choices=choices_of(StepState), default=StepState.PENDING.value)
    waits_for = models.TextField(blank=True)
    started_at = models.DateTimeField(null=True, blank=True)
    finished_at = models.DateTimeField(null=True, blank=True)
    attempts = models.PositiveSmallIntegerField(default=0)

    class Meta:
        ordering = ["position"]
        constraints = [models.UniqueConstraint(fields=["operation", "position"], name="step_position_once")]
        indexes = [
            models.Index(fields=["kind", "-finished_at"], condition=Q(state=StepState.DONE.value), name="step_history")
        ]

    def __str__(self) -> str:
        return declaration_of_step(self.kind).title
