"""Spans and counts add up to a naive sum, before and after their period is folded."""

from collections import Counter
from datetime import timedelta

from django.db.models.functions import Now
from hypothesis import given
from hypothesis import strategies as st

from billing.enums import Meter
from billing.models import ClosedPeriod, FoldedUsage, InstanceCount, UsageSpan
from billing.services.usage import rollup
from tests.billing.histories import PERIODS, TIME_ZONES, measure, rolled_back, with_database
from tests.billing.rows import NOVEMBER, backdate, make_count, make_price_book, make_resource, make_span
from tests.periodic_jobs import JOBS
from tools.bench.billing_inside.storage import measure_cluster_year_bytes

SECOND, HOUR, DAY = timedelta(seconds=1), timedelta(hours=1), timedelta(days=1)
# From the start of a period: anywhere around it, or within a second of a midnight.
OFFSETS = st.one_of(
    st.integers(-3 * 86_400, 34 * 86_400),
    st.builds(lambda day, second: day * 86_400 + second, st.integers(0, 32), st.integers(-1, 1)),
).map(lambda seconds: seconds * SECOND)
SPANS = st.tuples(
    st.sampled_from([(Meter.RUNNING_TIME, "small"), (Meter.RUNNING_TIME, "large"), (Meter.STORAGE, "")]),
    st.integers(1, 2**30),
    st.lists(OFFSETS, min_size=1, max_size=2, unique=True).map(sorted),
)
COUNTS = st.dictionaries(st.integers(-30, 33 * 24), st.integers(1, 10**9), max_size=6)


def add_naively(organization, since, until, *, by_day):
    total = Counter()
    for span in UsageSpan.objects.filter(organization=organization):
        moment, end = max(span.since, since), min(span.until or until, until)
        while moment < end:
            step = min(end, moment.replace(hour=0, minute=0, second=0) + DAY) - moment
            key = span.resource_id, span.meter, span.size, moment.date() if by_day else None
            total[key] += span.level * (step // SECOND)
            moment += step
    for count in InstanceCount.objects.filter(organization=organization):
        if since <= count.hour < until:
            total[count.resource_id, Meter.INSTANCES, "", count.hour.date() if by_day else None] += count.instances
    return total


def fold(period):
    ClosedPeriod.objects.create(month=period.month, final_at=Now())
    rollup.roll_up_final_periods()


@with_database
@given(PERIODS, TIME_ZONES, st.lists(SPANS, max_size=5), COUNTS, st.permutations(range(3)))
def test_usage_is_a_naive_sum_whichever_periods_are_folded(acorn, birch, period, time_zone, spans, counts, order):
    periods = [period.previous, period, period.next]
    windows = [(each.since, each.until) for each in periods] + [(period.since + 9 * DAY, period.until - DAY)]
    with rolled_back():
        make_span(make_resource(birch), period.since)
        resources = [make_resource(acorn), make_resource(acorn)]
        for index, ((meter, size), level, offsets) in enumerate(spans):
            times = (period.since + offset for offset in offsets)
            make_span(resources[index % 2], *times, meter=meter, size=size, level=level)
        for hour, instances in counts.items():
            make_count(resources[hour % 2], period.since + hour * HOUR, instances)
        questions = [(window, by_day) for window in windows for by_day in (False, True)]
        expected = [add_naively(acorn, *window, by_day=by_day) for window, by_day in questions]

        for folded in (None, *order[:2]):
            if folded is not None:
                fold(periods[folded])
            with rolled_back(time_zone):
                assert [measure(acorn, *window, by_day=by_day) for window, by_day in questions] == expected


def test_folding_leaves_one_row_a_meter_and_the_open_span(acorn):
    resource = make_resource(acorn)
    make_span(resource, NOVEMBER.since + HOUR)
    for hour in range(48):
        make_count(resource, NOVEMBER.since + hour * HOUR, 2)
    ClosedPeriod.objects.create(month=NOVEMBER.month)
    rollup.roll_up_final_periods()
    assert not FoldedUsage.objects.exists(), "the period is not final yet"

    ClosedPeriod.objects.update(final_at=Now())
    assert JOBS["usage_rollup"].is_due()
    rollup.roll_up_final_periods()
    rollup.roll_up_period(period=NOVEMBER)

    assert sorted(FoldedUsage.objects.values_list("meter", "quantities")) == [
        ("instances", [48, 48]),
        ("running_time", [23 * 3600] + [86_400] * 29),
    ]
    assert list(UsageSpan.objects.values_list("since", "until")) == [(NOVEMBER.until, None)]
    assert not InstanceCount.objects.exists()
    assert not JOBS["usage_rollup"].is_due()


def test_a_day_with_a_change_of_prices_keeps_both_its_parts(acorn):
    changed_at = NOVEMBER.since + 9 * DAY + 10 * HOUR + 1234 * SECOND
    resource = make_resource(acorn)
    make_span(resource, NOVEMBER.since)
    for hour in (10, 11):
        make_count(resource, NOVEMBER.since + 9 * DAY + hour * HOUR, hour)
    backdate(acorn)
    make_price_book(valid_from=changed_at)
    windows = [(NOVEMBER.since, changed_at), (changed_at, NOVEMBER.until)]
    expected = [add_naively(acorn, *window, by_day=True) for window in windows]

    fold(NOVEMBER)

    assert [measure(acorn, *window, by_day=True) for window in windows] == expected


def test_a_final_cluster_year_takes_at_most_40_kb(plans):
    assert 10_000 < measure_cluster_year_bytes(clusters=4) <= 40_000
