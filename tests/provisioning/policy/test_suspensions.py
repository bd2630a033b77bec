"""Which suspension applies, and how a person overrules it."""

from datetime import UTC, datetime, timedelta

import pytest

from provisioning.domain.enums import Stage, SuspensionReason
from provisioning.policy.confirmations import needs_confirmation
from provisioning.policy.suspensions import Suspension, choose_suspension


def at(hour):
    return datetime(2026, 11, 2, tzinfo=UTC) + timedelta(hours=hour)


NIGHT = Suspension(SuspensionReason.SCHEDULE, at(19), at(31))
BUDGET = Suspension(SuspensionReason.BUDGET, at(22), at(100))


def test_only_an_unprotected_development_cluster_suspensions_without_a_confirmation():
    assert [stage for stage in Stage if not needs_confirmation(stage, is_protected=False)] == [Stage.DEV]
    assert all(needs_confirmation(stage, is_protected=True) for stage in Stage)


@pytest.mark.parametrize(
    ("hour", "expected"), [(18, (None, at(19))), (19, (NIGHT, at(31))), (30, (NIGHT, at(31))), (31, (None, None))]
)
def test_a_suspension_includes_its_start_and_excludes_its_end(hour, expected):
    assert choose_suspension([NIGHT], overruled_at=None, now=at(hour)) == expected


@pytest.mark.parametrize("wanted", [[NIGHT, BUDGET], [BUDGET, NIGHT]])
def test_of_two_suspensions_the_one_that_ends_later_applies(wanted):
    assert choose_suspension(wanted, overruled_at=None, now=at(23)) == (BUDGET, at(31))


@pytest.mark.parametrize("suspension", [NIGHT, BUDGET])
def test_a_person_ends_a_suspension_that_has_begun(suspension):
    assert choose_suspension([suspension], overruled_at=suspension.since, now=at(30)) == (None, suspension.until)


def test_a_schedule_suspends_right_after_a_resume():
    assert choose_suspension([NIGHT], overruled_at=at(18.5), now=at(19)) == (NIGHT, at(31))


@pytest.mark.parametrize("reason", [SuspensionReason.BUDGET, SuspensionReason.BUDGET_AT_NIGHT])
def test_a_budget_waits_for_an_hour_after_a_resume(reason):
    wanted = [Suspension(reason, at(22), at(31))]
    assert choose_suspension(wanted, overruled_at=at(21.5), now=at(22)) == (None, at(22.5))
    assert choose_suspension(wanted, overruled_at=at(21.5), now=at(22.5)) == (
        Suspension(reason, at(22.5), at(31)),
        at(31),
    )
