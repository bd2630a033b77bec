"""The operator site's page for exchange rates."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

from django import forms
from django.contrib import admin
from django.forms import ModelForm

from billing.admin.fields import CurrencyField
from billing.models import ExchangeRate, Invoice
from billing.selectors.holds import query_rates
from tenants.admin.base import ChangeForm, OperatorAdmin
from tenants.admin.impact import Impact
from tenants.models import Organization
from tenants.typed_numbers import is_misread, refuse_misread_fraction


class RateField(forms.DecimalField):
    """Reads `1,1355` as well as `1.1355`."""

    widget = forms.TextInput
    default_error_messages = {"invalid": "Enter a number such as 1.1355, without separators of thousands."}

    def prepare_value(self, value: Any) -> Any:
        """Return a stored rate without trailing zeros, unless it would look like thousands."""
        if not isinstance(value, Decimal):
            return value
        text = f"{value.normalize():f}"
        return f"{text}0" if is_misread(text, as_fraction=True) else text

    def to_python(self, value: Any) -> Any:
        """Parse the rate."""
        refuse_misread_fraction(str(value))
        return super().to_python("".join(value.split()).replace(",", ".") if isinstance(value, str) else value)


class ExchangeRateForm(ChangeForm):
    """A rate in either direction."""

    class Meta:
        field_classes = {"base": CurrencyField, "quote": CurrencyField, "rate": RateField}
        labels = {"base": "One unit of", "rate": "Is worth", "quote": "Units of"}
        help_texts = {"base": "Such as EUR.", "rate": "Such as 1.1355.", "quote": "Such as USD."}

    def clean(self) -> None:
        """Refuse a rate that means nothing, or contradicts another."""
        super().clean()
        if self.errors:
            return
        base, quote = self.value_of("base"), self.value_of("quote")
        if self.value_of("rate") <= 0:
            self.refuse("rate", "Enter more than zero.")
        elif base == quote:
            self.refuse("quote", "Name two different currencies.")
        elif query_rates(base, quote).filter(day=self.value_of("day")).exclude(pk=self.instance.pk).exists():
            self.refuse("day", "These currencies already have a rate on that day. Change that one.")


@admin.register(ExchangeRate)
class ExchangeRateAdmin(OperatorAdmin):
    """The rates at which invoices state their tax in the currency in which the seller owes it."""

    list_display = ("__str__",)
    fields = ("day", "base", "rate", "quote")
    ordering = ("-day", "base", "quote")
    form = ExchangeRateForm
    may_add = may_change = may_delete = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Spell the rate out, because a held draft takes it within a minute and for good."""
        drafts = Invoice.objects.filter(
            number="", tax__gt=0, month=row.day.replace(day=1), currency__in=(row.base, row.quote)
        )
        notes = [f"{row}.", "Final invoices and their credit notes keep their rate."]
        return Impact(Organization.objects.filter(pk__in=drafts.values("organization")), notes)
