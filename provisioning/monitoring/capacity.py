"""A region's memory and CPU: what it has, what the clusters' sizes allot, and what their nodes use."""

from __future__ import annotations

import math
import os
from collections.abc import Mapping, Sequence
from datetime import timedelta
from statistics import linear_regression

from django.conf import settings
from django.db.models import BigIntegerField, Count, F, Func, Q, Sum
from django.db.models.functions import Cast, Greatest

from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED, Cluster, Region, RegionDay
from provisioning.models.clusters import DISK_MIB
from tenants.db_time import database_now

TREND = timedelta(days=90)
FORECAST_DAYS = 30
MIN_FORECAST_DAYS = 3
NEARLY_FULL = 0.9
RESOURCES = ("memory_mib", "cpu_millis")

# A suspended cluster keeps only its disk, and so does a stopped former engine.
_RUNS = Q(IS_MANAGED, lifecycle=Lifecycle.RUNNING) | Q(former_engine_runs=True)


def _total(field: str | Func, condition: Q | None = None) -> Sum:
    return Sum(Cast(field, BigIntegerField()) * F("size__nodes"), filter=condition, default=0)


# Aggregates over clusters.
ALLOTTED = {
    "cluster_count": Count("pk"),
    "memory_mib": _total("size__memory_mib", _RUNS),
    "disk_mib": _total(DISK_MIB),
}
_USED = {f"used_{name}": Sum(f"reading__{name}", filter=_RUNS & Q(is_asleep=False), default=0) for name in RESOURCES}
_OF_REGION = {**ALLOTTED, "cpu_millis": _total("size__cpu_millis", _RUNS), **_USED}


def sum_regions() -> dict[str, dict[str, int]]:
    """Return each region's allotted figures, and the same with `used_` and `total_`. A total of 0 is unknown."""
    sums = Cluster.objects.live().values_list("region").annotate(**_OF_REGION)
    found = {slug: dict(zip(_OF_REGION, figures, strict=True)) for slug, *figures in sums}
    return {row.pk: found.get(row.pk, dict.fromkeys(_OF_REGION, 0)) | _totals_of(row) for row in Region.objects.all()}


def _totals_of(region: Region) -> dict[str, int]:
    """Kubernetes is not asked: Flowplane has no rights on nodes, and an autoscaler's limit is not among them."""
    memory_mib, cores = 1024 * (region.total_memory_gib or 0), region.total_cores or 0
    machine = {}
    if region.backend == "local":
        machine_mib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 2**20
        memory_mib = memory_mib or settings.ENGINE_MEMORY_MIB or machine_mib
        cores = cores or os.cpu_count() or 0
        # Other programs can starve the nodes, which then use little themselves.
        machine["machine_load_millis"] = round(1000 * os.getloadavg()[0])
    return {"total_memory_mib": memory_mib, "total_cpu_millis": 1000 * cores, **machine}


def is_nearly_full(region: Region, figures: Mapping[str, int]) -> bool:
    """Return whether new clusters may soon not fit. Only Kubernetes reserves CPU shares."""
    reserved = RESOURCES if region.backend == "kubernetes" else RESOURCES[:1]
    shares = [figures[name] / total for name in reserved if (total := figures.get(f"total_{name}"))]
    return any(share > NEARLY_FULL for share in (region.capacity.utilization or 0, *shares))


def record_day(regions: Mapping[str, Mapping[str, int]]) -> None:
    """Raise today's figures to these, and delete the days that no trend shows."""
    today = database_now().date()
    RegionDay.objects.bulk_create([RegionDay(region_id=slug, day=today) for slug in regions], ignore_conflicts=True)
    for slug, figures in regions.items():
        highest = {name: Greatest(name, figures[name]) for name in (*RESOURCES, *_USED)}
        RegionDay.objects.filter(region=slug, day=today).update(**highest)
    RegionDay.objects.filter(Q(day__lte=today - TREND) | ~Q(region__in=Region.objects.all())).delete()


def forecast(days: Sequence[RegionDay], figures: Mapping[str, int], resource: str) -> str:
    """Say when a resource is all allotted, if that goes on growing as it has lately."""
    recent, total = days[-FORECAST_DAYS:], figures[f"total_{resource}"]
    if total and figures[resource] >= total:
        return "All allotted"
    if len(recent) < MIN_FORECAST_DAYS:
        return "No trend yet"
    slope = linear_regression([it.day.toordinal() for it in recent], [getattr(it, resource) for it in recent]).slope
    if slope < 1:
        return "Not growing"
    if not total:
        return "Growing"
    left = math.ceil((total - figures[resource]) / slope)
    return "Lasts over a year" if left > 365 else f"Full in about {left} day{'s' * (left != 1)}"
