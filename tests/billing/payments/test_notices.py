"""What the bell and an invoice's mail say, and the link back from the pages that they link to."""

import re

import pytest

from billing.models import BillingAccount, Seller
from billing.services.budgets import record_answer
from billing.services.invoicing.invoice_mails import queue_due_mails
from tenants.db_time import database_now
from tenants.roles import Role
from tests.billing.budget_rows import make_question
from tests.billing.invoice_rows import make_draft, make_taxing_seller
from tests.billing.payments.steps import APRIL, DAY, DECLINES, add_card, credit, issue, render_mails, run_clock, warn
from tests.console.pages import page, text_of
from tests.factories import make_person

pytestmark = pytest.mark.django_db


@pytest.fixture
def bell(browser):
    """Return a function for a person's notifications, by title."""
    return lambda person: {
        it.title: it for it, _ in browser(person).get(page("notifications")).context["notifications"]
    }


def test_the_bell_names_a_threshold_and_its_question_to_those_who_see_the_budget(bell, alice, bob, charlie):
    make_question(alice)
    question = bell(make_person(alice.organization, role=Role.BILLING))["The budget asks which clusters to suspend"]
    assert (question.url.split("?")[0], question.detail) == (page("budget_question"), "80 % spent of €100.00")
    assert bell(bob) == bell(charlie) == {}

    record_answer(actor=alice.actor, suspended_names=[], now=database_now())

    assert list(bell(alice)) == ["The budget has reached a threshold"]


def test_the_bell_drops_a_threshold_of_an_earlier_month(bell, alice):
    make_question(alice).thresholds.update(fired_at=database_now() - 32 * DAY)
    assert bell(alice) == {}


def test_the_bell_names_only_new_and_final_documents(bell, alice, bob, charlie):
    note = credit(issue(alice), 500)
    make_draft(alice.organization, APRIL)
    (entry,) = bell(alice).values()
    assert (entry.title, entry.detail) == ("Credit note CN-000001 was issued", "€5.00 for March 2024")
    assert entry.url == page("invoice", note.pk)
    assert bell(bob) == bell(charlie) == {}


@pytest.mark.parametrize(("days", "mark"), [(0, "waits"), (15, "stops")])
def test_the_bell_tells_all_members_of_arrears_until_they_are_paid(stripe, bell, alice, bob, charlie, days, mark):
    issue(alice)
    warn(ago=days * DAY)
    payer, developer = (bell(person)["An invoice is overdue"] for person in (alice, bob))
    assert (payer.url.split("?")[0], developer.url, developer.mark) == (page("billing_payment"), "", mark)
    assert bell(charlie) == {}

    add_card(stripe, alice)
    run_clock()

    assert bell(alice) == {}


def test_every_page_leads_back_to_usage(stripe, browser, alice):
    make_question(alice)
    names = "budget budget_edit budget_simulation budget_question billing_details billing_payment billing_prices"
    urls = [page("invoice", issue(alice).pk), *map(page, names.split())]
    session = browser(alice)
    for html in [*(text_of(session, url) for url in urls), session.post(page("billing_card")).text]:
        assert re.search(r'href="([^"?]*)[^"]*" aria-current="page"', html)[1] == page("usage")


def read_mail():
    queue_due_mails()
    (mail,) = render_mails("invoice_issued")
    return mail.body


def test_the_mail_has_what_an_accountant_books(alice):
    make_taxing_seller()
    details = {"email": "accounts@example.com", "reference": "R&D 7", "country": "DE"}
    BillingAccount.objects.create(organization=alice.organization, currency="EUR", **details)
    invoice = issue(alice)
    lines = read_mail().splitlines()
    assert invoice.tax
    assert lines[2:12] == [
        "Number: INV-000001",
        "From: Engines GmbH",
        f"To: {alice.organization.name}",
        "Your reference: R&D 7",
        "Issued: 4 April 2024",
        f"Due: {invoice.due_on.day} {invoice.due_on:%B %Y}",
        f"Net amount: €{invoice.net / 100:.2f}",
        f"VAT: €{invoice.tax / 100:.2f}",
        f"Total: €{invoice.total / 100:.2f}",
        "",
    ]
    assert "allocated to the organization's cost centre" in lines[12]


def test_the_mail_asks_for_a_transfer_only_without_a_card(stripe, alice):
    make_taxing_seller()
    Seller.objects.update(iban="DE89370400440532013000")
    issue(alice)
    assert "IBAN DE89 3704 0044 0532 0130 00 with the reference INV-000001" in read_mail()
    add_card(stripe, alice, DECLINES)
    run_clock()
    assert "charged to the organization's card" in read_mail()
    add_card(stripe, alice)
    run_clock()
    assert "already settled" in read_mail()


def test_without_a_bank_account_the_mail_asks_for_a_card(stripe, alice):
    issue(alice)
    assert "has no card yet" in read_mail()
