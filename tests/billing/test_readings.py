"""Readings of an engine's counters give each instance once, in its hour."""

from collections import Counter
from datetime import timedelta

import pytest
from django.db.models import Sum
from hypothesis import given
from hypothesis import strategies as st

from billing.models import InstanceCount, InstanceCounter, InstanceGap, LateCount, Resource
from billing.pricing.counts import Reading, hour_of
from billing.selectors.usage import Gap, list_gaps
from billing.services.usage.periods import close_period
from billing.services.usage.readings import MAX_LAG, record_reading
from tests.billing.histories import PERIODS, measure, rolled_back, with_database
from tests.billing.rows import NOVEMBER, make_resource

SECOND, HOUR, DAY = timedelta(seconds=1), timedelta(hours=1), timedelta(days=1)
START = NOVEMBER.since + 9 * DAY
# From the end of a period.
OFFSETS = st.one_of(st.integers(-7200, 7200), st.integers(-20 * 86_400, 86_400)).map(lambda seconds: seconds * SECOND)
STARTS = st.lists(st.tuples(OFFSETS, st.integers(0, 1)), max_size=12)
# When it is read, how far each partition lags, and what then happens.
READINGS = st.lists(
    st.tuples(
        OFFSETS,
        st.tuples(*[st.timedeltas(timedelta(), MAX_LAG)] * 2),
        st.sampled_from(["recorded", "recorded", "repeated", "crashed"]),
    ),
    max_size=6,
)


@pytest.fixture
def resource(acorn):
    """A resource that has run since `START`."""
    resource = make_resource(acorn)
    Resource.objects.update(metered_since=START)
    InstanceGap.objects.create(organization=acorn, resource=resource, since=START)
    return resource


def record(resource, read_at, counts, *, timeline=0, inherited=(), **options):
    reading = Reading(timeline, counts, None if inherited is None else dict(inherited))
    return record_reading(resource_id=resource.pk, reading=reading, read_at=read_at, **options)


def replay(resource, period, starts, readings, *, clock_offset=timedelta(), closes_after=None):
    """Record the readings in their order, and then one that has everything. Return the usage at the close."""
    Resource.objects.update(metered_since=period.since)
    at_close = None
    for index, (offset, lags, fate) in enumerate([*readings, (2 * DAY, (timedelta(),) * 2, "recorded")]):
        if index == closes_after:
            close_period(period=period)
            at_close = measure(resource.organization, period.since, period.until, by_day=True)
        seen = (period.until + at for at, partition in starts if at <= offset - lags[partition])
        counts = Counter(hour_of(at + clock_offset) for at in seen)
        if fate == "crashed":
            with rolled_back():
                record(resource, period.until + offset, counts)
        for _ in range({"recorded": 1, "repeated": 2, "crashed": 0}[fate]):
            record(resource, period.until + offset, counts)
    return at_close


def billed_by_hour():
    billed = Counter()
    for model in (InstanceCount, LateCount):
        for hour, instances in model.objects.values_list("hour", "instances"):
            billed[hour_of(hour)] += instances
    return billed


@with_database
@given(PERIODS, STARTS, READINGS, st.integers(0, 7))
def test_any_order_repetition_lateness_and_crash_gives_a_naive_sum(resource, period, starts, readings, closes_after):
    with rolled_back():
        at_close = replay(resource, period, starts, readings, closes_after=closes_after)

        assert billed_by_hour() == Counter(hour_of(period.until + at) for at, _ in starts)
        assert at_close in (None, measure(resource.organization, period.since, period.until, by_day=True))
        assert not LateCount.objects.filter(read_at__lt=period.until).exists()
        assert not LateCount.objects.filter(hour__gte=period.until).exists()


@with_database
@given(PERIODS, STARTS, READINGS, st.integers(-20_000, 20_000))
def test_a_wrong_clock_changes_no_total_and_bills_no_time_without_the_cluster(
    resource, period, starts, readings, hours
):
    with rolled_back():
        replay(resource, period, starts, readings, clock_offset=hours * HOUR)

        billed = billed_by_hour()
        assert billed.total() == len(starts)
        assert all(hour_of(period.since) <= hour <= hour_of(period.until + 2 * DAY) for hour in billed)


def test_forgotten_hours_hide_nothing_that_a_slow_clock_adds_and_the_marks_stay_small(resource):
    now = hour_of(START)
    counts = dict.fromkeys(range(now - 9999, now + 1), 5)
    record(resource, START, counts)

    del counts[now - 9999]
    counts[now - 5000] += 3

    assert record(resource, START + HOUR, counts) == 3
    assert len(InstanceCounter.objects.get().counts) < 50


def test_the_first_hour_begins_with_the_resource(resource):
    Resource.objects.update(metered_since=START + HOUR / 2)

    record(resource, START + 2 * HOUR, {hour_of(START): 1, hour_of(START + HOUR): 2})

    assert sorted(InstanceCount.objects.values_list("hour", "instances")) == [(START + HOUR / 2, 1), (START + HOUR, 2)]


def test_a_restore_and_its_rollback_within_one_hour_bill_every_start_once(resource):
    hour, minute = hour_of(START), timedelta(minutes=1)

    assert record(resource, START + minute, {hour: 10}, is_before_stop=True) == 10
    assert record(resource, START + 2 * minute, {hour: 6}, timeline=3, inherited={hour: 4}, is_before_stop=True) == 2
    assert record(resource, START + 3 * minute, {hour: 11}) == 1

    assert InstanceCount.objects.aggregate(total=Sum("instances"))["total"] == 13
    assert list_gaps(resource.organization_id, NOVEMBER, START + HOUR) == []


@pytest.mark.parametrize(("unmetered_timeline", "inherited"), [(None, None), (1, {}), (2, {})])
def test_counts_of_unknown_origin_are_free_and_their_time_is_a_lost_gap(resource, unmetered_timeline, inherited):
    Resource.objects.update(unmetered_timeline=unmetered_timeline)
    hour = hour_of(START)

    assert record(resource, START + SECOND, {hour - 900: 70, hour: 5}, timeline=1, inherited=inherited) == 0
    assert record(resource, START + HOUR, {hour - 900: 70, hour: 7}, timeline=1, inherited=inherited) == 2

    assert list_gaps(resource.organization_id, NOVEMBER, START + HOUR) == [
        Gap(resource.pk, START, START + SECOND, True)
    ]


def test_a_timeline_that_was_left_unread_is_a_lost_gap(resource):
    record(resource, START + HOUR, {})
    record(resource, START + 2 * HOUR, {}, timeline=2)

    assert list_gaps(resource.organization_id, NOVEMBER, START + 3 * HOUR) == [
        Gap(resource.pk, START + HOUR, START + 2 * HOUR, True)
    ]


def test_an_overdue_reading_is_a_gap_in_each_period_until_it_comes(resource, birch):
    organization_id, now = resource.organization_id, NOVEMBER.until + DAY

    assert list_gaps(organization_id, NOVEMBER, START + HOUR) == []
    assert list_gaps(organization_id, NOVEMBER, now) == [Gap(resource.pk, START, NOVEMBER.until, False)]
    assert list_gaps(organization_id, NOVEMBER.next, now) == [Gap(resource.pk, NOVEMBER.until, now, False)]
    assert list_gaps(organization_id, NOVEMBER.previous, now) == list_gaps(birch.pk, NOVEMBER, now) == []

    record(resource, now, {})
    assert list_gaps(organization_id, NOVEMBER, now) == []
