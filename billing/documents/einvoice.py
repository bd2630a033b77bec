"""An invoice as EN 16931 XML, in the syntax of Factur-X. The keys are the standard's business terms."""

from __future__ import annotations

from typing import Any

from billing.documents.download import XML, Download
from billing.documents.wording import (
    TAX_NOTES,
    describe_allocation,
    describe_payment_terms,
    describe_rule,
    describe_shares,
    find_days,
    name_file,
)
from billing.enums import InvoiceKind, Meter, TaxCategory
from billing.errors import NoElectronicInvoice
from billing.models import Invoice, InvoiceLine
from billing.pricing.descriptions import to_units
from billing.pricing.money import count_decimals, to_decimal
from billing.pricing.parties import vat_prefix_of
from billing.pricing.tax import Party

_Terms = dict[str, Any]

_MAX_DECIMALS = 2
_TYPE_CODES = {InvoiceKind.INVOICE: "380", InvoiceKind.CREDIT_NOTE: "381"}
_EXEMPTION_CODES = {TaxCategory.REVERSE_CHARGE: "VATEX-EU-AE", TaxCategory.OUT_OF_SCOPE: "VATEX-EU-O"}
# The code for a bank transfer would let a buyer's software pay what a card settles.
_UNDEFINED_MEANS = "1"
# UN/ECE recommendation 20 has no code for a GiB-hour, so the line's description names that unit.
_HOUR, _PIECE = "HUR", "C62"
# Kosovo has no code in ISO 3166.
_COUNTRY_CODES = {"XK": "1A"}


def explain_missing_xml(invoice: Invoice) -> str:
    """Return why EN 16931 cannot express this invoice, or nothing if it can."""
    if not invoice.is_final:
        return "A draft has no XML. It gets one when it is final."
    if count_decimals(invoice.currency) > _MAX_DECIMALS:
        return f"This invoice has no XML: EN 16931 allows two decimals, and {invoice.currency} has more."
    if not (invoice.seller["country"] or invoice.buyer["country"]):
        return "This invoice has no XML: EN 16931 needs a country. For later ones, add it to the billing details."
    return ""


def write_xml(invoice: Invoice) -> Download:
    """Return the XML. Raises `NoElectronicInvoice`."""
    if reason := explain_missing_xml(invoice):
        raise NoElectronicInvoice(f"{reason} You can download the PDF.")
    import facturx  # noqa: PLC0415 - few processes need it, and it is large

    # With the default, the library would post the invoice to a server that checks it.
    content = facturx.generate_cii_xml(_describe_invoice(invoice), level="en16931", check_schematron=None)
    return Download(name_file(invoice, "xml"), XML, content)


def _describe_invoice(invoice: Invoice) -> _Terms:
    seller, buyer = Party(**invoice.seller), Party(**invoice.buyer)
    category, days = TaxCategory(invoice.tax_category), invoice.period.days
    net, tax, total = (_to_text(amount, invoice) for amount in (invoice.net, invoice.tax, invoice.total))
    tax_terms = {"BT-116": net, "BT-117": tax, "BT-118": category.value, "BT-119": _describe_rate(invoice)}
    return {
        "BT-1": invoice.number,
        "BT-2": invoice.issued_on,
        "BT-3": _TYPE_CODES[InvoiceKind(invoice.kind)],
        "BT-5": invoice.currency,
        "BT-10": buyer.reference,
        "BG-4": _describe_party(seller, buyer, category) | _identify_seller(seller, category),
        "BG-7": _describe_party(buyer, seller, category),
        "BT-72": days[-1],
        "BT-73": days[0],
        "BT-74": days[-1],
        "BG-25": [_describe_line(line, invoice) for line in invoice.lines.all()],
        "BG-23": [tax_terms | {"BT-120": TAX_NOTES[category], "BT-121": _EXEMPTION_CODES.get(category)}],
        "BT-106": net,
        "BT-109": net,
        "BT-110": tax,
        "BT-112": total,
        "BT-113": _to_text(invoice.prepaid, invoice) if invoice.prepaid else None,
        "BT-115": _to_text(invoice.payable, invoice),
        **_describe_conversion(invoice),
        **_describe_preceding(invoice),
        **_describe_payment(invoice, seller),
    }


