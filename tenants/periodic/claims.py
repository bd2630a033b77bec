"""The database is the queue: several clock processes share the due rows, and none waits for another."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction
from django.db.models import Model, QuerySet
from django.db.models.functions import Now

from tenants.periodic.progress import checkpoint, current_observer


def skip_locked[Rows: QuerySet[Any, Any]](rows: Rows, *, for_deletion: bool = False) -> Rows:
    """Lock these rows until the transaction ends, and leave out those that another transaction has locked.

    This suits work that ends within that transaction. Only the rows of the query's own model are locked, and other
    transactions can still refer to them unless they are locked `for_deletion`.
    """
    return rows.select_for_update(of=("self",), no_key=not for_deletion, skip_locked=True)


def claim[Row: Model](
    rows: QuerySet[Row], field: str, ttl: timedelta, *, limit: int = 1, now: datetime | None = None
) -> list[Row]:
    """Take the first of these due rows, and set their time in `field` to `ttl` from now.

    This suits work that calls another server, and so must hold no lock. If the work fails or is cut off, its row is due
    again at that time. The returned rows have the new time, by which the caller can tell later that its claim holds.
    """
    checkpoint()
    with transaction.atomic():
        claimed: list[Any] = list(skip_locked(rows).annotate(time_of_claim=Now())[:limit])
        if not claimed:
            return []
        until = (now or claimed[0].time_of_claim) + ttl
        keys = [row.pk for row in claimed]
        rows.model._base_manager.filter(pk__in=keys).update(**{field: until})
    for row in claimed:
        setattr(row, field, until)
    if observer := current_observer.get():
        observer.record_claims(keys)
    return claimed


def claim_each[Row: Model](
    query_due: Callable[[], QuerySet[Row]], field: str, ttl: timedelta, *, limit: int, now: datetime | None = None
) -> Iterator[Row]:
    """Claim one row at a time, so that no claim expires while the rows before it are worked on."""
    for _ in range(limit):
        claimed = claim(query_due(), field, ttl, now=now)
        if not claimed:
            return
        yield claimed[0]
