"""Tell whether an operation is progressing, slow, stuck, or waiting for a person. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from provisioning.domain.enums import OperationState, StepKind


class Verdict(StrEnum):
    """The assessment of an open or failed operation."""

    PROGRESSING = "progressing"
    SLOW = "slow"
    STUCK = "stuck"
    NEEDS_YOU = "needs_you"
    NEEDS_US = "needs_us"


@dataclass(frozen=True, slots=True)
class Baseline:
    """A step's usual duration in seconds: the median and the 95th percentile."""

    median: float
    p95: float


# Used until there is enough history. These are generous estimates for a machine with two busy cores. The network limits
# an image pull, and the amount of data limits a node's start.
PRIORS: dict[StepKind, Baseline] = {
    StepKind.PREPARE_RELEASE: Baseline(median=40.0, p95=180.0),
    StepKind.START_ENGINE: Baseline(median=1.0, p95=5.0),
    StepKind.AWAIT_HEALTHY: Baseline(median=1.0, p95=30.0),
    StepKind.STOP_ENGINE: Baseline(median=1.0, p95=10.0),
    StepKind.TAKE_BACKUP: Baseline(median=3.0, p95=60.0),
    StepKind.RESTORE_DATA: Baseline(median=10.0, p95=120.0),
    StepKind.ROLLING_RESTART: Baseline(median=40.0, p95=180.0),
    StepKind.RESCALE: Baseline(median=5.0, p95=60.0),
    StepKind.RETIRE_NODES: Baseline(median=4.0, p95=15.0),
    StepKind.REBALANCE: Baseline(median=0.5, p95=5.0),
    StepKind.DISCARD_PREVIOUS: Baseline(median=0.5, p95=5.0),
    StepKind.REMOVE: Baseline(median=2.0, p95=10.0),
    StepKind.FINISH_DELETION: Baseline(median=0.5, p95=5.0),
    StepKind.STOP_FORMER: Baseline(median=5.0, p95=35.0),
    StepKind.DELETE_FORMER: Baseline(median=2.0, p95=30.0),
    StepKind.CHECK_TARGET: Baseline(median=0.5, p95=30.0),
    StepKind.FENCE: Baseline(median=30.0, p95=45.0),
    StepKind.COPY_BACKUPS: Baseline(median=2.0, p95=600.0),
    StepKind.START_TARGET: Baseline(median=10.0, p95=180.0),
    StepKind.FREEZE: Baseline(median=1.0, p95=10.0),
    StepKind.FINAL_BACKUP: Baseline(median=3.0, p95=30.0),
    StepKind.CATCH_UP: Baseline(median=4.0, p95=30.0),
    StepKind.SWITCH_REGION: Baseline(median=0.5, p95=5.0),
    StepKind.UNFREEZE: Baseline(median=1.0, p95=10.0),
    StepKind.CONTINUE: Baseline(median=10.0, p95=120.0),
    StepKind.DELIVER_REVOCATION: Baseline(median=1.0, p95=10.0),
    StepKind.EXPAND_DISK: Baseline(median=5.0, p95=180.0),
    StepKind.RESTART_HUNG: Baseline(median=35.0, p95=60.0),
    StepKind.REPAIR_DRIFT: Baseline(median=0.5, p95=5.0),
}

# With fewer samples than this, the priors are more reliable.
MIN_HISTORY = 5

# These steps repeat their action until they complete, so many attempts do not indicate a problem.
REPEATING_STEPS = frozenset(
    {
        StepKind.ROLLING_RESTART,
        StepKind.RETIRE_NODES,
        StepKind.DISCARD_PREVIOUS,
        StepKind.REMOVE,
        StepKind.STOP_FORMER,
        StepKind.DELETE_FORMER,
        StepKind.FREEZE,
        StepKind.UNFREEZE,
        StepKind.CONTINUE,
    }
)

# A step is stuck, rather than slow, after this multiple of its 95th percentile.
STUCK_FACTOR = 4.0


def baseline_of(step: StepKind, history_seconds: Sequence[float]) -> Baseline | None:
    """Return the baseline from the history, or the prior. None for a step that only waits for a date."""
    if step is StepKind.UNDO_WINDOW:
        return None
    if len(history_seconds) < MIN_HISTORY:
        return PRIORS[step]
    ordered = sorted(history_seconds)
    return Baseline(median=ordered[len(ordered) // 2], p95=ordered[min(len(ordered) - 1, int(len(ordered) * 0.95))])


def evaluate(
    state: OperationState,
    *,
    step_seconds: float,
    baseline: Baseline | None,
    error_code: str = "",
    attempts: int = 0,
    can_free_capacity: bool = False,
) -> Verdict | None:
    """Return the verdict on an operation, or None if it succeeded or was cancelled.

    Args:
        step_seconds: how long the current step has been running.
        error_code: the code of the failure, or of the current step's last error; "" if there is none.
        attempts: how often the current step was started; 0 for `REPEATING_STEPS`.
        can_free_capacity: the organization runs other clusters in the region, and could suspend one.
    """
    if state in (OperationState.SUCCEEDED, OperationState.CANCELLED):
        return None
    if error_code:
        return Verdict.NEEDS_YOU if error_code == "no_capacity" and can_free_capacity else Verdict.NEEDS_US
    if state is OperationState.FAILED:
        return Verdict.NEEDS_US
    if baseline is None:
        return Verdict.PROGRESSING
    if step_seconds > STUCK_FACTOR * baseline.p95 or attempts > 3:
        return Verdict.STUCK
    return Verdict.SLOW if step_seconds > baseline.p95 else Verdict.PROGRESSING


def percent_done(baselines: Sequence[Baseline | None], *, finished: int, step_seconds: float) -> int:
    """Estimate progress from the usual step durations, 0 to 99. The caller reports 100 on success."""
    weights = [baseline.median if baseline else 0.0 for baseline in baselines]
    total = sum(weights)
    if not total:
        return 0
    current = weights[finished] if finished < len(weights) else 0.0
    elapsed = sum(weights[:finished]) + min(step_seconds, 0.95 * current)
    return min(99, int(100 * elapsed / total))
