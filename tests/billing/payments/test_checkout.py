"""“Pay now” takes an invoice's money once, on Stripe's page."""

from contextlib import suppress

import pytest

from billing.models import Payer, Payment
from common.errors import Conflict
from tests.billing.payments.steps import (
    APRIL,
    DAY,
    NEEDS_AUTHENTICATION,
    add_card,
    after_call,
    check_again,
    credit,
    issue,
    list_refunded,
    list_taken,
    pay_now,
    restored_afterwards,
    run_clock,
    state_of,
)

pytestmark = pytest.mark.django_db


def test_a_card_that_needs_3d_secure_pays(stripe, alice, bearer, browser, settings):
    invoice = issue(alice)
    add_card(stripe, alice, NEEDS_AUTHENTICATION)
    run_clock()
    run_clock(2 * DAY)
    (listed,) = bearer(alice, "billing:read").get("/api/v1/billing/payment-method").json()["open_invoices"]
    path, button = listed["pay_url"].removeprefix(settings.PUBLIC_URL).split("#")
    assert listed["stop_reason"] == "authentication_required"
    assert f'id="{button}"' in browser(alice).get(path).text
    url = pay_now(alice, invoice)
    stripe.pay_checkout(url, is_confirmed=False)
    run_clock()
    assert (pay_now(alice, invoice), Payment.objects.count()) == (url, 1)
    stripe.pay_checkout(url)
    with pytest.raises(Conflict, match="in progress"):
        pay_now(alice, invoice)
    run_clock()
    assert (state_of(invoice), list_taken(stripe), Payer.objects.get().checkout_id) == (
        ("Paid", 0),
        [invoice.total],
        "",
    )


def test_a_page_ends_when_another_opens_or_less_is_owed(stripe, alice):
    march, april = issue(alice), issue(alice, APRIL)
    first, second = pay_now(alice, march), pay_now(alice, april)
    add_card(stripe, alice)
    run_clock()
    assert (stripe.pay_checkout(first), list_taken(stripe)) == (False, [march.total])
    credit(april, 200)
    run_clock()
    assert (stripe.pay_checkout(second), list_taken(stripe)) == (False, [march.total, april.total - 200])


@pytest.mark.parametrize(
    ("first", "second", "position"),
    [
        *(("clock", "member", it) for it in (3, 4, 5)),
        *(("member", who, it) for who in ("clock", "member") for it in (2, 3)),
    ],
)
def test_overlapping_payments_take_the_money_once(stripe, alice, first, second, position):
    invoice, urls = issue(alice), []
    add_card(stripe, alice)

    def click():
        with suppress(Conflict):
            urls.append(pay_now(alice, invoice))

    steps = {"clock": run_clock, "member": click}
    with after_call(position, steps[second]) as overlapped:
        steps[first]()
    for url in urls:
        stripe.pay_checkout(url)
    check_again()
    assert (len(overlapped), list_taken(stripe), state_of(invoice)) == (1, [invoice.total], ("Paid", 0))


@pytest.mark.parametrize("position", [2, 4])
def test_a_page_that_is_paid_during_a_comparison(stripe, alice, position):
    invoice = issue(alice)
    add_card(stripe, alice)
    url = pay_now(alice, invoice)
    with after_call(position, lambda: stripe.pay_checkout(url)):
        run_clock()
    check_again()
    assert (list_taken(stripe), state_of(invoice)) == ([invoice.total], ("Paid", 0))


def test_a_page_that_a_restored_database_lacks_is_refunded(stripe, alice):
    invoice = issue(alice)
    add_card(stripe, alice)
    with restored_afterwards():
        url = pay_now(alice, invoice)
    run_clock()
    stripe.pay_checkout(url)
    check_again()
    assert (list_refunded(stripe), state_of(invoice)) == ([invoice.total], ("Paid", 0))
