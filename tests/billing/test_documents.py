"""Invoices as PDF and XML."""

import re
import socket
from contextlib import nullcontext
from datetime import timedelta
from io import BytesIO
from xml.etree import ElementTree

import pytest
from django.test import override_settings
from pypdf import PdfReader, PdfWriter

from billing.documents.einvoice import write_xml
from billing.documents.pdf import convert_html, write_pdf
from billing.errors import NoElectronicInvoice, PdfUnavailable
from billing.models import BillingAccount, ExchangeRate, Resource, Seller
from billing.pricing.money import format_money
from billing.services.collecting.payments import record_transfer
from billing.services.collecting.receivables import take_in_invoices
from billing.services.invoicing.corrections import add_adjustment, finalize_early, issue_credit_note
from billing.services.invoicing.reissue import reissue_invoice
from tenants.actor import SYSTEM
from tests.billing import mustang
from tests.billing.invoice_rows import ADDRESS, make_draft, make_invoice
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


def taking_payments():
    """Issue invoices as an installation with a payment provider does. Issuing does not call it."""
    return override_settings(STRIPE={})


def bill(currency="EUR", *, is_allocated=False, **details):
    """Return the final invoice of a new organization, with a fee, a free tier, a discount and a credit."""
    organization = make_organization()
    backdate(organization)
    BillingAccount.objects.create(organization=organization, currency=currency, **details)
    make_span(make_resource(organization, ODD_NAME), NOVEMBER.since, NOVEMBER.since + timedelta(seconds=100_001))
    add_adjustment(actor=SYSTEM, organization_id=organization.pk, amount=-501, reason="Outage", now=NOVEMBER.since)
    with nullcontext() if is_allocated else taking_payments():
        return make_invoice(organization)


def bill_with_rate(currency, national, country):
    """Return a final invoice that also states its tax in the national currency."""
    organization = make_organization()
    backdate(organization)
    BillingAccount.objects.create(organization=organization, currency=currency, **ADDRESS | {"country": country})
    ExchangeRate.objects.create(day=NOVEMBER.month, base=national, quote=currency, rate="162.5")
    draft = make_draft(organization)
    with taking_payments():
        finalize_early(actor=SYSTEM, invoice_id=draft.pk, now=draft.review_until)
    draft.refresh_from_db()
    return draft


@pytest.fixture
def price_books(plans):
    for currency in ("EUR", "JPY", "KWD"):
        make_price_book(currency=currency, monthly_fee=4900, discount_percent=10)


def read_text(pdf):
    return " ".join(" ".join(page.extract_text() for page in PdfReader(BytesIO(pdf)).pages).split())


def read_attachment(pdf):
    return PdfReader(BytesIO(pdf)).attachments["factur-x.xml"][0]


def find_texts(xml, name):
    return [element.text for element in ElementTree.fromstring(xml).iterfind(f".//{{*}}{name}")]


def remove_colour_profile(pdf):
    writer, damaged = PdfWriter(clone_from=BytesIO(pdf)), BytesIO()
    del writer.root_object["/OutputIntents"]
    writer.write(damaged)
    return damaged.getvalue()


