"""Warns of overdue invoices. The time until an organization gets no new clusters counts from its warning."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from billing.models import Receivable
from billing.providers import has_provider
from billing.selectors.balances import query_unpaid
from billing.services.collecting.payment_mails import queue_payment_mails
from billing.services.webhook_events import announce_invoices
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.models import MailKind, Organization
from tenants.periodic import skip_locked
from tenants.services.webhooks.outbox import Event

BATCH = 200


def query_due(now: datetime | Now) -> QuerySet[Receivable]:
    """Return the invoices that have fallen due and were not checked yet. Without a provider, nobody is warned."""
    if not has_provider():
        return Receivable.objects.none()
    return Receivable.objects.filter(check_at__lte=now)


def warn_of_arrears(*, now: datetime) -> int:
    """Check a batch of invoices that have fallen due, and return the number of warnings. Safe to run concurrently."""
    restricted_from = now + timedelta(days=settings.ARREARS_GRACE_DAYS)
    with transaction.atomic():
        due = skip_locked(query_due(now))
        invoice_ids = list(due.values_list("pk", flat=True)[:BATCH])
        Receivable.objects.filter(pk__in=invoice_ids).update(check_at=None)
        overdue = list(query_unpaid().filter(pk__in=invoice_ids))
        for invoice in overdue:
            Receivable.objects.filter(pk=invoice.pk).update(warned_at=now, restricted_from=restricted_from)
            changes = {"invoice": (None, invoice.number), "restricted_from": (None, restricted_from)}
            audit.record(SYSTEM, action="arrears.warned", target=invoice, changes=changes)
            queue_payment_mails(MailKind.INVOICE_OVERDUE, invoice)
        announce_invoices(Event.INVOICE_OVERDUE, overdue)
    return len(overdue)


@transaction.atomic
def grant_time(*, actor: Actor, organization_id: UUID, until: datetime, now: datetime) -> None:
    """Postpone the deadlines of all of an organization's overdue invoices. Raises `Conflict` or `InvalidRequest`."""
    unpaid = query_unpaid().filter(organization=organization_id).values("pk")
    warned = Receivable.objects.filter(invoice__in=unpaid, warned_at__isnull=False)
    deadlines = list(filter(None, warned.select_for_update().values_list("restricted_from", flat=True)))
    if not deadlines:
        raise Conflict("This organization has not been warned of any unpaid invoice, so it has no deadline.")
    if until <= (earliest := max(now, min(deadlines))):
        raise InvalidRequest(f"Choose a day after {earliest:%Y-%m-%d}.")
    warned.filter(restricted_from__lt=until).update(restricted_from=until)
    organization, changes = Organization.objects.get(pk=organization_id), {"restricted_from": (min(deadlines), until)}
    audit.record(actor, action="operator.arrears.time_granted", target=organization, changes=changes)
