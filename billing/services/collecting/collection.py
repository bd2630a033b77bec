"""Decides which organization is compared with the payment provider next.

An event only brings that comparison forward. Its content is never believed, so order and repeats cannot matter.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from billing.errors import ProviderUnavailable
from billing.models import Payer, Payment, ProviderEvent
from billing.providers import has_provider, load_provider
from billing.providers.base import PaymentProvider, ProviderAccount
from billing.selectors.balances import query_balances
from billing.services.collecting.cards import SUSPENDED_INTERVAL, record_card
from billing.services.collecting.charges import PENDING_INTERVAL, InvoiceCollector
from billing.services.collecting.checkouts import review_checkout
from billing.services.collecting.payers import ELSEWHERE, has_left_live_mode, link_payer, recount_test_payments
from tenants.errors import DEBT_REASON
from tenants.periodic import claim_each
from tenants.scoping import scope

logger = logging.getLogger(__name__)

BATCH = 20
# After a crash or a failed call, the organization is due again after this time.
LEASE = timedelta(minutes=5)
# This finds what no event has announced.
CHECK_INTERVAL = timedelta(days=1)
# How long a member may take to enter a card.
SETUP_WATCH = timedelta(hours=1)
# How soon a corrected key is noticed.
ELSEWHERE_INTERVAL = timedelta(hours=1)
# Stripe repeats an event for three days, and an operator can send it again for 30.
KEEP_EVENTS_FOR = timedelta(days=31)


def query_due(now: datetime | Now) -> QuerySet[Payer]:
    """Return the payers that `collect_due` would compare with the provider, the most overdue first."""
    if not has_provider():
        return Payer.objects.none()
    return Payer.objects.filter(due_at__lte=now).order_by("due_at")


def collect_due(*, now: datetime) -> None:
    """Charge and refund for a batch of due organizations. Calls the provider, outside any transaction.

    The claim only saves calls: concurrent runs for one organization are safe.
    """
    provider = load_provider()
    for payer in claim_each(lambda: query_due(now), "due_at", LEASE, limit=BATCH, now=now):
        # An event or a member may make the payer due again meanwhile, which must not be overwritten.
        claimed = Payer.objects.filter(pk=payer.pk, due_at=now + LEASE)
        errors: list[str] = []
        account, due_at = None, now + LEASE
        with _noting(errors, payer):
            account = provider.identify()
            due_at = _collect(provider, account, payer, now, errors)
        claimed.update(due_at=due_at, last_error="; ".join(errors)[:200])
        if account is None:
            # The provider is down or the key is invalid, which is the same for everyone.
            return  # type: ignore[unreachable]  # `_noting` swallows the error.


def compare_now(*, organization_id: UUID, now: datetime) -> bool:
    """Bring one organization up to date with the provider, and return whether all of that worked. No transaction."""
    if not has_provider():
        return True
    provider = load_provider()
    payers = Payer.objects.for_organization(organization_id)
    payer = payers.first()
    errors: list[str] = []
    with _noting(errors, payer or Payer(organization_id=organization_id)):
        account = provider.identify()
        # A restored database may lack the customer, and with it a payment.
        if payer is None and (customer_id := provider.find_customer(organization_id, "")):
            fields = {"customer_id": customer_id, **account._asdict()}
            payer, _ = payers.get_or_create(organization_id=organization_id, defaults=fields)
        if payer:
            due_at = _collect(provider, account, payer, now, errors)
            payers.filter(due_at__gt=due_at).update(due_at=due_at)
    return not errors


@contextmanager
def _noting(errors: list[str], payer: Payer, prefix: str = "") -> Iterator[None]:
    """Add the block's failure to `errors`, so that it stops no other invoice or organization."""
    try:
        yield
    except ProviderUnavailable as error:
        logger.warning("payments of organization %s wait for Stripe: %s", payer.organization_id, error.internal)
        errors.append(prefix + error.internal)
    except Exception as error:
        logger.exception("payments of organization %s failed", payer.organization_id)
        errors.append(prefix + type(error).__name__)


