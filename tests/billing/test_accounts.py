"""Members keep their billing details, and operators the seller and the currency."""

import eu_vat_rates_data
import pytest
from django.db import ProgrammingError, transaction
from django.urls import reverse

from billing.models import BillingAccount, Invoice, Seller, Subscription, VatRate
from billing.pricing.periods import Period
from billing.pricing.tax import Party
from billing.selectors.accounts import load_buyers, load_currencies, load_seller
from billing.selectors.statements import compute_statements
from billing.services.invoicing.invoices import draft_invoices
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tenants.scoping import scope
from tests.billing.invoice_rows import DRAFTED_AT, adjust, make_invoice, make_taxing_seller, make_usage
from tests.billing.rows import NOVEMBER, make_price_book, make_resource
from tests.conftest import web_role
from tests.operator_site import pages
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import initial_form_data

__all__ = ["operator", "site"]
pytestmark = pytest.mark.django_db

PAGE = "/billing-details"
TYPED = {"legal_name": " Acorn  SARL", "city": "Lyon", "country": "FR", "vat_id": "fr 40 303 265 045"}


def submit(site, name, *args, **fields):
    url = reverse(f"admin:billing_{name}", args=args)
    return pages.submit(site, url, initial_form_data(site, url) | fields)


def test_saved_details_reach_the_api_and_the_audit_trail(alice, browser, bearer):
    Seller.objects.create(legal_name="Seller", country="DE", vat_id="DE136695976")
    session = browser(alice)
    assert "VAT 19 %" in session.get(PAGE).text

    assert "Reverse charge" in session.post(PAGE, TYPED, follow=True).text
    for _ in range(2):
        session.post(PAGE, TYPED | {"city": "Paris"})

    account = bearer(alice, "billing:read").get("/api/v1/billing/account").json()
    expected = {"legal_name": "Acorn SARL", "vat_id": "FR40303265045", "currency": "EUR", "tax_category": "AE"}
    assert account.items() >= expected.items()
    events = AuditEvent.objects.filter(action="billing_details.changed")
    assert sorted(event.changes["city"] for event in events) == [["", "Lyon"], ["Lyon", "Paris"]]


@pytest.mark.parametrize("mistake", [{"vat_id": "FR40303265046"}, {"email": "nobody"}, {"postcode": "1" * 21}])
def test_a_mistake_is_shown_at_its_field(alice, browser, mistake):
    response = browser(alice).post(PAGE, TYPED | mistake)
    assert response.status_code == 422
    assert response.context["form"].errors.keys() == mistake.keys()
    assert not BillingAccount.objects.exists()


def test_a_developer_cannot_see_or_change_the_details(bob, browser):
    assert [browser(bob).get(PAGE).status_code, browser(bob).post(PAGE, TYPED).status_code] == [403, 403]


def test_the_web_role_cannot_change_a_currency(acorn):
    BillingAccount.objects.create(organization=acorn, currency="EUR")
    scope(organization_id=acorn.pk)
    with web_role(), pytest.raises(ProgrammingError, match="permission denied"), transaction.atomic():
        BillingAccount.objects.update(currency="JPY")


def test_buyers_without_details_have_their_names(acorn, birch, django_assert_num_queries):
    BillingAccount.objects.create(organization=acorn, currency="EUR", country="FR", reference="4711")
    with django_assert_num_queries(2):
        buyers = load_buyers([acorn.pk, birch.pk])
    assert buyers == {acorn.pk: Party(acorn.name, country="FR", reference="4711"), birch.pk: Party(birch.name)}


def test_a_new_currency_leaves_the_running_month_alone(acorn, site):
    make_resource(acorn)
    make_price_book()
    make_price_book(currency="JPY")
    now = database_now()
    running = Period.at(now)

    def currencies():
        periods = (running.previous, running, running.next)
        return [compute_statements([acorn.pk], period, now=now)[acorn.pk].currency for period in periods]

    assert "no prices in USD" in submit(site, "billingaccount_add", organization=acorn.pk, currency="USD").text
    submit(site, "billingaccount_add", organization=acorn.pk, currency="JPY", is_agreed="on")
    assert currencies() == ["EUR", "EUR", "JPY"]
    assert load_currencies([acorn.pk]) == {acorn.pk: "EUR"}
    submit(site, "billingaccount_change", BillingAccount.objects.get().pk, currency="EUR", is_agreed="on")
    assert currencies() == ["EUR", "EUR", "EUR"]


def test_an_organization_without_a_cluster_gets_its_currency_at_once(acorn, site):
    account = BillingAccount.objects.create(organization=acorn, currency="EUR")
    submit(site, "billingaccount_change", account.pk, currency="KWD")
    assert load_currencies([acorn.pk]) == {acorn.pk: "KWD"}
    assert load_currencies([acorn.pk], Period.at(database_now()).previous) == {acorn.pk: "EUR"}


