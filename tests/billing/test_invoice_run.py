"""The invoice run drafts each month once, and finalizes each draft once."""

from datetime import date, timedelta

import pytest
from django.core.management import CommandError, call_command
from django.db import IntegrityError, transaction

from billing.enums import InvoiceKind
from billing.errors import InvoiceFinal, NumbersHeld
from billing.models import BillingAccount, ClosedPeriod, Invoice, InvoiceLine, NumberSeries, Subscription
from billing.selectors.statements import compute_statements
from billing.services.invoicing import corrections, invoices
from billing.services.invoicing.invoice_mails import queue_due_mails
from billing.services.invoicing.invoices import has_due, run_invoices
from billing.services.invoicing.numbers import resume_numbers
from billing.services.invoicing.vat_checks import confirm_vat_id
from common.errors import Conflict, InvalidRequest
from provisioning.clock.runs import Ending
from provisioning.services import stale_database
from tenants import mail
from tenants.actor import SYSTEM
from tenants.models import AuditEvent, OutgoingMail
from tenants.roles import Role
from tests.billing.invoice_rows import (
    ADDRESS,
    DRAFTED_AT,
    FINAL_AT,
    make_draft,
    make_invoice,
    make_taxing_seller,
    make_usage,
)
from tests.billing.rows import NOVEMBER, make_price_book
from tests.factories import make_organization, make_person
from tests.periodic_jobs import try_job

pytestmark = pytest.mark.django_db

SECOND = timedelta(seconds=1)


@pytest.fixture
def used(acorn):
    make_price_book()
    make_usage(acorn)
    return acorn


def test_a_month_is_drafted_reviewed_and_finalized(used):
    assert not has_due(now=DRAFTED_AT - SECOND)
    assert run_invoices(now=DRAFTED_AT) == (1, 0)
    assert not has_due(now=FINAL_AT - SECOND)
    assert (Invoice.objects.get().number, ClosedPeriod.objects.get().final_at) == ("", None)

    assert has_due(now=FINAL_AT)
    assert run_invoices(now=FINAL_AT) == (0, 1)

    invoice = Invoice.objects.get()
    assert (invoice.number, invoice.issued_on, invoice.due_on) == ("INV-000001", date(2026, 12, 4), date(2026, 12, 18))
    statement = compute_statements([used.pk], NOVEMBER, now=FINAL_AT)[used.pk]
    assert [line.amount for line in invoice.lines.all()] == [charge.amount for charge in statement.charges]
    assert invoice.net == 514 * 28 + 926 * 7 + 99 + 7610
    assert ClosedPeriod.objects.get().final_at == FINAL_AT
    assert AuditEvent.objects.get(action="invoice.finalized").organization == used
    assert not has_due(now=FINAL_AT)
    assert run_invoices(now=FINAL_AT) == (0, 0)


def test_a_running_month_cannot_be_drafted():
    with pytest.raises(Conflict, match="November 2026 has not ended"):
        invoices.draft_invoices(period=NOVEMBER, now=NOVEMBER.until - SECOND)
    assert not ClosedPeriod.objects.exists()


def test_missed_months_are_numbered_oldest_first_across_batches(used, settings, monkeypatch):
    settings.BILLING_REVIEW_HOURS = 0
    monkeypatch.setattr(invoices, "BATCH", 2)
    september = NOVEMBER.previous.previous
    for organization in (used, make_organization(), make_organization()):
        make_usage(organization, september)
    assert run_invoices(now=FINAL_AT) == (4, 4)
    assert [(row.number[-1], row.month.month) for row in Invoice.objects.order_by("number")] == [
        ("1", 9),
        ("2", 9),
        ("3", 9),
        ("4", 11),
    ]
    assert ClosedPeriod.objects.exclude(final_at=None).count() == 3


def test_there_is_no_invoice_without_prices_without_usage_or_in_a_trial(acorn, birch):
    make_price_book("team")
    make_usage(acorn)
    Subscription.objects.create(organization=birch, plan_id="team", created_at=NOVEMBER.since)
    trying = make_organization()
    make_usage(trying)
    Subscription.objects.create(organization=trying, plan_id="team", created_at=NOVEMBER.since, trial_until=FINAL_AT)
    assert run_invoices(now=DRAFTED_AT) == (0, 0)
    assert ClosedPeriod.objects.get().final_at == DRAFTED_AT


def test_details_that_were_corrected_in_review_are_on_the_invoice(used):
    make_taxing_seller()
    run_invoices(now=DRAFTED_AT)
    assert Invoice.objects.get().tax == 5431
    details = ADDRESS | {"legal_name": "Acorn SARL", "country": "FR", "vat_id": "FR40303265045"}
    account = BillingAccount.objects.create(organization=used, currency="EUR", **details)
    confirm_vat_id(actor=SYSTEM, account_id=account.pk, vat_id=account.vat_id, reason="Letter", now=DRAFTED_AT)
    assert run_invoices(now=FINAL_AT) == (0, 1)
    invoice = Invoice.objects.get()
    assert (invoice.buyer["name"], invoice.tax_category, invoice.tax) == ("Acorn SARL", "AE", 0)


