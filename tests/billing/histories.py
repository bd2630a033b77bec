"""What the property tests of usage share."""

from collections import Counter
from contextlib import contextmanager
from datetime import date

from django.db import connection, transaction
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from billing.pricing.periods import Period
from billing.pricing.usage import UsageWindow
from billing.selectors.usage import measure_usage

# A leap day, the start and the end of daylight saving time, and the end of a year.
PERIODS = st.sampled_from([Period(date(*month, 1)) for month in ((2024, 2), (2024, 3), (2024, 10), (2023, 12))])
TIME_ZONES = st.sampled_from(["UTC", "Europe/Berlin", "America/Los_Angeles", "Australia/Lord_Howe"])

with_database = settings(
    max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)


@contextmanager
def rolled_back(time_zone="UTC"):
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('TimeZone', %s, true)", [time_zone])
        yield
        transaction.set_rollback(True)


def measure(organization, since, until, *, by_day=False):
    """Return the quantities by resource, meter, size and day."""
    (usage,) = measure_usage([UsageWindow(organization.pk, since, until)], by_day=by_day)
    quantities = Counter({(item.resource_id, item.meter, item.size, item.day): item.quantity for item in usage})
    assert len(quantities) == len(usage)
    return quantities
