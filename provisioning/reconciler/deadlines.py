"""Give each step of an operation its declared time, and decide what happens when that time has passed."""

from __future__ import annotations

from dataclasses import replace

from provisioning import selectors as read
from provisioning.domain.deadlines import Deadline
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.health import describe_missing
from provisioning.domain.operator_notes import as_final
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.errors import Fenced, NoCapacity, ReconcilePaused
from provisioning.planner import DiscardPrevious
from provisioning.policy.actions import maintenance_or_pause, rollout_error
from provisioning.policy.declaration import Declaration
from provisioning.policy.kinds import ROLLOUT_TIMEOUT, declaration_of
from provisioning.reconciler import delays, results
from provisioning.services import ReconcileResult

_NOT_UNDONE = "Nothing is undone: Flowplane keeps trying, and an operator must act."
_STILL_DESIRED = "The request stays in force, and completes by itself once an operator has removed the cause."


def apply_to_change(inputs: read.ReconcileInput, result: ReconcileResult) -> ReconcileResult:
    """Return the result for the cluster's open change, with its deadline, or with what follows from missing that."""
    if inputs.open_operation_id is None or result.has_failed or result.reverts_size:
        return result
    declared = inputs.declared
    # The time starts again when an operator's maintenance or pause has ended.
    if maintenance_or_pause(inputs.situation):
        return result
    deadline = _renew(inputs.deadline, declared, inputs, result)
    can_roll_back = _can_roll_back(inputs, result)
    if can_roll_back and deadline.at and inputs.rollout_deadline and not result.restarts_next_node(inputs):
        # From the first restart on, all steps share one limit.
        deadline = replace(deadline, at=inputs.rollout_deadline)
    result = _with_deadline(inputs, result, deadline)
    if not _is_late(inputs, result):
        return result
    # Without its region, nothing can be undone. An operator decides whether that region is lost.
    if inputs.situation.region.unreachable_since is not None:
        return _as_overdue(inputs, result)
    if can_roll_back:
        known = inputs.with_observed(result.observed or ObservedCluster())
        error = rollout_error(known, _describe_delay(inputs, result))
        return results.permanent_failure(inputs, result.observed, result.action, error)
    if declared.fails_when_late and not _waits_for_decision(inputs, result):
        return _as_failed(result, f"{_describe_delay(inputs, result)} {_STILL_DESIRED}")
    return _as_overdue(inputs, result)


def apply_beside(
    inputs: read.ReconcileInput, kind: OperationKind, deadline: Deadline, result: ReconcileResult
) -> ReconcileResult:
    """Do the same for an operation that runs beside the open change."""
    declared = declaration_of(kind)
    # A revocation keeps its deadline, so that operators learn that their maintenance keeps leaked tokens valid.
    if declared.fails_when_late and maintenance_or_pause(inputs.situation):
        return result
    result = _with_deadline(inputs, result, _renew(deadline, declared, inputs, result))
    if result.has_failed or not _is_late(inputs, result):
        return result
    if declared.fails_when_late:
        return _as_failed(result, _describe_delay(inputs, result))
    return _as_overdue(inputs, result)


def _renew(deadline: Deadline, declared: Declaration, inputs: read.ReconcileInput, result: ReconcileResult) -> Deadline:
    """Start a step's time when the operation first reaches it. A crash loop returns to its steps, and gains nothing."""
    deadline = inputs.after_gap(deadline)
    step = result.step or (result.action.step if result.action else None)
    if inputs.is_in_undo_window and result.is_complete:
        step = StepKind.UNDO_WINDOW
    limit = declared.steps.get(step, ROLLOUT_TIMEOUT) if step else ROLLOUT_TIMEOUT
    if limit is None:
        return Deadline()
    if step is not None and step in declared.steps and step not in deadline.timed_steps:
        return Deadline(inputs.now + limit, (*deadline.timed_steps, step))
    if deadline.at is None or result.restarts_next_node(inputs):
        return replace(deadline, at=inputs.now + limit)
    return deadline


def _with_deadline(inputs: read.ReconcileInput, result: ReconcileResult, deadline: Deadline) -> ReconcileResult:
    seconds = result.due_in_seconds
    if seconds is not None and deadline.at is not None and deadline.at > inputs.now:
        seconds = min(seconds, delays.MAX_BACKOFF_SECONDS, (deadline.at - inputs.now).total_seconds())
    return replace(result, deadline=deadline, due_in_seconds=seconds)


def _is_late(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    if result.is_complete or result.error_code == Fenced.code:
        return False
    return result.deadline.has_passed(inputs.now)


def _can_roll_back(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    # This reconciliation may just have passed the point of no return.
    if isinstance(result.action, DiscardPrevious) or inputs.desired.lifecycle is not Lifecycle.RUNNING:
        return False
    # An engine that cannot be observed may be serving, and a rollback could discard its work.
    if result.observed is None and inputs.row.rollout_deadline is not None:
        return False
    known = inputs.with_observed(result.observed or ObservedCluster())
    return known.is_rollout or (known.resize is not None and not known.keeps_more_memory)


def _waits_for_decision(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether a person must decide, after which the operation continues. A restore test has its own limit."""
    has_lost_data = result.observed is not None and result.observed.data_loss is not None
    return (
        has_lost_data or inputs.situation.is_temporary or result.error_code in (NoCapacity.code, ReconcilePaused.code)
    )


def _describe_delay(inputs: read.ReconcileInput, result: ReconcileResult) -> str:
    is_start = result.action is not None and result.action.step is StepKind.AWAIT_HEALTHY
    health = inputs.assess(result.observed)
    sentences = [
        "The engine was not healthy in time." if is_start and not health.is_whole else "This step took too long."
    ]
    if health.missing_nodes:
        sentences.append(describe_missing(health.missing_nodes))
    sentences.append(as_final(result.error_message or result.waits_for))
    return " ".join(sentences).rstrip()


def _as_failed(result: ReconcileResult, message: str) -> ReconcileResult:
    return replace(result, late_message=message, fails_late=True, due_in_seconds=delays.WAITING_SECONDS)


def _as_overdue(inputs: read.ReconcileInput, result: ReconcileResult) -> ReconcileResult:
    """Keep the operation open. An error of its own already says what a person must do."""
    if result.error_code:
        return result
    return replace(result, late_message=f"{_describe_delay(inputs, result)} {_NOT_UNDONE}")
