"""Figures that the clock process keeps for operators. Only the system role can read them.

Their keys have no constraints, because the previous release deletes regions and does not know these tables.
"""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from provisioning.models.catalogue import Region
from provisioning.models.clusters import Cluster


class ClusterReading(models.Model):
    """The latest figures of a cluster's nodes. They are apart from its row, which workers lock."""

    cluster = models.OneToOneField(
        Cluster, primary_key=True, on_delete=models.DO_NOTHING, related_name="reading", db_constraint=False
    )
    read_at = models.DateTimeField(null=True)
    # Each node's `NodeFigures`, with its `cpu_millis` and its `lasting_memory_percent`.
    nodes = models.JSONField(default=list)
    # The `recent` load and the `periods` of all nodes together (`flowplane_shared.load`), and the `missing_nodes`.
    load = models.JSONField(null=True)
    memory_mib = models.BigIntegerField(default=0)
    # Averages since the reading before. 1000 is one core.
    cpu_millis = models.BigIntegerField(default=0)
    records_per_minute = models.BigIntegerField(default=0)
    # The highest share that a node uses of its disk, its history's limit or its memory.
    fill_percent = models.BigIntegerField(default=0, db_default=0)
    # Set while an operator waits for the logs.
    requested_at = models.DateTimeField(null=True)
    # Each node's lines from `log_excerpt`.
    logs = models.JSONField(default=list)
    logs_read_at = models.DateTimeField(null=True)

    class Meta:
        indexes = [
            models.Index(fields=["-cpu_millis", "-records_per_minute"], name="reading_busiest_first"),
            models.Index(fields=["requested_at"], condition=Q(requested_at__isnull=False), name="reading_requested"),
        ]

    def __str__(self) -> str:
        return f"Figures of cluster {self.pk}"


class RegionDay(models.Model):
    """A region's highest figures of one day."""

    pk = models.CompositePrimaryKey("region", "day")
    region = models.ForeignKey(
        Region, on_delete=models.DO_NOTHING, related_name="+", db_index=False, db_constraint=False
    )
    day = models.DateField()
    memory_mib = models.BigIntegerField(default=0)
    used_memory_mib = models.BigIntegerField(default=0)
    cpu_millis = models.BigIntegerField(default=0)
    used_cpu_millis = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return f"{self.region_id} on {self.day}"


class KeptFigures(models.Model):
    """The result of a computation over all clusters or organizations."""

    name = models.CharField(primary_key=True, max_length=32)
    computed_at = models.DateTimeField()
    figures = models.JSONField()

    def __str__(self) -> str:
        return self.name
