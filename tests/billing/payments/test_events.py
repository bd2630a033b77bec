"""The public route for Stripe's events."""

import json
from datetime import timedelta

import pytest

from billing.models import Payer, Payment, ProviderEvent
from billing.services.collecting import collection
from tenants.db_time import database_now
from tests.billing.payments.steps import DAY, DECLINES, add_card, issue, run_clock, send, sign, state_of
from tests.periodic_jobs import JOBS

pytestmark = pytest.mark.django_db


def build_event(customer_id, event_id="evt_1", kind="payment_intent.succeeded"):
    return json.dumps({"id": event_id, "type": kind, "data": {"object": {"customer": customer_id, "amount": 10**9}}})


@pytest.fixture
def payer(stripe, alice):
    """An organization with a card, whose next check is a day away."""
    row = add_card(stripe, alice)
    run_clock()
    return row


def test_real_events_in_reverse_order_and_repeated_change_nothing(stripe, alice):
    invoice = issue(alice)
    customer_id = add_card(stripe, alice, DECLINES).customer_id
    run_clock()
    add_card(stripe, alice)
    run_clock()
    events = {}
    while len(events) < 2:
        body, signature = stripe.events.get(timeout=60)
        if (event := json.loads(body))["data"]["object"].get("customer") == customer_id:
            events[event["type"]] = body, signature

    news = []
    for kind in ("payment_intent.succeeded", "payment_intent.payment_failed") * 2:
        assert send(*events[kind]).status_code == 204
        news.append(JOBS["payments"].is_due())
        run_clock()

    assert news == [True, True, False, False]
    assert (state_of(invoice), Payment.objects.count(), ProviderEvent.objects.count()) == (("Paid", 0), 2, 2)


def test_an_event_reaches_only_its_own_organization_and_its_content_is_not_believed(stripe, payer, alice, charlie):
    add_card(stripe, charlie)
    run_clock()
    assert send(build_event(payer.customer_id)).status_code == 204
    assert list(Payer.objects.filter(due_at__lte=database_now())) == [payer]
    run_clock()
    assert not Payment.objects.exists()


@pytest.mark.parametrize("customer_id", ["cus_of_another_product", "", None, {"id": "cus_1"}])
def test_an_event_about_something_else_is_accepted_and_not_stored(payer, customer_id):
    assert send(build_event(customer_id)).status_code == 204
    assert not ProviderEvent.objects.exists()
    assert not JOBS["payments"].is_due()


def test_bad_requests_are_refused_and_have_no_effect(payer):
    body = build_event(payer.customer_id)
    refused = {
        "no signature": (body, ""),
        "malformed signature": (body, "t=soon,v1"),
        "signature beyond ASCII": (body, "t=1,v1=é"),
        "wrong secret": (body, sign(body, "whsec_other")),
        "changed body": (body + " ", sign(body)),
        "replayed": (body, sign(body, ahead_seconds=-400)),
        "from the future": (body, sign(body, ahead_seconds=400)),
        "old signature with a new time": (
            body,
            f"t={int(database_now().timestamp())},{sign(body, ahead_seconds=-400)}",
        ),
        "not text": (b"\xff", sign(body)),
        "not JSON": ("{", None),
        "not an event": ("[]", None),
    }
    assert {name: send(*request).status_code for name, request in refused.items()} == dict.fromkeys(refused, 400)
    assert send(body + " " * 2_000_000, None).status_code == 413
    assert not ProviderEvent.objects.exists()
    assert not JOBS["payments"].is_due()


def test_an_installation_without_stripe_refuses_events():
    response = send(build_event("cus_1"))
    assert (response.status_code, response.json()["code"]) == (409, "conflict")


def test_ids_are_deleted_when_stripe_can_no_longer_repeat_them():
    for name, age in (("old", 32 * DAY), ("new", timedelta(0))):
        ProviderEvent.objects.create(id=name, received_at=database_now() - age)
    assert (collection.delete_old_events(), ProviderEvent.objects.get().pk) == (1, "new")
