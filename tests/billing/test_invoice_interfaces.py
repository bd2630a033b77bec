"""Invoices in the REST API, in the console and on the operator site."""

import pytest
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils.html import strip_tags

from billing.models import Adjustment, InstanceCount, Invoice, NumberSeries, UsageSpan
from billing.selectors.invoices import list_invoices
from billing.services.invoicing.corrections import issue_credit_note
from billing.services.invoicing.numbers import hold_numbers
from tenants.actor import SYSTEM
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.billing.invoice_rows import FINAL_AT, make_draft, make_invoice
from tests.billing.rows import NOVEMBER
from tests.factories import make_membership
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import hidden_fields, submit

__all__ = ["operator", "site"]

pytestmark = pytest.mark.django_db


def text_of(response):
    return " ".join(strip_tags(response.content.decode()).split())


def act(site, name, row, **form):
    return submit(site, reverse(f"admin:billing_{name}", args=[row.pk]), form, follow=True)


def test_a_credential_reads_lines_with_their_usage_and_price_rule(alice, bearer):
    older, invoice = make_invoice(alice.organization, NOVEMBER.previous), make_invoice(alice.organization)
    client = bearer(alice, "billing:read")
    first = client.get("/api/v1/billing/invoices?limit=1").json()
    second = client.get("/api/v1/billing/invoices", {"cursor": first["next_cursor"]}).json()
    assert [item["id"] for item in first["items"] + second["items"]] == [str(invoice.pk), str(older.pk)]

    body = client.get(f"/api/v1/billing/invoices/{invoice.pk}").json()
    assert (body["month"], body["number"], body["status"], body["total"]) == ("2026-11", "INV-000002", "open", 28_583)
    line = body["lines"][-1]
    assert line["price_rule"] == {"above": 10_000, "price": 5, "per": 1000}
    assert {part["name"] for part in line["usage"]} == {"orders", "payments"}
    assert sum(part["amount"] for part in line["usage"]) == line["amount"] == 7610


def test_a_developer_and_an_outsider_read_no_invoice(alice, bob, charlie, api, browser):
    invoice = make_invoice(alice.organization)
    for person, status in ((bob, 403), (charlie, 404)):
        assert api(person).get(f"/api/v1/billing/invoices/{invoice.pk}").status_code == status
        assert browser(person).get(f"/invoices/{invoice.pk}").status_code == status


def test_a_mailed_link_switches_to_the_invoices_organization(acorn, charlie, browser):
    make_membership(acorn, user=charlie.user, role=Role.BILLING)
    assert "INV-000001" in text_of(browser(charlie).get(f"/invoices/{make_invoice(acorn).pk}"))


def test_a_draft_shows_its_review_and_what_is_behind_each_line(alice, browser):
    text = text_of(browser(alice).get(f"/invoices/{make_draft(alice.organization).pk}"))
    for expected in ("becomes final after", "Small: 926 hours", "720 hours€50.40", "€0.07 per hour.", "Total€285.83"):
        assert expected in text
    assert "Download XML" not in text


def test_the_list_has_credit_notes_below_their_invoice(alice, browser):
    invoice = make_invoice(alice.organization, NOVEMBER.previous)
    make_draft(alice.organization)
    note = issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=500, reason="Outage", now=FINAL_AT)
    rows = render_to_string("console/billing/parts/invoice_rows.html", {"invoices": list_invoices(alice.actor)})
    assert rows.index("Draft") < rows.index("INV-000001") < rows.index("CN-000001") < rows.index("-€5.00")
    assert "CN-000001" in text_of(browser(alice).get(f"/invoices/{invoice.pk}"))
    assert "Outage €5.00" in text_of(browser(alice).get(f"/invoices/{note.pk}"))


def test_an_operator_reviews_adjusts_finalizes_and_credits(site, operator, acorn):
    draft = make_draft(acorn)
    assert "Enter 1 to 31 days" in text_of(act(site, "invoice_extend", draft, days=0))
    assert "The review was extended" in text_of(act(site, "invoice_extend", draft, days=7))
    form = {"organization": acorn.pk, "sign": -1, "reason": "Outage"}
    for refused in ("0", "-5", "five"):
        response = submit(site, reverse("admin:billing_adjustment_add"), form | {"typed_amount": refused})
        assert "typed_amount" in response.context["adminform"].form.errors
    submit(site, reverse("admin:billing_adjustment_add"), form | {"typed_amount": " 5,83 "})
    assert Adjustment.objects.get().amount == -583
    assert "€280.00" in text_of(act(site, "invoice_redraft", draft))
    assert "INV-000001" in text_of(act(site, "invoice_finalize", draft))
    assert "at most €280.00" in text_of(act(site, "invoice_credit", draft, amount="1,000.00", reason="Outage"))
    assert "CN-000001" in text_of(act(site, "invoice_credit", draft, amount="", reason="Outage"))

    events = AuditEvent.objects.filter(organization=acorn, actor_label=operator.email).order_by("at")
    assert [event.action for event in events] == [
        "operator.invoice.review_extended",
        "operator.adjustment.added",
        "operator.invoice.redrafted",
        "invoice.finalized",
        "operator.invoice.credited",
    ]


def test_a_form_that_is_sent_twice_moves_money_once(site, acorn):
    invoice = make_invoice(acorn)
    url = reverse("admin:billing_invoice_credit", args=[invoice.pk])
    for expected in (1, 2):
        form = hidden_fields(site.get(url)) | {"amount": "5", "reason": "Outage"}
        assert ["at most" in site.post(url, form | {"amount": "9000"}).text for _ in range(2)] == [True, True]
        assert ["sent twice" in site.post(url, form, follow=True).text for _ in range(2)] == [False, True]
        assert Invoice.objects.filter(credits=invoice).count() == expected

    url = reverse("admin:billing_adjustment_add")
    form = hidden_fields(site.post(url, {"organization": acorn.pk, "sign": -1, "typed_amount": 5, "reason": "Outage"}))
    assert [site.post(url, form).status_code for _ in range(2)] == [302, 302]
    assert Adjustment.objects.get().amount == -500


def test_a_draft_with_nothing_due_any_longer_is_removed(site, acorn):
    draft = make_draft(acorn)
    UsageSpan.objects.all().delete()
    InstanceCount.objects.all().delete()
    assert "0 invoices" in text_of(act(site, "invoice_redraft", draft))
    assert not Invoice.objects.exists()


def test_an_operator_confirms_the_last_number_as_a_document_shows_it(site, acorn):
    make_invoice(acorn)
    hold_numbers()
    series = NumberSeries.objects.get(kind="invoice")
    assert "Enter a number such as" in text_of(act(site, "numberseries_resume", series, last="the last"))
    assert "Numbering continues" in text_of(act(site, "numberseries_resume", series, last=" inv-000041 "))
    assert make_invoice(acorn, NOVEMBER.previous).number == "INV-000042"
    assert AuditEvent.objects.get(action="operator.numberseries.resumed").changes == {"last": [1, 41]}