def _collect(
    provider: PaymentProvider, account: ProviderAccount, payer: Payer, now: datetime, errors: list[str]
) -> datetime:
    """Bring the card and all invoices up to date, and return when that is needed again."""
    payers, customer_id = Payer.objects.filter(pk=payer.pk), None
    if not has_left_live_mode(payer, account):
        recount_test_payments(payer=payer, account=account)
        customer_id = provider.find_customer(payer.organization_id, payer.customer_id)
    if not customer_id and payer.origin != account:
        payers.filter(customer_id=payer.customer_id).update(is_elsewhere=True)
        errors.append(ELSEWHERE)
        return now + ELSEWHERE_INTERVAL
    # This precedes the list, which therefore has the charge of a page that has ended.
    ended_id = None
    with _noting(errors, payer):
        if payer.checkout_id and review_checkout(provider=provider, payer=payer):
            ended_id = payer.checkout_id
    # A customer that was deleted at the provider has no card, but its charges can still be refunded or disputed.
    card = provider.keep_newest_card(customer_id) if customer_id else None
    if card and card.id == payer.removed_card_id:
        provider.remove_card(card.id)
        card = None
    charges = provider.list_charges(customer_id) if customer_id else []
    link_payer(payer=payer, account=account, customer_id=customer_id or payer.customer_id, charges=charges)
    record_card(payer=payer, card=card, now=now)
    if payer.origin != account:
        # A web process with another key has just linked the payer.
        return now + LEASE
    due_times: list[datetime | None] = [now + _choose_interval(payer, now)]
    # The provider knows a charge by its month, and a month's payments belong to its last invoice.
    invoices = query_balances().filter(organization=payer.organization_id, replacements=None).order_by("month")
    # Their documents say that there is nothing to pay, even before the allocation is booked.
    for invoice in invoices.exclude(is_allocated=True, receivable=None).prefetch_related("payments"):
        with _noting(errors, payer, f"{invoice.number}: "):
            own = [row for row in charges if row.month == invoice.month]
            due_times.append(InvoiceCollector(provider, payer, invoice, now).run(own))
            if ended_id and invoice.pk == payer.checkout_invoice:
                payers.filter(checkout_id=ended_id).update(checkout_id="", checkout_invoice=None)
                due_times.append(now)
    return now + LEASE if errors else min(filter(None, due_times))


def _choose_interval(payer: Payer, now: datetime) -> timedelta:
    is_entering_card = payer.setup_started_at is not None and now < payer.setup_started_at + SETUP_WATCH
    if (payer.checkout_id or is_entering_card) and payer.organization.suspension_reason == DEBT_REASON:
        return SUSPENDED_INTERVAL
    return PENDING_INTERVAL if payer.checkout_id else CHECK_INTERVAL


@transaction.atomic
def receive_event(*, body: bytes, signature: str, now: datetime) -> None:
    """Make the organization that a new event is about due. Raises `InvalidRequest` or `Conflict`."""
    event = load_provider().read_event(body, signature, now)
    scope(presented=event.customer_id or event.charge_id)
    payers = Payer.objects.filter(customer_id=event.customer_id)
    # A refund or a dispute names only its charge.
    if event.charge_id and (charge := Payment.objects.filter(provider_id=event.charge_id).first()):
        scope(organization_id=charge.organization_id)
        payers = Payer.objects.filter(organization=charge.organization_id)
    if payers.exists() and ProviderEvent.objects.get_or_create(pk=event.id)[1]:
        payers.update(due_at=now)


def delete_old_events() -> int:
    """Delete the ids of events that can no longer be repeated, and return their number."""
    return ProviderEvent.objects.filter(received_at__lt=Now() - KEEP_EVENTS_FOR).delete()[0]
