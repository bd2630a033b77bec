"""What Flowplane must redo when a cluster goes back to older data, whose tasks may name former members again."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from django.db.models import F, Func, QuerySet, Value

from provisioning.models import Cluster
from tenants.models import Departure
from tenants.services.departures import reopen_departures
from tenants.services.former_addresses import former_addresses


def reopen_departures_for(row: Cluster) -> None:
    """Reopen the departures that were settled after the time of the cluster's backup."""
    if row.data_source is not None and row.drill_of_id is None:
        reopen_departures(row.organization_id, row.data_source.taken_at)


def forget_lost_moves(row: Cluster, complete_until: datetime | None) -> None:
    """Stop relying on the moves of tasks that a loss of data may have taken, because the timeline stays the same."""
    reopen_departures(row.organization_id, complete_until or row.created_at)
    place = row.timeline_name
    _remove_place(former_addresses(row.organization_id), "cleared_in", place)
    _remove_place(Departure.objects.for_organization(row.organization_id), "settled_in", place)


def _remove_place(rows: QuerySet[Any], field: str, place: str) -> None:
    remaining = Func(F(field), Value(place), function="array_remove", output_field=rows.model._meta.get_field(field))
    rows.filter(**{f"{field}__contains": [place]}).update(**{field: remaining})
