"""Stripe as a `PaymentProvider`. Flowplane owns the invoices, so Stripe knows only customers, cards and payments."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, date, datetime
from http import HTTPStatus
from uuid import UUID

import stripe

from billing.enums import DisputeStatus, PaymentOutcome
from billing.errors import ProviderUnavailable
from billing.models import Invoice
from billing.pricing.declines import AUTHENTICATION_REQUIRED
from billing.providers import stripe_amounts
from billing.providers.base import (
    AMOUNT_TOO_SMALL,
    UNKNOWN_ACCOUNT,
    Card,
    CardPayment,
    Checkout,
    ProviderAccount,
    SignedEvent,
)
from common import pools
from common.errors import Conflict, InvalidRequest

# The version that stripe-mock checks our requests against. The library's types describe a later one.
API_VERSION = "2026-08-26.dahlia"
TIMEOUT_SECONDS = 20
# How far an event's timestamp may be from now. The library alone would accept any time in the future.
EVENT_TOLERANCE_SECONDS = 300
PAGE_SIZE = 100
# Stripe's minimum is 30 minutes, by its own clock.
CHECKOUT_SECONDS = 40 * 60

_ORGANIZATION_KEY = "flowplane_organization"
_MONTH_KEY = "flowplane_month"
_CHECKOUT_KEY = "flowplane_checkout"
_CLOSED_DISPUTES = ("won", "lost", "prevented", "warning_closed")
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
        pools.enter(pools.PAYMENTS)
        yield
    except pools.NoSlot as error:
        raise ProviderUnavailable(error.message) from error
    except stripe.StripeError as error:
        # Stripe's own message may quote a part of the key.
        reason = " ".join(str(part) for part in (type(error).__name__, error.http_status, error.code) if part)
        raise ProviderUnavailable(
            "The request to Stripe failed. Try again in a few minutes, and tell an operator if it keeps failing.",
            internal=reason,
        ) from error


@contextmanager
def _ignoring_missing() -> Iterator[None]:
    try:
        yield
    except stripe.InvalidRequestError as error:
        if error.http_status != HTTPStatus.NOT_FOUND:
            raise


class StripeProvider:
    """A charge is a payment intent, which can succeed only once. `PaymentProvider` describes the methods."""

    round_down = staticmethod(stripe_amounts.round_down)
    find_minimum = staticmethod(stripe_amounts.find_minimum)

    def __init__(self, *, secret_key: str, webhook_secret: str, api_url: str) -> None:
        self._webhook_secret = webhook_secret
        self._livemode = "_test_" not in secret_key
        self._api = stripe.StripeClient(
            secret_key,
            stripe_version=API_VERSION,
            base_addresses={"api": api_url, "connect": api_url, "files": api_url, "meter_events": api_url},
            # The clock process tries again, after it has read what happened.
            max_network_retries=0,
            http_client=stripe.RequestsClient(timeout=TIMEOUT_SECONDS),
        ).v1

    @_calling()
    def identify(self) -> ProviderAccount:
        """A restricted key may not read its account, but the refusal names it."""
        try:
            account = self._api.accounts.retrieve_current().id
        except stripe.PermissionError as error:
            named = re.search(r"\bacct_\w+", str(error))
            account = named[0] if named else UNKNOWN_ACCOUNT
        return ProviderAccount(account, self._livemode)

    @_calling()
    def find_customer(self, organization_id: UUID, known_id: str) -> str | None:
        """The search lags, so it may still list a deleted customer."""
        with _ignoring_missing():
            if known_id and not getattr(self._api.customers.retrieve(known_id), "deleted", False):
                return known_id
        found = self._api.customers.search({"query": f"metadata['{_ORGANIZATION_KEY}']:'{organization_id}'"}).data
        return next((it.id for it in sorted(found, key=lambda it: it.created) if it.id != known_id), None)

    @_calling()
    def create_customer(self, organization_id: UUID, name: str, replaced_id: str) -> str:
        """The idempotency key covers the time until the search knows a new customer."""
        return self._api.customers.create(
            {"name": name, "metadata": {_ORGANIZATION_KEY: str(organization_id)}},
            {"idempotency_key": f"customer-{organization_id}{replaced_id}"},
        ).id

    @_calling()
    def delete_customer(self, customer_id: str) -> None:
        """Stripe keeps the customer's payments."""
        with _ignoring_missing():
            self._api.customers.delete(customer_id)

    @_calling()
    def start_card_setup(self, customer_id: str, return_url: str, cancel_url: str) -> str:
        """Open a Checkout session, which attaches the card to the customer for charges in their absence."""
        session = self._api.checkout.sessions.create(
            {  # type: ignore[arg-type]
                "mode": "setup",
                "customer": customer_id,
                "payment_method_types": ["card"],
                "success_url": return_url,
                "cancel_url": cancel_url,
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
    def remove_card(self, card_id: str) -> None:
        """A detached card cannot be charged or attached again."""
        self._api.payment_methods.detach(card_id)

    @_calling()
    def list_charges(self, customer_id: str) -> list[CardPayment]:
        """A list is always current, unlike a search."""
        intents = self._api.payment_intents.list(
            {"customer": customer_id, "limit": PAGE_SIZE, "expand": ["data.latest_charge"]}
        )
        # Checkout shows its own declines, and goes on with the same intent.
        charges = (
            _read_charge(intent)
            for intent in intents.auto_paging_iter()
            if intent.status in ("succeeded", "processing") or not hasattr(intent.metadata, _CHECKOUT_KEY)
        )
        return [charge for charge in charges if charge.month]

    @_calling()
    def find_charge(self, charge_id: str) -> CardPayment | None:
        """An intent outlives its customer."""
        with _ignoring_missing():
            return _read_charge(self._api.payment_intents.retrieve(charge_id, {"expand": ["latest_charge"]}))
        return None  # type: ignore[unreachable]

    @_calling()
    def start_checkout(self, customer_id: str, invoice: Invoice, amount: int, return_url: str) -> Checkout:
        """The card is not stored: it may be a member's own, and would pay all later invoices."""
        name = f"Invoice {invoice.number}"
        params: stripe.params.checkout.SessionCreateParams = {  # type: ignore[typeddict-unknown-key]
            "mode": "payment",
            "customer": customer_id,
            "payment_method_types": ["card"],
            "line_items": [
                {
                    "quantity": 1,
                    "price_data": {
                        "currency": invoice.currency.lower(),
                        "unit_amount": stripe_amounts.to_stripe(amount, invoice.currency),
                        "product_data": {"name": name},
                    },
                }
            ],
            "adaptive_pricing": {"enabled": False},
            "payment_intent_data": {
                "description": name,
                "metadata": {_MONTH_KEY: invoice.month.isoformat(), _CHECKOUT_KEY: "true"},
            },
            "expires_at": int(time.time()) + CHECKOUT_SECONDS,
            "success_url": return_url,
            "cancel_url": return_url,
        }
        try:
            return _read_checkout(self._api.checkout.sessions.create(params))
        except stripe.InvalidRequestError as error:
            if error.code in (AMOUNT_TOO_SMALL, "amount_too_large"):
                raise Conflict("A card cannot pay this amount. Ask an operator about a bank transfer.") from error
            raise

    @_calling()
    def read_checkout(self, checkout_id: str) -> Checkout:
        """Read the session."""
        with _ignoring_missing():
            return _read_checkout(self._api.checkout.sessions.retrieve(checkout_id))
        return Checkout(checkout_id)  # type: ignore[unreachable]

    @_calling()
    def end_checkout(self, checkout_id: str) -> Checkout:
        """Stripe refuses to expire a session that is not open."""
        with suppress(stripe.InvalidRequestError):
            return _read_checkout(self._api.checkout.sessions.expire(checkout_id))
        return self.read_checkout(checkout_id)

    @_calling()
    def list_disputes(self, charge_id: str) -> list[CardPayment]:
        """Include inquiries, which move no money."""
        disputes = self._api.disputes.list({"payment_intent": charge_id, "limit": PAGE_SIZE})
        return [_read_dispute(dispute) for dispute in disputes.auto_paging_iter()]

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
            return replace(_read_charge(intents.cancel(charge_id)), failure_code=AUTHENTICATION_REQUIRED)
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
                case {"id": str(event_id), "data": {"object": {"payment_intent": str(charge_id)}}}:
                    return SignedEvent(event_id, "", charge_id)
                case {"id": str(event_id)}:
                    return SignedEvent(event_id, "")
        raise InvalidRequest("The body is not an event.")


def _read_charge(intent: stripe.PaymentIntent) -> CardPayment:
    outcome = _OUTCOMES.get(intent.status, PaymentOutcome.PENDING)
    error = intent.last_payment_error
    failure_code = getattr(error, "decline_code", None) or getattr(error, "code", None) or intent.status
    month = None
    # People can edit metadata at Stripe.
    with suppress(ValueError):
        month = date.fromisoformat(getattr(intent.metadata, _MONTH_KEY, ""))
    charge = intent.latest_charge if isinstance(intent.latest_charge, stripe.Charge) else None
    return CardPayment(
        id=intent.id,
        amount=stripe_amounts.from_stripe(intent.amount, intent.currency.upper()),
        outcome=outcome,
        failure_code=failure_code if outcome is PaymentOutcome.FAILED else "",
        month=month,
        is_prepared=intent.status == "requires_confirmation",
        advice_code=getattr(error, "advice_code", None) or "",
        declined_card_id=getattr(getattr(error, "payment_method", None), "id", ""),
        refunded=stripe_amounts.from_stripe(charge.amount_refunded if charge else 0, intent.currency.upper()),
        has_disputes=bool(charge and charge.disputed),
    )


def _read_checkout(session: stripe.checkout.Session) -> Checkout:
    amount = stripe_amounts.from_stripe(session.amount_total or 0, str(session.currency).upper())
    return Checkout(session.id, session.url or "", amount, is_open=session.status == "open")


def _read_dispute(dispute: stripe.Dispute) -> CardPayment:
    """Follow the money rather than the status: a dispute can be won in part. Stripe's fee is the seller's cost."""
    moved = [it.amount for it in dispute.balance_transactions]
    taken = max(0, -sum(moved))
    if taken and any(it.currency != dispute.currency for it in dispute.balance_transactions):
        # The transactions are in the account's currency, each at its own day's rate, so a share is approximate.
        taken = 0 if dispute.status == "won" else min(dispute.amount, dispute.amount * taken // -min(moved))
    result = DisputeStatus.LOST if taken or dispute.status == "lost" else DisputeStatus.WON
    return CardPayment(
        id=dispute.id,
        amount=-stripe_amounts.from_stripe(taken or dispute.amount, dispute.currency.upper()),
        outcome=PaymentOutcome.SUCCEEDED if taken else PaymentOutcome.FAILED,
        dispute_status=result if dispute.status in _CLOSED_DISPUTES else DisputeStatus.OPEN,
        returned_at=datetime.fromtimestamp(dispute.created, UTC),
    )


def _read_refund(refund: stripe.Refund) -> CardPayment:
    amount = -stripe_amounts.from_stripe(refund.amount, refund.currency.upper())
    if refund.status in ("failed", "canceled"):
        return CardPayment(
            refund.id, amount, PaymentOutcome.FAILED, getattr(refund, "failure_reason", None) or "failed"
        )
    return CardPayment(
        refund.id, amount, PaymentOutcome.SUCCEEDED, returned_at=datetime.fromtimestamp(refund.created, UTC)
    )


def _read_refusal(error: stripe.StripeError, amount: int) -> CardPayment:
    return CardPayment("", amount, PaymentOutcome.FAILED, error.code or "refused")
