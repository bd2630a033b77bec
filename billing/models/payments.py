"""What was paid. An invoice's balance is its total, minus its credit notes, minus its successful payments."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from billing.enums import DisputeStatus, PaymentKind, PaymentMethod, PaymentOutcome, choices_of
from billing.models.invoices import Invoice
from billing.pricing.declines import mask_failure_code
from billing.pricing.money import format_money
from tenants.models import OwnedByOrganization


class AtProvider(OwnedByOrganization):
    """A row whose provider's id means something in only one account and mode. Both are empty until it is seen there."""

    account = models.CharField(max_length=255, blank=True, default="", db_default="", verbose_name="account at Stripe")
    livemode = models.BooleanField(null=True, blank=True, verbose_name="live mode")

    class Meta:
        abstract = True

    @property
    def origin(self) -> tuple[str, bool | None]:
        """The account and the mode."""
        return self.account, self.livemode


class Payment(AtProvider):
    """An amount that settles an invoice, in its currency. A negative amount has gone back."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    invoice = models.ForeignKey(Invoice, on_delete=models.PROTECT, related_name="payments")
    method = models.CharField(max_length=16, choices=choices_of(PaymentMethod))
    outcome = models.CharField(
        max_length=12, choices=choices_of(PaymentOutcome), default=PaymentOutcome.SUCCEEDED.value
    )
    amount = models.BigIntegerField()
    # The cost centre, the card, the bank's reference, or the reason for a write-off.
    reference = models.CharField(max_length=100, blank=True)
    provider_id = models.CharField(max_length=255, blank=True, verbose_name="ID at Stripe")
    failure_code = models.CharField(max_length=64, blank=True)
    # A dispute's outcome is a success for as long as the bank has the money.
    dispute_status = models.CharField(
        max_length=8, blank=True, default="", db_default="", choices=choices_of(DisputeStatus)
    )
    # The payment of the same invoice that an operator has reversed with this one.
    reverses = models.UUIDField(null=True, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["provider_id"], condition=~Q(provider_id=""), name="billing_payment_once")
        ]

    def __str__(self) -> str:
        return f"{format_money(self.amount, self.invoice.currency)} for {self.invoice}"

    @property
    def kind(self) -> PaymentKind:
        """Why the amount moved."""
        if self.dispute_status:
            return PaymentKind.DISPUTE
        if self.reverses or (self.amount < 0 and self.method in (PaymentMethod.ALLOCATION, PaymentMethod.WRITE_OFF)):
            return PaymentKind.REVERSAL
        return PaymentKind.REFUND if self.amount < 0 else PaymentKind.PAYMENT

    @property
    def public_failure_code(self) -> str:
        """The failure code as the organization may see it."""
        return mask_failure_code(self.failure_code)


class Receivable(OwnedByOrganization):
    """A final invoice or credit note that the clock process has taken in, with the deadlines of an invoice."""

    invoice = models.OneToOneField(Invoice, primary_key=True, on_delete=models.PROTECT, related_name="receivable")
    # When to check whether the invoice is overdue. It is null afterwards.
    check_at = models.DateTimeField(null=True, blank=True)
    warned_at = models.DateTimeField(null=True, blank=True)
    # From then on, the organization gets no new clusters while this invoice is unpaid.
    restricted_from = models.DateTimeField(null=True, blank=True, verbose_name="no new clusters from")

    class Meta:
        indexes = [
            models.Index(fields=["check_at"], condition=Q(check_at__isnull=False), name="billing_receivable_check"),
            models.Index(
                fields=["organization"], condition=Q(warned_at__isnull=False), name="billing_receivable_warned"
            ),
        ]

    def __str__(self) -> str:
        return str(self.invoice)


class Payer(AtProvider):
    """An organization as a customer of the payment provider, which keeps the card."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    customer_id = models.CharField(max_length=255, unique=True, verbose_name="ID at Stripe")
    card_id = models.CharField(max_length=255, blank=True)
    card_label = models.CharField(max_length=100, blank=True, verbose_name="card")
    card_changed_at = models.DateTimeField(null=True, blank=True)
    # A member has removed this card. It is never charged again, even while the provider still has it.
    removed_card_id = models.CharField(max_length=255, default="", db_default="", editable=False)
    setup_started_at = models.DateTimeField(null=True, editable=False)
    is_card_refused = models.BooleanField(default=False, db_default=False, verbose_name="card must not be retried")
    # The installation's key belongs to another account or mode. The row stays, because that may be a mistake.
    is_elsewhere = models.BooleanField(default=False, db_default=False)
    # The provider's page on which a member may be paying an invoice. The stored card waits for its end.
    checkout_id = models.CharField(max_length=255, blank=True, default="", db_default="")
    checkout_invoice = models.UUIDField(null=True, blank=True)
    # When a member last asked to pay, or the card changed. Each open invoice gets one attempt after that.
    requested_at = models.DateTimeField(null=True, blank=True)
    # When the clock process next compares this organization with the provider.
    due_at = models.DateTimeField(db_default=Now(), db_index=True, verbose_name="next check")
    last_error = models.CharField(max_length=200, blank=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="billing_payer_once")]

    def __str__(self) -> str:
        return str(self.organization)

    @property
    def has_card(self) -> bool:
        """Whether there is a card that may be charged with the installation's key."""
        return self.card_id not in ("", self.removed_card_id) and not self.is_elsewhere

    @property
    def has_valid_card(self) -> bool:
        """Whether there is a card that its bank has not refused for good."""
        return self.has_card and not self.is_card_refused


class ProviderEvent(models.Model):
    """The id of an event that the provider has delivered, so that a repeat has no effect."""

    id = models.CharField(primary_key=True, max_length=255)
    received_at = models.DateTimeField(db_default=Now(), db_index=True)

    def __str__(self) -> str:
        return self.id
