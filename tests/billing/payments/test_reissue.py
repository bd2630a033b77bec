"""An invoice is issued again with new details, and nothing is charged or counted twice."""

import csv
from collections import Counter
from decimal import Decimal

import pytest
from django.urls import reverse

from billing.documents.einvoice import write_xml
from billing.documents.focus import write_focus
from billing.errors import InvoiceHeld
from billing.models import Invoice, Payment
from billing.selectors.exports import export_month
from billing.selectors.revenue import sum_revenue
from billing.services.accounts import change_details
from billing.services.collecting.payments import record_transfer, write_off
from billing.services.collecting.receivables import take_in_invoices
from billing.services.invoicing.invoice_mails import queue_due_mails
from billing.services.invoicing.reissue import reissue_invoice
from common.errors import Conflict
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tests.billing.invoice_rows import ADDRESS, adjust, make_taxing_seller
from tests.billing.payments.steps import (
    MARCH,
    add_card,
    check_again,
    credit,
    issue,
    list_refunded,
    list_taken,
    pay_by_card,
    pay_now,
    render_mails,
    run_clock,
    state_of,
)
from tests.console.pages import page, text_of
from tests.operator_site.operators import token_client

pytestmark = pytest.mark.django_db


def reissue(invoice, **options):
    return reissue_invoice(actor=SYSTEM, invoice_id=invoice.pk, reason="Wrong name", now=database_now(), **options)


def list_lines(invoice):
    return list(invoice.lines.values_list("description", "since", "until", "quantity", "amount", "shares"))


@pytest.mark.parametrize("is_credited", [False, True])
def test_the_new_invoice_has_the_lines_and_the_corrected_details(alice, site, browser, is_credited):
    first = issue(alice)
    change_details(actor=alice.actor, details=ADDRESS | {"legal_name": "Acorn AG", "reference": "PO 7"})
    if is_credited:
        credit(first)

    site.post(
        reverse("admin:billing_invoice_reissue", args=[first.pk]), {"reason": "Wrong name", "keeps_credits": "on"}
    )

    second = first.replacements.get()
    assert second.number == "INV-000002"
    assert second.period == MARCH
    assert second.total == first.total
    assert second.buyer["name"] == "Acorn AG"
    assert second.buyer["reference"] == "PO 7"
    assert list_lines(second) == list_lines(first)
    assert state_of(first) == ("Credited", 0)
    assert b">INV-000001<" in write_xml(second).content
    assert "Replaced by" in text_of(browser(alice), page("invoice", first.pk))


@pytest.mark.parametrize(("query", "status", "documents"), [("", 201, 3), ("?dry_run=true", 200, 1)])
def test_the_api_issues_it_again_unless_it_is_a_dry_run(alice, site, query, status, documents):
    first = issue(alice)

    response = token_client(site, "billing").post(
        f"/api/v1/operator/invoices/{first.pk}/reissue{query}", {"reason": "Wrong name"}, format="json"
    )

    assert (response.status_code, response.json()["replaced_invoice_id"]) == (status, str(first.pk))
    assert Invoice.objects.count() == documents


@pytest.mark.parametrize(("keeps_credits", "less"), [(True, 500), (False, 0)])
def test_a_month_counts_once_after_a_partial_credit_and_two_replacements(alice, keeps_credits, less):
    adjustment = adjust(alice.organization, -300, now=MARCH.since)
    first = issue(alice)
    credit(first, 500)

    last = reissue(reissue(first, keeps_credits=keeps_credits))

    assert last.net == sum_revenue(MARCH, database_now())["local"].amounts["EUR"] == first.net - less
    assert [line.amount for line in adjustment.lines.all()] == [-300]


def test_focus_has_each_document_once(alice):
    first = issue(alice)

    reissue(first)

    billed = Counter()
    for month in (str(MARCH), ""):
        table = write_focus(export_month(alice.actor, month, as_invoiced=True)).content.decode()
        for row in csv.DictReader(table.splitlines()):
            billed[row["InvoiceId"]] += Decimal(row["BilledCost"]) * 100
    assert billed == {"INV-000001": first.total, "CN-000001": -first.total, "INV-000002": first.total}


def test_an_invoice_is_replaced_only_once(alice):
    first = issue(alice)
    reissue(first)

    with pytest.raises(Conflict, match="INV-000002 has replaced INV-000001"):
        reissue(first)


def test_incomplete_details_leave_the_invoice_as_it_is(alice):
    first = issue(alice)
    make_taxing_seller()

    with pytest.raises(InvoiceHeld, match="street"):
        reissue(first)

    assert Invoice.objects.get() == first


