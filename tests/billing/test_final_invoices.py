"""A final invoice reads the same after all that went into it has changed."""

import pytest
from django.db import ProgrammingError, connection, transaction
from django.urls import reverse

from billing.documents.einvoice import write_xml
from billing.models import BillingAccount, Invoice, Plan, Receivable, Resource, Seller, VatRate
from billing.services.invoicing.corrections import issue_credit_note
from billing.services.invoicing.drafts import refresh_drafts
from billing.services.invoicing.invoices import run_invoices
from provisioning.models import Size
from tenants.actor import SYSTEM
from tenants.models import Organization
from tests.billing.invoice_rows import FINAL_AT, make_draft, make_invoice, make_taxing_seller
from tests.billing.rows import NOVEMBER, make_price_book
from tests.provisioning.conftest import region

__all__ = ["region"]
pytestmark = pytest.mark.django_db


@pytest.mark.product
@pytest.mark.usefixtures("region")
def test_its_files_keep_their_bytes(alice, bearer, browser, settings):
    make_taxing_seller()
    BillingAccount.objects.create(organization=alice.organization, currency="EUR", country="DE", city="Kiel")
    invoice, client = make_invoice(alice.organization), bearer(alice, "billing:read")
    address = f"/api/v1/billing/invoices/{invoice.pk}"
    exports = (f"/api/v1/billing/usage/{name}month=2026-11" for name in ("export.csv?", "focus.csv?as_invoiced=true&"))
    paths = (f"{address}/pdf", f"{address}/xml", *exports)

    def read():
        shown, files = client.get(address).json(), [client.get(path) for path in paths]
        assert {file.status_code for file in files} == {200}
        return [file.content for file in files], [shown[name] for name in ("seller", "buyer", "lines", "total")]

    before = read()
    VatRate.objects.create(country="DE", month=NOVEMBER.month, percent=25)
    make_price_book(version=2, monthly_fee=9900)
    Seller.objects.update(legal_name="Other AG", city="Bonn", iban="DE89370400440532013000")
    BillingAccount.objects.update(legal_name="Other SARL", country="FR", vat_id="FR40303265045", currency="JPY")
    for rows in (Size.objects.filter(slug="small"), Plan.objects, Resource.objects, Organization.objects):
        rows.update(name="Renamed")
    settings.BILLING_DUE_DAYS = 1
    # It is taken in for payment by card, although it was issued as allocated.
    Receivable.objects.create(organization=alice.organization, invoice=invoice)
    issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=100, reason="Outage", now=FINAL_AT)
    refresh_drafts()
    run_invoices(now=FINAL_AT)

    assert read() == before
    _, xml, table, _ = before[0]
    assert (b"Running time, Small" in xml, b"Running time, small" in table) == (True, True)
    assert "Running time, Small" in browser(alice).get(reverse("console:invoice", args=[invoice.pk])).text


def test_one_of_an_earlier_release_keeps_its_due_date_and_its_words(acorn):
    make_taxing_seller()
    Seller.objects.update(iban="DE89370400440532013000")
    make_draft(acorn)
    Invoice.objects.update(number="INV-000001", issued_on="2026-12-04", due_on="2026-12-18")
    xml = write_xml(Invoice.objects.get()).content.decode()
    assert "your card or allocated to a cost centre, as its mail tells you. Otherwise, pay by 18 December" in xml


@pytest.mark.parametrize("role", ["flowplane_app", "flowplane_system"])
def test_no_process_gets_around_the_triggers(role):
    for statement in (
        "TRUNCATE billing_invoiceline",
        "ALTER TABLE billing_invoice DISABLE TRIGGER billing_invoice_final",
        "SET LOCAL session_replication_role = replica",
    ):
        with (
            pytest.raises(ProgrammingError, match=r"denied for table|denied to set param|be owner"),
            transaction.atomic(),
            connection.cursor() as cursor,
        ):
            cursor.execute(f"SET LOCAL ROLE {role}; {statement}")
