"""States an invoice's tax in the currency of the country to which the seller reports it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date
from fractions import Fraction

from babel.numbers import get_territory_currencies

from billing.pricing.money import count_decimals, format_money, is_currency, round_amount, to_decimal
from billing.pricing.periods import Period
from billing.pricing.tax import find_reporting_country


@dataclass(frozen=True, slots=True)
class ConvertedTax:
    """The tax as an `amount` of `currency`, where 1 `base` was `rate` of `quote` on `day`. It is stored as JSON."""

    currency: str
    amount: int
    base: str
    quote: str
    rate: str
    day: str

    def convert(self, tax: int) -> int:
        """Return an amount of the invoice's currency in this one, rounded once."""
        rate = Fraction(self.rate)
        source, factor = (self.base, rate) if self.currency == self.quote else (self.quote, 1 / rate)
        return round_amount(Fraction(to_decimal(tax, source)) * factor * 10 ** count_decimals(self.currency))

    def __str__(self) -> str:
        day, amount = date.fromisoformat(self.day), format_money(self.amount, self.currency)
        return f"VAT in {self.currency}: {amount}, at 1 {self.base} = {self.rate} {self.quote} ({day.day} {day:%B %Y})."


def choose_tax_currency(seller_country: str, buyer_country: str, currency: str, period: Period) -> str:
    """Return the currency in which an invoice must also state its tax, or "" if `currency` will do."""
    country = find_reporting_country(seller_country, buyer_country)
    # A currency that ISO 4217 no longer lists, such as the lev, has no known minor unit.
    national = [code for code in get_territory_currencies(country, period.days[-1]) if is_currency(code)]
    # The newest comes last.
    return national[-1] if national and currency not in national else ""
