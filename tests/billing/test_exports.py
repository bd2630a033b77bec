"""A month's charges as a plain table and in the columns of FOCUS."""

import csv
import re
from datetime import timedelta
from decimal import Decimal
from html import unescape
from io import StringIO

import pytest

from billing.documents.exports import format_csv
from billing.models import BillingAccount, Coupon, LateCount, Redemption, Resource
from billing.pricing.money import to_decimal
from billing.pricing.periods import Period
from billing.selectors.statements import compute_statements
from billing.services.invoicing.corrections import add_adjustment, issue_credit_note
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tests.billing.invoice_rows import FINAL_AT, make_invoice, make_taxing_seller, make_usage
from tests.billing.rows import NOVEMBER, backdate, make_price_book, make_resource, make_span
from tests.console.pages import page, text_of

pytestmark = pytest.mark.django_db


def read_table(response):
    assert response.status_code == 200, response.content
    return list(csv.DictReader(StringIO(response.content.decode("utf-8-sig"), newline="")))


def add_up(rows, column):
    return sum(Decimal(row[column]) for row in rows)


def give_every_kind_of_charge(organization, currency="EUR"):
    backdate(organization)
    BillingAccount.objects.create(organization=organization, currency=currency)
    make_price_book(currency=currency, monthly_fee=4900, discount_percent=7, commitment=90_001)
    late = {"hour": NOVEMBER.previous.since, "instances": 50_000_000, "read_at": NOVEMBER.since + timedelta(days=9)}
    LateCount.objects.create(organization=organization, resource=make_resource(organization, 'Zürich, "alt"'), **late)
    add_adjustment(actor=SYSTEM, organization_id=organization.pk, amount=-501, reason="Outage", now=NOVEMBER.since)


@pytest.mark.parametrize("currency", ["EUR", "JPY", "KWD"])
def test_exports_of_an_invoiced_month_add_up_to_its_invoice(alice, bearer, currency):
    give_every_kind_of_charge(alice.organization, currency)
    invoice = make_invoice(alice.organization)
    make_span(make_resource(alice.organization, "not invoiced"), NOVEMBER.since, NOVEMBER.until)
    client = bearer(alice, "billing:read")

    table = read_table(client.get("/api/v1/billing/usage/export.csv?month=2026-11"))
    focus = read_table(client.get("/api/v1/billing/usage/focus.csv?month=2026-11"))

    assert add_up(table, "Amount") == add_up(focus, "BilledCost") == to_decimal(invoice.net, currency)
    assert {row["Cluster"] for row in table} == {"", "orders", "payments", 'Zürich, "alt"'}
    for line in invoice.lines.all():
        rows = [
            row for row in focus if (row["InvoiceId"], row["InvoiceDetailId"]) == (invoice.number, str(line.position))
        ]
        assert add_up(rows, "BilledCost") == to_decimal(line.amount, currency)


@pytest.mark.parametrize("currency", ["EUR", "JPY", "KWD"])
def test_focus_as_invoiced_adds_up_to_the_total_of_each_document(alice, bearer, browser, currency):
    make_taxing_seller()
    give_every_kind_of_charge(alice.organization, currency)
    coupon = Coupon.objects.create(code="WELCOME13", percent_off=13, months=1)
    Redemption.objects.create(organization=alice.organization, coupon=coupon, since=NOVEMBER.since, until=FINAL_AT)
    invoice = make_invoice(alice.organization)
    BillingAccount.objects.update(currency="CHF", former_currencies={"2026-11": currency})
    notes = [
        issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=net, reason="=Outage", now=FINAL_AT)
        for net in (1, 333, None)
    ]
    client, path = bearer(alice, "billing:read"), "/usage/focus.csv?month="

    november = read_table(client.get(f"/api/v1/billing{path}2026-11&as_invoiced=true"))
    december = read_table(browser(alice).get(f"{path}2026-12&as_invoiced=true&with_tags=true"))

    assert add_up(november, "BilledCost") == to_decimal(invoice.total, currency)
    assert november[:-1] == read_table(client.get(f"/api/v1/billing{path}2026-11"))
    assert (november[-1]["ChargeCategory"], november[-1]["InvoiceId"]) == ("Tax", invoice.number)
    for note in notes:
        rows = [row for row in december if row["InvoiceId"] == note.number]
        assert add_up(rows, "BilledCost") == -to_decimal(note.total, currency)
        assert {(row["ChargeClass"], row["BillingCurrency"]) for row in rows} == {("Correction", currency)}
        assert rows[0]["ChargeDescription"] == "'=Outage"
    assert add_up(november + december, "BilledCost") == 0


