"""Figures that take too long for a request. The clock process keeps them, and without it the reader computes them."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django.db.models import QuerySet
from django.db.models.functions import Now

from provisioning.models import KeptFigures


def query_fresh(name: str, max_age: timedelta) -> QuerySet[KeptFigures]:
    """Return the row, unless it is older. After the clock has gone back, its age is unknown."""
    return KeptFigures.objects.filter(name=name, computed_at__gt=Now() - max_age, computed_at__lte=Now())


def keep(name: str, figures: Any) -> None:
    """Store figures that were just computed."""
    rows = [KeptFigures(name=name, computed_at=Now(), figures=figures)]
    KeptFigures.objects.bulk_create(
        rows, update_conflicts=True, unique_fields=["name"], update_fields=["computed_at", "figures"]
    )
