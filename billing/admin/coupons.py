"""The operator site's page for coupons."""

from __future__ import annotations

from typing import Any, ClassVar

from django import forms
from django.contrib import admin
from django.forms import ModelForm
from django.http import HttpRequest

from billing.admin.fields import AmountField, CurrencyField
from billing.models import Coupon, Redemption
from billing.pricing.descriptions import describe_coupon
from billing.services.prices.coupons import CODE, normalize_code
from tenants.admin.base import ChangeForm, OperatorAdmin, ReadOnlyInline


class NewCouponForm(ChangeForm):
    """A coupon's code and what it gives."""

    class Meta:
        field_classes: ClassVar = {"currency": CurrencyField}

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        currency, label = self.data.get("currency", ""), self.fields["amount_off"].label
        self.fields["amount_off"] = AmountField(currency, label=label, required=False)
        self.fields["percent_off"].required = False

    def clean_code(self) -> str:
        """Store the code in the form in which members' codes are looked up."""
        code = normalize_code(self.cleaned_data["code"])
        if not CODE.fullmatch(code):
            raise forms.ValidationError("Use at least 8 letters and digits, so that nobody guesses the code.")
        return code

    def clean_percent_off(self) -> int:
        """Read an empty field as zero."""
        return self.cleaned_data["percent_off"] or 0

    def clean(self) -> None:
        """Require exactly one benefit. Django skips the table's constraint when an optional field is empty."""
        super().clean()
        if self.changes("percent_off", "amount_off") and (
            bool(self.value_of("percent_off")) == bool(self.value_of("amount_off"))
        ):
            self.refuse("amount_off", "Give either a percentage or an amount.")


class RedemptionInline(ReadOnlyInline):
    """Who has redeemed a coupon."""

    model = Redemption
    fields = ("organization", "since", "until")


@admin.register(Coupon)
class CouponAdmin(OperatorAdmin):
    """Coupons. What one gives never changes, because past months were rated with it."""

    list_display = ("code", "benefit", "months", "redemption_count", "max_redemptions", "expires_at")
    search_fields = ("code",)
    ordering = ("code",)
    may_add = may_change = may_delete = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> None:
        """A coupon reaches only those who choose to redeem it, and their redemptions never change."""

    def get_form(self, request: HttpRequest, obj: Coupon | None = None, change: bool = False, **options: Any) -> Any:
        """Let only a new coupon's form set what it gives."""
        return super().get_form(request, obj, change, form=ChangeForm if obj else NewCouponForm, **options)

    def get_fields(self, request: HttpRequest, obj: Coupon | None = None) -> tuple[str, ...]:
        """Keep the limits editable, so that an operator can end an offer."""
        fixed = self.get_readonly_fields(request, obj) or ("code", "percent_off", "amount_off", "currency", "months")
        return (*fixed, "max_redemptions", "expires_at")

    def get_readonly_fields(self, request: HttpRequest, obj: Coupon | None = None) -> tuple[str, ...]:
        """Fix an existing coupon's code and what it gives."""
        return ("code", "benefit", "months", "redemption_count") if obj else ()

    def get_inlines(self, request: HttpRequest, obj: Coupon | None) -> Any:
        """List an existing coupon's redemptions."""
        return [RedemptionInline] if obj else []

    def benefit(self, coupon: Coupon) -> str:
        """Return what the coupon gives."""
        return describe_coupon(coupon.percent_off, coupon.amount_off, coupon.currency)
