"""The seller's journal and documents. The expected sums are worked out by hand from an invoice over €285.83."""

import csv
from datetime import date
from decimal import Decimal
from importlib import import_module
from io import BytesIO
from itertools import count
from zipfile import ZipFile

import pytest
from django.contrib.sessions.models import Session
from django.db import connection
from django.urls import reverse

from billing.models import BillingAccount, Payment, PaymentPosting
from billing.pricing.periods import Period
from billing.selectors.journal import list_entries, sum_journal
from billing.services.collecting.payments import record_transfer, write_off
from billing.services.invoicing.corrections import issue_credit_note
from billing.services.invoicing.reissue import reissue_invoice
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.models import OperatorToken
from tests.billing.invoice_rows import ADDRESS, make_invoice, make_taxing_seller
from tests.operator_site.operators import sign_in, token_client

pytestmark = pytest.mark.django_db

USED, ISSUED = Period(date(2024, 11, 1)), Period(date(2024, 12, 1))
JOURNAL = f"/api/v1/operator/journals/{ISSUED}"
ON_SITE = f"/operator/journal/documents/?month={ISSUED}&prefer_xml=true"


@pytest.fixture(autouse=True)
def domestic(acorn, birch):
    """An invoice with 19 % VAT, which is partly credited and paid. Another with reverse charge is written off."""
    make_taxing_seller()
    BillingAccount.objects.create(organization=acorn, currency="EUR", legal_name="=Acorn", **ADDRESS)
    BillingAccount.objects.create(organization=birch, currency="EUR", country="FR", vat_id="FR40303265045")
    invoice, abroad = make_invoice(acorn, USED), make_invoice(birch, USED)
    issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=1000, reason="Outage", now=invoice.review_until)
    record_transfer(actor=SYSTEM, invoice_id=invoice.pk, amount=20_000, reference="SEPA 7")
    write_off(actor=SYSTEM, invoice_id=abroad.pk, reason="Insolvent")
    PaymentPosting.objects.update(posted_at=invoice.review_until)
    return invoice


@pytest.fixture
def site():
    return sign_in()


@pytest.fixture
def robot(site):
    return token_client(site)


def test_the_sums_add_up_and_reverse_charge_is_listed_by_vat_id(robot):
    journal = robot.get(JOURNAL).json()

    assert journal["totals"] == [
        {
            "currency": "EUR",
            "opening_balance": 0,
            "invoiced": 34_014 + 28_583,
            "credited": 1190,
            "paid": 20_000,
            "allocated": 0,
            "written_off": 28_583,
            "closing_balance": 12_824,
        }
    ]
    assert [(it["tax_category"], it["vat_id"], it["net"], it["tax"]) for it in journal["taxes"]] == [
        ("AE", "FR40303265045", 28_583, 0),
        ("S", "", 27_583, 5241),
    ]


def test_the_page_shows_the_sums(site):
    text = site.get(reverse("admin:journal"), {"month": ISSUED}).text

    assert "€128.24" in text
    assert "FR40303265045" in text


@pytest.mark.parametrize("limit", [1, 2, 3, 5])
def test_pages_have_each_entry_once(robot, limit):
    amounts, cursor = [], ""
    while cursor is not None:
        page = robot.get(f"{JOURNAL}/entries", {"limit": limit, "cursor": cursor}).json()
        amounts += [it["amount"] for it in page["items"]]
        cursor = page["next_cursor"]

    assert amounts == [-1190, 34_014, 28_583, -20_000, -28_583]


@pytest.mark.parametrize(("suffix", "field"), [("3", "month"), ("/entries?cursor=odd", "cursor")])
def test_a_bad_month_or_cursor_is_named(robot, suffix, field):
    assert robot.get(JOURNAL + suffix).json()["field"] == field


def test_the_table_adds_up_and_has_no_formula(robot, site):
    content = robot.get(f"{JOURNAL}/csv").content

    rows = list(csv.DictReader(content.decode("utf-8-sig").splitlines()))
    assert sum(Decimal(row["Amount"]) for row in rows) == Decimal("128.24")
    assert rows[0]["Buyer"] == "'=Acorn"
    assert rows[0]["Corrects"] == "INV-000001"
    assert content == site.get(reverse("admin:journal_csv"), {"month": ISSUED}).content


def test_later_changes_leave_a_past_month_as_it_was(robot, domestic):
    before = robot.get(f"{JOURNAL}/csv").content
    now = database_now()

    reissue_invoice(actor=SYSTEM, invoice_id=domestic.pk, reason="Wrong name", now=now)
    Payment.objects.filter(method="bank_transfer").update(outcome="failed")

    assert robot.get(f"{JOURNAL}/csv").content == before
    (totals,) = sum_journal(Period.at(now)).totals
    assert totals.opening_balance == 12_824
    assert totals.paid == -20_000
    assert totals.closing_balance == 32_824
    assert [(it.kind, it.document.number, it.amount) for it in list_entries(Period.at(now))] == [
        ("credit_note", "CN-000002", -32_824),
        ("invoice", "INV-000003", 32_824),
        ("move", "INV-000001", 20_000),
        ("move", "INV-000003", -20_000),
        ("payment", "INV-000003", 20_000),
    ]


def test_an_upgrade_posts_only_the_payments_that_lack_a_posting():
    PaymentPosting.objects.filter(amount=20_000).delete()

    with connection.cursor() as cursor:
        cursor.execute(import_module("billing.migrations.0020_replacements").Migration.operations[0].sql)

    assert sorted(PaymentPosting.objects.values_list("amount", flat=True)) == [20_000, 28_583]


def test_the_list_of_invoices_has_a_months_buyers_and_payments(robot, birch):
    make_invoice(birch, ISSUED)

    (item,) = robot.get("/api/v1/operator/invoices", {"month": USED, "organization_id": birch.pk}).json()["items"]

    assert item["buyer"]["vat_id"] == "FR40303265045"
    assert item["payments"][0]["method"] == "write_off"


def test_the_site_has_a_months_xml(site):
    archive = ZipFile(BytesIO(site.get(ON_SITE).getvalue()))

    assert archive.namelist() == [
        "journal-2024-12.csv",
        "invoices/CN-000001.xml",
        "invoices/INV-000001.xml",
        "invoices/INV-000002.xml",
    ]


@pytest.mark.product
def test_the_sellers_files_are_the_buyers(robot, site, alice, api, domestic):
    archive = ZipFile(BytesIO(robot.get(f"{JOURNAL}/documents").getvalue()))

    assert len(archive.namelist()) == 7
    for kind in ("pdf", "xml"):
        buyers = api(alice).get(f"/api/v1/billing/invoices/{domestic.pk}/{kind}").content
        assert archive.read(f"invoices/INV-000001.{kind}") == buyers
        assert robot.get(f"/api/v1/operator/invoices/{domestic.pk}/{kind}").content == buyers
        assert site.get(reverse(f"admin:billing_invoice_{kind}", args=[domestic.pk])).content == buyers


@pytest.mark.parametrize("access", [OperatorToken, Session])
def test_a_download_ends_with_the_operators_access(robot, site, monkeypatch, access):
    monkeypatch.setattr("tenants.services.downloads.monotonic", count(step=10).__next__)
    response = site.get(ON_SITE) if access is Session else robot.get(f"{JOURNAL}/documents?prefer_xml=true")
    assert next(response.streaming_content)

    access.objects.all().delete()

    with pytest.raises(ConnectionAbortedError):
        response.getvalue()
