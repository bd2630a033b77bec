"""The members of waves, failures, and the end of a wave."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from provisioning.domain.enums import Condition, ConditionStatus, ConditionType
from provisioning.policy import waves
from provisioning.policy.waves import EngineSigns, WaveCandidate, WaveStep

NOW, MINUTE = datetime(2080, 1, 1, tzinfo=UTC), timedelta(minutes=1)


def clusters(count, stage="prod", region="east", size="small", release="1.0.0", **flags):
    return [WaveCandidate(uuid4(), uuid4(), region, size, release, stage, **flags) for _ in range(count)]


def available(status, minutes):
    since = (NOW - minutes * MINUTE).isoformat()
    return Condition(ConditionType.AVAILABLE, ConditionStatus(status), "", last_transition_at=since)


def test_the_sample_has_every_size_and_the_smallest_region_comes_next():
    fleet = clusters(2, is_volunteer=True) + clusters(7, "dev") + clusters(89) + clusters(10, region="west")
    (large,) = clusters(1, size="large")
    assigned = waves.assign_waves([*fleet, large])
    assert (Counter(assigned.values()), assigned[large.id]) == ({1: 2, 2: 7, 3: 5, 4: 10, 5: 85}, 3)


def test_without_a_volunteer_a_healthy_cluster_of_the_lowest_stage_goes_first():
    fleet = clusters(1) + clusters(1, "dev", is_serving=False) + clusters(1, "test")
    assert [waves.assign_waves(fleet)[it.id] for it in fleet] == [3, 2, 1]


def test_the_rehearsal_prefers_existing_backups_and_covers_each_release():
    backed_up, rare = clusters(5, has_backup=True), clusters(1, release="1.1.0")
    assert set(waves.choose_rehearsals(clusters(5) + backed_up + rare)) == {*backed_up[:2], *rare}


@pytest.mark.parametrize(
    ("signs", "is_failure"),
    [
        (EngineSigns(None, NOW - 9 * MINUTE), True),
        (EngineSigns(None, NOW - 11 * MINUTE), False),
        (EngineSigns(available("False", 1)), True),
        (EngineSigns(available("False", 0.9)), False),
        (EngineSigns(available("Unknown", 5)), False),
        (EngineSigns(available("True", 5), is_archive_failing=True), True),
    ],
)
def test_failures(signs, is_failure):
    assert bool(waves.find_failure(signs, since=NOW - 10 * MINUTE, now=NOW)) is is_failure


@pytest.mark.parametrize(("wave", "passed", "stops"), [(3, 500, True), (4, 49, True), (4, 50, False)])
def test_one_failure_stops_an_early_wave_and_two_percent_a_later_one(wave, passed, stops):
    assert waves.must_stop({wave: Counter(failed=1, passed=passed, waiting=1000)}) is stops


@pytest.mark.parametrize(
    ("wave", "found", "step"),
    [
        (0, Counter(passed=3, skipped=3), WaveStep.STUCK),
        (1, Counter(passed=9, waiting=1, skipped=50), WaveStep.NEXT),
        (1, Counter(passed=8, observed=1), WaveStep.WAIT),
        (1, Counter(skipped=5), WaveStep.STUCK),
        (4, Counter(passed=99, started=1), WaveStep.WAIT),
        (4, Counter(passed=1, skipped=1), WaveStep.COMPLETE),
    ],
)
def test_the_end_of_a_wave(wave, found, step):
    assert waves.next_step(wave, {4: Counter(), wave: found}, is_rehearsed=False) is step
