"""Exchange rates. They convert only the tax that an invoice states, and never what is charged."""

from __future__ import annotations

from decimal import Decimal

from django.db import models


class ExchangeRate(models.Model):
    """What 1 `base` was worth in `quote`. It serves both directions, so a rate is entered as it was published."""

    day = models.DateField(help_text="An invoice takes the last rate within the month of its usage.")
    base = models.CharField(max_length=3)
    quote = models.CharField(max_length=3)
    rate = models.DecimalField(max_digits=18, decimal_places=10)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["day", "base", "quote"], name="exchange_rate_once"),
            models.CheckConstraint(condition=models.Q(rate__gt=0), name="exchange_rate_positive"),
        ]

    def __str__(self) -> str:
        return f"1 {self.base} = {self.rate_text} {self.quote} on {self.day}"

    @property
    def rate_text(self) -> str:
        """The rate without trailing zeros."""
        return f"{Decimal(self.rate).normalize():f}"
