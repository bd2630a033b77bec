"""The key changes to another account or mode, on purpose or by mistake."""

import pytest

from billing.errors import ProviderUnavailable
from billing.models import Payer, Payment
from billing.services.collecting import payers, payments
from common.errors import Conflict
from tenants.actor import SYSTEM
from tests.billing.payments.additions import FIRST_ACCOUNT, MISSING
from tests.billing.payments.steps import (
    APRIL,
    DECLINES,
    PAYS,
    add_card,
    check_again,
    credit,
    issue,
    list_refunded,
    list_taken,
    pay_by_card,
    pay_now,
    run_clock,
    state_of,
)
from tests.console.pages import page, text_of

pytestmark = pytest.mark.django_db


@pytest.fixture
def use_key(stripe, settings):
    def use(mode, account):
        stripe.account, settings.STRIPE = account, settings.STRIPE | {"secret_key": f"sk_{mode}_flowplane"}
        check_again()

    return use


def test_going_live_opens_what_a_test_card_has_paid(stripe, alice, browser, use_key):
    march, _ = pay_by_card(stripe, alice)
    use_key("live", "acct_live")
    assert state_of(march) == ("Overdue", march.total)
    use_key("test", FIRST_ACCOUNT)
    assert state_of(march) == ("Paid", 0)

    use_key("live", "acct_live")
    credit(march, 200)
    client = browser(alice)
    text = text_of(client, page("billing_payment"))
    assert ("Test payment" in text, "Add card" in text) == (True, True)
    client.post(page("billing_card"))
    stripe.attach_card(Payer.objects.get().customer_id, PAYS)
    check_again()
    counted = Payment.objects.get(outcome="succeeded")
    assert (counted.origin, counted.amount, Payer.objects.get().last_error) == (
        ("acct_live", True),
        march.total - 200,
        "",
    )


def test_going_live_after_the_payer_was_deleted(stripe, alice, settings):
    march, _ = pay_by_card(stripe, alice)
    stripe.account, settings.STRIPE = "acct_live", settings.STRIPE | {"secret_key": "sk_live_flowplane"}
    credit(march, 200)
    Payer.objects.all().delete()
    april = issue(alice, APRIL)
    add_card(stripe, alice)
    run_clock()
    assert (list_taken(stripe)[1:], Payer.objects.get().last_error) == ([march.total - 200, april.total], "")


def test_a_mistaken_key_loses_nothing(stripe, alice, use_key):
    add_card(stripe, alice)
    use_key("live", "acct_live")
    march, charge = pay_by_card(stripe, alice)
    before = Payer.objects.values("customer_id", "card_id", "last_error").get()

    use_key("test", FIRST_ACCOUNT)
    april = issue(alice, APRIL)
    run_clock()
    assert (state_of(march)[0], state_of(april)[0], Payer.objects.get().last_error) == (
        "Paid",
        "Overdue",
        payers.ELSEWHERE,
    )
    with pytest.raises(Conflict, match="test key"):
        pay_now(alice, april)
    with pytest.raises(ProviderUnavailable):
        payers.delete_customer(customer_id=before["customer_id"])

    use_key("live", "acct_other")
    add_card(stripe, alice, DECLINES)
    stripe.refund(charge.provider_id, 300)
    payments.reverse_payment(actor=SYSTEM, payment_id=charge.pk, amount=300, reason="Refunded")
    run_clock()
    assert state_of(march)[1] == 300

    use_key("live", "acct_live")
    assert Payer.objects.values(*before).get() == before
    assert (state_of(march)[1], state_of(april)[1], list_taken(stripe)) == (300, 0, [march.total, april.total])


@pytest.mark.parametrize("is_from_the_previous_release", [False, True])
def test_a_former_accounts_refund_is_left_to_an_operator(stripe, alice, use_key, is_from_the_previous_release):
    march, _ = pay_by_card(stripe, alice)
    if is_from_the_previous_release:
        forget_accounts()
    use_key("test", "acct_other")
    credit(march, 200)
    april = issue(alice, APRIL)
    add_card(stripe, alice)
    run_clock()
    payments.record_transfer_back(actor=SYSTEM, invoice_id=march.pk, amount=200, reference="SEPA 7")
    assert (state_of(march), state_of(april), Payer.objects.get().last_error) == (("Paid", 0), ("Paid", 0), "")


def forget_accounts():
    for model in (Payer, Payment):
        model.objects.update(account="", livemode=None)


@pytest.mark.parametrize(("message", "account"), [("Not on account 'acct_1A'.", "acct_1A"), ("No.", "unknown")])
def test_the_previous_releases_rows_and_restricted_key_go_on(stripe, alice, message, account):
    invoice, _ = pay_by_card(stripe, alice)
    credit(invoice, 100)
    run_clock()
    forget_accounts()
    for path in ("/v1/account", "/v1/disputes"):
        stripe.forced_answers["GET", path] = 403, {"error": {"message": message}}
    credit(invoice, 200)
    run_clock()
    assert {row.origin for row in (*Payment.objects.all(), Payer.objects.get())} == {(account, False)}
    assert list_refunded(stripe) == [100, 200]


def test_a_deleted_customers_charges_are_still_followed(stripe, alice):
    invoice, charge = pay_by_card(stripe, alice)
    deleted = Payer.objects.get().customer_id
    stripe.forced_answers["GET", f"/v1/customers/{deleted}"] = 200, {"id": deleted, "deleted": True}
    stripe.refund(charge.provider_id, 300)
    check_again()
    assert (state_of(invoice)[1], Payer.objects.get().card_id) == (300, "")
    assert add_card(stripe, alice).customer_id != deleted


@pytest.mark.parametrize("answer", [MISSING, (200, {"object": "list", "data": [{}]})], ids=["refused", "malformed"])
def test_one_invoices_failure_stops_no_other(stripe, alice, charlie, answer):
    march, _ = pay_by_card(stripe, alice)
    credit(march, 200)
    stripe.forced_answers["GET", "/v1/refunds"] = answer
    others = issue(alice, APRIL), issue(charlie, APRIL)
    add_card(stripe, charlie)
    run_clock()
    assert [state_of(it)[0] for it in (march, *others)] == ["Refund due", "Paid", "Paid"]
    assert Payer.objects.exclude(last_error="").get().last_error.startswith(march.number)
