"""Gives a new cluster a past, so that the picture of the usage page has something to show."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from embedded.machine import Machine

_BACKDATE = """
from billing.models import InstanceCount, PriceBook, Resource, UsageSpan
from billing.pricing.periods import Period, start_of
from tenants.db_time import database_now

now, orders = database_now(), Resource.objects.get(pk=cluster_id)
period, own = Period.at(now), {"organization_id": orders.organization_id}
book = PriceBook.objects.create(currency="EUR", plan_id="free", version=1, valid_from=period.since, **own)
book.prices.create(meter="running_time", price=21)
book.prices.create(meter="running_time", size="small", price=7)
book.prices.create(meter="instances", price=5, per=1000)
PriceBook.objects.filter(pk=book.pk).update(published_at=period.since)
UsageSpan.objects.filter(resource=orders, until=None).update(since=period.since)
disk = UsageSpan.objects.get(resource=orders, meter="storage", until=None)
payments = Resource.objects.create(id=uuid4(), name="payments", kind=orders.kind, region=orders.region, **own)
UsageSpan.objects.create(resource=payments, meter="running_time", size="resilient", level=1, since=period.since, **own)
UsageSpan.objects.create(resource=payments, meter="storage", level=disk.level * 3, since=period.since, **own)
for day in period.days[: now.day - 1]:
    instances = (60_000 if day.weekday() < 5 else 15_000) + day.day * 7919 % 9000
    InstanceCount.objects.create(resource=orders, hour=start_of(day), instances=instances, **own)
"""


def fill_month(machine: Machine, cluster_id: str) -> None:
    """Let the cluster, and a second one, have run since the month began, at prices that applied even then."""
    machine.manage("system", "shell", "-c", f"from uuid import uuid4; cluster_id = {cluster_id!r}{_BACKDATE}")
