"""Every page, route and file gives a month's figures to the last unit, and only to its own organization."""

import csv
import re
from collections import Counter
from datetime import timedelta
from decimal import Decimal
from io import BytesIO, StringIO

import pytest
from django.apps import apps
from django.urls import reverse
from pypdf import PdfReader

from billing.enums import Meter
from billing.models import InstanceGap, Invoice
from billing.pricing.money import format_money
from billing.pricing.periods import Period
from billing.selectors.months import load_months
from billing.selectors.revenue import sum_revenue
from billing.services.accounts import change_details
from billing.services.invoicing.corrections import issue_credit_note
from billing.services.invoicing.invoices import run_invoices
from billing.services.usage.rollup import roll_up_final_periods
from provisioning.models import KeptFigures
from provisioning.monitoring.revenue import find_kept, keep_revenue
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.scoping import scope
from tests.billing.invoice_rows import ADDRESS, adjust, make_taxing_seller
from tests.billing.rows import backdate, make_count, make_price_book, make_resource, make_span
from tests.conftest import WebClient, web_role
from tests.console.pages import page, text_of
from tests.factories import make_person, make_user, sign_in_with_factor

pytestmark = pytest.mark.django_db


@pytest.fixture
def period():
    return Period.at(database_now()).previous


@pytest.fixture
def month(alice, period):
    """A month in which nothing divides evenly: three clusters in two regions, and new prices at an odd second."""
    backdate(alice.organization, period.since)
    make_taxing_seller()
    change_details(actor=alice.actor, details=ADDRESS)
    make_price_book(monthly_fee=999, discount_percent=7)
    make_price_book(version=2, valid_from=period.since + timedelta(seconds=1_000_003), monthly_fee=1999)
    for number, (name, region) in enumerate([("orders", "local"), ("payments", "north"), ("returns", "north")], 1):
        resource = make_resource(alice.organization, name, region)
        since = period.since + timedelta(seconds=77_777 * number)
        make_span(resource, since, period.until - timedelta(seconds=333_331 * number))
        make_span(resource, since, period.until, meter=Meter.STORAGE, level=1027 * number)
        for hour in range(100, 600, 37):
            make_count(resource, period.since + timedelta(hours=hour), 1013 * number + hour)
    adjust(alice.organization, -137, now=period.since + timedelta(days=3))


@pytest.fixture
def site():
    client = WebClient()
    sign_in_with_factor(client, make_user(is_staff=True))
    return client


def find_cents(html):
    return [int(re.sub("[€,.]", "", text)) for text in re.findall(r"-?€[0-9,]+\.[0-9]{2}", html)]


def find_part(html, start, end):
    return html[html.index(start) :].partition(end)[0]


def sum_column(response, column):
    rows = csv.DictReader(StringIO(response.content.decode("utf-8-sig")))
    return sum(Decimal(row[column]) for row in rows) * 100


def check_month(console, rest, site, period):
    """Compare all interfaces with REST's usage, and return that."""
    usage = rest.get(f"/api/v1/billing/usage?month={period}").json()
    net, by_cluster = usage["net"], [resource["amount"] for resource in usage["resources"]]
    others = [line["amount"] for line in usage["lines"] if line["kind"] != "usage"]
    by_day = Counter()
    for resource in usage["resources"]:
        assert sum(day["amount"] for day in resource["days"]) == resource["amount"]
        by_day.update({day["day"]: day["amount"] for day in resource["days"]})
    assert sum(line["amount"] for line in usage["lines"]) == sum(by_cluster) + sum(others) == net

    html = text_of(console, f"{page('usage')}?month={period}")
    assert find_cents(find_part(html, 'id="net"', "</dd>")) == [net]
    assert find_cents(find_part(html, "by-cluster", "</table>")) == [*by_cluster, *others, net]
    assert find_cents(find_part(html, "by-day", "</table>")) == [by_day[str(day)] for day in period.days]
    assert sum_column(console.get(f"{page('usage_csv')}?month={period}"), "Amount") == net
    assert sum_column(rest.get(f"/api/v1/billing/usage/focus.csv?month={period}"), "BilledCost") == net

    total, doubtful, written_off, *by_region = find_cents(text_of(site, f"{reverse('admin:revenue')}?month={period}"))
    assert total == net
    assert doubtful == 0
    assert written_off == 0
    assert len(by_region) == 2
    assert sum(by_region) == net
    return usage


