"""Cards are charged, tried again and refunded."""

from datetime import timedelta

import pytest

from billing.enums import Meter
from billing.models import Payer, Payment
from billing.providers import load_provider, stripe_amounts
from billing.services.collecting import cards, payments
from common.errors import Conflict
from provisioning.clock.runs import Ending
from provisioning.services import stale_database
from tenants.actor import SYSTEM
from tenants.models import AuditEvent
from tests.billing.payments.servers import HOST
from tests.billing.payments.steps import (
    APRIL,
    DAY,
    DECLINES,
    NEEDS_AUTHENTICATION,
    add_card,
    credit,
    issue,
    list_refunded,
    list_taken,
    render_mails,
    run_clock,
    state_of,
)
from tests.billing.rows import make_price_book
from tests.periodic_jobs import JOBS, run_jobs, try_job

pytestmark = pytest.mark.django_db

HOUR = timedelta(hours=1)
INSTANCES_OF_AN_INVOICE = 1_532_000


def refuse(stripe, path, code):
    stripe.forced_answers["POST", path] = 400, {"error": {"type": "invalid_request_error", "code": code}}


def test_each_final_invoice_is_charged_once_in_the_owners_absence(stripe, alice):
    add_card(stripe, alice)
    march = issue(alice)
    run_clock()
    april = issue(alice, APRIL)
    run_clock()
    run_clock(2 * DAY)

    assert list_taken(stripe) == [march.total, april.total]
    assert state_of(march) == state_of(april) == ("Paid", 0)
    assert set(Payment.objects.values_list("reference", flat=True)) == {"Visa ending in 4242, expires 04/2099"}
    assert [fields for _, path, fields in stripe.requests if path.endswith("/confirm")] == [{"off_session": "true"}] * 2
    assert AuditEvent.objects.filter(action="payment.charged", organization=alice.organization).count() == 2


def test_a_declined_card_is_tried_on_a_schedule_and_a_new_one_at_once(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice, DECLINES)
    attempts = []
    for day in (0, 0, 1, 2, 3, 6, 7, 14, 40):
        run_clock(day * (DAY + HOUR))
        attempts.append(Payment.objects.filter(outcome="failed", failure_code="card_declined").count())
    assert attempts == [1, 1, 2, 2, 3, 3, 4, 5, 5]
    mails = render_mails("charge_failed")
    assert [mail.address for mail in mails] == [alice.user.email] * 5
    assert mails[0].subject == f"The card could not be charged for invoice {invoice.number}"

    payer = add_card(stripe, alice)
    run_clock(41 * DAY)

    assert list_taken(stripe) == [invoice.total]
    assert len(stripe.local("GET", "/v1/payment_methods", {"customer": payer.customer_id, "type": "card"})["data"]) == 1
    assert render_mails("charge_failed") == []


def test_paying_now_makes_one_more_attempt(stripe, alice):
    issue(alice)
    add_card(stripe, alice, DECLINES)
    run_clock()
    cards.request_payment(actor=alice.actor)
    cards.request_payment(actor=alice.actor)
    run_clock()
    run_clock(HOUR)
    assert Payment.objects.count() == 2


def test_a_charge_that_needs_authentication_is_cancelled(stripe, alice):
    issue(alice)
    add_card(stripe, alice, NEEDS_AUTHENTICATION)
    run_clock()
    assert Payment.objects.values_list("outcome", "failure_code").get() == ("failed", "authentication_required")
    assert [intent["status"] for intent in stripe.list("payment_intents")] == ["canceled"]


def test_credit_notes_lower_a_charge_or_are_refunded(stripe, alice):
    invoice = issue(alice)
    credit(invoice, 100)
    add_card(stripe, alice)
    run_clock()
    for net in (250, 250, None):
        credit(invoice, net)
        assert state_of(invoice)[0] == "Refund due"
        run_clock()
    assert list_taken(stripe) == [invoice.total - 100]
    assert list_refunded(stripe) == [250, 250, invoice.total - 600]
    assert state_of(invoice) == ("Credited", 0)


