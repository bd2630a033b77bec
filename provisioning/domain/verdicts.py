"""Tell whether an operation is progressing, slow, stuck, or waiting for a person. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from provisioning.domain.enums import OperationState, StepKind
from provisioning.domain.steps import STEPS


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


# Used until there is enough history.
PRIORS = {kind: Baseline(*step.usual_seconds) for kind, step in STEPS.items() if step.usual_seconds}

# With fewer samples than this, the priors are more reliable.
MIN_HISTORY = 5

# A step is stuck, rather than slow, after this multiple of its 95th percentile.
STUCK_FACTOR = 4.0


def baseline_of(step: StepKind, history_seconds: Sequence[float]) -> Baseline | None:
    """Return the baseline from the history, or the prior. None for a step that only waits for a date."""
    if step not in PRIORS:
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
        attempts: how often the current step was started; 0 for a step that repeats its action.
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