@pytest.mark.usefixtures("month")
@pytest.mark.product
def test_preview_draft_and_final_invoice_agree_everywhere(alice, browser, api, site, period):
    console, rest = browser(alice), api(alice)
    preview = check_month(console, rest, site, period)
    assert {line["kind"] for line in preview["lines"]} == {"fee", "usage", "discount", "adjustment"}

    run_invoices(now=period.until + timedelta(days=1))
    draft = check_month(console, rest, site, period)
    run_invoices(now=period.until + timedelta(days=9))
    roll_up_final_periods()
    final = check_month(console, rest, site, period)

    assert preview | {"invoice_id": final["invoice_id"]} == draft == final
    address = f"/api/v1/billing/invoices/{final['invoice_id']}"
    invoice = rest.get(address).json()
    assert invoice["number"]
    assert (invoice["net"], invoice["lines"]) == (final["net"], final["lines"])
    total = format_money(invoice["total"], "EUR")
    assert total in text_of(console, page("invoice", invoice["id"]))
    assert total in text_of(console, page("invoices"))
    pdf = PdfReader(BytesIO(rest.get(f"{address}/pdf").content))
    assert total in "".join(sheet.extract_text() for sheet in pdf.pages)


@pytest.mark.usefixtures("month")
def test_revenue_is_less_credit_notes_and_margin_less_costs(site, period):
    run_invoices(now=period.until + timedelta(days=1))
    run_invoices(now=period.until + timedelta(days=9))
    invoice = Invoice.objects.get()
    issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=1001, reason="Outage", now=database_now())
    for month, fixed, status in [(period.previous, 1, 302), (period, 5, 302), (period, 9, 200), (period.next, 2, 302)]:
        fields = {"region": "local", "month": str(month), "fixed": fixed, "memory": "10,24"}
        assert site.post(reverse("admin:billing_regioncost_add"), fields).status_code == status

    html = text_of(site, f"{reverse('admin:revenue')}?month={period}")

    total, doubtful, written_off, local, cost, margin, north = find_cents(html)
    assert doubtful == 0
    assert written_off == 0
    assert total == local + north == invoice.net - 1001
    seconds = (period.until - period.since).total_seconds()
    assert cost == 500 + round(640 * (seconds - 77_777 - 333_331) / seconds)
    assert margin == local - cost


@pytest.mark.usefixtures("month")
def test_kept_revenue_is_the_computed_one_until_an_operator_asks_again(site, period):
    keep_revenue()
    assert find_kept(period)[0] == sum_revenue(period, database_now()) != {}

    KeptFigures.objects.update(figures={})
    address = f"{reverse('admin:revenue')}?month={period}"
    assert find_cents(text_of(site, address)) == [0, 0, 0]
    assert find_cents(text_of(site, f"{address}&fresh=yes"))[0] > 0


@pytest.mark.usefixtures("month")
def test_the_database_hides_another_organizations_month(alice, charlie, period):
    run_invoices(now=period.until + timedelta(days=1))
    owned = [model for model in apps.get_app_config("billing").get_models() if hasattr(model, "organization")]
    filled = [model for model in owned if model.objects.filter(organization=alice.organization).exists()]
    assert len(filled) >= 6

    with web_role():
        scope(organization_id=charlie.organization.pk)
        assert [model for model in filled if model.objects.filter(organization=alice.organization).exists()] == []
        months = load_months([alice.organization.pk], period, now=database_now())
    assert not any(line.shares for line in months[alice.organization.pk].lines)


@pytest.mark.parametrize("text", ["November", "2026-13", "2999-01"])
def test_a_month_that_is_none_or_has_not_begun_is_refused(alice, api, text):
    response = api(alice).get(f"/api/v1/billing/usage?month={text}")
    assert (response.status_code, response.json()["field"]) == (400, "month")


def test_only_the_billing_role_lands_on_the_usage(alice, bob, browser):
    accountant = make_person(alice.organization, role="billing")
    assert browser(accountant).get("/").url == page("usage")
    assert browser(alice).get("/").url == page("clusters")
    assert browser(bob).get(page("usage")).status_code == 403


def test_a_gap_is_shown_and_usage_without_prices_has_no_amounts(alice, browser, period):
    orders = make_resource(alice.organization)
    make_span(orders, period.since)
    InstanceGap.objects.create(organization=alice.organization, resource=orders, since=period.since, is_lost=False)
    html = text_of(browser(alice), f"{page('usage')}?month={period}")
    assert "The instances that orders started between" in html
    assert f"{len(period.days) * 24} hours" in html
    assert find_cents(html) == []
