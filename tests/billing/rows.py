"""Factories for billing's rows."""

from datetime import UTC, date, datetime
from uuid import uuid4

from billing.enums import Meter
from billing.models import InstanceCount, Price, PriceBook, Resource, UsageSpan
from billing.pricing.periods import Period
from tenants.models import Organization

LONG_AGO = datetime(2020, 1, 1, tzinfo=UTC)
NOVEMBER = Period(date(2026, 11, 1))
# Meter, size, above, price, per.
PRICES = (
    (Meter.RUNNING_TIME, "", 0, 28, 1),
    (Meter.RUNNING_TIME, "small", 0, 7, 1),
    (Meter.STORAGE, "", 0, 10, 730),
    (Meter.INSTANCES, "", 0, 0, 1),
    (Meter.INSTANCES, "", 10_000, 5, 1000),
)


def make_resource(organization, name="orders", region="local"):
    return Resource.objects.create(id=uuid4(), organization=organization, name=name, kind="cluster", region=region)


def make_span(resource, since, until=None, meter=Meter.RUNNING_TIME, size="small", level=1):
    size = size if meter is Meter.RUNNING_TIME else ""
    fields = {"meter": meter, "size": size, "level": level, "since": since, "until": until}
    return UsageSpan.objects.create(organization_id=resource.organization_id, resource=resource, **fields)


def make_count(resource, hour, instances):
    fields = {"resource": resource, "hour": hour, "instances": instances}
    return InstanceCount.objects.create(organization_id=resource.organization_id, **fields)


def make_price_book(plan="free", prices=PRICES, **overrides):
    """Create a published price book. Without a `valid_from`, it has applied for years."""
    fields = {"currency": "EUR", "version": 1, "valid_from": LONG_AGO, **overrides}
    book = PriceBook.objects.create(plan_id=plan, **fields)
    for meter, size, above, price, per in prices:
        Price.objects.create(book=book, meter=meter, size=size, above=above, price=price, per=per)
    book.published_at = book.valid_from
    book.save()
    return book


def backdate(organization, created_at=LONG_AGO):
    """Let an organization have existed earlier. It pays no fee or minimum for the time before."""
    Organization.objects.filter(pk=organization.pk).update(created_at=created_at)
