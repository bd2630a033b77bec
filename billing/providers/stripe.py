"""Stripe as a `PaymentProvider`. Flowplane owns the invoices, so Stripe knows only customers, cards and payments."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import date, datetime
from http import HTTPStatus
from uuid import UUID

import stripe

from billing.enums import PaymentOutcome
from billing.errors import ProviderUnavailable
from billing.models import Invoice
from billing.providers import stripe_amounts
from billing.providers.base import Card, CardPayment, SignedEvent
from common.errors import InvalidRequest

# The version that stripe-mock checks our requests against. The library's types describe a later one.
API_VERSION = "2026-08-26.dahlia"
TIMEOUT_SECONDS = 20
# How far an event's timestamp may be from now. The library alone would accept any time in the future.
EVENT_TOLERANCE_SECONDS = 300
PAGE_SIZE = 100

_ORGANIZATION_KEY = "flowplane_organization"
_MONTH_KEY = "flowplane_month"
# Any other status is pending. After a decline, an intent requires a payment method, and never gets another.
_OUTCOMES = {
    "succeeded": PaymentOutcome.SUCCEEDED,
    "requires_payment_method": PaymentOutcome.FAILED,
    "canceled": PaymentOutcome.FAILED,
}

# The library would report timings and a description of this machine with its requests.
stripe.enable_telemetry = False


@contextmanager
def _calling() -> Iterator[None]:
    try:
        yield
    except stripe.StripeError as error:
        # Stripe's own message may quote a part of the key.
        reason = " ".join(str(part) for part in (type(error).__name__, error.http_status, error.code) if part)
        raise ProviderUnavailable(
            "The request to Stripe failed. Try again in a few minutes, and tell an operator if it keeps failing.",
            internal=reason,
        ) from error


class StripeProvider:
    """A charge is a payment intent, which can succeed only once. `PaymentProvider` describes the methods."""

    round_down = staticmethod(stripe_amounts.round_down)
    find_minimum = staticmethod(stripe_amounts.find_minimum)

    def __init__(self, *, secret_key: str, webhook_secret: str, api_url: str) -> None:
        self._webhook_secret = webhook_secret
        self._api = stripe.StripeClient(
            secret_key,
            stripe_version=API_VERSION,
            base_addresses={"api": api_url, "connect": api_url, "files": api_url, "meter_events": api_url},
            # The clock process tries again, after it has read what happened.
            max_network_retries=0,
            http_client=stripe.RequestsClient(timeout=TIMEOUT_SECONDS),
        ).v1

    @_calling()
    def ensure_customer(self, organization_id: UUID, name: str) -> str:
        """Search first. The idempotency key covers the time until the search knows a new customer."""
        found = self._api.customers.search({"query": f"metadata['{_ORGANIZATION_KEY}']:'{organization_id}'"}).data
        if found:
            return min(found, key=lambda customer: customer.created).id
        return self._api.customers.create(
            {"name": name, "metadata": {_ORGANIZATION_KEY: str(organization_id)}},
            {"idempotency_key": f"customer-{organization_id}"},
        ).id

    @_calling()
    def delete_customer(self, customer_id: str) -> None:
        """Stripe keeps the customer's payments."""
        try:
            self._api.customers.delete(customer_id)
        except stripe.InvalidRequestError as error:
            if error.http_status != HTTPStatus.NOT_FOUND:
                raise

    @_calling()
    def start_card_setup(self, customer_id: str, return_url: str) -> str:
        """Open a Checkout session, which attaches the card to the customer for charges in their absence."""
        session = self._api.checkout.sessions.create(
            {  # type: ignore[arg-type]
                "mode": "setup",
                "customer": customer_id,
                "payment_method_types": ["card"],
                "success_url": return_url,
                "cancel_url": return_url,
            }
        )
        return str(session.url)

    @_calling()
    def keep_newest_card(self, customer_id: str) -> Card | None:
        """Stripe lists the newest first."""
        methods = self._api.payment_methods.list({"customer": customer_id, "type": "card", "limit": PAGE_SIZE}).data
        for replaced in methods[1:]:
            self._api.payment_methods.detach(replaced.id)
        if not methods or (card := methods[0].card) is None:
            return None
        label = f"{card.brand.capitalize()} ending in {card.last4}, expires {card.exp_month:02}/{card.exp_year}"
        return Card(methods[0].id, label)

    @_calling()
    def list_charges(self, customer_id: str) -> list[CardPayment]:
        """A list is always current, unlike a search."""
        intents = self._api.payment_intents.list({"customer": customer_id, "limit": PAGE_SIZE})
        return [charge for charge in map(_read_charge, intents.auto_paging_iter()) if charge.month]

    @_calling()
    def prepare_charge(self, customer_id: str, card_id: str, invoice: Invoice, amount: int) -> CardPayment:
        """Create an intent without confirming it."""
        try:
            intent = self._api.payment_intents.create(
                {  # type: ignore[typeddict-unknown-key]
                    "amount": stripe_amounts.to_stripe(amount, invoice.currency),
                    "currency": invoice.currency.lower(),
                    "customer": customer_id,
                    "payment_method": card_id,
                    "payment_method_types": ["card"],
                    "description": f"Invoice {invoice.number}",
                    "metadata": {_MONTH_KEY: invoice.month.isoformat()},
                }
            )
        except stripe.InvalidRequestError as error:
            return _read_refusal(error, amount)
        return _read_charge(intent)

    @_calling()
    def confirm_charge(self, charge_id: str) -> CardPayment:
        """Confirm the intent, and read its outcome. Cancel one that would otherwise wait forever."""
        intents = self._api.payment_intents
        # Stripe also refuses an intent that was confirmed before.
        with suppress(stripe.CardError, stripe.InvalidRequestError):
            intents.confirm(charge_id, {"off_session": True})
        intent = intents.retrieve(charge_id)
        if intent.status == "requires_action":
            return replace(_read_charge(intents.cancel(charge_id)), failure_code="authentication_required")
        return _read_charge(intents.cancel(charge_id) if intent.status == "requires_confirmation" else intent)

    @_calling()
    def list_refunds(self, charge_id: str) -> list[CardPayment]:
        """Include those that an operator made at Stripe."""
        refunds = self._api.refunds.list({"payment_intent": charge_id, "limit": PAGE_SIZE})
        return [_read_refund(refund) for refund in refunds.auto_paging_iter()]

    @_calling()
    def refund(self, charge_id: str, amount: int, currency: str, *, position: int) -> CardPayment:
        """The key only has to outlast a race: a later caller finds this refund in the list."""
        try:
            refund = self._api.refunds.create(
                {"payment_intent": charge_id, "amount": stripe_amounts.to_stripe(amount, currency)},
                {"idempotency_key": f"refund-{charge_id}-{position}"},
            )
        except (stripe.CardError, stripe.InvalidRequestError) as error:
            return _read_refusal(error, -amount)
        return _read_refund(refund)

    def read_event(self, body: bytes, signature: str, now: datetime) -> SignedEvent:
        """Read only ids, so that the API version of the endpoint does not matter."""
        try:
            stripe.WebhookSignature.verify_header(body, signature, self._webhook_secret)
        except (stripe.SignatureVerificationError, TypeError, UnicodeError) as error:
            raise InvalidRequest("The signature does not match this body and the webhook secret.") from error
        signed_at = next(int(part.split("=")[1]) for part in signature.split(",") if part.startswith("t="))
        if abs(int(now.timestamp()) - signed_at) > EVENT_TOLERANCE_SECONDS:
            raise InvalidRequest(f"The signature's time is more than {EVENT_TOLERANCE_SECONDS} seconds from now.")
        with suppress(ValueError):
            match json.loads(body):
                case {"id": str(event_id), "data": {"object": {"customer": str(customer_id)}}}:
                    return SignedEvent(event_id, customer_id)
                case {"id": str(event_id)}:
                    return SignedEvent(event_id, "")
        raise InvalidRequest("The body is not an event.")


