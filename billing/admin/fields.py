"""Form fields for currencies and months, and for amounts that operators type in major units."""

from __future__ import annotations

from datetime import date
from typing import Any

from django import forms

from billing.pricing.money import AMOUNT_LIMIT, format_money, is_currency
from billing.pricing.periods import Period
from billing.typed_money import read_money, write_money
from common.errors import InvalidRequest


class CurrencyField(forms.CharField):
    """An ISO 4217 code, in any case."""

    def to_python(self, value: Any) -> str:
        """Return the code in upper case."""
        code = str(super().to_python(value)).upper()
        if code and not is_currency(code):
            raise forms.ValidationError("Give a currency’s three letters, such as EUR.")
        return code


class AmountField(forms.Field):
    """Shows and reads major units, and holds minor units. An optional amount that is left empty is zero."""

    def __init__(self, currency: str, *, limit: int = AMOUNT_LIMIT, **options: Any) -> None:
        super().__init__(**options)
        self.currency = currency.strip().upper()
        self.limit = limit

    def prepare_value(self, value: Any) -> Any:
        """Return a stored amount in major units, and typed text as it is."""
        if not isinstance(value, int):
            return value
        return write_money(value, self.currency) if is_currency(self.currency) else ""

    def to_python(self, value: Any) -> int | None:
        """Return the amount in minor units."""
        if not (text := str(value or "").strip()):
            return None if self.required else 0
        if not is_currency(self.currency):
            raise forms.ValidationError("An amount needs a currency.")
        try:
            amount = read_money(text, self.currency)
        except InvalidRequest as error:
            raise forms.ValidationError(error.message) from error
        if amount >= self.limit:
            limit = format_money(self.limit, self.currency)
            raise forms.ValidationError(f"This amount is too large. Enter less than {limit}.")
        return amount

    def has_changed(self, initial: Any, data: Any) -> bool:
        """Compare amounts, so that `5` and `5.00` are the same."""
        return super().has_changed(initial if self.required else initial or 0, data)


class MonthField(forms.Field):
    """A month such as `2026-11`, held as its first day."""

    def prepare_value(self, value: Any) -> Any:
        """Return a stored month without its day."""
        return Period(value) if isinstance(value, date) else value

    def to_python(self, value: Any) -> date:
        """Return the month's first day."""
        try:
            return Period.parse(str(value or "")).month
        except InvalidRequest as error:
            raise forms.ValidationError(error.message) from error
