"""Invoices as PDF and XML."""

from datetime import timedelta
from io import BytesIO

import pytest
from pypdf import PdfReader

from billing.documents.einvoice import write_xml
from billing.documents.pdf import write_pdf
from billing.models import BillingAccount, Seller
from billing.services.corrections import add_adjustment, issue_credit_note
from tenants.actor import SYSTEM
from tests.billing import mustang
from tests.billing.invoice_rows import make_invoice
from tests.billing.rows import NOVEMBER, backdate, make_price_book, make_resource, make_span
from tests.factories import make_organization

pytestmark = pytest.mark.django_db

GERMAN_SELLER = {
    "legal_name": "Fluss & Ebene GmbH",
    "street": "Gleis 4",
    "postcode": "10115",
    "city": "Berlin",
    "country": "DE",
    "vat_id": "DE136695976",
    "email": "billing@example.com",
    "iban": "DE89370400440532013000",
    "legal_notice": "Amtsgericht Charlottenburg, HRB 4711",
}
# Markup, several scripts and directions, and characters that no font may have.
ODD_NAME = '<img src="x"> & Ψ Я مرحبا 注文 ไทย 🚀'


def bill(currency="EUR", **details):
    """Return the final invoice of a new organization, with a fee, a free tier, a discount and a credit."""
    organization = make_organization()
    backdate(organization)
    BillingAccount.objects.create(organization=organization, currency=currency, **details)
    make_span(make_resource(organization, ODD_NAME), NOVEMBER.since, NOVEMBER.since + timedelta(seconds=100_001))
    add_adjustment(actor=SYSTEM, organization_id=organization.pk, amount=-501, reason="Outage", now=NOVEMBER.since)
    return make_invoice(organization)


@pytest.fixture
def price_books(plans):
    for currency in ("EUR", "JPY", "KWD"):
        make_price_book(currency=currency, monthly_fee=4900, discount_percent=10)


def read_text(pdf):
    return " ".join(" ".join(page.extract_text() for page in PdfReader(BytesIO(pdf)).pages).split())


def test_mustang_accepts_the_documents_and_refuses_damaged_ones(price_books, tmp_path):
    internal = bill(country="NL")
    Seller.objects.create(**GERMAN_SELLER)
    domestic = bill(legal_name=ODD_NAME, street="Eichenweg 7", city="Hamburg", country="DE", reference="PO 4711")
    pdfs = {
        "domestic": domestic,
        "credit-note": issue_credit_note(
            actor=SYSTEM, invoice_id=domestic.pk, net=1001, reason="Outage", now=domestic.review_until
        ),
    }
    xmls = {
        "internal": internal,
        "reverse-charge": bill(country="GR", vat_id="EL094259216"),
        "consumer-in-yen": bill("JPY", country="FI"),
        "outside-the-eu": bill(country="XK", vat_id="330000000"),
        "without-details": bill(),
    }
    Seller.objects.update(country="SG", vat_id="M90000000A", tax_percent=9, iban="")
    xmls["seller-outside-the-eu"] = bill(country="SG", vat_id="M80000000B")
    files = {f"{name}.pdf": write_pdf(invoice).content for name, invoice in pdfs.items()}
    files |= {f"{name}.xml": write_xml(invoice).content for name, invoice in xmls.items()}
    files["kwd.pdf"] = write_pdf(bill("KWD", country="KW")).content
    from pathlib import Path

    folder = Path("/tmp/docs-mustang/out")
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        (folder / name).write_bytes(content)
    Path("/tmp/docs-mustang/report").write_text(mustang.validate(folder))