def test_a_new_currency_loses_no_charge_of_the_running_month(acorn, site):
    now = database_now()
    adjust(acorn, 5_000, "Training day", now=now)
    submit(site, "billingaccount_add", organization=acorn.pk, currency="KWD")
    statement = compute_statements([acorn.pk], Period.at(now), now=now)[acorn.pk]
    assert (statement.net, statement.currency) == (5_000, "EUR")


def test_another_organizations_prices_allow_no_currency(acorn, birch, site):
    make_price_book()
    make_price_book(currency="JPY", organization=birch)
    assert "no prices in JPY" in submit(site, "billingaccount_add", organization=acorn.pk, currency="JPY").text
    assert submit(site, "billingaccount_add", organization=birch.pk, currency="JPY", is_agreed="on").status_code == 302


@pytest.mark.parametrize(("running", "coming"), [("JPY", "EUR"), ("EUR", "JPY")])
def test_a_plan_needs_prices_in_the_organizations_currencies(acorn, site, running, coming):
    former = {str(Period.at(database_now())): running}
    BillingAccount.objects.create(organization=acorn, currency=coming, former_currencies=former)
    make_price_book("team")
    assert "no prices in JPY" in submit(site, "subscription_add", organization=acorn.pk, plan="team").text
    subscription = Subscription.objects.create(organization=acorn, plan_id="free")
    assert "no prices in JPY" in submit(site, "subscription_change", subscription.pk, plan="team").text

    make_price_book("team", currency="JPY")
    assert submit(site, "subscription_change", subscription.pk, plan="team", is_agreed="on").status_code == 302


def test_an_operator_states_one_seller(site):
    assert load_seller() == Party("Flowplane")
    typed = {"legal_name": "Fluss AG", "country": "CH", "tax_percent": "8,1 %", "iban": "ch93 0076 2011 6238 5295 7"}
    assert "must state a VAT ID" in submit(site, "seller_add", **typed).text

    submit(site, "seller_add", **typed, vat_id="che-107.787.577")

    stored = {"vat_id": "CHE-107.787.577", "iban": "CH9300762011623852957", "tax_percent": "8.10"}
    assert load_seller() == Party("Fluss AG", country="CH", **stored)
    assert site.get(reverse("admin:billing_seller_add")).status_code == 403


def test_an_invoice_has_the_vat_rate_of_its_month_and_keeps_it(acorn, site):
    make_taxing_seller()
    BillingAccount.objects.create(organization=acorn, currency="EUR", country="AT")
    december, january = NOVEMBER.next, NOVEMBER.next.next
    for country, month, percent in (("AT", january, "22"), ("AT", december, "21,5 %"), ("DE", NOVEMBER, "30")):
        assert submit(site, "vatrate_add", country=country, month=str(month), percent=percent).status_code == 302

    invoices = [make_invoice(acorn, period) for period in (NOVEMBER, december, january)]
    assert submit(site, "vatrate_change", VatRate.objects.get(percent=22).pk, percent="23").status_code == 302
    invoices.append(make_invoice(acorn, january.next))

    for invoice in invoices:
        invoice.refresh_from_db()
    assert [str(invoice.tax_rule) for invoice in invoices] == ["VAT 20 %", "VAT 21.5 %", "VAT 22 %", "VAT 23 %"]


def test_a_draft_follows_a_corrected_rate_but_not_a_later_package(acorn, site, monkeypatch):
    make_taxing_seller()
    make_price_book()
    make_usage(acorn)
    draft_invoices(period=NOVEMBER, now=DRAFTED_AT)
    # Time passes, and an upgrade brings next year's rate.
    monkeypatch.setitem(eu_vat_rates_data.get_rate("DE"), "standard", 21.0)
    assert eu_vat_rates_data.get_standard_rate("DE") == 21

    Seller.objects.update(tax_percent=7)
    submit(site, "vatrate_add", country="DE", month=str(NOVEMBER), percent="16")
    draft = Invoice.objects.get()
    assert (draft.tax_percent, draft.tax) == (16, round(draft.net * 0.16))

    Seller.objects.update(tax_percent=None)
    site.post(reverse("admin:billing_vatrate_delete", args=[VatRate.objects.get().pk]), {"post": "yes"})
    assert Invoice.objects.get().tax_percent == 19


def test_a_vat_rate_that_is_wrong_or_without_effect_is_refused(site):
    assert "until the seller has" in submit(site, "vatrate_add", country="FR", month="2027-01", percent="21").text
    Seller.objects.create(legal_name="Seller", country="DE", vat_id="DE136695976", tax_percent=19)
    VatRate.objects.create(country="AT", month=NOVEMBER.month, percent=21)
    for typed, message in (
        ({"country": "AT"}, "already has a rate"),
        ({"percent": "0.19"}, "in percent, such as 19"),
        ({"month": "November"}, "such as 2026-11"),
        ({"percent": "210"}, "less than or equal to 100"),
    ):
        fields = {"country": "FR", "month": str(NOVEMBER), "percent": "21"} | typed
        assert message in submit(site, "vatrate_add", **fields).text
