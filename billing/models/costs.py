"""What the platform itself costs."""

from __future__ import annotations

from django.db import models


class RegionCost(models.Model):
    """A region's costs for a month, in the default currency. They apply from `month` until the region's next row."""

    region = models.CharField(max_length=32)
    month = models.DateField(verbose_name="from the month of")
    fixed = models.PositiveBigIntegerField(verbose_name="fixed cost a month")
    memory = models.PositiveBigIntegerField(verbose_name="a GiB of running memory, a month")
    storage = models.PositiveBigIntegerField(verbose_name="a GiB of disk or backups, a month")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["region", "month"], name="region_cost_once")]

    def __str__(self) -> str:
        return f"{self.region} from {self.month:%B %Y}"
