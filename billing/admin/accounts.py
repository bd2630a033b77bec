"""Operator site pages for the seller, for VAT rates, and for organizations' billing details and currencies."""

from __future__ import annotations

from typing import Any

from django import forms
from django.conf import settings
from django.contrib import admin
from django.db.models import Model
from django.forms import ModelForm
from django.http import HttpRequest
from iso4217 import Currency

from billing.admin.fields import MonthField
from billing.admin.vat_checks import VatCheckAdmin
from billing.models import BillingAccount, Seller, VatRate
from billing.pricing.parties import clean_details, list_countries
from billing.pricing.periods import Period
from billing.selectors.accounts import load_seller
from billing.services import accounts
from billing.services.invoicing.drafts import refresh_drafts
from billing.services.invoicing.numbers import lock_invoices
from billing.services.prices.price_notice import giving_notice
from common.errors import InvalidRequest
from tenants.admin.base import ChangeForm, OperatorAdmin
from tenants.admin.impact import Impact, on_everyone
from tenants.db_time import database_now
from tenants.models import Organization

_FINAL_STAYS = "Final invoices keep their rate. To correct one, issue it again."
_PARTY = ("legal_name", "street", "postcode", "city", "country", "vat_id", "email")


def _list_country_choices() -> list[tuple[str, str]]:
    return [("", "Not stated"), *list_countries().items()]


def _list_currency_choices() -> list[tuple[str, str]]:
    money = {(each.code, f"{each.code}, {each.currency_name}") for each in Currency if each.exponent is not None}
    return sorted(money)


class PartyForm(ChangeForm):
    """Reads details by the same rules as the console."""

    country = forms.ChoiceField(choices=_list_country_choices, required=False, show_hidden_initial=True)

    def clean(self) -> None:
        """Validate the details, and store them in their usual spelling."""
        super().clean()
        if self.errors:
            return
        try:
            typed = {name: value for name, value in self.cleaned_data.items() if isinstance(value, str)}
            self.cleaned_data |= clean_details(typed)
            self.check()
        except InvalidRequest as error:
            self.refuse(error.details["field"], error.message)

    def check(self) -> None:
        """Raise `InvalidRequest` if the details, each of which is valid, do not fit this party."""


class PercentField(forms.DecimalField):
    """Reads `8,1 %` as well as `8.1`."""

    widget = forms.TextInput

    def to_python(self, value: Any) -> Any:
        """Parse the rate."""
        return super().to_python(value.replace(",", ".").strip(" %") if isinstance(value, str) else value)


class SellerForm(PartyForm):
    """Requires what EN 16931 requires of a seller."""

    legal_name = forms.CharField(max_length=200, show_hidden_initial=True)
    country = forms.ChoiceField(choices=_list_country_choices, show_hidden_initial=True)

    class Meta:
        field_classes = {"tax_percent": PercentField}
        help_texts = {
            "tax_percent": "In percent, for buyers in the seller’s country, unless “VAT rates” has a rate for it. "
            "If empty: the standard rate in the EU, else no tax."
        }

    def check(self) -> None:
        """Refuse a rate that would have no effect."""
        if self.value_of("tax_percent") and not self.value_of("vat_id"):
            raise InvalidRequest("A seller who charges tax must state a VAT ID or tax number.", field="vat_id")


@admin.register(Seller)
class SellerAdmin(OperatorAdmin):
    """The one seller."""

    list_display = ("legal_name", "country", "vat_id")
    fields = (*_PARTY, "tax_percent", "iban", "legal_notice")
    form = SellerForm
    may_add = may_change = may_delete = True

    def has_add_permission(self, request: HttpRequest) -> bool:
        """Allow only the first row."""
        return super().has_add_permission(request) and not Seller.objects.exists()


class VatRateForm(ChangeForm):
    """A country's rate from a month on."""

    country = forms.ChoiceField(
        choices=_list_country_choices,
        show_hidden_initial=True,
        help_text="Outside the seller’s country, the rate applies to buyers without a VAT ID. "
        "Across the EU’s border, add it only when the seller has registered for that country’s tax.",
    )
    month = MonthField(
        label="From the month of",
        show_hidden_initial=True,
        help_text="The month of the usage, such as 2027-01. Drafts get the rate at once.",
    )

    class Meta:
        field_classes = {"percent": PercentField}

    def clean(self) -> None:
        """Refuse a rate that is a slip, or would have no effect."""
        super().clean()
        if self.errors:
            return
        country, seller = self.value_of("country"), load_seller()
        others = VatRate.objects.exclude(pk=self.instance.pk)
        if 0 < self.value_of("percent") < 1:
            self.refuse("percent", "Give the rate in percent, such as 19.")
        elif others.filter(country=country, month=self.value_of("month")).exists():
            self.refuse("month", "This country already has a rate from that month. Change that one.")
        elif not seller.vat_id:
            self.refuse("country", "Invoices have no tax until the seller has a VAT ID. Add it first, under Seller.")


