"""Memory and disk that clusters are allotted by their sizes. These are not measurements."""

from __future__ import annotations

from django.db.models import BigIntegerField, Count, F, Q, Sum
from django.db.models.functions import Cast

from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED


def _total(field: str, condition: Q | None = None) -> Sum:
    return Sum(Cast(field, BigIntegerField()) * F("size__nodes"), filter=condition, default=0)


# Aggregates over clusters. A suspended cluster keeps only its disk, and so does a stopped former engine.
ALLOTTED = {
    "cluster_count": Count("pk"),
    "memory_mib": _total("size__memory_mib", Q(IS_MANAGED, lifecycle=Lifecycle.RUNNING) | Q(former_engine_runs=True)),
    "disk_mib": _total("size__disk_mib"),
}


def format_gib(mib: int) -> str:
    """Return an amount such as "1.5 GiB"."""
    return f"{mib / 1024:,.1f} GiB"
