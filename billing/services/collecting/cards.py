"""What members do with their organization's card. Only the provider ever sees its number."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction
from django.db.models.functions import Least, Now

from billing.models import Payer
from billing.providers import load_provider
from billing.providers.base import Card
from billing.selectors.charges import load_payment_overview
from billing.services.collecting.payers import ensure_payer, transaction_of
from common.errors import Conflict
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.roles import Permission

# The provider's event usually announces a new card. If it is lost, a check after this time finds the card.
SETUP_TIME = timedelta(minutes=10)
# While a suspended debtor is at the provider's page, it is checked this often, so that its return needs no event.
SUSPENDED_INTERVAL = timedelta(seconds=20)


def start_card_setup(*, actor: Actor, return_url: str, cancel_url: str = "") -> str:
    """Return the address of the provider's page for a new card. Call it outside a transaction: it calls the provider.

    A member who leaves that page without a card gets to `cancel_url`, or by default to `return_url` too.

    Raises:
        NotPermitted, Conflict, ProviderUnavailable.
    """
    actor.require(Permission.BILLING_WRITE)
    provider, payers = load_provider(), Payer.objects.for_organization(actor.organization)
    payer = ensure_payer(actor=actor, provider=provider)
    url = provider.start_card_setup(payer.customer_id, return_url, cancel_url or return_url)
    with transaction_of(actor):
        wait = SUSPENDED_INTERVAL if actor.is_suspended_for_debt else SETUP_TIME
        payers.update(due_at=Least("due_at", Now() + wait), setup_started_at=Now())
        audit.record(actor, action="card.setup_started", target=payer)
    return url


def request_card_check(*, actor: Actor) -> None:
    """Let the clock process fetch the card now, so that a buyer need not wait for the provider's event."""
    actor.require(Permission.BILLING_WRITE)
    payers = Payer.objects.for_organization(actor.organization).filter(setup_started_at__isnull=False)
    payers.update(due_at=Least("due_at", Now()))


@transaction.atomic
def withdraw_card(*, actor: Actor) -> None:
    """Stop charging the card, and let the clock process remove it at the provider. Raises `Conflict`."""
    actor.require(Permission.BILLING_WRITE)
    payers = Payer.objects.for_organization(actor.organization)
    payer = payers.select_for_update().first()
    if payer is None or not payer.has_card:
        raise Conflict("This organization has no card.")
    payers.update(removed_card_id=payer.card_id, due_at=Now())
    audit.record(actor, action="card.removed", target=payer, changes={"card": (payer.card_label, None)})


@transaction.atomic
def request_payment(*, actor: Actor) -> None:
    """Let the clock process charge the open invoices now. Raises `NotPermitted` or `Conflict`."""
    actor.require(Permission.BILLING_WRITE)
    overview = load_payment_overview(actor)
    if not overview.open_invoices:
        raise Conflict("No invoice is open, so there is nothing to pay.")
    if all(invoice.stop_reason for invoice in overview.open_invoices):
        raise Conflict(overview.open_invoices[0].advice)
    if not overview.card:
        raise Conflict("This organization has no card. Add one, and the open invoices are charged to it.")
    payers = Payer.objects.for_organization(actor.organization)
    payers.update(requested_at=Now(), due_at=Now())
    audit.record(actor, action="payment.requested", target=payers.get())


@transaction.atomic
def record_card(*, payer: Payer, card: Card | None, now: datetime) -> None:
    """Store the card that the provider has, and refresh `payer`. A new card is tried at once."""
    card = card or Card("", "")
    payer.refresh_from_db(from_queryset=Payer.objects.select_for_update())
    if card == Card(payer.card_id, payer.card_label):
        return
    audit.record(SYSTEM, action="card.changed", target=payer, changes={"card": (payer.card_label, card.label)})
    payer.card_id, payer.card_label, payer.requested_at = card.id, card.label, now
    payer.card_changed_at, payer.is_card_refused = now, False
    payer.save(update_fields=["card_id", "card_label", "requested_at", "card_changed_at", "is_card_refused"])