def _read_charge(intent: stripe.PaymentIntent) -> CardPayment:
    outcome = _OUTCOMES.get(intent.status, PaymentOutcome.PENDING)
    error = intent.last_payment_error
    failure_code = getattr(error, "decline_code", None) or getattr(error, "code", None) or intent.status
    month = getattr(intent.metadata, _MONTH_KEY, None)
    return CardPayment(
        id=intent.id,
        amount=stripe_amounts.from_stripe(intent.amount, intent.currency.upper()),
        outcome=outcome,
        failure_code=failure_code if outcome is PaymentOutcome.FAILED else "",
        month=date.fromisoformat(month) if month else None,
        is_prepared=intent.status == "requires_confirmation",
    )


def _read_refund(refund: stripe.Refund) -> CardPayment:
    amount = -stripe_amounts.from_stripe(refund.amount, refund.currency.upper())
    if refund.status in ("failed", "canceled"):
        return CardPayment(
            refund.id, amount, PaymentOutcome.FAILED, getattr(refund, "failure_reason", None) or "failed"
        )
    return CardPayment(refund.id, amount, PaymentOutcome.SUCCEEDED)


def _read_refusal(error: stripe.StripeError, amount: int) -> CardPayment:
    return CardPayment("", amount, PaymentOutcome.FAILED, error.code or "refused")
