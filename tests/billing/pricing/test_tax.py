"""Who pays which tax."""

from decimal import Decimal

import pytest

from billing.enums import TaxCategory
from billing.pricing.tax import Party, TaxRule, choose_tax_rule

GERMAN = Party("Seller", country="DE", vat_id="DE136695976")
SWISS = Party("Seller", country="CH", vat_id="CHE-107.787.577 MWST", tax_percent="8.10")


@pytest.mark.parametrize(
    ("seller", "country", "vat_id", "expected"),
    [
        (Party("Flowplane"), "DE", "DE811569869", "Not subject to VAT"),
        (Party("Without a VAT ID", country="DE"), "DE", "", "Not subject to VAT"),
        (GERMAN, "DE", "DE811569869", "VAT 19 %"),
        (GERMAN, "", "", "VAT 19 %"),
        (GERMAN, "FR", "FR40303265045", "Reverse charge"),
        (GERMAN, "FR", "", "VAT 20 %"),
        (GERMAN, "FI", "", "VAT 25.5 %"),
        (GERMAN, "GB", "GB980780684", "Not subject to VAT"),
        (GERMAN, "US", "", "Not subject to VAT"),
        (Party("With a new rate", country="DE", vat_id="DE136695976", tax_percent="21"), "DE", "", "VAT 21 %"),
        (SWISS, "CH", "", "VAT 8.1 %"),
        (SWISS, "DE", "DE811569869", "Not subject to VAT"),
        (Party("Without a rate", country="GB", vat_id="GB980780684"), "GB", "", "Not subject to VAT"),
    ],
)
def test_the_parties_decide_the_tax(seller, country, vat_id, expected):
    assert str(choose_tax_rule(seller, Party("Buyer", country=country, vat_id=vat_id), {})) == expected


@pytest.mark.parametrize(
    ("seller", "country", "vat_id", "expected"),
    [
        (GERMAN, "GB", "", "VAT 20 %"),
        (GERMAN, "GB", "GB980780684", "Not subject to VAT"),
        (GERMAN, "NO", "", "Not subject to VAT"),
        (SWISS, "GB", "", "VAT 20 %"),
        (SWISS, "DE", "", "VAT 19 %"),
        (SWISS, "DE", "DE811569869", "Not subject to VAT"),
        (SWISS, "FR", "", "Not subject to VAT"),
        (Party("Without a VAT ID", country="DE"), "GB", "", "Not subject to VAT"),
    ],
)
def test_across_the_border_of_the_eu_only_a_stated_rate_applies(seller, country, vat_id, expected):
    rates = {"GB": Decimal(20), "DE": Decimal(19)}
    assert str(choose_tax_rule(seller, Party("Buyer", country=country, vat_id=vat_id), rates)) == expected


def test_tax_is_rounded_half_away_from_zero():
    rule = TaxRule(TaxCategory.STANDARD, Decimal(19))
    assert [rule.apply(net) for net in (150, -150, 149)] == [29, -29, 28]
