"""The kinds of things that billing stores."""

from __future__ import annotations

from enum import StrEnum


class Meter(StrEnum):
    """What is measured. Quantities are whole seconds, MiB-seconds or instances."""

    RUNNING_TIME = "running_time"
    STORAGE = "storage"
    BACKUP_STORAGE = "backup_storage"
    INSTANCES = "instances"


class PlanRequirement(StrEnum):
    """What an organization needs before it gets anything priced. An approval also stands in for a card."""

    CARD = "card"
    APPROVAL = "approval"


class BudgetBasis(StrEnum):
    """What a threshold compares with its budget."""

    SPENT = "spent"
    FORECAST = "forecast"


class BudgetAction(StrEnum):
    """What happens when a threshold is reached, from the mildest on. Each action also sends a mail."""

    TELL = "tell"
    ASK = "ask"
    SUSPEND_AT_NIGHT = "suspend_at_night"
    SUSPEND = "suspend"

    @property
    def needs_arming(self) -> bool:
        """Whether it suspends clusters without asking."""
        return self in (BudgetAction.SUSPEND_AT_NIGHT, BudgetAction.SUSPEND)


class ChargeKind(StrEnum):
    """What a line of a statement or invoice is for."""

    FEE = "fee"
    USAGE = "usage"
    DISCOUNT = "discount"
    COMMITMENT = "commitment"
    COUPON = "coupon"
    TRIAL = "trial"
    ADJUSTMENT = "adjustment"


class InvoiceKind(StrEnum):
    """A credit note's amounts are positive, and count against the invoice that it credits."""

    INVOICE = "invoice"
    CREDIT_NOTE = "credit_note"


class PaymentMethod(StrEnum):
    """How an amount of an invoice was settled."""

    ALLOCATION = "allocation"
    CARD = "card"
    BANK_TRANSFER = "bank_transfer"
    WRITE_OFF = "write_off"


class PaymentOutcome(StrEnum):
    """Only a payment that has succeeded counts. Only a charge to a card can be pending."""

    PENDING = "pending"
    SUCCEEDED = "succeeded"
    FAILED = "failed"


class PaymentKind(StrEnum):
    """Why an amount moved."""

    PAYMENT = "payment"
    REFUND = "refund"
    DISPUTE = "dispute"
    REVERSAL = "reversal"


class DisputeStatus(StrEnum):
    """Where a cardholder's dispute stands, seen from the seller."""

    OPEN = "open"
    WON = "won"
    LOST = "lost"


class ChargeStop(StrEnum):
    """Why the stored card is not charged for an open invoice, even on request."""

    REOPENED = "reopened"
    CHECKOUT_OPEN = "checkout_open"
    NO_CARD = "no_card"
    CARD_REFUSED = "card_refused"
    AUTHENTICATION_REQUIRED = "authentication_required"
    TOO_MANY_ATTEMPTS = "too_many_attempts"


class TaxCategory(StrEnum):
    """How an invoice is taxed. The values are EN 16931's codes."""

    STANDARD = "S"
    REVERSE_CHARGE = "AE"
    OUT_OF_SCOPE = "O"


def choices_of(enum: type[StrEnum]) -> list[tuple[str, str]]:
    """Return an enum as the choices of a model's field."""
    return [(member.value, member.name.replace("_", " ").capitalize()) for member in enum]


class VatIdStatus(StrEnum):
    """What the last check of a VAT ID found. An outage of VIES finds nothing."""

    UNCONFIRMED = "unconfirmed"
    CONFIRMED = "confirmed"
    INVALID = "invalid"


# The references of the two write-offs that Flowplane books by itself.
TOO_SMALL = "Too small to charge"
GIVEN_UP = "Closed without payment"
