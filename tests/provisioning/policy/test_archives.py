"""Which clusters have a log archive, and what the refusal of a time says."""

from dataclasses import replace
from datetime import timedelta, timezone

import pytest

from provisioning.policy import TimeProblem, archive_refusal, format_instant, time_refusal
from tests.provisioning.policy.situations import NOW, SITUATIONS, code_of, healthy

HOUR = timedelta(hours=1)


@pytest.mark.parametrize("name", ["healthy", "unhealthy", "suspended", "restoring", "undo window", "deleting"])
def test_an_archive_can_be_read_in_any_state(name):
    assert archive_refusal(replace(SITUATIONS[name], is_archiving=True)) is None
    assert code_of(archive_refusal(SITUATIONS[name])) == "no_archive"


def test_an_archive_needs_a_store():
    assert "Ask an operator" in archive_refusal(SITUATIONS["store removed"]).message


@pytest.mark.parametrize("problem", TimeProblem)
def test_a_refused_time_names_the_nearest_ones(problem):
    refusal = time_refusal(problem, NOW, healthy(), before=NOW - HOUR, after=NOW + HOUR)
    assert refusal.message.startswith("2030-01-02T03:04:00Z ")
    assert "times are 2030-01-02T02:04:00Z and 2030-01-02T04:04:00Z." in refusal.message
    nearest = {"nearest_before": "2030-01-02T02:04:00Z", "nearest_after": "2030-01-02T04:04:00Z"}
    assert refusal.details == {"field": "as_of", "reason": problem.value, **nearest}


@pytest.mark.parametrize(
    ("name", "sentence"),
    [("healthy", "Taking a backup extends"), ("suspended", "Resuming it"), ("deleting", "is not extended")],
)
def test_a_time_after_the_archive_says_how_to_extend_it(name, sentence):
    refusal = time_refusal(TimeProblem.AFTER_ARCHIVE, NOW, SITUATIONS[name], before=NOW - HOUR, after=None)
    assert "time is 2030-01-02T02:04:00Z." in refusal.message
    assert sentence in refusal.message


def test_an_instant_is_in_utc_and_keeps_its_milliseconds():
    assert format_instant(NOW.replace(microsecond=7000).astimezone(timezone(HOUR))) == "2030-01-02T03:04:00.007Z"
