"""Closes periods, and keeps writers of usage out of the closed ones."""

from __future__ import annotations

from uuid import UUID

from django.db import connection, transaction

from billing.models import ClosedPeriod
from billing.pricing.periods import Period


def close_period(*, period: Period) -> None:
    """Fix an ended period's usage for good. What is read for it afterwards is late. Safe to repeat.

    It waits for the transactions that are writing usage. New ones wait for the caller's, which must be short.
    """
    if ClosedPeriod.objects.filter(month=period.month).exists():
        return
    with transaction.atomic(), connection.cursor() as cursor:
        # `billing_lock_resource` shares this lock.
        cursor.execute("SELECT pg_advisory_xact_lock('billing_closedperiod'::regclass::oid::bigint)")
        ClosedPeriod.objects.get_or_create(month=period.month)


def lock_resource(resource_id: UUID) -> None:
    """Until this transaction ends, keep others from writing the resource's usage and from closing a period."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT billing_lock_resource(%s)", [resource_id])
