"""What VAT law needs of an invoice beyond its amounts (Articles 226 and 230 of Directive 2006/112/EC)."""

from __future__ import annotations

from enum import StrEnum

from billing.enums import TaxCategory
from billing.pricing.tax import Party, is_in_eu


class HoldReason(StrEnum):
    """Why a draft stays one after its review."""

    BUYER_ADDRESS = "buyer_address"
    VAT_ID_INVALID = "vat_id_invalid"
    VAT_ID_UNCONFIRMED = "vat_id_unconfirmed"
    SELLER_ADDRESS = "seller_address"
    EXCHANGE_RATE = "exchange_rate"

    @property
    def message(self) -> str:
        """What is missing, and who adds it."""
        return _MESSAGES[self]

    @property
    def is_for_buyer(self) -> bool:
        """Whether the organization has to act, and not an operator."""
        return self in BUYER_REASONS


BUYER_REASONS = (HoldReason.BUYER_ADDRESS, HoldReason.VAT_ID_INVALID)
_MESSAGES = {
    HoldReason.BUYER_ADDRESS: "The billing details need a street, a city and a country.",
    HoldReason.VAT_ID_INVALID: (
        "VIES, the EU’s register, does not know the VAT ID in the billing details. Correct it, or remove it to pay VAT."
    ),
    HoldReason.VAT_ID_UNCONFIRMED: "Neither VIES, the EU’s register, nor an operator has confirmed the VAT ID yet.",
    HoldReason.SELLER_ADDRESS: "An operator has to add the seller’s street and city.",
    HoldReason.EXCHANGE_RATE: (
        "An operator has to add the month’s exchange rate, to state the tax in the currency in which it is owed."
    ),
}


def find_missing_addresses(seller: Party, buyer: Party, category: TaxCategory) -> list[HoldReason]:
    """Return the addresses that an invoice lacks. The EU's rules also cover what its sellers supply elsewhere."""
    if category is TaxCategory.OUT_OF_SCOPE and not (seller.vat_id and is_in_eu(seller.country)):
        return []
    parties = {HoldReason.BUYER_ADDRESS: buyer, HoldReason.SELLER_ADDRESS: seller}
    # Not every country has postcodes.
    return [reason for reason, party in parties.items() if not (party.street and party.city and party.country)]
