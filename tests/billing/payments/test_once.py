"""Money moves once, whatever happens between two calls to Stripe."""

import pytest
from django.urls import reverse

from billing.models import Payer, Payment
from billing.services.collecting import payments
from common.errors import Conflict
from tenants.actor import SYSTEM
from tests.billing.payments.steps import (
    DAY,
    DECLINES,
    add_card,
    after_call,
    credit,
    issue,
    list_refunded,
    list_taken,
    restored_afterwards,
    run_clock,
    state_of,
)

pytestmark = pytest.mark.django_db

# After reading the account and the customer, both list cards and charges.
# A charge then creates, confirms and reads; a refund lists and creates.
CHARGE_CALLS, REFUND_CALLS = range(2, 7), range(2, 6)


class Killed(BaseException):
    pass


def kill():
    raise Killed


def record(service, invoice, amount):
    service(actor=SYSTEM, invoice_id=invoice.pk, amount=amount, reference="SEPA 7")


def crash_after(stripe, position):
    """Kill a clock process before it sees an answer. The next one starts after the idempotency keys have expired."""
    with after_call(position, kill), pytest.raises(Killed):
        run_clock()
    stripe.idempotent_answers.clear()
    run_clock(2 * DAY)


def overtake_after(_stripe, position):
    """Let a clock process stall until its claim has expired and another has done all the work."""
    with after_call(position, lambda: run_clock(DAY / 24)) as overtaken:
        run_clock()
    assert overtaken


@pytest.mark.parametrize("position", CHARGE_CALLS)
@pytest.mark.parametrize("disturb", [crash_after, overtake_after])
def test_a_disturbed_charge_is_made_once(stripe, alice, disturb, position):
    invoice = issue(alice)
    add_card(stripe, alice)
    disturb(stripe, position)
    assert (list_taken(stripe), state_of(invoice), Payment.objects.count()) == ([invoice.total], ("Paid", 0), 1)


@pytest.mark.parametrize("position", REFUND_CALLS)
@pytest.mark.parametrize("disturb", [crash_after, overtake_after])
def test_a_disturbed_refund_is_made_once(stripe, alice, disturb, position):
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    credit(invoice, 300)
    disturb(stripe, position)
    assert (list_refunded(stripe), state_of(invoice), Payment.objects.count()) == ([300], ("Paid", 0), 2)


@pytest.mark.parametrize("position", CHARGE_CALLS)
def test_a_transfer_prevents_the_charge_or_has_it_refunded(stripe, alice, position):
    invoice = issue(alice)
    add_card(stripe, alice)
    with after_call(position, lambda: record(payments.record_transfer, invoice, invoice.total)):
        run_clock()
    assert state_of(invoice) == ("Paid", 0)
    assert list_taken(stripe) == list_refunded(stripe) == ([] if position < 5 else [invoice.total])


def test_a_transfer_after_the_charge_is_refunded_to_the_card(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    record(payments.record_transfer, invoice, invoice.total + 100)
    run_clock()
    assert (list_refunded(stripe), state_of(invoice)) == ([invoice.total], ("Refund due", -100))
    record(payments.record_transfer_back, invoice, 100)
    assert state_of(invoice) == ("Paid", 0)


def test_an_operator_cannot_send_back_a_refund_whose_answer_was_lost(stripe, alice, site):
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    credit(invoice, 300)
    with after_call(REFUND_CALLS[-1], kill), pytest.raises(Killed):
        run_clock()

    page = site.get(reverse("admin:billing_receivable_change", args=[invoice.pk])).text
    assert ("card is being refunded" in page, "transfer back" in page) == (True, False)
    with pytest.raises(Conflict, match="is being refunded"):
        record(payments.record_transfer_back, invoice, 300)
    run_clock(DAY)
    assert (list_refunded(stripe), state_of(invoice)) == ([300], ("Paid", 0))


def test_a_restored_database_finds_the_charge_and_the_refund_that_it_lacks(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice, DECLINES)
    run_clock()
    with restored_afterwards():
        add_card(stripe, alice)
        run_clock()
        credit(invoice, 300)
        run_clock()
    stripe.idempotent_answers.clear()
    run_clock(2 * DAY)
    credit(invoice, 300)
    run_clock(2 * DAY)
    assert (list_taken(stripe), list_refunded(stripe), state_of(invoice)) == ([invoice.total], [300], ("Paid", 0))


def test_a_database_that_lost_even_the_invoice_and_the_customer_does_not_charge_again(stripe, alice):
    with restored_afterwards():
        lost = issue(alice)
        add_card(stripe, alice)
        run_clock()
    stripe.idempotent_answers.clear()
    assert not Payer.objects.exists()

    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()

    assert (len(stripe.list("customers")), list_taken(stripe), state_of(invoice)) == (1, [lost.total], ("Paid", 0))