def test_a_refund_made_at_stripe_is_neither_repeated_nor_charged_again(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    stripe.local("POST", "/v1/refunds", {"payment_intent": Payment.objects.get().provider_id, "amount": 900})
    credit(invoice, 200)
    run_clock()
    run_clock(2 * DAY)
    assert (list_taken(stripe), list_refunded(stripe)) == ([invoice.total], [900])
    assert state_of(invoice) == ("Overdue", 700)
    with pytest.raises(Conflict, match="charged only once"):
        cards.request_payment(actor=alice.actor)


def test_a_refused_refund_is_left_to_an_operator(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    credit(invoice, 200)
    refuse(stripe, "/v1/refunds", "charge_disputed")
    run_clock()
    run_clock(2 * DAY)
    assert Payment.objects.filter(amount=-200).values_list("failure_code", flat=True).get() == "charge_disputed"
    payments.record_transfer_back(actor=SYSTEM, invoice_id=invoice.pk, amount=200, reference="SEPA 7")
    assert state_of(invoice) == ("Paid", 0)


def test_an_amount_below_the_minimum_is_written_off_even_without_a_card(stripe, alice):
    invoice = issue(alice)
    credit(invoice, invoice.net - 49)
    run_clock()
    assert state_of(invoice) == ("Written off", 0)


@pytest.mark.parametrize(("code", "label"), [("amount_too_small", "Written off"), ("amount_too_large", "Overdue")])
def test_an_amount_that_stripe_refuses(stripe, alice, code, label):
    invoice = issue(alice)
    add_card(stripe, alice)
    refuse(stripe, "/v1/payment_intents", code)
    run_clock()
    assert (state_of(invoice)[0], Payment.objects.count()) == (label, 1)


@pytest.mark.parametrize(
    ("currency", "total", "at_stripe", "written_off"),
    [("JPY", 1234, 1234, 0), ("ISK", 1234, 123_400, 0), ("KWD", 5124, 5120, 4), ("MGA", 500_099, 5000, 99)],
)
def test_amounts_are_sent_in_stripes_units(stripe, alice, settings, currency, total, at_stripe, written_off):
    settings.BILLING_CURRENCY = currency
    make_price_book(prices=[(Meter.INSTANCES, "", 0, total, INSTANCES_OF_AN_INVOICE)], currency=currency)
    invoice = issue(alice)
    add_card(stripe, alice)
    run_clock()
    assert list_taken(stripe) == [at_stripe]
    settled = {"write_off": 0} | dict(Payment.objects.values_list("method", "amount"))
    assert settled == {"card": total - written_off, "write_off": written_off}
    assert state_of(invoice) == ("Paid", 0)


def test_minimums_are_in_minor_units():
    assert [stripe_amounts.find_minimum(currency) for currency in ("EUR", "JPY", "HUF", "KWD")] == [50, 50, 17_500, 10]


def test_an_outage_is_shown_without_the_key_and_uses_up_no_attempt(stripe, alice, caplog):
    invoice = issue(alice)
    add_card(stripe, alice)
    stripe.forced_answers["POST", "/v1/payment_intents"] = 401, {"error": {"message": "Invalid key sk_test_***1234"}}
    run_clock()
    assert (Payer.objects.get().last_error, Payment.objects.count()) == (f"{invoice}: AuthenticationError 401", 0)
    assert "sk_test" not in caplog.text
    stripe.forced_answers.clear()
    run_clock(HOUR)
    assert (Payer.objects.get().last_error, state_of(invoice)) == ("", ("Paid", 0))


def test_an_operator_cannot_settle_an_invoice_during_its_charge(stripe, alice):
    invoice = issue(alice)
    Payment.objects.create(organization=alice.organization, invoice=invoice, method="card", outcome="pending", amount=1)
    with pytest.raises(Conflict, match="is being charged"):
        payments.write_off(actor=SYSTEM, invoice_id=invoice.pk, reason="Insolvent")


def test_a_stale_database_charges_and_warns_nobody(stripe, alice):
    issue(alice)
    add_card(stripe, alice)
    stale_database.mark_stale()
    run_jobs("receivables", "overdue_invoices")
    assert try_job("payments") is Ending.STOPPED
    assert render_mails("invoice_overdue") == []
    stale_database.acknowledge(actor=SYSTEM)
    run_jobs("receivables", "overdue_invoices")
    assert (JOBS["payments"].is_due(), len(render_mails("invoice_overdue"))) == (True, 1)


def test_the_guard_stops_the_library_at_any_other_address(stripe, settings):
    settings.STRIPE = settings.STRIPE | {"api_url": f"http://{HOST}:{stripe.mock_port}"}
    with pytest.raises(pytest.fail.Exception, match="was about to reach"):
        load_provider().list_charges("cus_1")
