"""The parties of an invoice, and its tax."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction

from billing.enums import TaxCategory
from billing.pricing.money import round_amount


@dataclass(frozen=True, slots=True)
class Party:
    """A seller or a buyer, as an invoice names them. `country` is an ISO 3166 code."""

    name: str
    street: str = ""
    postcode: str = ""
    city: str = ""
    country: str = ""
    vat_id: str = ""
    email: str = ""
    reference: str = ""


@dataclass(frozen=True, slots=True)
class TaxRule:
    """The one rate of an invoice."""

    category: TaxCategory = TaxCategory.OUT_OF_SCOPE
    percent: Decimal = Decimal(0)

    def apply(self, net: int) -> int:
        """Return the tax on an invoice's sum, rounded once."""
        return round_amount(net * Fraction(self.percent) / 100)


def choose_tax_rule(seller: Party, buyer: Party) -> TaxRule:
    """Return how a sale between these two is taxed."""
    return TaxRule()
