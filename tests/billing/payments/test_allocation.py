"""Without a provider, invoices are allocated to cost centres."""

import pytest
from django.test import override_settings

from billing.models import BillingAccount, Payment
from billing.selectors.payments import list_organizations_in_arrears, load_payment_states
from billing.services.collecting import collection
from common.errors import Conflict
from tenants.db_time import database_now
from tests.billing.invoice_rows import make_draft
from tests.billing.payments.steps import APRIL, add_card, credit, issue, pay_now, run_clock, state_of, warn
from tests.periodic_jobs import JOBS, run_jobs

pytestmark = pytest.mark.django_db


def test_a_final_invoice_is_allocated_once_and_nobody_is_in_arrears(alice):
    BillingAccount.objects.create(organization=alice.organization, currency="EUR", reference="CC-4711")
    invoice, draft = issue(alice), make_draft(alice.organization, APRIL)
    assert state_of(invoice) == ("Open", invoice.total)
    assert list_organizations_in_arrears(database_now()) == []

    assert (warn(), warn()) == (0, 0)

    assert Payment.objects.values_list("method", "amount", "reference").get() == (
        "allocation",
        invoice.total,
        "CC-4711",
    )
    assert (state_of(invoice), state_of(draft)) == (("Allocated", 0), ("Draft", 0))
    assert not JOBS["payments"].is_due()


def test_credit_notes_reverse_the_allocation(alice):
    invoice = issue(alice)
    warn()
    note = credit(invoice, 500)
    warn()
    assert (state_of(invoice), state_of(note)) == (("Allocated", 0), ("Issued", 0))
    credit(invoice)
    warn()
    assert state_of(invoice) == ("Credited", 0)
    assert sorted(Payment.objects.values_list("amount", flat=True)) == [500 - invoice.total, -500, invoice.total]


def test_an_idle_clock_and_the_states_of_many_invoices_take_one_query_each(alice, django_assert_num_queries):
    invoices = [issue(alice), issue(alice, APRIL)]
    warn()
    with django_assert_num_queries(2):
        run_jobs("receivables")
        assert len(load_payment_states(invoices)) == 2


def test_an_invoice_issued_before_stripe_was_enabled_is_not_charged(alice, stripe):
    with override_settings(STRIPE=None):
        invoice = issue(alice)
    add_card(stripe, alice)
    with pytest.raises(Conflict, match="nothing to pay"):
        pay_now(alice, invoice)
    collection.collect_due(now=database_now())
    run_clock()
    assert (Payment.objects.get().method, state_of(invoice), warn()) == ("allocation", ("Allocated", 0), 0)
