"""Money that goes back: refunds and disputes at Stripe, and operators' reversals."""

import pytest
from django.urls import reverse

from billing.models import Payment
from billing.selectors.arrears import load_arrears_notice
from billing.services import payments
from common.errors import Conflict
from tenants.actor import SYSTEM
from tenants.models import AuditEvent
from tests.billing.payments.additions import move_dispute
from tests.billing.payments.steps import (
    DAY,
    add_card,
    check_again,
    issue,
    list_refunded,
    list_taken,
    pay_by_card,
    run_clock,
    send_event,
    state_of,
    warn,
)
from tests.console.pages import page, text_of

pytestmark = pytest.mark.django_db


def test_a_refund_opens_the_invoice_with_a_new_deadline_until_it_fails(stripe, alice):
    invoice = issue(alice)
    warn(30 * DAY)
    add_card(stripe, alice)
    run_clock()
    refund = stripe.refund(Payment.objects.get().provider_id, invoice.total)
    run_clock(2 * DAY)
    assert (state_of(invoice)[1], load_arrears_notice(alice.organization.pk)) == (invoice.total, None)
    assert (warn(), warn(-4 * DAY)) == (0, 1)
    add_card(stripe, alice)
    run_clock()
    stripe.failed_refunds.add(refund["id"])
    check_again()
    assert (state_of(invoice), list_taken(stripe)) == (("Paid", 0), [invoice.total])


def test_a_dispute_shows_everywhere_and_a_transfer_repays_it(stripe, alice, browser, bearer, site):
    invoice, charge = pay_by_card(stripe, alice)
    dispute = stripe.dispute(charge.provider_id, invoice.total)
    send_event("evt_1", payment_intent=charge.provider_id)
    run_clock()
    assert "Disputed" in text_of(browser(alice), page("billing_payment"))
    newest = bearer(alice, "billing:read").get("/api/v1/billing/payments").json()["items"][0]
    assert newest.items() >= {"kind": "dispute", "dispute_status": "open", "amount": -invoice.total}.items()
    move_dispute(dispute, "lost")
    payments.record_transfer(actor=SYSTEM, invoice_id=invoice.pk, amount=invoice.total, reference="SEPA 7")
    run_clock()
    assert "Dispute lost" in site.get(reverse("admin:billing_payment_changelist")).text
    assert (state_of(invoice), list_refunded(stripe)) == (("Paid", 0), [])
    assert AuditEvent.objects.filter(action="payment.disputed").count() == 2
    with pytest.raises(Conflict, match="Refund it there"):
        payments.reverse_payment(actor=SYSTEM, payment_id=charge.pk, amount=None, reason="Chargeback")


def test_a_dispute_that_is_won_after_its_write_off_is_not_refunded(stripe, alice):
    invoice, charge = pay_by_card(stripe, alice)
    dispute = stripe.dispute(charge.provider_id, invoice.total)
    dispute["balance_transactions"][0] |= {"currency": "usd", "amount": -99_999}
    check_again()
    payments.write_off(actor=SYSTEM, invoice_id=invoice.pk, reason="Chargeback")
    assert state_of(invoice) == ("Written off", 0)
    move_dispute(dispute, "won", 1)
    check_again()
    assert (state_of(invoice), list_refunded(stripe)) == (("Paid", 0), [])


def test_an_operator_reverses_a_transfer_and_no_card_is_charged(stripe, alice, site, browser):
    def submit(payment, amount=""):
        return site.post(
            reverse("admin:billing_payment_reverse", args=[payment.pk]), {"amount": amount, "reason": "Bounced"}
        ).text

    invoice = issue(alice)
    payments.record_transfer(actor=SYSTEM, invoice_id=invoice.pk, amount=invoice.total, reference="SEPA 7")
    transfer = Payment.objects.get()
    add_card(stripe, alice)
    assert "Reverse payment" in site.get(reverse("admin:billing_payment_change", args=[transfer.pk])).text
    assert "at most" in submit(transfer, "99999")
    assert submit(transfer, "3.00") == submit(transfer) == ""
    assert "already been reversed" in submit(transfer)
    run_clock()
    assert (state_of(invoice)[1], list_taken(stripe)) == (invoice.total, [])
    assert submit(Payment.objects.get(amount=-300)) == ""
    assert state_of(invoice)[1] == invoice.total - 300
    assert "Reversal cancelled" in text_of(browser(alice), page("billing_payment"))
    assert AuditEvent.objects.filter(action="operator.payment.reversed").count() == 3
