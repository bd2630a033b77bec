"""How durations are typed, shown and compared."""

import pytest
from django.forms import ValidationError
from django.template.loader import render_to_string

from console.workflows.durations import DurationField, write_duration
from console.workflows.performance.comparing import describe_change, judge_change
from console.workflows.performance.figures import cap_percentiles, format_span


def test_a_typed_duration_is_read_exactly_or_refused():
    field = DurationField()
    for text, expected in {"90s": 90_000, "2 h 30 mins": 9_000_000, "3 Days": 259_200_000, "1m5ms": 60_005}.items():
        assert field.clean(text) == field.clean(write_duration(expected)) == expected
    for text in ("5", "1.500 s", "1,5 h", "1 500 s", "-1 h", "1 month", "3651 d", "h"):
        with pytest.raises(ValidationError):
            field.clean(text)


def test_a_measured_duration_keeps_its_precision():
    assert list(map(format_span, (None, 12, 284_000, 71 * 3_600_000))) == ["–", "12 ms", "4 min 44 s", "2 d 23 h"]


def test_a_change_within_the_error_of_two_percentiles_is_none():
    changes = [describe_change(308, it) for it in (146, 314, 400, 924, None)]
    assert changes == ["53 % shorter", "About the same", "30 % longer", "3.0 times as long", ""]


STEADY = {"started_count": 50, "completed_count": 50, "canceled_count": 0, "running_count": 5}


def median(now, lowest, highest):
    return {"median_ms": now, "median_range": {"lowest_ms": lowest, "highest_ms": highest}}


@pytest.mark.parametrize(
    ("after", "verdict"),
    [
        (median(10, 60, None), "Too early to tell"),
        (median(500, 500, 600), "Too early to tell"),
        (median(600, 600, 700), "Too early to tell"),
        ({"median_ms": 10}, "Too early to tell"),
        (median(600, 595, 605), "About the same"),
        (median(300, 300, 300), "50 % shorter"),
        (median(200, 100, 300), "At least 50 % shorter"),
        (median(10, 900, None), "At least 50 % longer"),
    ],
)
def test_a_verdict_holds_however_the_running_instances_end(after, verdict):
    assert judge_change(median(600, 600, 600), after, summaries=[STEADY]).text == verdict


@pytest.mark.parametrize(
    ("after", "verdict", "explanation"),
    [
        (median(6_500, 7_900, 7_900), "64 % shorter", "With running instances:<br>from 22 s to 7.9 s"),
        (median(6_500, 1_000, 7_900), "At least 64 % shorter", "from 22 s to 7.9 s"),
        (median(6_500, 33_000, None), "At least 50 % longer", "from 22 s to 33 s"),
        (median(6_500, 6_500, 6_500), "70 % shorter", ""),
    ],
)
def test_a_percentage_that_the_displayed_medians_do_not_give_names_its_own(after, verdict, explanation):
    change = judge_change(median(22_000, 22_000, 22_000), after, summaries=[STEADY])

    shown = render_to_string("console/workflows/performance/judged_medians.html", {"change": change}).strip()

    assert (change.text, bool(shown)) == (verdict, bool(explanation))
    assert explanation in shown


def test_the_slow_tail_of_a_replaced_version_gives_no_verdict():
    summaries = [STEADY | {"started_count": 0}, STEADY]

    verdict = judge_change(median(600, 600, 600), median(6, 6, 6), summaries=summaries)

    assert verdict.text == "Choose a longer period to tell"


def test_the_quick_instances_at_the_end_of_a_month_give_no_verdict():
    summaries = [STEADY, STEADY | {"started_count": 2 * STEADY["started_count"]}]

    verdict = judge_change(median(600, 600, 600), median(6, 6, 6), summaries=summaries, is_over=True)

    assert verdict.text == "Choose a longer period to tell"


def test_rounding_does_not_put_the_median_above_the_slowest_instance():
    summary = {"median_ms": 609_000, "p95_ms": 900_000}

    cap_percentiles(
        {"summary": summary, "slowest": [{"duration_ms": 600_020}], "versions": [], "steps": [], "split": []}
    )

    assert summary == {"median_ms": 600_020, "p95_ms": 900_000}
