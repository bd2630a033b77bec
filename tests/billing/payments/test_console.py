"""The page “Payment” and the REST list."""

import pytest

from billing.models import BillingAccount, Payer
from console.csp import POLICY
from tenants.models import AuditEvent
from tests.billing.payments.steps import APRIL, DECLINES, add_card, issue, run_clock, warn
from tests.console.pages import page, text_of

pytestmark = pytest.mark.django_db

POLLS = 'id="live" data-poll'


def post(client, name):
    return client.post(page(name), follow=True).content.decode()


def test_without_stripe_the_page_shows_the_cost_centre(alice, browser):
    BillingAccount.objects.create(organization=alice.organization, currency="EUR", reference="CC-4711")
    invoice = issue(alice)
    warn()
    assert "Left to pay</dt><dd>Nothing" in text_of(browser(alice), page("invoice", invoice.pk))
    text = text_of(browser(alice), page("billing_payment"))
    assert (text.count("CC-4711"), "Allocated" in text, "Add card" in text) == (2, True, False)
    assert "takes no payments" in post(browser(alice), "billing_card")


def test_a_member_is_sent_to_stripe_for_a_card(stripe, alice, browser, settings):
    client = browser(alice)
    assert "Add card" in text_of(client, page("billing_payment"))
    response = client.post(page("billing_card"))

    assert response.headers["Refresh"] == f"0; url={stripe.url}/checkout/cs_0"
    assert response.headers["Content-Security-Policy"] == POLICY
    *_, (_, _, session) = stripe.requests
    assert (session["mode"], session["customer"]) == ("setup", Payer.objects.get().customer_id)
    assert POLLS in text_of(client, session["success_url"].removeprefix(settings.PUBLIC_URL))
    assert AuditEvent.objects.get(action="card.setup_started").actor_id == str(alice.user.pk)


def test_an_outage_of_stripe_is_explained(stripe, alice, browser):
    stripe.forced_answers["POST", "/v1/checkout/sessions"] = 500, {"error": {}}
    assert "The request to Stripe failed" in post(browser(alice), "billing_card")


def test_paying_now(stripe, alice, browser):
    client = browser(alice)
    assert "nothing to pay" in post(client, "billing_pay")
    invoice = issue(alice)
    add_card(stripe, alice, DECLINES)
    run_clock()
    text = text_of(client, page("billing_payment"))
    assert ("The card was declined." in text, "Pay now" in text, POLLS in text) == (True, True, False)

    assert "nothing to pay" in client.post(page("billing_pay"), {"invoice": "INV-9"}, follow=True).text
    assert stripe.pay_checkout(client.post(page("billing_pay"), {"invoice": invoice.number}).headers["Refresh"])
    run_clock()
    assert "Paid by card" in text_of(client, page("billing_payment"))
    assert AuditEvent.objects.get(action="payment.checkout_started").actor_id == str(alice.user.pk)


def test_a_developer_can_neither_see_nor_pay(stripe, bob, browser):
    client = browser(bob)
    assert client.get(page("billing_payment")).status_code == 403
    assert client.post(page("billing_card")).status_code == 403
    assert client.post(page("billing_pay")).status_code == 403
    assert stripe.requests == []


def test_the_api_lists_only_the_organizations_own_payments(alice, charlie, bearer):
    invoices = {str(invoice.pk): invoice for invoice in (issue(alice), issue(alice, APRIL))}
    issue(charlie)
    warn()
    client = bearer(alice, "billing:read")
    first = client.get("/api/v1/billing/payments?limit=1").json()
    second = client.get(f"/api/v1/billing/payments?cursor={first['next_cursor']}").json()

    items = first["items"] + second["items"]
    assert sorted(item["invoice_id"] for item in items) == sorted(invoices)
    expected = {"method": "allocation", "outcome": "succeeded", "amount": invoices[items[0]["invoice_id"]].total}
    assert items[0].items() >= expected.items()


def test_a_token_pays(stripe, alice, bearer, browser, settings):
    client, invoice = bearer(alice, "billing:read", "billing:write"), issue(alice)
    assert "has no card" in client.post("/api/v1/billing/pay").json()["detail"]
    method = client.get("/api/v1/billing/payment-method").json()
    assert [it["balance"] for it in method["open_invoices"]] == [invoice.total]
    assert "Add card" in text_of(browser(alice), method["card_url"].removeprefix(settings.PUBLIC_URL))
    add_card(stripe, alice, DECLINES)
    run_clock()
    assert client.post("/api/v1/billing/pay").json()["is_charging"]
    assert AuditEvent.objects.get(action="payment.requested").actor_kind == "credential"
