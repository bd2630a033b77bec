"""What usage costs: price books and coupons."""

from __future__ import annotations

import uuid

from django.core.validators import MaxValueValidator, MinValueValidator
from django.db import models
from django.db.models import F, Q

from billing.enums import Meter, choices_of
from billing.models.plans import Plan
from tenants.models import Organization, OwnedByOrganization


class PriceBook(models.Model):
    """One version of a plan's prices in one currency. Once it is published, the database refuses any change.

    At any time, the highest version whose `valid_from` has passed applies.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    plan = models.ForeignKey(Plan, on_delete=models.PROTECT, related_name="price_books")
    organization = models.ForeignKey(
        Organization,
        null=True,
        blank=True,
        on_delete=models.PROTECT,
        related_name="+",
        help_text="The only organization that gets these prices, while it is on this plan. Empty: all on the plan.",
    )
    currency = models.CharField(max_length=3)
    version = models.PositiveIntegerField(null=True, editable=False)
    published_at = models.DateTimeField(null=True, editable=False)
    valid_from = models.DateTimeField(null=True, blank=True, help_text="Empty: as soon as it is published.")
    valid_until = models.DateTimeField(
        null=True, blank=True, help_text="When one organization returns to the plan’s prices. Empty: never."
    )
    is_agreed = models.BooleanField(
        "agreed with the organization", default=False, db_default=False, help_text="Higher prices then need no notice."
    )
    monthly_fee = models.PositiveBigIntegerField(default=0)
    commitment = models.PositiveBigIntegerField("monthly minimum", default=0)
    discount_percent = models.PositiveSmallIntegerField("discount in percent", default=0)
    # Set when a book that is only a discount is published. Such a book of an earlier release makes everything free.
    inherits_prices = models.BooleanField(default=False, db_default=False, editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["plan", "organization", "currency", "version"],
                condition=Q(version__isnull=False),
                nulls_distinct=False,
                name="price_book_version_once",
            ),
            models.CheckConstraint(
                condition=Q(published_at=None)
                | Q(version__isnull=False, valid_from__isnull=False, valid_from__gte=F("published_at")),
                name="price_book_not_backdated",
            ),
            models.CheckConstraint(
                condition=Q(valid_until=None) | Q(organization__isnull=False),
                name="price_book_of_plan_never_ends",
                violation_error_message="Only a book for one organization can end. A new version replaces a plan’s.",
            ),
            models.CheckConstraint(
                condition=Q(discount_percent__lte=100),
                name="price_book_discount_at_most_all",
                violation_error_message="A discount is at most 100 percent.",
            ),
        ]

    def __str__(self) -> str:
        owner = f" for {self.organization.name}" if self.organization else ""
        return f"{self.plan} {self.currency}{owner}, {f'version {self.version}' if self.version else 'draft'}"


class Price(models.Model):
    """A tier of a price book; see `rating.Tier`."""

    book = models.ForeignKey(PriceBook, on_delete=models.CASCADE, related_name="prices")
    meter = models.CharField(max_length=16, choices=choices_of(Meter))
    size = models.CharField(max_length=32, blank=True)
    above = models.PositiveBigIntegerField(default=0)
    price = models.PositiveBigIntegerField()
    per = models.PositiveIntegerField(default=1, validators=[MinValueValidator(1)])

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["book", "meter", "size", "above"], name="price_once"),
            models.CheckConstraint(condition=Q(per__gte=1), name="price_per_something"),
            models.CheckConstraint(
                condition=Q(size="") | Q(meter=Meter.RUNNING_TIME.value),
                name="price_size_of_running_time",
                violation_error_message="Only running time has a price by size.",
            ),
        ]

    def __str__(self) -> str:
        return ", ".join(filter(None, (self.get_meter_display(), self.size)))


class Coupon(models.Model):
    """A code that lowers an organization's charges for some months. The web process reads it only by its code."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    code = models.CharField(max_length=32, unique=True)
    percent_off = models.PositiveSmallIntegerField(default=0, validators=[MaxValueValidator(100)])
    amount_off = models.PositiveBigIntegerField("amount off a month", default=0)
    currency = models.CharField(max_length=3, blank=True)
    months = models.PositiveSmallIntegerField(
        validators=[MinValueValidator(1), MaxValueValidator(120)], help_text="How long it applies after its redemption."
    )
    max_redemptions = models.PositiveIntegerField(
        "redemption limit", null=True, blank=True, help_text="Empty: no limit."
    )
    redemption_count = models.PositiveIntegerField("redemptions", default=0, editable=False)
    expires_at = models.DateTimeField(null=True, blank=True, help_text="Nobody can redeem it afterwards. Empty: never.")

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(percent_off__gt=0, amount_off=0) | (Q(percent_off=0, amount_off__gt=0) & ~Q(currency="")),
                name="coupon_percent_or_amount",
                violation_error_message="Give either a percentage, or an amount with its currency.",
            )
        ]

    def __str__(self) -> str:
        return self.code


class Redemption(OwnedByOrganization):
    """The time during which a coupon applies to an organization."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    coupon = models.ForeignKey(Coupon, on_delete=models.PROTECT, related_name="redemptions")
    since = models.DateTimeField()
    until = models.DateTimeField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization", "coupon"], name="redemption_once")]

    def __str__(self) -> str:
        return f"{self.coupon} for {self.organization}"
