"""Which declines are tried again, and what an organization learns about them."""

import pytest

from billing.models import Payment
from billing.services.collecting import cards
from common.errors import Conflict
from provisioning.services.closing.export import stream_export
from tests.billing.invoice_rows import make_draft
from tests.billing.payments.steps import (
    APRIL,
    DAY,
    DECLINES,
    add_card,
    issue,
    list_taken,
    run_clock,
)
from tests.closing.steps import unzip
from tests.console.pages import page, text_of

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize(
    ("decline", "shown"),
    [
        ({"decline_code": "stolen_card"}, "generic_decline"),
        ({"decline_code": "do_not_honor", "advice_code": "do_not_try_again"}, "do_not_honor"),
    ],
)
def test_a_refused_card_is_tried_for_no_invoice_until_it_changes(stripe, alice, bearer, browser, decline, shown):
    invoices, stripe.decline = (issue(alice), issue(alice, APRIL)), decline
    add_card(stripe, alice, DECLINES)
    run_clock()
    run_clock(2 * DAY)
    assert Payment.objects.get().failure_code == decline["decline_code"]
    client = bearer(alice, "billing:read", "billing:write")
    assert "not tried again" in client.post("/api/v1/billing/pay").json()["detail"]
    assert client.get("/api/v1/billing/payment-method").json()["open_invoices"][1]["stop_reason"] == "card_refused"
    assert client.get("/api/v1/billing/payments").json()["items"][0]["failure_code"] == shown
    assert "stolen" not in text_of(browser(alice), page("billing_payment"))
    add_card(stripe, alice)
    run_clock()
    assert list_taken(stripe) == [it.total for it in invoices]


def test_the_export_hides_the_same_codes(alice):
    # A final invoice would be rendered as a PDF, which is slow.
    fields = {"method": "card", "outcome": "failed", "amount": 1, "failure_code": "stolen_card"}
    Payment.objects.create(organization=alice.organization, invoice=make_draft(alice.organization), **fields)
    exported = str(unzip(b"".join(stream_export(alice.organization))))
    assert ("stolen" in exported, "generic_decline" in exported) == (False, True)


def test_attempts_are_capped_even_if_the_card_is_entered_again(stripe, alice):
    issue(alice)
    add_card(stripe, alice, DECLINES)
    run_clock()
    for _ in range(7):
        cards.request_payment(actor=alice.actor)
        run_clock()
    with pytest.raises(Conflict, match="declined 8 times"):
        cards.request_payment(actor=alice.actor)
    add_card(stripe, alice, DECLINES)
    run_clock(2 * DAY)
    assert len(stripe.list("charges")) == 8
