"""A draft that lacks what VAT law needs says why, and becomes final by itself once it is complete."""

import json
from datetime import date, timedelta
from decimal import Decimal

import pytest
from django.urls import reverse

from billing.documents.einvoice import write_xml
from billing.documents.pdf import write_pdf
from billing.errors import InArrears
from billing.models import BillingAccount, ExchangeRate, Invoice, Seller, UsageSpan, VatRate
from billing.selectors.arrears import load_arrears_notice
from billing.selectors.holds import select_for_operators
from billing.selectors.journal import sum_journal
from billing.selectors.status import refuse_if_in_arrears
from billing.selectors.tax_sources import list_advice
from billing.services.invoicing import corrections, exchange_rates, invoices, vat_checks
from billing.services.invoicing.invoices import finalize_invoices, run_invoices
from billing.services.invoicing.settlement import find_unsettled
from billing.services.usage import rollup
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tests.billing.invoice_rows import ADDRESS, DRAFTED_AT, FINAL_AT, make_draft, make_invoice, make_taxing_seller
from tests.billing.payments.steps import render_mails
from tests.billing.rows import NOVEMBER, backdate, make_price_book
from tests.factories import make_organization
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import initial_form_data, submit
from tests.periodic_jobs import JOBS
from tests.receiver import receiver

__all__ = ["operator", "receiver", "site"]

pytestmark = pytest.mark.django_db

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
AUSTRIAN = ADDRESS | {"country": "AT", "vat_id": "ATU00000006"}
REGISTERED = {"valid": True, "requestIdentifier": "WAPI42", "name": "<b>Eichel\0\nGmbH", "address": "---"}
ECB_FILE = b"""<?xml version="1.0" encoding="UTF-8"?>
<gesmes:Envelope xmlns:gesmes="http://www.gesmes.org/xml/2002-08-01"
    xmlns="http://www.ecb.int/vocabulary/2002-08-01/eurofxref"><Cube>
  <Cube time="2026-12-01"><Cube currency="USD" rate="1.5"/></Cube>
  <Cube time="2026-11-27"><Cube currency="USD" rate="1.25"/><Cube currency="PLN" rate="4.3"/></Cube>
  <Cube time="2026-11-26"><Cube currency="USD" rate="1.1"/><Cube currency="PLN" rate="N/A"/></Cube>
</Cube></gesmes:Envelope>"""


@pytest.fixture(autouse=True)
def seller(plans):
    for currency in ("EUR", "USD"):
        make_price_book(currency=currency)
    return make_taxing_seller()


def draft_for(details, organization=None):
    organization = organization or make_organization()
    backdate(organization, NOVEMBER.since)
    BillingAccount.objects.create(organization=organization, **{"currency": "EUR"} | details)
    return make_draft(organization)


def holds_of(draft, now=FINAL_AT):
    """Do the clock process's work, and return why the draft is still one."""
    exchange_rates.fetch_due()
    vat_checks.check_due(now=now)
    finalize_invoices(now=now)
    draft.refresh_from_db()
    assert draft.is_final != bool(draft.holds)
    return draft.holds


def address_of(name, *rows):
    return reverse(f"admin:billing_{name}", args=[row.pk for row in rows])


@pytest.mark.product
def test_a_missing_address_is_named_everywhere_until_it_is_added(alice, browser, api, site):
    draft, session, client = make_draft(alice.organization), browser(alice), api(alice)
    assert "until you add a street" in session.get(reverse("console:billing_details")).text
    assert holds_of(draft) == holds_of(draft, FINAL_AT + DAY) == ["buyer_address"]

    body = client.get(f"/api/v1/billing/invoices/{draft.pk}").json()
    (hold,), (mail,) = body["holds"], render_mails("invoice_held")
    assert (body["status"], hold["code"], mail.address) == ("draft", "buyer_address", alice.user.email)
    pages = (
        session.get(f"/invoices/{draft.pk}"),
        client.get("/api/v1/notifications"),
        site.get(address_of("invoice_change", draft)),
        site.post(address_of("invoice_finalize", draft)),
    )
    for text in (mail.body, *(page.text for page in pages)):
        assert hold["message"] in text
    assert (AuditEvent.objects.filter(action="invoice.held").count(), render_mails("drafts_held")) == (1, [])

    assert client.patch("/api/v1/billing/account", ADDRESS, format="json").json()["needs_address"] is False
    assert holds_of(draft, FINAL_AT + 2 * DAY) == render_mails("invoice_held") == []
    assert (draft.number, draft.issued_on, draft.buyer["city"]) == ("INV-000001", date(2026, 12, 6), "Hamburg")


