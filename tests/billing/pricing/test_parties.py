"""Details are read as people type them."""

import pytest

from billing.pricing.parties import clean_details, list_countries
from common.errors import InvalidRequest


@pytest.mark.parametrize(
    ("country", "typed", "stored"),
    [
        ("DE", " de 136 695 976 ", "DE136695976"),
        ("DE", "136.695.976", "DE136695976"),
        ("DE", "DE\u00a0136-695-976", "DE136695976"),
        ("AT", "u13585627", "ATU13585627"),
        ("BE", "BE 0403.019.261", "BE0403019261"),
        ("NL", "nl 0044.95.445.b01", "NL004495445B01"),
        ("GR", "GR 094259216", "EL094259216"),
        ("GR", "el094259216", "EL094259216"),
        ("CH", "che-107.787.577 mwst", "CHE-107.787.577 MWST"),
    ],
)
def test_a_vat_id_is_stored_in_one_spelling(country, typed, stored):
    assert clean_details({"country": country, "vat_id": typed})["vat_id"] == stored


@pytest.mark.parametrize(
    ("typed", "field", "message"),
    [
        ({"vat_id": "DE136695977"}, "vat_id", "not a VAT ID of Germany"),
        ({"vat_id": "FR40303265045"}, "vat_id", "start with DE"),
        ({"vat_id": "DE136695976", "country": ""}, "country", "country that issued"),
        ({"country": "EU"}, "country", "from the list"),
        ({"iban": "DE89 3704 0044 0532 0130 01"}, "iban", "not an IBAN"),
        ({"city": "Ber\x08lin"}, "city", "control character"),
    ],
)
def test_a_mistake_is_refused_at_its_field(typed, field, message):
    with pytest.raises(InvalidRequest, match=message) as refused:
        clean_details({"country": "DE", "vat_id": ""} | typed)
    assert refused.value.details["field"] == field


def test_pasted_text_becomes_one_line():
    typed = {"country": "", "vat_id": " ", "street": " Gleis\t4\r\n", "iban": "de89 3704 0044 0532 0130 00"}
    assert clean_details(typed) == {"country": "", "vat_id": "", "street": "Gleis 4", "iban": "DE89370400440532013000"}


def test_countries_are_those_of_iso_3166_and_kosovo():
    names = list(list_countries().values())
    assert len(names) == 250
    assert names.index("Åland Islands") < names.index("Belgium")
