from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provisioning.domain.enums import OperationState, StepKind
from provisioning.domain.verdicts import (
    MIN_HISTORY,
    PRIORS,
    STUCK_FACTOR,
    Baseline,
    Verdict,
    baseline_of,
    evaluate,
    percent_done,
)

BASELINE = Baseline(median=4.0, p95=10.0)


@pytest.mark.parametrize(
    ("seconds", "verdict"),
    [(0.0, Verdict.PROGRESSING), (10.0, Verdict.PROGRESSING), (10.1, Verdict.SLOW), (41.0, Verdict.STUCK)],
)
def test_a_step_is_judged_by_how_long_it_usually_takes(seconds: float, verdict: Verdict) -> None:
    assert evaluate(OperationState.RUNNING, step_seconds=seconds, baseline=BASELINE) is verdict


@pytest.mark.parametrize(
    ("code", "can_free", "verdict"),
    [
        ("no_capacity", True, Verdict.NEEDS_YOU),
        ("no_capacity", False, Verdict.NEEDS_US),
        ("release_unavailable", True, Verdict.NEEDS_US),
    ],
)
def test_an_error_determines_who_must_act(code: str, can_free: bool, verdict: Verdict) -> None:
    for state in (OperationState.RUNNING, OperationState.FAILED):
        found = evaluate(state, step_seconds=1, baseline=BASELINE, error_code=code, can_free_capacity=can_free)
        assert found is verdict


@pytest.mark.parametrize("state", [OperationState.SUCCEEDED, OperationState.CANCELLED])
def test_a_succeeded_or_cancelled_operation_has_no_verdict(state: OperationState) -> None:
    assert evaluate(state, step_seconds=99, baseline=BASELINE, error_code="superseded") is None


def test_a_step_with_many_attempts_is_stuck() -> None:
    assert evaluate(OperationState.RUNNING, step_seconds=1, baseline=BASELINE, attempts=4) is Verdict.STUCK


def test_waiting_for_a_date_is_progress() -> None:
    baseline = baseline_of(StepKind.UNDO_WINDOW, [])
    assert baseline is None
    assert evaluate(OperationState.RUNNING, step_seconds=80_000, baseline=baseline) is Verdict.PROGRESSING


def test_history_replaces_the_priors_once_there_is_enough() -> None:
    few, enough = [100.0] * (MIN_HISTORY - 1), [100.0] * MIN_HISTORY
    assert baseline_of(StepKind.START_ENGINE, few) == PRIORS[StepKind.START_ENGINE]
    assert baseline_of(StepKind.START_ENGINE, enough) == Baseline(median=100.0, p95=100.0)


def test_every_step_except_the_undo_window_has_a_prior() -> None:
    assert set(PRIORS) == set(StepKind) - {StepKind.UNDO_WINDOW}
    assert all(0 < baseline.median <= baseline.p95 for baseline in PRIORS.values())
    assert STUCK_FACTOR > 1


@given(
    st.lists(st.sampled_from([*PRIORS.values(), None]), max_size=6),
    st.integers(0, 6),
    st.floats(0, 1e6),
)
def test_percent_stays_below_100(baselines: list[Baseline | None], finished: int, seconds: float) -> None:
    assert 0 <= percent_done(baselines, finished=min(finished, len(baselines)), step_seconds=seconds) <= 99


def test_percent_grows_with_the_steps_and_within_a_step() -> None:
    baselines = [Baseline(10, 20), Baseline(10, 20)]
    shown = [percent_done(baselines, finished=f, step_seconds=s) for f, s in [(0, 0), (0, 5), (1, 0), (1, 5), (1, 500)]]
    assert shown == [0, 25, 50, 75, 97]
