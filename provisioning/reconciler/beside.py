"""Advance the operations that run beside a cluster's open change, such as a backup.

Each gets a result of its own, so that none waits for the change, and no failure of theirs ends the change.
"""

from __future__ import annotations

import logging
from dataclasses import replace

from common.errors import Permanent, Temporary
from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.deadlines import Deadline
from provisioning.domain.enums import OperationKind
from provisioning.domain.operator_notes import word_error
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Fenced
from provisioning.planner import Wait
from provisioning.policy.kinds import declaration_of
from provisioning.reconciler import deadlines, delays, results, sleeping
from provisioning.services import ReconcileResult
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__package__)


def advance(inputs: read.ReconcileInput, change: ReconcileResult, reconcile_id: str) -> ReconcileResult:
    """Return the result for the cluster, with those of its side operations."""
    side_results = {}
    for operation in inputs.side_operations:
        kind = OperationKind(operation.kind)
        result = _advance_guarded(kind, inputs, change, reconcile_id)
        result = replace(result, due_in_seconds=delays.beside_change(result, inputs.now - operation.created_at))
        deadline = Deadline() if result.pauses_deadline else operation.deadline
        side_results[operation] = deadlines.apply_beside(inputs, kind, deadline, result)
        if result.error_code == Fenced.code:
            return result
    return replace(change, side_results=side_results)


def _advance_guarded(
    kind: OperationKind, inputs: read.ReconcileInput, change: ReconcileResult, reconcile_id: str
) -> ReconcileResult:
    declared = declaration_of(kind)
    assert declared.advance is not None, "each kind that runs beside a change says how"
    waiting = Wait(next(iter(declared.steps)))
    if change.observed is None:
        return ReconcileResult(
            None,
            waiting,
            error_code=change.error_code,
            error_message=change.error_message,
            is_permanent=change.is_lasting and declared.fails_when_late,
            due_in_seconds=change.due_in_seconds,
        )
    if change.observed.sleep.is_away and inputs.desired.lifecycle is Lifecycle.RUNNING:
        waits_for = policy.waiting_reason(inputs.situation) or sleeping.WAKING
        return ReconcileResult(change.observed, waiting, waits_for=waits_for)
    try:
        result: ReconcileResult = declared.advance(inputs, change.observed, change)
    except Temporary as error:
        return results.retried(inputs, change.observed, waiting, error)
    except Permanent as error:
        message = word_error(error.code, error.message)
        return ReconcileResult(
            change.observed, waiting, error_code=error.code, error_message=message, is_permanent=True
        )
    except Exception as error:  # error boundary: the change's action was executed, and must be recorded
        if is_unavailable(error):
            raise
        logger.exception("reconciliation failed", extra={"cluster_id": inputs.row.pk, "reconcile_id": reconcile_id})
        return results.unexpected_failure(change.observed, waiting, reconcile_id)
    return result