@pytest.mark.parametrize(
    ("own", "details", "reasons"),
    [
        ({"vat_id": "", "street": ""}, {"currency": "USD"}, []),
        ({"country": "US"}, {}, []),
        ({}, {"country": "US", "currency": "USD"}, ["buyer_address"]),
        ({"city": ""}, ADDRESS | {"vat_id": "DE136695976"}, ["seller_address"]),
    ],
)
def test_only_what_the_tax_needs_holds_a_draft(own, details, reasons):
    Seller.objects.update(**own)
    assert holds_of(draft_for(details)) == reasons


def test_a_held_draft_delays_nothing_else_and_can_be_waived(monkeypatch, site):
    monkeypatch.setattr(invoices, "BATCH", 1)
    first, second = sorted((make_organization(), make_organization()), key=lambda row: row.pk)
    held, other = draft_for({"email": "books@example.com"}, first), draft_for(ADDRESS, second)
    assert run_invoices(now=FINAL_AT) == (0, 1)
    rollup.roll_up_final_periods()
    assert not UsageSpan.objects.exists()
    assert corrections.redraft_invoice(actor=SYSTEM, invoice_id=held.pk, now=FINAL_AT).net == held.net
    assert (holds_of(held, FINAL_AT + DAY), len(render_mails("invoice_held"))) == (["buyer_address"], 1)
    assert held.details_due_at == FINAL_AT + 28 * DAY
    assert "need a street" in find_unsettled(first, FINAL_AT)[0]

    later = make_draft(first, NOVEMBER.next)
    assert "Only a held draft" in site.post(address_of("invoice_waive", later), {"reason": "Gone"}).text
    site.post(address_of("invoice_waive", held), {"reason": "Gone"})
    numbered = list(Invoice.objects.order_by("number").values_list("pk", "number", "net"))
    assert numbered == [(later.pk, "", later.net), (other.pk, "INV-000001", other.net), (held.pk, "INV-000002", 0)]


def test_withholding_details_ends_like_not_paying(alice, browser, settings):
    settings.STRIPE, draft, now = {}, make_draft(alice.organization), database_now()
    holds_of(draft)
    Invoice.objects.update(details_due_at=now + DAY)
    assert f"a restriction, not before {now + DAY:%-d %B %Y at %H:%M} UTC" in render_mails("invoice_held")[0].body
    refuse_if_in_arrears(draft.organization_id)
    assert not select_for_operators(Invoice.objects.all())

    Invoice.objects.update(details_due_at=now - DAY)
    with pytest.raises(InArrears, match="billing details"):
        refuse_if_in_arrears(draft.organization_id)
    assert "This organization cannot create clusters" in render_mails("invoice_held")[0].body
    assert "This organization cannot create clusters" in browser(alice).get(reverse("console:members")).text
    assert select_for_operators(Invoice.objects.all())
    corrections.extend_review(actor=SYSTEM, invoice_id=draft.pk, days=1, now=now)
    assert load_arrears_notice(draft.organization_id) is None


@pytest.mark.parametrize(("country", "currency", "quote"), [("DE", "USD", "USD"), ("PL", "EUR", "PLN")])
def test_a_rate_is_asked_for_as_banks_publish_it(alice, site, country, currency, quote):
    Seller.objects.update(country=country)
    draft = draft_for(ADDRESS | {"currency": currency}, alice.organization)
    assert holds_of(draft) == ["exchange_rate"]
    assert f"base=EUR&amp;quote={quote}" in site.get(address_of("invoice_change", draft)).text


