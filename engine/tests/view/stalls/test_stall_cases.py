"""The generated cases are repeatable, and their truth agrees with their log."""

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.records.events import MessageCorrelated, MessagePublished
from flowplane_engine.core.tables.instances import Incident, Job, Timer

from tools.bench.engine_inside import stall_cases
from tools.bench.engine_inside.stall_cases import FAMILIES, Reason, generate

pytestmark = pytest.mark.product


@pytest.fixture(scope="module")
def cases():
    return [generate(seed) for seed in range(len(FAMILIES))]


def replay(case):
    engine = Engine()
    for batch in case.batches:
        engine.set_time(batch.time)
        engine.apply_all(batch.events)
    return engine.state


def find_reasons(case, state):
    """Return the reasons that a careless finder could see in a case."""
    connected = {span.job_type for span in case.workers if span.until == case.now}
    ready_types = {
        job.type for jobs in state.ready_jobs.values() for job in jobs.values() if job.key not in state.user_tasks
    }
    signs = {
        Reason.NO_WORKER: ready_types - connected,
        Reason.LONG_WAIT: state.waits,
        Reason.UNMATCHED_MESSAGE: find_unmatched_names(case),
        Reason.OVERDUE_TIMER: any(isinstance(wait, Timer) for wait in state.waits.values()),
    }
    return {reason for reason, sign in signs.items() if sign}


def find_unmatched_names(case):
    events = [event for batch in case.batches for event in batch.events]
    matched = {event.key for event in events if isinstance(event, MessageCorrelated)}
    return {event.name for event in events if isinstance(event, MessagePublished) and event.key not in matched}


def check_truth(case):
    state = replay(case)
    connected = {span.job_type for span in case.workers if span.until == case.now}
    assert case.stuck_instances <= {key for key, instance in state.instances.items() if instance.is_process_instance}
    for stall in case.stalls:
        if stall.reason is Reason.UNMATCHED_MESSAGE:
            assert stall.subject in find_unmatched_names(case), case.family
            continue
        tokens = [token for token in state.instances.values() if token.element.id == stall.subject]
        waits = [wait for token in tokens if token.process_instance.key in case.stuck_instances for wait in token.waits]
        assert any(token.process_instance.key in case.stuck_instances for token in tokens), case.family
        assert not any(isinstance(wait, Incident) for wait in waits), case.family
        if stall.reason is Reason.NO_WORKER:
            assert {wait.type for wait in waits if isinstance(wait, Job)} - connected, case.family
        if stall.reason is Reason.OVERDUE_TIMER:
            assert any(isinstance(wait, Timer) and wait.due < case.now for wait in waits), case.family


def test_a_seed_always_gives_the_same_case(cases):
    for seed in range(0, len(FAMILIES), 7):
        assert generate(seed) == cases[seed]
    assert generate(len(FAMILIES)).batches != cases[0].batches


def test_seeds_cycle_through_the_documented_families(cases):
    assert tuple(case.family for case in cases) == FAMILIES
    assert all(f"| {family} " in stall_cases.__doc__ for family in FAMILIES)


def test_every_stall_has_an_open_token_or_an_unmatched_message(cases):
    for case in cases:
        check_truth(case)


def test_each_reason_has_faulty_cases_and_healthy_ones_that_look_alike(cases):
    healthy = [case for case in cases if not case.stalls]
    assert 2 * len(healthy) == len(cases)
    assert not any(case.stuck_instances for case in healthy)
    assert {stall.reason for case in cases for stall in case.stalls} == set(Reason)
    assert {reason for case in healthy for reason in find_reasons(case, replay(case))} == set(Reason)
