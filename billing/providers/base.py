"""What Flowplane asks of a payment provider. Amounts are in the minor units of ISO 4217."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, datetime
from typing import NamedTuple, Protocol
from uuid import UUID

from billing.enums import PaymentOutcome
from billing.models import Invoice

# The failure code of an amount that is below the provider's minimum.
AMOUNT_TOO_SMALL = "amount_too_small"
UNKNOWN_ACCOUNT = "unknown"


class ProviderAccount(NamedTuple):
    """Whom the installation's key belongs to. It compares with the `origin` of a row."""

    account: str
    livemode: bool


@dataclass(frozen=True, slots=True)
class Checkout:
    """The provider's page on which a person pays one invoice, and confirms that with their bank."""

    id: str
    url: str = ""
    amount: int = 0
    is_open: bool = False


@dataclass(frozen=True, slots=True)
class Card:
    """A card that the provider keeps. The label has its brand, last digits and expiry."""

    id: str
    label: str


@dataclass(frozen=True, slots=True)
class CardPayment:
    """A charge, or with a negative amount a refund or dispute. It has no id if the provider refused to create it.

    Attributes:
        month: the month of a charge's invoice. Unlike an invoice's number, it survives a restored database.
        is_prepared: the charge has not been confirmed, so no money has moved.
        declined_card_id: empty if the provider does not say.
        returned_at: when a refund or dispute began.
    """

    id: str
    amount: int
    outcome: PaymentOutcome
    failure_code: str = ""
    month: date | None = None
    is_prepared: bool = False
    advice_code: str = ""
    declined_card_id: str = ""
    refunded: int = 0
    has_disputes: bool = False
    dispute_status: str = ""
    returned_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class SignedEvent:
    """The provider's word that something about a customer or a charge has changed. Other events name neither."""

    id: str
    customer_id: str
    charge_id: str = ""


class PaymentProvider(Protocol):
    """Keeps cards and moves money. A method that calls the provider raises `ProviderUnavailable`."""

    def identify(self) -> ProviderAccount:
        """Return the key's account and mode."""

    def find_customer(self, organization_id: UUID, known_id: str) -> str | None:
        """Return the organization's customer in this account: the known one, or one that the database has lost."""

    def create_customer(self, organization_id: UUID, name: str, replaced_id: str) -> str:
        """Return the id of a new customer. Concurrent calls make one."""

    def delete_customer(self, customer_id: str) -> None:
        """Delete a customer with its cards. One that is already gone is no error."""

    def start_card_setup(self, customer_id: str, return_url: str, cancel_url: str) -> str:
        """Return the address of the provider's page on which a person enters a card, or gives up."""

    def keep_newest_card(self, customer_id: str) -> Card | None:
        """Return the customer's newest card, and remove the others."""

    def remove_card(self, card_id: str) -> None:
        """Take a card from its customer."""

    def list_charges(self, customer_id: str) -> list[CardPayment]:
        """Return every charge that was ever prepared for an invoice of this customer."""

    def find_charge(self, charge_id: str) -> CardPayment | None:
        """Return a charge, or None if this account does not have it."""

    def start_checkout(self, customer_id: str, invoice: Invoice, amount: int, return_url: str) -> Checkout:
        """Open a page that takes this amount at most once. `list_charges` has the charge once the page has ended."""

    def read_checkout(self, checkout_id: str) -> Checkout:
        """Return a page's state. One that this account does not have has ended."""

    def end_checkout(self, checkout_id: str) -> Checkout:
        """Try to close a page, and return its state. It may have been paid just before."""

    def list_disputes(self, charge_id: str) -> list[CardPayment]:
        """Return a charge's disputes. One counts as a success while the bank has the money."""

    def prepare_charge(self, customer_id: str, card_id: str, invoice: Invoice, amount: int) -> CardPayment:
        """Create a charge without moving money."""

    def confirm_charge(self, charge_id: str) -> CardPayment:
        """Take a prepared charge's money. However often this is called, the card is charged at most once."""

    def list_refunds(self, charge_id: str) -> list[CardPayment]:
        """Return a charge's refunds. One that is under way counts as a success until it fails."""

    def refund(self, charge_id: str, amount: int, currency: str, *, position: int) -> CardPayment:
        """Refund a part of a charge that has `position` refunds. Concurrent calls with one position make one refund."""

    def round_down(self, amount: int, currency: str) -> int:
        """Return the largest part of an amount that the provider's units can express. No call."""

    def find_minimum(self, currency: str) -> int:
        """Return the smallest amount that is worth an attempt to charge. No call."""

    def read_event(self, body: bytes, signature: str, now: datetime) -> SignedEvent:
        """Return the event in a request. Raises `InvalidRequest` unless the provider has just signed it. No call."""
