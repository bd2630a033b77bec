"""Lets a member pay an invoice on the provider's page, where the bank can ask for 3-D Secure.

A page's address is given out only once it is stored as the payer's only one. That and a pending charge of the stored
card exclude each other under the payer's row lock. The page is forgotten once it has ended and its charge is copied.
"""

from __future__ import annotations

from typing import Any

from django.db.models.functions import Now

from billing.enums import PaymentOutcome
from billing.models import Payer, Payment
from billing.providers import load_provider
from billing.providers.base import PaymentProvider
from billing.selectors.balances import query_unpaid
from billing.selectors.charges import has_pending_charge
from billing.services.collecting.payers import ensure_payer, transaction_of
from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission

_IN_PROGRESS = "A payment is in progress. Wait for its outcome, which usually takes seconds."


def start_checkout(*, actor: Actor, number: str, return_url: str) -> str:
    """Return the page's address for an invoice, or without a number for the oldest. Call it outside a transaction.

    Raises:
        NotPermitted, Conflict, ProviderUnavailable.
    """
    actor.require(Permission.BILLING_WRITE)
    provider, payers = load_provider(), Payer.objects.for_organization(actor.organization)
    with transaction_of(actor):
        invoice = _get_payable(actor, number)
    payer = ensure_payer(actor=actor, provider=provider)
    amount = provider.round_down(invoice.balance, invoice.currency)
    if payer.checkout_id and (earlier := provider.read_checkout(payer.checkout_id)).is_open:
        if (payer.checkout_invoice, earlier.amount) == (invoice.pk, amount):
            return earlier.url
        if provider.end_checkout(earlier.id).is_open:
            raise Conflict(_IN_PROGRESS)
    _refuse_if_behind(actor, provider, payer, invoice)
    checkout = provider.start_checkout(payer.customer_id, invoice, amount, return_url)
    with transaction_of(actor):
        is_first = payers.select_for_update().filter(checkout_id__in=("", payer.checkout_id)).first()
        if not is_first or _get_payable(actor, invoice.number).balance != invoice.balance:
            raise Conflict(_IN_PROGRESS)
        payers.update(checkout_id=checkout.id, checkout_invoice=invoice.pk, due_at=Now())
        audit.record(
            actor, action="payment.checkout_started", target=payer, changes={"invoice": (None, invoice.number)}
        )
    return checkout.url


def _get_payable(actor: Actor, number: str) -> Any:
    unpaid = query_unpaid().filter(organization=actor.organization).order_by("month")
    unpaid = unpaid.exclude(is_allocated=True, receivable=None)
    # Read first, because a charge that succeeds between two statements must show in one of them.
    charging = {it.pk for it in unpaid.prefetch_related("payments") if has_pending_charge(it)}
    invoice = next((it for it in unpaid if number in ("", it.number)), None)
    if invoice is None:
        raise Conflict("No such invoice is open, so there is nothing to pay.")
    if invoice.pk in charging:
        raise Conflict(_IN_PROGRESS)
    return invoice


def _refuse_if_behind(actor: Actor, provider: PaymentProvider, payer: Payer, invoice: Any) -> None:
    """Raise `Conflict` if the provider has a charge, for this invoice or the earlier page's, that the books lack."""
    charges = provider.list_charges(payer.customer_id)
    with transaction_of(actor):
        months = set(query_unpaid().filter(pk__in=[invoice.pk, payer.checkout_invoice]).values_list("month", flat=True))
        taken = {
            it.id
            for it in charges
            if it.month in months and it.outcome is not PaymentOutcome.FAILED and not it.is_prepared
        }
        if Payment.objects.filter(provider_id__in=taken, outcome=PaymentOutcome.SUCCEEDED).count() == len(taken):
            return
        Payer.objects.filter(pk=payer.pk).update(due_at=Now())
    raise Conflict(_IN_PROGRESS)


def review_checkout(*, provider: PaymentProvider, payer: Payer) -> bool:
    """Close the payer's page if its amount is no longer owed, and return whether it has ended."""
    checkout = provider.read_checkout(payer.checkout_id)
    invoice = query_unpaid().filter(pk=payer.checkout_invoice).first()
    if checkout.is_open and (not invoice or invoice.balance < checkout.amount):
        checkout = provider.end_checkout(checkout.id)
    return not checkout.is_open
