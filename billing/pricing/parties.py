"""Reads the details of a buyer or seller as people type them. Nothing here uses the network."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Mapping
from functools import cache

from babel import Locale
from stdnum import iban
from stdnum.eu import vat
from stdnum.exceptions import ValidationError

from billing.pricing.tax import is_in_eu
from common.errors import InvalidRequest
from tenants.naming import clean_name

# The locale data also names groups of countries and some islands, which ISO 3166 does not assign these codes to.
_NO_COUNTRIES = frozenset({"AC", "CP", "CQ", "DG", "EA", "EU", "EZ", "IC", "QO", "TA", "UN", "XA", "XB", "ZZ"})


@cache
def list_countries() -> dict[str, str]:
    """Return the countries' English names by their codes, in alphabetical order."""
    names = {code: name for code, name in Locale("en").territories.items() if code.isalpha()}
    ordered = sorted(names.keys() - _NO_COUNTRIES, key=lambda code: unicodedata.normalize("NFD", names[code]))
    return {code: names[code] for code in ordered}


def vat_prefix_of(country: str) -> str:
    """Return the letters that a country's VAT IDs start with."""
    return "EL" if country == "GR" else country


def clean_details(typed: Mapping[str, str]) -> dict[str, str]:
    """Return a party's details as they are stored. Raises `InvalidRequest`, which names the field."""
    details = {field: _clean_text(field, text) for field, text in typed.items()}
    details["country"] = details["country"].upper()
    if details["country"] and details["country"] not in list_countries():
        raise InvalidRequest("Choose a country from the list of ISO 3166 codes, such as DE.", field="country")
    if details["vat_id"]:
        details["vat_id"] = _clean_vat_id(details["vat_id"], details["country"])
    if details.get("iban"):
        details["iban"] = _clean_iban(details["iban"])
    return details


def drop_repeated_addresses(addresses: Iterable[str]) -> list[str]:
    """Return each e-mail address once, in its first spelling."""
    first: dict[str, str] = {}
    for address in addresses:
        first.setdefault(address.lower(), address)
    return list(first.values())


def _clean_text(field: str, text: str) -> str:
    line = " ".join(text.split())
    return line and clean_name(line, field=field, max_length=len(line))


def _clean_vat_id(typed: str, country: str) -> str:
    """Check the digits of an ID of the EU, because it decides the tax. Any other is taken as it is."""
    if not country:
        raise InvalidRequest("Choose the country that issued the VAT ID.", field="country")
    if not is_in_eu(country):
        return typed.upper()
    prefix, number = vat_prefix_of(country), re.sub(r"[\s./-]", "", typed.upper())
    try:
        return vat.validate(prefix + number.removeprefix(prefix).removeprefix(country))
    except ValidationError:
        name = list_countries()[country]
        message = f"This is not a VAT ID of {name}. Those start with {prefix}. Check the country and every digit."
        raise InvalidRequest(message, field="vat_id") from None


def _clean_iban(typed: str) -> str:
    try:
        return iban.validate(typed)
    except ValidationError:
        raise InvalidRequest("This is not an IBAN. Check every digit.", field="iban") from None
