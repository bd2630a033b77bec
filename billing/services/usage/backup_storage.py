"""Schedules the measurements of backup storage, and records them as spans."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.db import connection, transaction
from django.db.models import QuerySet
from django.db.models.functions import Least, Now

from billing.enums import Meter
from billing.models import Resource
from billing.services.usage.periods import lock_resource
from tenants.periodic import claim

# A measurement that fails or is cut off is repeated after this time.
CLAIM_TTL = timedelta(minutes=10)
_MIB = 2**20


def request_measurement(*, resource_id: UUID, within: timedelta) -> None:
    """Have a resource's backup storage measured. For an id that is not a resource's, this does nothing."""
    Resource.objects.filter(pk=resource_id).update(measure_due_at=Least("measure_due_at", Now() + within))


def query_due() -> QuerySet[Resource]:
    """Return the resources whose measurement is due, the most overdue first."""
    return Resource.objects.filter(measure_due_at__lte=Now()).order_by("measure_due_at")


def claim_due(*, excluded_regions: Collection[str] = ()) -> Resource | None:
    """Claim the most overdue measurement for `CLAIM_TTL`. Safe to call from several clock processes."""
    due = query_due().exclude(region__in=excluded_regions)
    return next(iter(claim(due, "measure_due_at", CLAIM_TTL)), None)


@transaction.atomic
def record_measurement(*, claimed: Resource, stored_bytes: int) -> None:
    """Meter this size from now on, rounded up to MiB. A measurement that was requested during the claim stays due."""
    lock_resource(claimed.pk)
    rows = Resource.objects.filter(pk=claimed.pk)
    if rows.filter(measure_due_at=None).exists():  # another process has finished a later measurement
        return
    rows.filter(measure_due_at=claimed.measure_due_at).update(measure_due_at=None)
    with connection.cursor() as cursor:
        level = -(-stored_bytes // _MIB)
        cursor.execute(
            "SELECT billing_set_level(%s, %s, '', %s, NULL)", [claimed.pk, Meter.BACKUP_STORAGE.value, level]
        )
