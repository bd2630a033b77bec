"""The time for which unused clusters have slept."""

from __future__ import annotations

from django.db import models

from provisioning.models.clusters import Cluster
from tenants.models import OwnedByOrganization


class SleptTime(OwnedByOrganization):
    """The running time that an unused cluster was not billed in a month. A trigger adds each sleep at its end."""

    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="+", db_index=False)
    month = models.DateField()
    size = models.CharField(max_length=32)
    seconds = models.BigIntegerField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["cluster", "month", "size"], name="slept_time_once")]

    def __str__(self) -> str:
        return f"Sleep of cluster {self.cluster_id} in {self.month:%Y-%m}"
