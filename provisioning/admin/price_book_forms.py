"""The forms of a draft price book and its prices."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, ClassVar

from django import forms
from django.conf import settings

from billing.admin.fields import AmountField, CurrencyField
from billing.models import PriceBook
from billing.pricing.money import PRICE_LIMIT
from provisioning.models import Size
from tenants.admin.base import ChangeForm

if TYPE_CHECKING:
    InlineFormSet = forms.BaseInlineFormSet[Any, Any, Any]
else:  # this class is generic only in the type stubs
    InlineFormSet = forms.BaseInlineFormSet


def _currency_of(book: PriceBook, form: ChangeForm) -> str:
    """Return a stored book's currency, or the one that is being typed into a new book."""
    return book.currency or str(form.data.get("currency", settings.BILLING_CURRENCY))


class PriceBookForm(ChangeForm):
    """A draft, with its amounts in major units."""

    class Meta:
        field_classes: ClassVar = {"currency": CurrencyField}

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        for name in self.fields.keys() & {"monthly_fee", "commitment"}:
            self.fields[name] = AmountField(
                _currency_of(self.instance, self), label=self.fields[name].label, required=False
            )

    def clean(self) -> None:
        """Keep the notice for a whole plan from being waived."""
        super().clean()
        if self.value_of("is_agreed") and not self.value_of("organization"):
            self.refuse("is_agreed", "Only a price book for a single organization can be marked as agreed.")


class PriceForm(ChangeForm):
    """A tier. Its size is a choice, because a misspelt size would get another price unnoticed."""

    class Meta:
        help_texts: ClassVar = {
            "above": "The hours, GiB-hours or instances of a month after which this price begins.",
            "per": "How many hours, GiB-hours or instances the price is for.",
        }

    def __init__(self, *args: Any, book: PriceBook, **options: Any) -> None:
        super().__init__(*args, **options)
        sizes = [("", "Any"), *Size.objects.order_by("name").values_list("slug", "name")]
        self.fields["size"] = forms.ChoiceField(choices=sizes, required=False)
        self.fields["price"] = AmountField(_currency_of(book, self), limit=PRICE_LIMIT)


class PriceFormSet(InlineFormSet):
    """A draft's prices."""

    def get_form_kwargs(self, index: int | None) -> dict[str, Any]:
        """Tell each form its book."""
        return super().get_form_kwargs(index) | {"book": self.instance}
