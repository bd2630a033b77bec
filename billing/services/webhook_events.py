"""What an organization's webhooks learn about its invoices."""

from __future__ import annotations

from collections.abc import Iterable

from billing.models import Invoice
from tenants.services.webhooks.outbox import Event, queue_events

_FIELDS = ("id", "kind", "number", "currency", "total", "due_on")


def announce_invoices(event: Event, invoices: Iterable[Invoice]) -> None:
    """Queue an event for each invoice or credit note. One statement."""
    queue_events(
        event, ((it.organization_id, {"invoice": {key: getattr(it, key) for key in _FIELDS}}) for it in invoices)
    )