def test_focus_classifies_and_prices_the_charges_of_a_statement(alice, browser):
    give_every_kind_of_charge(alice.organization)
    make_usage(alice.organization)

    rows = read_table(browser(alice).get("/usage/focus.csv?month=2026-11"))

    assert {(row["ChargeCategory"], row["ChargeClass"], row["PricingUnit"]) for row in rows} == {
        *(("Usage", "", unit) for unit in ("Hours", "730 GiB-Hours", "Instances", "1000 Instances")),
        ("Usage", "Correction", ""),
        ("Purchase", "", "Units"),
        ("Credit", "", ""),
        ("Adjustment", "", ""),
    }
    for row in filter(lambda row: row["ListUnitPrice"], rows):
        assert Decimal(row["ListUnitPrice"]) * Decimal(row["PricingQuantity"]) == Decimal(row["ListCost"])
        assert abs(Decimal(row["ListCost"]) - Decimal(row["BilledCost"])) <= Decimal("0.01")
    assert {row["InvoiceId"] for row in rows} == {""}


def test_the_default_is_the_running_month_so_far(alice, browser, monkeypatch):
    now = NOVEMBER.since + timedelta(days=11, seconds=7)
    monkeypatch.setattr("billing.selectors.exports.database_now", lambda: now)
    give_every_kind_of_charge(alice.organization)
    make_usage(alice.organization)
    Resource.objects.filter(name="payments").update(name="=1+1")

    response = browser(alice).get("/usage/export.csv")

    rows = read_table(response)
    statement = compute_statements([alice.organization.pk], Period.at(now), now=now)[alice.organization.pk]
    assert add_up(rows, "Amount") == to_decimal(statement.net, "EUR")
    assert max(row["Until (UTC)"] for row in rows) == "2026-11-12 00:00:07"
    assert "'=1+1" in {row["Cluster"] for row in rows}
    assert response.content.startswith(b"\xef\xbb\xbfCluster,")
    assert "usage-2026-11.csv" in response["Content-Disposition"]


def test_a_future_month_is_empty_and_a_mistyped_one_is_refused(alice, api):
    future = Period.at(database_now()).next
    assert read_table(api(alice).get(f"/api/v1/billing/usage/focus.csv?month={future}")) == []
    assert api(alice).get("/api/v1/billing/usage/export.csv?month=November").json()["field"] == "month"


def test_a_developer_gets_no_export(bob, browser):
    assert browser(bob).get("/usage/export.csv").status_code == 403


@pytest.mark.parametrize(
    ("cell", "written"),
    [
        *((start + "A1", f"'{start}A1") for start in ("=", "+", "-", "@", "\t=", "＝")),
        ("a;=A1", "a;'=A1"),
        ("eu-west=1", "eu-west=1"),
        (Decimal("-5.01"), "-5.01"),
        (Decimal("1E+3"), "1000"),
    ],
)
def test_text_never_starts_a_formula_and_numbers_stay_numbers(cell, written):
    assert format_csv(["Cell"], [{"Cell": cell}]) == f"Cell\r\n{written}\r\n"


def test_a_row_has_the_period_of_its_own_cluster(alice, browser):
    give_every_kind_of_charge(alice.organization)
    created = NOVEMBER.since + timedelta(days=2, hours=15, minutes=43)
    make_span(make_resource(alice.organization, "brief"), created, created + timedelta(days=1))
    make_span(make_resource(alice.organization, "lasting"), NOVEMBER.previous.since)
    invoice = make_invoice(alice.organization)
    session = browser(alice)

    (link,) = re.findall(r'href="([^"]+export\.csv[^"]+)"', text_of(session, page("invoice", invoice.pk)))
    rows = read_table(session.get(unescape(link)))

    periods = {row["Cluster"]: (row["From (UTC)"], row["Until (UTC)"]) for row in rows}
    assert periods["brief"] == ("2026-11-03 15:43:00", "2026-11-04 15:43:00")
    assert periods["lasting"] == ("2026-11-01 00:00:00", "2026-12-01 00:00:00")
