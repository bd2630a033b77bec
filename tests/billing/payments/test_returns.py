"""Money that goes back: refunds and disputes at Stripe, and operators' reversals."""

import pytest
from django.urls import reverse

from billing.models import Payer, Payment
from billing.selectors.arrears import load_arrears_notice
from billing.services.collecting import payments
from common.errors import Conflict
from tenants.actor import SYSTEM
from tenants.models import AuditEvent
from tests.billing.payments.additions import move_dispute
from tests.billing.payments.steps import (
    APRIL,
    DAY,
    add_card,
    check_again,
    credit,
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


@pytest.mark.parametrize("way", ["refund", "dispute"])
def test_money_that_went_back_long_before_the_upgrade_causes_no_charge_or_warning(stripe, alice, way):
    invoice = issue(alice)
    warn(30 * DAY)
    add_card(stripe, alice)
    run_clock()
    charge = Payment.objects.get()
    getattr(stripe, way)(charge.provider_id, 300)
    for model in (Payer, Payment):
        model.objects.update(account="", livemode=None)
    run_clock(100 * DAY)
    assert (state_of(invoice)[1], list_taken(stripe)) == (300, [invoice.total])
    assert (warn(-200 * DAY), load_arrears_notice(alice.organization.pk)) == (0, None)
    stripe.dispute(charge.provider_id, 400)
    check_again()
    assert warn(-4 * DAY) == 1


def test_an_old_refund_costs_no_call_and_hides_no_new_one(stripe, alice):
    invoice, charge = pay_by_card(stripe, alice)
    credit(invoice, 200)
    run_clock()
    stripe.requests.clear()
    run_clock(50 * DAY)
    assert len(stripe.requests) == 4
    stripe.refund(charge.provider_id, 300)
    run_clock(52 * DAY)
    assert state_of(invoice)[1] == 300


def test_an_inquiry_becomes_a_dispute_that_is_partly_won_in_another_currency(stripe, alice):
    invoice, charge = pay_by_card(stripe, alice)
    dispute = stripe.dispute(charge.provider_id, 1000, is_inquiry=True)
    dispute["created"] -= 30 * 86_400
    for status, moved, owed in [("warning_under_review", 0, 0), ("needs_response", -1200, 1000), ("lost", 900, 250)]:
        move_dispute(dispute, status, moved, "usd")
        check_again()
        assert state_of(invoice)[1] == owed
    assert warn(-4 * DAY) == 1


def test_a_key_that_may_not_read_disputes_says_so_and_still_charges(stripe, alice):
    march, charge = pay_by_card(stripe, alice)
    stripe.dispute(charge.provider_id, 300)
    stripe.forced_answers["GET", "/v1/disputes"] = 403, {"error": {"type": "invalid_request_error"}}
    april = issue(alice, APRIL)
    run_clock()
    assert (state_of(april), Payer.objects.get().last_error) == (("Paid", 0), f"{march.number}: PermissionError 403")
