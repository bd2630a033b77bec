"""Decides which organization is compared with the payment provider next.

An event only brings that comparison forward. Its content is never believed, so order and repeats cannot matter.
"""

from __future__ import annotations

import logging
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models.functions import Now

from billing.errors import ProviderUnavailable
from billing.models import Payer, ProviderEvent
from billing.providers import has_provider, load_provider
from billing.providers.base import PaymentProvider
from billing.selectors.balances import query_balances
from billing.services.cards import record_card
from billing.services.charges import InvoiceCollector
from tenants.scoping import scope

logger = logging.getLogger(__name__)

BATCH = 20
# After a crash or a failed call, the organization is due again after this time.
LEASE = timedelta(minutes=5)
# This finds what no event has announced.
CHECK_INTERVAL = timedelta(days=1)
# Stripe repeats an event for three days, and an operator can send it again for 30.
KEEP_EVENTS_FOR = timedelta(days=31)


def has_due_payers() -> bool:
    """Return whether `collect_due` has work. One query, and none without a provider."""
    return has_provider() and Payer.objects.filter(due_at__lte=Now()).exists()


def collect_due(*, now: datetime) -> None:
    """Charge and refund for a batch of due organizations. Calls the provider, outside any transaction.

    The claim only saves calls: concurrent runs for one organization are safe.
    """
    provider = load_provider()
    for _ in range(BATCH):
        if (payer := _claim(now)) is None:
            return
        # An event or a member may make the payer due again meanwhile, which must not be overwritten.
        claimed = Payer.objects.filter(pk=payer.pk, due_at=now + LEASE)
        try:
            claimed.update(due_at=_collect(provider, payer, now), last_error="")
        except ProviderUnavailable as error:
            logger.warning("payments of organization %s wait for Stripe: %s", payer.organization_id, error.internal)
            claimed.update(last_error=error.internal)
            return


@transaction.atomic
def _claim(now: datetime) -> Payer | None:
    payer = Payer.objects.filter(due_at__lte=now).order_by("due_at").select_for_update(skip_locked=True).first()
    if payer:
        Payer.objects.filter(pk=payer.pk).update(due_at=now + LEASE)
    return payer


def _collect(provider: PaymentProvider, payer: Payer, now: datetime) -> datetime:
    """Bring the card and all invoices up to date, and return when that is needed again."""
    record_card(payer=payer, card=provider.keep_newest_card(payer.customer_id), now=now)
    charges = provider.list_charges(payer.customer_id)
    invoices = query_balances().filter(organization=payer.organization_id).order_by("month")
    due_times = [
        InvoiceCollector(provider, payer, invoice, now).run([row for row in charges if row.month == invoice.month])
        for invoice in invoices.prefetch_related("payments")
    ]
    return min(filter(None, [*due_times, now + CHECK_INTERVAL]))


@transaction.atomic
def receive_event(*, body: bytes, signature: str, now: datetime) -> None:
    """Make the organization that a new event is about due. Raises `InvalidRequest` or `Conflict`."""
    event = load_provider().read_event(body, signature, now)
    scope(presented=event.customer_id)
    payers = Payer.objects.filter(customer_id=event.customer_id)
    if payers.exists() and ProviderEvent.objects.get_or_create(pk=event.id)[1]:
        payers.update(due_at=now)


def delete_old_events() -> int:
    """Delete the ids of events that can no longer be repeated, and return their number."""
    return ProviderEvent.objects.filter(received_at__lt=Now() - KEEP_EVENTS_FOR).delete()[0]