def _describe_conversion(invoice: Invoice) -> _Terms:
    if (tax := invoice.converted_tax) is None:
        return {}
    # The standard has no term for the rate, nor for an amount with three decimals (BR-DEC-15).
    terms: _Terms = {"BG-1": [{"BT-22": str(tax)}]}
    if count_decimals(tax.currency) <= _MAX_DECIMALS:
        terms |= {"BT-6": tax.currency, "BT-111": f"{to_decimal(tax.amount, tax.currency):f}"}
    return terms


def _describe_preceding(invoice: Invoice) -> _Terms:
    preceding = invoice.credits or invoice.replaces
    return {"BG-3": [{"BT-25": preceding.number, "BT-26": preceding.issued_on}]} if preceding else {}


def _describe_party(party: Party, other: Party, category: TaxCategory) -> _Terms:
    # A party without a country is in the other one's, as `choose_tax_rule` assumes too.
    country = party.country or other.country
    return {
        "name": party.name,
        "addr_l1": party.street,
        "postcode": party.postcode,
        "city": party.city,
        "country_code": _COUNTRY_CODES.get(country, country),
        "contacts": [{"email": party.email}] if party.email else [],
        "vat_identifier": party.vat_id if _may_state_vat_id(party, category) else "",
    }


def _may_state_vat_id(party: Party, category: TaxCategory) -> bool:
    """A VAT ID must start with its country (BR-CO-9), and an invoice outside the scope of VAT has none (BR-O-2)."""
    has_prefix = bool(party.country) and party.vat_id.startswith(vat_prefix_of(party.country))
    return has_prefix and category is not TaxCategory.OUT_OF_SCOPE


def _identify_seller(seller: Party, category: TaxCategory) -> _Terms:
    terms: _Terms = {"legal_info": seller.legal_notice}
    if not _may_state_vat_id(seller, category):
        # A seller needs some identifier (BR-CO-26), and one who charges tax a tax number (BR-S-2).
        terms |= {"identifiers": {None: seller.vat_id or seller.name}, "tax_identifier": seller.vat_id}
    return terms


def _describe_payment(invoice: Invoice, seller: Party) -> _Terms:
    if credited := invoice.credits:
        return {"BT-20": f"This credit note reduces invoice {credited.number}."}
    if allocation := describe_allocation(invoice):
        return {"BT-20": allocation}
    terms = describe_payment_terms(invoice)
    transfer = {"BT-20": terms, "BT-81": _UNDEFINED_MEANS, "BT-84": seller.iban} if terms else {}
    return {"BT-9": invoice.due_on, "BT-83": invoice.number, **transfer}


def _describe_line(line: InvoiceLine, invoice: Invoice) -> _Terms:
    first_day, last_day = find_days(line)
    shares = [f"{share.name}: {share.quantity}, {share.amount}" for share in describe_shares(line, invoice.currency)]
    return {
        "BT-126": str(line.position),
        "BT-153": line.title,
        "BT-154": "; ".join(filter(None, (describe_rule(line, invoice.currency), *shares))),
        "BT-131": _to_text(line.amount, invoice),
        "BT-134": first_day,
        "BT-135": last_day,
        "BT-151": str(invoice.tax_category),
        "BT-152": _describe_rate(invoice),
        **_describe_price(line, invoice),
    }


def _describe_price(line: InvoiceLine, invoice: Invoice) -> _Terms:
    if line.tier is None:
        # A price must not be negative (BR-27), so the quantity has the sign.
        quantity = "-1" if line.amount < 0 else "1"
        return {"BT-129": quantity, "BT-130": _PIECE, "BT-146": _to_text(abs(line.amount), invoice)}
    return {
        "BT-129": f"{to_units(Meter(line.meter), line.quantity):f}",
        "BT-130": _HOUR if line.meter == Meter.RUNNING_TIME else _PIECE,
        "BT-146": _to_text(line.price, invoice),
        "BT-149": str(line.per),
    }


def _describe_rate(invoice: Invoice) -> str | None:
    return None if invoice.tax_category == TaxCategory.OUT_OF_SCOPE else f"{invoice.tax_percent:.2f}"


def _to_text(amount: int, invoice: Invoice) -> str:
    return f"{to_decimal(amount, invoice.currency):f}"
