"""The VAT rates that operators state."""

from __future__ import annotations

from decimal import Decimal

from django.core.validators import MaxValueValidator, MinValueValidator
from django.db import models


class VatRate(models.Model):
    """A country's standard rate. It replaces the built-in one from `month` until the country's next row.

    Across the EU's border there is no built-in rate, so only such a row taxes the country's buyers without a VAT ID.
    """

    country = models.CharField(max_length=2)
    month = models.DateField(verbose_name="from the month of")
    percent = models.DecimalField(
        max_digits=5, decimal_places=2, validators=[MinValueValidator(Decimal(0)), MaxValueValidator(Decimal(100))]
    )

    class Meta:
        verbose_name = "VAT rate"
        constraints = [models.UniqueConstraint(fields=["country", "month"], name="vat_rate_once")]

    def __str__(self) -> str:
        return f"{Decimal(self.percent).normalize():f} % in {self.country} from {self.month:%B %Y}"