def test_an_allocation_goes_to_the_new_cost_centre(alice):
    first = issue(alice)
    take_in_invoices(now=database_now())
    change_details(actor=alice.actor, details={"reference": "R&D"})

    reissue(first)
    take_in_invoices(now=database_now())

    assert sorted(Payment.objects.values_list("reference", "amount")) == [
        ("", -first.total),
        ("", first.total),
        ("R&D", first.total),
    ]


def test_a_transfer_with_the_old_number_pays_the_new_invoice(alice):
    first = issue(alice)
    second = reissue(first)

    record_transfer(actor=SYSTEM, invoice_id=first.pk, amount=first.total, reference="INV-000001")

    assert state_of(first) == ("Credited", 0)
    assert state_of(second) == ("Paid", 0)


def test_a_document_is_mailed_again_to_todays_address(alice, site):
    invoice = issue(alice)
    queue_due_mails()
    change_details(actor=alice.actor, details={"email": "new@example.com"})

    site.post(reverse("admin:billing_invoice_resend", args=[invoice.pk]))
    queue_due_mails()

    assert {it.address for it in render_mails("invoice_issued")} == {alice.user.email, "new@example.com"}


def test_a_paid_card_is_neither_refunded_nor_charged_again(stripe, alice):
    first, _ = pay_by_card(stripe, alice)

    second = reissue(first)
    check_again()

    assert list_taken(stripe) == [first.total]
    assert list_refunded(stripe) == []
    assert state_of(first) == ("Credited", 0)
    assert state_of(second) == ("Paid", 0)


def test_tax_that_is_no_longer_due_goes_back_to_the_card(stripe, alice):
    make_taxing_seller()
    first, _ = pay_by_card(stripe, alice)
    change_details(actor=alice.actor, details=ADDRESS | {"country": "US"})

    second = reissue(first)
    check_again()

    assert list_refunded(stripe) == [first.tax]
    assert state_of(second) == ("Paid", 0)


def test_an_unpaid_invoices_replacement_is_charged_once(stripe, alice):
    second = reissue(issue(alice))

    add_card(stripe, alice)
    run_clock()
    check_again()

    assert list_taken(stripe) == [second.total]
    assert state_of(second) == ("Paid", 0)


def test_a_checkout_of_the_old_invoice_pays_the_new_one(stripe, alice):
    first = issue(alice)
    url = pay_now(alice, first)
    second = reissue(first)

    stripe.pay_checkout(url)
    check_again()

    assert state_of(first) == ("Credited", 0)
    assert state_of(second) == ("Paid", 0)


def test_tax_that_has_become_due_is_charged_to_the_card(stripe, alice):
    first, _ = pay_by_card(stripe, alice)
    make_taxing_seller()
    change_details(actor=alice.actor, details=ADDRESS)

    second = reissue(first)
    check_again()
    check_again()

    assert sorted(list_taken(stripe)) == [second.tax, first.total]
    assert state_of(second) == ("Paid", 0)


def test_a_card_that_was_refunded_for_the_credit_note_pays_the_new_invoice(stripe, alice):
    first, _ = pay_by_card(stripe, alice)
    credit(first)
    run_clock()

    second = reissue(first)
    check_again()

    assert list_taken(stripe) == [first.total] * 2
    assert list_refunded(stripe) == [first.total]
    assert state_of(second) == ("Paid", 0)


def test_a_disputed_card_is_not_charged_for_the_new_invoice(stripe, alice):
    first, charge = pay_by_card(stripe, alice)
    stripe.dispute(charge.provider_id, first.total)
    check_again()

    reissue(first)
    check_again()

    assert list_taken(stripe) == [first.total]


def test_what_was_written_off_is_due_again(stripe, alice):
    first = issue(alice)
    write_off(actor=SYSTEM, invoice_id=first.pk, reason="Unknown company")

    second = reissue(first)
    run_clock()

    assert state_of(first) == ("Credited", 0)
    assert state_of(second) == ("Open", first.total)


def test_the_mails_say_which_invoice_counts_and_what_is_left(stripe, alice):
    first = issue(alice)
    record_transfer(actor=SYSTEM, invoice_id=first.pk, amount=first.total - 500, reference="SEPA 7")

    reissue(first)
    queue_due_mails()

    _, old, new = sorted(render_mails("invoice_issued"), key=lambda sent: sent.subject)
    assert "INV-000002 has replaced it" in old.body
    assert "€5.00 is left to pay" in new.body
