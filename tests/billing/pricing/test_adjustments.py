"""What late instances cost, and how much of an adjustment a month takes."""

from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from billing.enums import Meter
from billing.pricing.adjustments import OpenAdjustment, apply_adjustments, rate_late_usage
from billing.pricing.rating import ResourceShare, Tier
from billing.pricing.usage import Usage
from tests.billing.pricing.terms import whole
from tests.billing.rows import NOVEMBER

ORDERS, PAYMENTS = UUID(int=1), UUID(int=2)
HUNDRED_FREE = {(Meter.INSTANCES, ""): (Tier(0, 0), Tier(100, 10))}


def instances(count, resource_id=ORDERS):
    return Usage(resource_id, Meter.INSTANCES, "", count)


def apply(net, *amounts):
    adjustments = [OpenAdjustment(UUID(int=number), "Agreed", amount) for number, amount in enumerate(amounts)]
    return apply_adjustments(NOVEMBER, net, adjustments)


@pytest.mark.parametrize(
    ("billed", "book", "amount"),
    [
        (70, {}, 0),
        (71, {}, 10),
        (100, {"monthly_fee": 900}, 300),
        (100, {"discount_percent": 10}, 270),
        (100, {"commitment": 250}, 50),
    ],
)
def test_late_instances_cost_what_they_would_have_added(billed, book, amount):
    assert rate_late_usage(whole(NOVEMBER, HUNDRED_FREE, **book), [instances(billed)], [instances(30)]).amount == amount


def test_resources_share_a_late_charge_that_names_its_month():
    late = [instances(10, PAYMENTS), instances(15), instances(5)]
    charge = rate_late_usage(whole(NOVEMBER, HUNDRED_FREE), [instances(80)], late)
    assert charge.shares == (ResourceShare(ORDERS, 20, 67), ResourceShare(PAYMENTS, 10, 33))
    assert (charge.quantity, charge.reason) == (30, "Instances of November 2026, counted late")


def test_credits_come_last_and_say_when_a_rest_follows():
    assert [(charge.adjustment_id.int, charge.amount, charge.reason) for charge in apply(100, -120, -50, -1, 40)] == [
        (3, 40, "Agreed"),
        (0, -120, "Agreed"),
        (1, -20, "Agreed (the rest follows)"),
    ]


@given(st.integers(0, 1000), st.lists(st.integers(-1000, 1000), max_size=6))
def test_a_month_takes_all_that_leaves_it_at_zero_or_above(net, amounts):
    assert net + sum(charge.amount for charge in apply(net, *amounts)) == max(0, net + sum(amounts))
