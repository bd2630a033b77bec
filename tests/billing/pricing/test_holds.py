"""Which addresses an invoice needs."""

from dataclasses import replace

import pytest

from billing.enums import TaxCategory
from billing.pricing.holds import find_missing_addresses
from billing.pricing.tax import Party

PARTY = Party("Engines GmbH", "Kai 1", "20457", "Hamburg", "DE", "DE136695976")


@pytest.mark.parametrize("category", TaxCategory)
@pytest.mark.parametrize("field", ["street", "city", "country", "postcode"])
def test_a_seller_in_the_eu_needs_all_of_an_address_but_its_postcode(category, field):
    reasons = find_missing_addresses(PARTY, replace(PARTY, **{field: ""}), category)
    assert reasons == ([] if field == "postcode" else ["buyer_address"])
