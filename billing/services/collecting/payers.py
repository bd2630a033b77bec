"""Links an organization to its customer in the account that the installation's key belongs to.

A new key may be a mistake, so nothing here is final: the earlier key finds its customer, card and payments again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from django.db import transaction

from billing.enums import PaymentOutcome
from billing.errors import ProviderUnavailable
from billing.models import Payer, Payment
from billing.pricing.declines import TEST_MODE
from billing.providers import load_provider
from billing.providers.base import CardPayment, PaymentProvider, ProviderAccount
from billing.selectors.service import find_support
from billing.services.collecting.payments import describe_payment, save_payment
from billing.services.invoicing.numbers import lock_invoices
from common.errors import Conflict
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.models import Organization
from tenants.scoping import scope

ELSEWHERE = "The Stripe key belongs to another account or mode than this customer."


@contextmanager
def transaction_of(actor: Actor) -> Iterator[None]:
    """Run the block in a transaction of the actor's organization, between two calls to the provider."""
    with transaction.atomic():
        scope(organization_id=actor.organization)
        yield


def ensure_payer(*, actor: Actor, provider: PaymentProvider) -> Payer:
    """Return the payer, with a customer in the key's account. Raises `Conflict` or `ProviderUnavailable`."""
    payers = Payer.objects.for_organization(actor.organization)
    with transaction_of(actor):
        payer, name = payers.first(), Organization.objects.get(pk=actor.organization).name
    account, known_id = provider.identify(), payer.customer_id if payer else ""
    if payer and has_left_live_mode(payer, account):
        raise Conflict(f"This installation has a test key for Stripe, so it takes no cards now. Tell {find_support()}.")
    customer_id = provider.find_customer(actor.organization, known_id) or provider.create_customer(
        actor.organization, name, known_id
    )
    fields = {"customer_id": customer_id, **account._asdict()}
    with transaction_of(actor):
        payers.exclude(customer_id=customer_id).update(**fields)
        return payers.get_or_create(organization_id=actor.organization, defaults=fields)[0]


def has_left_live_mode(payer: Payer, account: ProviderAccount) -> bool:
    """Return whether a test card would pay the invoices of an organization that pays with real money."""
    return bool(payer.livemode) and not account.livemode


@transaction.atomic
def link_payer(*, payer: Payer, account: ProviderAccount, customer_id: str, charges: Sequence[CardPayment]) -> None:
    """Store in which account the customer and its charges were found."""
    origin = account._asdict()
    Payment.objects.filter(organization=payer.organization_id, provider_id__in=[it.id for it in charges]).exclude(
        **origin
    ).update(**origin)
    Payer.objects.filter(pk=payer.pk, customer_id=payer.customer_id).update(
        customer_id=customer_id, is_elsewhere=False, **origin
    )


def recount_test_payments(*, payer: Payer, account: ProviderAccount) -> None:
    """Let a sandbox's payments count under a test key only."""
    rows = Payment.objects.filter(organization=payer.organization_id, livemode=False)
    rows = rows.exclude(outcome=PaymentOutcome.FAILED) if account.livemode else rows.filter(failure_code=TEST_MODE)
    if not rows.exists():
        return
    with lock_invoices():
        for row in rows:
            before = row.outcome
            if account.livemode:
                row.outcome = PaymentOutcome.FAILED
                row.failure_code = TEST_MODE if before == PaymentOutcome.SUCCEEDED else "canceled"
            else:
                row.outcome, row.failure_code = PaymentOutcome.SUCCEEDED, ""
            save_payment(row)
            changes = {**describe_payment(row), "outcome": (before, row.outcome)}
            audit.record(SYSTEM, action="payment.mode_changed", target=row, changes=changes)


def delete_customer(*, customer_id: str) -> None:
    """Delete a customer at the provider. Raises `ProviderUnavailable`, also if a real card is in another account."""
    provider, payer = load_provider(), Payer.objects.filter(customer_id=customer_id).first()
    if payer and payer.livemode and payer.origin != provider.identify():
        raise ProviderUnavailable(ELSEWHERE)
    provider.delete_customer(customer_id)
