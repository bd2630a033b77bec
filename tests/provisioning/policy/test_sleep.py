"""Which sleep applies, and how a person overrules it."""

from datetime import UTC, datetime, timedelta

import pytest

from provisioning.domain.enums import SleepReason, Stage
from provisioning.policy.sleep import Sleep, choose_sleep, needs_confirmation


def at(hour):
    return datetime(2026, 11, 2, tzinfo=UTC) + timedelta(hours=hour)


NIGHT = Sleep(SleepReason.CALENDAR, at(19), at(31))
BUDGET = Sleep(SleepReason.BUDGET, at(22), at(100))


def test_only_an_unprotected_development_cluster_sleeps_without_a_confirmation():
    assert [stage for stage in Stage if not needs_confirmation(stage, is_protected=False)] == [Stage.DEV]
    assert all(needs_confirmation(stage, is_protected=True) for stage in Stage)


@pytest.mark.parametrize(
    ("hour", "expected"), [(18, (None, at(19))), (19, (NIGHT, at(31))), (30, (NIGHT, at(31))), (31, (None, None))]
)
def test_a_sleep_includes_its_start_and_excludes_its_end(hour, expected):
    assert choose_sleep([NIGHT], overruled_at=None, now=at(hour)) == expected


@pytest.mark.parametrize("wanted", [[NIGHT, BUDGET], [BUDGET, NIGHT]])
def test_of_two_sleeps_the_one_that_ends_later_applies(wanted):
    assert choose_sleep(wanted, overruled_at=None, now=at(23)) == (BUDGET, at(31))


@pytest.mark.parametrize("sleep", [NIGHT, BUDGET])
def test_a_person_ends_a_sleep_that_has_begun(sleep):
    assert choose_sleep([sleep], overruled_at=sleep.since, now=at(30)) == (None, sleep.until)


def test_a_calendar_suspends_right_after_a_resume():
    assert choose_sleep([NIGHT], overruled_at=at(18.5), now=at(19)) == (NIGHT, at(31))


@pytest.mark.parametrize("reason", [SleepReason.BUDGET, SleepReason.BUDGET_AT_NIGHT])
def test_a_budget_waits_for_an_hour_after_a_resume(reason):
    wanted = [Sleep(reason, at(22), at(31))]
    assert choose_sleep(wanted, overruled_at=at(21.5), now=at(22)) == (None, at(22.5))
    assert choose_sleep(wanted, overruled_at=at(21.5), now=at(22.5)) == (Sleep(reason, at(22.5), at(31)), at(31))
