"""The invoice run drafts each month once, and finalizes each draft once."""

from datetime import date

import pytest

from billing.models import ClosedPeriod, Invoice
from billing.selectors.invoices import list_invoices
from billing.selectors.recipients import list_recipients
from billing.services.invoices import DRAFT_DELAY, run_invoices
from tests.billing.invoice_rows import REVIEW, make_invoice, make_usage
from tests.billing.rows import NOVEMBER, make_price_book

pytestmark = pytest.mark.django_db

DRAFTED_AT = NOVEMBER.until + DRAFT_DELAY


def test_a_month_is_drafted_and_finalized(alice, charlie):
    make_price_book()
    make_usage(alice.organization)
    assert run_invoices(now=DRAFTED_AT) == (1, 0)
    assert run_invoices(now=DRAFTED_AT + REVIEW) == (0, 1)
    (invoice,) = list_invoices(alice.actor)
    assert (invoice.number, invoice.due_on, invoice.lines.count()) == ("INV-000001", date(2026, 12, 18), 5)
    assert ClosedPeriod.objects.get().final_at
    assert make_invoice(charlie.organization).number == "INV-000002"
    assert Invoice.objects.count() == 2
    assert list_recipients(alice.organization.pk) == [alice.user.email]
