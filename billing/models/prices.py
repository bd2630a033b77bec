"""What usage costs."""

from __future__ import annotations

import uuid

from django.db import models

from billing.enums import Meter, choices_of
from billing.models.plans import Plan


class PriceBook(models.Model):
    """One version of a plan's prices in one currency. It applies from `valid_from` until the next version does."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    plan = models.ForeignKey(Plan, on_delete=models.PROTECT, related_name="price_books")
    currency = models.CharField(max_length=3)
    version = models.PositiveIntegerField()
    valid_from = models.DateTimeField()
    monthly_fee = models.PositiveBigIntegerField(default=0)

    def __str__(self) -> str:
        return f"{self.plan} {self.currency}, version {self.version}"


class Price(models.Model):
    """A tier of a price book; see `rating.Tier`."""

    book = models.ForeignKey(PriceBook, on_delete=models.CASCADE, related_name="prices")
    meter = models.CharField(max_length=16, choices=choices_of(Meter))
    size = models.CharField(max_length=32, blank=True)
    above = models.PositiveBigIntegerField(default=0)
    price = models.PositiveBigIntegerField()
    per = models.PositiveIntegerField(default=1)