@admin.register(VatRate)
class VatRateAdmin(OperatorAdmin):
    """Rates that replace the built-in ones, and the seller's own."""

    list_display = ("__str__",)
    fields = ("country", "month", "percent")
    ordering = ("country", "-month")
    form = VatRateForm
    may_add = may_change = may_delete = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Name the organizations in the rate's country. The seller's own rate may apply to any."""
        countries = {row.country, *VatRate.objects.filter(pk=row.pk).values_list("country", flat=True)}
        if load_seller().country in countries:
            return on_everyone(_FINAL_STAYS)
        located = BillingAccount.objects.filter(country__in=countries)
        return Impact(Organization.objects.filter(pk__in=located.values("organization")), [_FINAL_STAYS])

    def save_model(self, request: HttpRequest, obj: Model, form: ModelForm[Any], change: bool) -> None:
        """Save the rate, and apply it to the drafts."""
        with lock_invoices():
            super().save_model(request, obj, form, change)
            refresh_drafts()

    def delete_model(self, request: HttpRequest, obj: Model) -> None:
        """Delete the rate, and give the drafts the one that then applies."""
        with lock_invoices():
            super().delete_model(request, obj)
            refresh_drafts()


class AccountForm(PartyForm):
    """Billing details, and the currency."""

    currency = forms.ChoiceField(
        choices=_list_currency_choices,
        initial=lambda: settings.BILLING_CURRENCY,
        show_hidden_initial=True,
        help_text="A change applies from next month, or at once if the organization has never had a cluster or an "
        "adjustment. Invoices keep their currency.",
    )
    is_agreed = forms.BooleanField(
        label="Agreed with the organization",
        required=False,
        help_text="Required if the new currency has different prices.",
    )

    def check(self) -> None:
        """Refuse too many addresses, and a currency without prices or without agreement."""
        self.cleaned_data["cc_emails"] = accounts.clean_cc_emails(self.cleaned_data["cc_emails"])
        if "currency" in self.changed_data:
            organization = self.value_of("organization")
            accounts.check_currency(
                organization_id=organization.pk,
                currency=self.cleaned_data["currency"],
                is_agreed=self.cleaned_data["is_agreed"],
            )


@admin.register(BillingAccount)
class BillingAccountAdmin(VatCheckAdmin):
    """An organization without a row here is billed under its name, in the default currency."""

    list_display = ("organization", "legal_name", "country", "vat_id", "currency")
    list_select_related = ("organization",)
    search_fields = ("organization__name", "legal_name", "vat_id")
    autocomplete_fields = ("organization",)
    fields = (
        "organization",
        "currency",
        "is_agreed",
        "currency_this_month",
        "due_days",
        *_PARTY,
        "cc_emails",
        "reference",
        "vat_check",
    )
    form = AccountForm
    may_add = may_change = True

    def get_readonly_fields(self, request: HttpRequest, obj: BillingAccount | None = None) -> tuple[str, ...]:
        """Prevent moving details to another organization."""
        return ("currency_this_month", "vat_check", *(["organization"] if obj else []))

    def currency_this_month(self, account: BillingAccount) -> str:
        """Return the running month's currency."""
        return account.currency_in(Period.at(database_now())) or settings.BILLING_CURRENCY

    def save_model(self, request: HttpRequest, obj: Model, form: forms.ModelForm[Any], change: bool) -> None:
        """Save the row. With a new currency, also record until when the former one applies."""
        assert isinstance(obj, BillingAccount)
        if "currency" not in form.changed_data:
            super().save_model(request, obj, form, change)
            return
        # Each currency has its own coming increases.
        with giving_notice([obj.organization_id], is_waived=True):
            obj.former_currencies = accounts.end_currency(organization_id=obj.organization_id, now=database_now())
            if change:
                obj.save(update_fields=["former_currencies"])
            super().save_model(request, obj, form, change)
