"""What was used."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from billing.enums import Meter, choices_of
from tenants.models import OwnedByOrganization
from tenants.naming import MAX_NAME_LENGTH


class Resource(OwnedByOrganization):
    """Something that costs money, such as a cluster. It has that thing's id, and outlives it."""

    id = models.UUIDField(primary_key=True, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    kind = models.CharField(max_length=16)
    region = models.CharField(max_length=32)

    def __str__(self) -> str:
        return self.name


class UsageSpan(OwnedByOrganization):
    """A time in which a resource used `level` of a meter in each second. It begins and ends at whole seconds."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+")
    meter = models.CharField(max_length=16, choices=choices_of(Meter))
    size = models.CharField(max_length=32, blank=True)
    level = models.BigIntegerField()
    since = models.DateTimeField()
    until = models.DateTimeField(null=True, blank=True)


class InstanceCount(OwnedByOrganization):
    """The instances that a resource started in one hour."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+")
    hour = models.DateTimeField()
    instances = models.BigIntegerField()


class LateCount(OwnedByOrganization):
    """Instances that were read after their period had been closed. They are billed with the period of `read_at`."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+")
    hour = models.DateTimeField()
    instances = models.BigIntegerField()
    read_at = models.DateTimeField(db_default=Now())


class ClosedPeriod(models.Model):
    """A month whose usage no longer changes. `final_at` is set when all its invoices are final."""

    month = models.DateField(primary_key=True)
    closed_at = models.DateTimeField(db_default=Now())
    final_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.month:%Y-%m}"
