"""The parties of an invoice, and its tax."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction

import eu_vat_rates_data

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
    # Only a buyer has this.
    reference: str = ""
    # Only a seller has these. The rate is text, because invoices store a party as JSON.
    iban: str = ""
    legal_notice: str = ""
    tax_percent: str = ""


@dataclass(frozen=True, slots=True)
class TaxRule:
    """The one rate of an invoice."""

    category: TaxCategory = TaxCategory.OUT_OF_SCOPE
    percent: Decimal = Decimal(0)

    def apply(self, net: int) -> int:
        """Return the tax on an invoice's sum, rounded once."""
        return round_amount(net * Fraction(self.percent) / 100)

    def __str__(self) -> str:
        if self.category is TaxCategory.STANDARD:
            return f"VAT {self.percent.normalize():f} %"
        return "Reverse charge" if self.category is TaxCategory.REVERSE_CHARGE else "Not subject to VAT"


def is_in_eu(country: str) -> bool:
    """Return whether the country is a member of the European Union."""
    return bool(eu_vat_rates_data.is_eu_member(country))


def list_standard_rates() -> dict[str, str]:
    """Return the installed package's rate for each member state. It has floats, and only their text is exact."""
    countries = filter(is_in_eu, eu_vat_rates_data.get_all_rates())
    return {country: str(eu_vat_rates_data.get_standard_rate(country)) for country in countries}


def choose_tax_rule(
    seller: Party, buyer: Party, rates: Mapping[str, Decimal], standard_rates: Mapping[str, str] | None = None
) -> TaxRule:
    """Return how an electronic service between these two is taxed. A buyer without a country counts as domestic.

    The `rates` that operators have stated for the month come first, then the seller's own, then the month's
    `standard_rates`, and last the package's. Across the EU's border, only a stated rate applies.
    """

    def charge_in(country: str, own_percent: str = "") -> TaxRule:
        if country in rates:
            return _charge(rates[country])
        installed = eu_vat_rates_data.get_standard_rate(country) if is_in_eu(country) else 0
        return _charge(Decimal(own_percent or (standard_rates or {}).get(country, str(installed))))

    if not seller.vat_id:
        return TaxRule()
    if buyer.country in ("", seller.country):
        return charge_in(seller.country, seller.tax_percent)
    if not _are_in_eu(seller.country, buyer.country):
        # The seller must first register in that country, and a buyer with a VAT ID accounts for the tax itself.
        return TaxRule() if buyer.vat_id else _charge(rates.get(buyer.country, Decimal(0)))
    return TaxRule(TaxCategory.REVERSE_CHARGE) if buyer.vat_id else charge_in(buyer.country)


def find_reporting_country(seller_country: str, buyer_country: str) -> str:
    """Return the country to which the seller reports an invoice's tax. Within the EU, that is its own."""
    if not buyer_country or _are_in_eu(seller_country, buyer_country):
        return seller_country
    return buyer_country


def _are_in_eu(*countries: str) -> bool:
    return all(map(is_in_eu, countries))


def _charge(percent: Decimal) -> TaxRule:
    return TaxRule(TaxCategory.STANDARD, percent) if percent else TaxRule()
