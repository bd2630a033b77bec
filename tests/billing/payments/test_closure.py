"""A closed organization's customer is deleted at Stripe, once nothing is owed."""

import pytest

from tests.billing.payments.steps import add_card, issue, run_clock
from tests.closing.steps import ORGANIZATION, close, columns_with, end_windows, run_all

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize("was_deleted_before_a_crash", [False, True])
def test_the_customer_goes_after_the_last_payment(stripe, alice, api, was_deleted_before_a_crash):
    issue(alice)
    customer = add_card(stripe, alice).customer_id
    close(api(alice), ORGANIZATION, "Acorn")
    end_windows()
    assert "must be paid" in run_all().waits_for
    run_clock()
    stripe.forced_answers["DELETE", f"/v1/customers/{customer}"] = 500, {"error": {}}
    assert "payment provider" in run_all().waits_for
    stripe.forced_answers.clear()
    if was_deleted_before_a_crash:
        stripe.local("DELETE", f"/v1/customers/{customer}")
    assert (run_all().state, stripe.list("customers"), columns_with(customer)) == ("completed", [], set())
