"""A notice's state follows from its times."""

from datetime import UTC, datetime

from provisioning.domain.notices import state_at


def test_a_notice_includes_its_start_and_not_its_end():
    before, start, end = (datetime(2030, 1, day, tzinfo=UTC) for day in (1, 2, 3))
    assert [state_at(now, start, end) for now in (before, start, end)] == ["scheduled", "ongoing", "ended"]
    assert state_at(end, None, None) == "ongoing"