def test_a_rate_across_the_border_of_the_eu_taxes_drafts_in_that_countrys_currency(alice, site):
    british = ADDRESS | {"country": "GB"}
    issued = draft_for(british)
    assert holds_of(issued) == []
    consumer, company = draft_for(british, alice.organization), draft_for(british | {"vat_id": "GB980780684"})

    submit(site, address_of("vatrate_add"), {"country": "GB", "month": str(NOVEMBER), "percent": "20"})

    assert (holds_of(consumer), holds_of(company)) == (["exchange_rate"], [])
    assert "base=EUR&amp;quote=GBP" in site.get(address_of("invoice_change", consumer)).text
    assert exchange_rates._list_missing() == [("EUR", "GBP", NOVEMBER)]
    ExchangeRate.objects.create(day="2026-11-30", base="EUR", quote="GBP", rate="0.5")
    assert holds_of(consumer) == []
    issued.refresh_from_db()
    assert (issued.tax, company.tax, consumer.tax) == (0, 0, round(consumer.net / 5))
    xml = write_xml(consumer).content.decode()
    assert ("CategoryCode>S<" in xml, "Percent>20.00<" in xml, "TaxCurrencyCode>GBP<" in xml) == (True, True, True)
    (taxed,) = (it for it in sum_journal(NOVEMBER.next).taxes if it.tax)
    assert (taxed.country, taxed.tax_currency, taxed.converted_tax) == ("GB", "GBP", (consumer.tax + 1) // 2)


def test_a_british_seller_owes_german_tax_in_euros():
    Seller.objects.update(country="GB", vat_id="GB980780684")
    VatRate.objects.create(country="DE", month=NOVEMBER.month, percent=19)
    draft = draft_for(ADDRESS | {"country": "DE"})
    assert (holds_of(draft), str(draft.tax_rule), draft.converted_tax) == ([], "VAT 19 %", None)


def test_the_tax_is_stated_at_an_operators_rate_for_good(alice, api, site, monkeypatch):
    monkeypatch.setattr(invoices, "BATCH", 1)
    monkeypatch.setattr("billing.documents.pdf.convert_html", lambda html, xml, _: html + xml)
    draft, _ = (draft_for(ADDRESS | {"currency": "USD"}, it) for it in (alice.organization, None))
    for day in ("2026-10-31", "2026-12-01"):
        ExchangeRate.objects.create(day=day, base="USD", quote="EUR", rate=2)
    assert (holds_of(draft), len(render_mails("drafts_held")), render_mails("invoice_held")) == (
        ["exchange_rate"],
        1,
        [],
    )
    add, typed = address_of("exchangerate_add"), {"day": "2026-11-30", "base": "eur", "rate": " 11,355", "quote": "USD"}
    for mistake in ({"rate": "0"}, {"rate": "1,234.5"}, {"quote": "EUR"}, {"day": "2026-12-01"}):
        assert site.post(add, typed | mistake).context["adminform"].form.errors.keys() == mistake.keys()
    submit(site, add, typed)
    change = address_of("exchangerate_change", rate := ExchangeRate.objects.get(base="EUR"))
    submit(site, change, initial_form_data(site, change) | {"rate": "1.1355"})

    assert holds_of(draft) == []
    sources = write_pdf(draft).content
    assert sources.count("VAT in EUR: €47.83, at 1 EUR = 1.1355 USD (30 November 2026).") == 2
    assert '<ram:TaxTotalAmount currencyID="EUR">47.83<' in sources
    assert site.post(address_of("exchangerate_delete", rate), {"post": "yes"}).status_code == 302
    assert api(alice).get(f"/api/v1/billing/invoices/{draft.pk}").json()["converted_tax"]["amount"] == 4783
    for net in (21, 21, 21, None):
        corrections.issue_credit_note(actor=SYSTEM, invoice_id=draft.pk, net=net, reason="Outage", now=FINAL_AT)
    assert sum(note.converted_tax.amount for note in draft.credit_notes.all()) == 4783
    assert write_pdf(Invoice.objects.get(pk=draft.pk)).content == sources


def test_an_invoice_that_was_issued_without_a_rate_never_gets_one(acorn):
    BillingAccount.objects.create(organization=acorn, currency="USD")
    invoice = make_invoice(acorn)
    ExchangeRate.objects.create(day=NOVEMBER.month, base="USD", quote="EUR", rate=2)
    note = corrections.issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=None, reason="Outage", now=FINAL_AT)
    assert holds_of(invoice) == []
    assert b"EUR" not in write_xml(invoice).content + write_xml(note).content


@pytest.mark.parametrize(("country", "rate", "amount"), [("DE", "1.25", 4345), ("PL", "3.44", 18683)])
def test_a_missing_rate_comes_from_the_ecb(receiver, settings, country, rate, amount):
    Seller.objects.update(country=country)
    settings.ECB_RATES_URL, draft = f"{receiver.url}/rates", draft_for(ADDRESS | {"currency": "USD"})
    for unusable in (503, b"<html/>", ECB_FILE.replace(b"-11-2", b"-11-1")):
        receiver.answers["/rates"] = unusable
        assert (holds_of(draft), JOBS["exchange_rates"].is_due()) == (["exchange_rate"], True)
    receiver.answers["/rates"] = ECB_FILE
    assert (holds_of(draft), draft.converted_tax.amount, JOBS["exchange_rates"].is_due()) == ([], amount, False)
    assert ExchangeRate.objects.values_list("day", "rate").get() == (date(2026, 11, 27), Decimal(rate))


