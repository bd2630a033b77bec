"""Bring back the desired state from before a change or a resize that has failed."""

from __future__ import annotations

from typing import Any

from django.db.models import F
from django.db.models.functions import Now

from provisioning.domain.enums import (
    OPEN_STATES,
    OperationKind,
    StepKind,
)
from provisioning.models import Cluster, Operation
from provisioning.services.operations import open_operation
from provisioning.services.validating import resizes
from tenants import audit
from tenants.actor import SYSTEM


def roll_back_size(operation: Operation, row: Cluster) -> None:
    """Go back to the previous size, whichever operation has carried the resize."""
    roll_back(operation, OperationKind.RESIZE, resizes.previous_size_fields(row))
    if row.is_gaining_replicas and operation.state not in OPEN_STATES:
        # The engine may refuse to go back, and only an open operation has a deadline and a fallback.
        steps = (StepKind.STOP_ENGINE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY, StepKind.RETIRE_NODES)
        changes = {"plan_type": [row.size_id, row.previous_size_id]}
        open_operation(SYSTEM, Cluster.objects.get(pk=row.pk), OperationKind.RESIZE, steps, changes)


def roll_back(operation: Operation, kind: str, previous: dict[str, Any]) -> None:
    """Revert the desired state to before a change of this kind, and make the cluster due immediately."""
    fields = previous | {"start_attempts": 0, "start_after": None, "failures": 0, "failing_since": None}
    still_open = Operation.objects.filter(cluster=operation.cluster_id, state__in=OPEN_STATES)
    still_open.update(spec_generation=F("spec_generation") + 1)
    Cluster.objects.filter(pk=operation.cluster_id).update(
        spec_generation=F("spec_generation") + 1, due_at=Now(), **fields
    )
    audit.record(SYSTEM, action=f"cluster.{kind}_withdrawn", target=operation.cluster)