@pytest.mark.servers
def test_mustang_accepts_the_documents_and_refuses_damaged_ones(price_books, tmp_path):
    internal = bill(country="NL", is_allocated=True)
    Seller.objects.create(**GERMAN_SELLER)
    domestic = bill(legal_name=ODD_NAME, street="Eichenweg 7", city="Hamburg", country="DE", reference="PO 4711")
    converted = bill_with_rate("JPY", "EUR", "DE")
    record_transfer(actor=SYSTEM, invoice_id=domestic.pk, amount=domestic.total - 500, reference="SEPA 7")
    with taking_payments():
        replacement = reissue_invoice(actor=SYSTEM, invoice_id=domestic.pk, reason="Name", now=domestic.review_until)
    pdfs = {
        "domestic": domestic,
        "replacement": replacement,
        "credit-note": issue_credit_note(
            actor=SYSTEM, invoice_id=converted.pk, net=1001, reason="Outage", now=domestic.review_until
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
    Seller.objects.update(country="BH")
    xmls |= {"tax-in-euros": converted, "tax-with-three-decimals": bill_with_rate("EUR", "BHD", "BH")}
    files = {f"{name}.pdf": write_pdf(invoice).content for name, invoice in pdfs.items()}
    files |= {f"{name}.xml": write_xml(invoice).content for name, invoice in xmls.items()}
    damaged = {
        "without-colour-profile.pdf": remove_colour_profile(files["credit-note.pdf"]),
        "wrong-sum.xml": files["internal.xml"].replace(b"<ram:GrandTotalAmount>", b"<ram:GrandTotalAmount>1"),
    }

    verdicts, log = mustang.validate(files | damaged, tmp_path)

    assert verdicts == {
        **{f"{name}.pdf": "PDF:valid XML:valid" for name in pdfs},
        **{f"{name}.xml": "PDF:absent XML:valid" for name in xmls},
        "without-colour-profile.pdf": "PDF:invalid XML:valid",
        "wrong-sum.xml": "PDF:absent XML:invalid",
    }, log
    assert "Left to pay €5.00" in read_text(files["replacement.pdf"])
    assert find_texts(read_attachment(files["replacement.pdf"]), "DuePayableAmount") == ["5.00"]
    assert [find_texts(files[f"{name}.xml"], "CategoryCode")[-1] for name in xmls] == ["O", "AE", "S", "O", *"SSSS"]
    assert find_texts(files["consumer-in-yen.xml"], "GrandTotalAmount") == [str(xmls["consumer-in-yen"].total)]
    assert find_texts(read_attachment(files["domestic.pdf"]), "Name").count(ODD_NAME) == 1
    assert "reduces invoice " + converted.number in read_text(files["credit-note.pdf"])
    assert "VAT in EUR: €1.17, at 1 EUR = 162.5 JPY" in read_text(files["credit-note.pdf"])
    assert find_texts(files["tax-in-euros.xml"], "TaxCurrencyCode") == ["EUR"]


@pytest.mark.product
def test_console_and_api_send_the_same_bytes_whatever_has_changed_since(alice, browser, bearer):
    seller = Seller.objects.create(**GERMAN_SELLER)
    with taking_payments():
        invoice = make_invoice(alice.organization)
    first = browser(alice).get(f"/invoices/{invoice.pk}/pdf")
    seller.delete()
    Resource.objects.update(name="renamed")
    client, path = bearer(alice, "billing:read"), f"/api/v1/billing/invoices/{invoice.pk}"

    assert client.get(f"{path}/pdf", headers={"Accept": "application/pdf"}).content == first.content
    assert client.get(f"{path}/xml").content == read_attachment(first.content)
    assert first["Content-Disposition"] == f'attachment; filename="{invoice.number}.pdf"'
    text = read_text(first.content)
    assert "1,522,000 instances €76.10" in text
    assert "€0.05 per 1,000 instances beyond 10,000 a month" in text
    assert "Transfer nothing if this invoice is charged to your card" in text
    xml = read_attachment(first.content)
    assert b"Otherwise, pay by 18 December 2026" in xml
    assert (find_texts(xml, "SpecifiedTradeSettlementPaymentMeans/{*}TypeCode"), find_texts(xml, "IBANID")) == (
        ["1"],
        [GERMAN_SELLER["iban"]],
    )
    assert "payments 720 hours €50.40" in text
    assert f"Total in EUR {format_money(invoice.total, 'EUR')}" in text


@pytest.mark.product
def test_a_draft_is_marked_and_has_no_xml(alice, browser, price_books):
    BillingAccount.objects.create(organization=alice.organization, currency="KWD", country="KW")
    draft, session = make_draft(alice.organization), browser(alice)

    pdf = session.get(f"/invoices/{draft.pk}/pdf").content

    assert "This is a draft" in read_text(pdf)
    assert "KWD14.392" in read_text(pdf)
    assert not PdfReader(BytesIO(pdf)).attachments
    page = session.get(f"/invoices/{draft.pk}").text
    assert ("Download PDF" in page, "Download XML" in page) == (True, False)
    refusal = session.get(f"/invoices/{draft.pk}/xml")
    assert (refusal.status_code, "A draft has no XML" in refusal.text) == (404, True)


@pytest.mark.parametrize(
    ("details", "reason"), [({"currency": "KWD", "country": "KW"}, "two decimals"), ({}, "needs a country")]
)
def test_an_invoice_that_the_standard_cannot_express_has_no_xml(price_books, details, reason):
    with pytest.raises(NoElectronicInvoice, match=reason):
        write_xml(bill(**details))


def test_without_pango_only_the_pdf_is_missing(alice, browser, tmp_path, monkeypatch, caplog):
    Seller.objects.create(**GERMAN_SELLER)
    invoice, session = make_invoice(alice.organization), browser(alice)
    for name in ("libpango-1.0.so", "libpango-1.0.so.0"):
        (tmp_path / name).touch()
    monkeypatch.setenv("LD_LIBRARY_PATH", str(tmp_path))

    assert "The PDF cannot be made" in session.get(f"/invoices/{invoice.pk}/pdf").text
    assert "lacks the library Pango" in caplog.text
    assert session.get(f"/invoices/{invoice.pk}/xml").status_code == 200


@pytest.mark.product
def test_the_pdf_writer_fetches_no_url(tmp_path):
    style = tmp_path / "style.css"
    style.write_text("p { color: red }")
    with pytest.raises(PdfUnavailable) as refused:
        convert_html(f'<link rel="stylesheet" href="{style.as_uri()}">', "", NOVEMBER.since)
    assert style.as_uri() in refused.value.internal


def test_writing_xml_opens_no_connection(price_books, monkeypatch):
    invoice, addresses = bill(country="DE"), []

    def refuse(_socket, address):
        addresses.append(address)
        raise ConnectionRefusedError

    monkeypatch.setattr(socket.socket, "connect", refuse)
    write_xml(invoice)
    assert addresses == []


def test_an_allocated_invoice_asks_for_no_payment(alice, monkeypatch):
    Seller.objects.create(**GERMAN_SELLER)
    invoice = make_invoice(alice.organization)
    monkeypatch.setattr("billing.documents.pdf.convert_html", lambda html, xml, _: html + xml)
    sources = write_pdf(invoice).content
    assert (sources.count("There is nothing to pay."), re.findall(">Due<|DueDate|IBAN", sources)) == (2, [])
    take_in_invoices(now=invoice.review_until)
    assert write_pdf(invoice).content == sources
