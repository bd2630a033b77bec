"""Check every state of the lease and fencing protocol, and show that the model detects faulty variants."""

from __future__ import annotations

import gc
from dataclasses import replace

import pytest

from tests.provisioning.protocol import (
    Rules,
    State,
    StateGraph,
    Step,
    Worker,
    cannot_converge,
    explore,
    may_never_converge,
)

pytestmark = pytest.mark.faults

RULES = Rules()
THREE = (Worker(),) * 3

# A change was just accepted and its notification sent. From here on, no message is lost and no clock process helps.
WITH_BROKER = Rules(has_broker=True)
NOTIFIED = State(messages=1, is_pending=True)


@pytest.fixture(autouse=True)
def without_garbage_collection():
    """States form no cycles of references, and the collector would walk millions of them again and again."""
    gc.disable()
    yield
    gc.enable()


def is_normal_operation(step: Step) -> bool:
    """Allow new changes and engine crashes. Exclude lost messages, worker crashes and the clock process."""
    return step.actor != "clock" and (not step.is_fault or step.actor in ("person", "engine"))


def require_sound(explored: StateGraph) -> None:
    """Assert that no invariant is violated, and that every state converges under every fair schedule."""
    broken = explored.broken()
    assert broken is None, explored.path_to(broken)
    assert cannot_converge(explored) == []
    assert may_never_converge(explored) is None


def test_two_workers_that_crash_or_stall_at_any_point() -> None:
    explored = explore(State(), RULES)
    require_sound(explored)
    assert (len(explored.steps), sum(map(len, explored.steps.values()))) == (38_306, 194_006)


@pytest.mark.chaos
def test_three_workers_and_a_newer_change() -> None:
    explored = explore(State(workers=THREE, crashes_left=0), RULES)
    require_sound(explored)
    assert len(explored.steps) == 154_381


@pytest.mark.parametrize(("start", "states"), [(NOTIFIED, 3_879), (NOTIFIED._replace(workers=THREE), 6_506)])
def test_messages_alone_suffice_when_none_is_lost(start: State, states: int) -> None:
    explored = explore(start, WITH_BROKER, allows=is_normal_operation)
    require_sound(explored)
    assert len(explored.steps) == states


@pytest.mark.parametrize(
    ("rule", "violation"),
    [
        ("has_fence", "an older claim acted after a newer one"),
        ("checks_fence_under_lock", "an older claim acted after a newer one"),
        ("claim_raises_token", "an older claim acted after a newer one"),
        ("record_checks_token", "a result of an older claim was recorded"),
        ("checks_engine_under_lock", "two engines"),
        ("deletion_raises_fence", "an engine of a cluster that is gone"),
    ],
)
def test_a_faulty_protocol_violates_an_invariant(rule: str, violation: str) -> None:
    broken = explore(State(), replace(RULES, **{rule: False}), is_exhaustive=False).broken()
    assert broken is not None
    assert broken.broken == violation


@pytest.mark.parametrize("rule", ["claim_sets_due_time", "record_keeps_enqueue", "record_keeps_overdue"])
def test_a_protocol_that_loses_due_times_cannot_converge(rule: str) -> None:
    explored = explore(State(), replace(RULES, **{rule: False}))
    assert cannot_converge(explored)
    assert may_never_converge(explored) is not None


def test_clearing_the_pending_flag_after_polling_loses_a_notification() -> None:
    explored = explore(NOTIFIED, replace(WITH_BROKER, clears_flag_before_poll=False), allows=is_normal_operation)
    assert cannot_converge(explored)
