"""Readings, closing and folding on several connections at once."""

import threading
from datetime import timedelta
from functools import partial

from django.db import connection, transaction
from django.db.models.functions import Now

from billing.models import ClosedPeriod, FoldedUsage, InstanceCount, LateCount, Resource
from billing.pricing.counts import Reading, hour_of
from billing.services.usage import rollup
from billing.services.usage.periods import close_period
from billing.services.usage.readings import record_reading
from embedded.http_client import wait_for
from tests.billing.rows import NOVEMBER, make_count, make_resource, make_span
from tests.provisioning.helpers import race


def read(resource, period, instances):
    last_second = period.until - timedelta(seconds=1)
    Resource.objects.filter(pk=resource.pk, metered_since__gt=period.since).update(metered_since=period.since)
    record_reading(
        resource_id=resource.pk, reading=Reading(0, {hour_of(last_second): instances}, {}), read_at=last_second
    )


def instances_of(model, resource):
    return list(model.objects.filter(resource=resource).values_list("instances", flat=True))


def is_waiting_for_period_lock():
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT true FROM pg_locks JOIN pg_database ON oid = database "
            "WHERE locktype = 'advisory' AND NOT granted AND datname = current_database()"
        )
        return cursor.fetchone()


def test_racing_readings_count_each_instance_once(committed):
    resource = make_resource(committed.organization)

    race([partial(read, resource, NOVEMBER.previous, instances) for instances in (7, 9, 9, 3, 9, 8)])

    assert instances_of(InstanceCount, resource) == [9]


def test_closing_waits_for_a_reading_in_progress_and_later_ones_are_late(committed):
    resource, is_written, at_close = make_resource(committed.organization), threading.Event(), []

    def read_slowly():
        with transaction.atomic():
            read(resource, NOVEMBER, 5)
            is_written.set()
            wait_for(is_waiting_for_period_lock, seconds=20, what="The close")

    def close():
        assert is_written.wait(60)
        close_period(period=NOVEMBER)
        at_close.extend(instances_of(InstanceCount, resource))

    race([read_slowly, close])
    read(resource, NOVEMBER, 8)

    assert at_close == instances_of(InstanceCount, resource) == [5]
    assert list(LateCount.objects.values_list("instances", "read_at")) == [(3, NOVEMBER.until)]


def test_several_clocks_fold_a_period_once(committed):
    period = NOVEMBER.previous.previous
    for _ in range(5):
        resource = make_resource(committed.organization)
        make_span(resource, period.since)
        make_count(resource, period.since, 4)
    ClosedPeriod.objects.create(month=period.month, final_at=Now())

    race([rollup.roll_up_final_periods] * 4)

    assert sorted(FoldedUsage.objects.values_list("quantities", flat=True)) == [[4]] * 5 + [[86_400] * 30] * 5