def test_an_extended_review_delays_only_its_invoice_and_the_end_of_the_period(used, birch):
    make_usage(birch)
    run_invoices(now=DRAFTED_AT)
    slow = Invoice.objects.get(organization=used)
    corrections.extend_review(actor=SYSTEM, invoice_id=slow.pk, days=2, now=DRAFTED_AT)
    corrections.redraft_invoice(actor=SYSTEM, invoice_id=slow.pk, now=DRAFTED_AT)
    assert run_invoices(now=FINAL_AT) == (0, 1)
    assert ClosedPeriod.objects.get().final_at is None
    assert run_invoices(now=FINAL_AT + timedelta(days=2)) == (0, 1)
    assert Invoice.objects.get(pk=slow.pk).number == "INV-000002"
    assert ClosedPeriod.objects.get().final_at


def test_an_invoice_that_was_finalized_early_is_not_finalized_again(used):
    run_invoices(now=DRAFTED_AT)
    arguments = {"actor": SYSTEM, "invoice_id": Invoice.objects.get().pk, "now": DRAFTED_AT}
    corrections.finalize_early(**arguments)
    for service in (corrections.finalize_early, corrections.redraft_invoice):
        with pytest.raises(InvoiceFinal, match="INV-000001 is final"):
            service(**arguments)
    assert has_due(now=DRAFTED_AT)
    assert run_invoices(now=FINAL_AT) == (0, 0)
    assert ClosedPeriod.objects.get().final_at


def test_the_database_refuses_changes_to_a_final_invoice(acorn, birch):
    invoice, draft = make_invoice(acorn), make_draft(birch)
    final, line = Invoice.objects.filter(pk=invoice.pk), invoice.lines.first()
    line.pk = None
    for change in (
        lambda: final.update(net=1),
        lambda: final.update(number=""),
        lambda: final._raw_delete("default"),
        lambda: invoice.lines.update(amount=1),
        lambda: invoice.lines.update(invoice=draft),
        lambda: draft.lines.update(invoice=invoice),
        lambda: InvoiceLine.objects.filter(invoice=invoice).delete(),
        line.save,
    ):
        with pytest.raises(IntegrityError, match="is final"), transaction.atomic():
            change()


def test_after_a_restore_numbering_waits_for_the_last_number(used, birch):
    make_invoice(birch)
    stale_database.mark_stale()
    assert try_job("invoices") is Ending.STOPPED
    with pytest.raises(CommandError, match="stale"):
        call_command("run_invoices")
    stale_database.acknowledge(actor=SYSTEM)

    assert run_invoices(now=DRAFTED_AT) == (1, 0)
    assert not has_due(now=FINAL_AT)
    with pytest.raises(NumbersHeld):
        corrections.finalize_early(actor=SYSTEM, invoice_id=Invoice.objects.get(number="").pk, now=FINAL_AT)
    with pytest.raises(InvalidRequest, match="INV-000001 has been issued"):
        resume_numbers(actor=SYSTEM, kind=InvoiceKind.INVOICE, last=0)

    resume_numbers(actor=SYSTEM, kind=InvoiceKind.INVOICE, last=7)
    run_invoices(now=FINAL_AT)
    assert Invoice.objects.get(organization=used).number == "INV-000008"
    with pytest.raises(Conflict, match="not held"):
        resume_numbers(actor=SYSTEM, kind=InvoiceKind.INVOICE, last=20)


def test_a_restore_holds_nothing_in_an_installation_without_prices():
    stale_database.mark_stale()
    assert not NumberSeries.objects.exists()


def test_a_final_invoice_is_mailed_once_to_the_owner_and_the_billing_role(alice, bob, birch):
    accountant = make_person(alice.organization, role=Role.BILLING)
    make_person(alice.organization, role=Role.BILLING, is_active=False)
    invoice = make_invoice(alice.organization)
    make_draft(birch)
    assert (queue_due_mails(), queue_due_mails()) == (1, 0)
    mails = [mail.render(row) for row in OutgoingMail.objects.all()]
    assert sorted(sent.address for sent in mails) == sorted([alice.user.email, accountant.user.email])
    assert mails[0].subject == "Invoice INV-000001 for November 2026"
    assert "comes to €285.83" in mails[0].body
    assert f"/invoices/{invoice.pk}\n" in mails[0].body


def test_the_billing_address_gets_invoices_and_credit_notes_instead(alice):
    BillingAccount.objects.create(organization=alice.organization, currency="EUR", email="accounts@example.com")
    invoice = make_invoice(alice.organization)
    corrections.issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=500, reason="Outage", now=FINAL_AT)
    queue_due_mails()
    note, first = sorted((mail.render(row) for row in OutgoingMail.objects.all()), key=lambda sent: sent.subject)
    assert {note.address, first.address} == {"accounts@example.com"}
    assert "credited €5.00 of the invoice INV-000001" in note.body