@pytest.mark.product
def test_an_outage_of_vies_is_no_refusal_and_the_evidence_is_kept(alice, api, receiver, settings, site):
    settings.VIES_URL, draft, now = f"{receiver.url}/vies", draft_for(AUSTRIAN, alice.organization), FINAL_AT
    wrapped = {"actionSucceed": False, "errorWrappers": [{"error": "MS_UNAVAILABLE"}]}
    for outage in (500, b"<html>", {"valid": "false"}, {"valid": False, "userError": "TIMEOUT"}, wrapped):
        receiver.answers["/vies"] = outage
        now += HOUR
        assert (holds_of(draft, now), vat_checks.query_due(now=now).exists()) == (["vat_id_unconfirmed"], False)
    assert "MS_UNAVAILABLE" in site.get(address_of("billingaccount_change", BillingAccount.objects.get())).text
    assert render_mails("drafts_held") == render_mails("invoice_held") == []
    holds_of(draft, now + HOUR)
    assert len(render_mails("drafts_held")) == 1

    receiver.answers["/vies"] = {"valid": False}
    assert (holds_of(draft, now + DAY), len(render_mails("invoice_held"))) == (["vat_id_invalid"], 1)
    assert api(alice).get("/api/v1/billing/account").json()["vat_id_status"] == "invalid"
    receiver.answers["/vies"] = REGISTERED
    assert (holds_of(draft, now + 2 * DAY), draft.tax_category) == ([], "AE")
    assert "Reference: WAPI42; Name: &lt;b&gt;Eichel GmbH<" in site.get(address_of("invoice_change", draft)).text
    assert json.loads(receiver.requests[-1][2]) == {
        "countryCode": "AT",
        "vatNumber": "U00000006",
        "requesterMemberStateCode": "DE",
        "requesterNumber": "136695976",
    }

    assert not vat_checks.query_due(now=now + 90 * DAY).exists()
    later, receiver.answers["/vies"] = make_draft(alice.organization, NOVEMBER.next), 503
    assert vat_checks.query_due(now=later.created_at).exists()
    assert holds_of(later, later.review_until) == ["vat_id_unconfirmed"]


def test_an_operator_confirms_only_the_id_that_they_saw(site):
    draft, account = draft_for(AUSTRIAN), BillingAccount.objects.get()
    confirm, typed = address_of("billingaccount_confirm", account), {"vat_id": account.vat_id, "reason": "Letter 7"}
    assert not vat_checks.query_due(now=DRAFTED_AT).exists()
    site.post(confirm, typed)
    site.post(address_of("billingaccount_discard", account))
    assert holds_of(draft) == ["vat_id_unconfirmed"]
    site.post(confirm, typed)
    BillingAccount.objects.update(vat_id="ATU13585627")
    assert "has changed" in site.post(confirm, typed).text
    assert holds_of(draft) == ["vat_id_unconfirmed"]
    site.post(confirm, typed | {"vat_id": "ATU13585627"})
    assert (holds_of(draft), draft.vat_evidence["reference"]) == ([], "Letter 7")


def test_operators_learn_ahead_which_source_to_set(site, settings):
    now = NOVEMBER.since
    draft_for(ADDRESS | {"country": "US", "currency": "USD"})
    assert list_advice(now) == []
    draft, _ = draft_for(AUSTRIAN), draft_for(ADDRESS | {"currency": "USD"})
    vies, ecb = list_advice(now)
    assert ("FLOWPLANE_VIES_URL to https" in vies, "FLOWPLANE_ECB_RATES_URL to https" in ecb) == (True, True)
    assert vies in site.get(reverse("admin:index")).text
    holds_of(draft)
    assert sum(ecb in mail.body for mail in render_mails("drafts_held")) == 1

    account = BillingAccount.objects.get(country="AT")
    vat_checks.confirm_vat_id(actor=SYSTEM, account_id=account.pk, vat_id=account.vat_id, reason="Letter", now=now)
    ExchangeRate.objects.create(day=NOVEMBER.month, base="USD", quote="EUR", rate=2)
    assert (list_advice(now), list_advice(NOVEMBER.until)) == ([], [ecb])
    settings.ECB_RATES_URL = "https://localhost/rates"
    assert list_advice(NOVEMBER.until) == []
