"""An average month as a short bill, and a price list for some sizes."""

from datetime import UTC, datetime
from uuid import uuid4

from billing.enums import Meter
from billing.pricing.changes import PriceChange
from billing.pricing.estimates import Footprint
from billing.pricing.examples import Workload, bill_month, narrow_change, narrow_prices
from billing.pricing.rating import PriceList, RedeemedCoupon, Terms, Tier

NOW = datetime(2041, 2, 17, tzinfo=UTC)
TIERS = {
    (Meter.RUNNING_TIME, "small"): (Tier(0, 0), Tier(730, 7)),
    (Meter.RUNNING_TIME, ""): (Tier(0, 11),),
    (Meter.STORAGE, ""): (Tier(0, 10, 730),),
}


def test_a_month_has_one_line_for_all_tiers_and_neither_trial_nor_coupon():
    prices = PriceList(uuid4(), "", TIERS, monthly_fee=1000, commitment=9000, discount_percent=10)
    terms = Terms(NOW, NOW, "Team", prices, trial_until=NOW, coupon=RedeemedCoupon("HALF", NOW, 50))

    bill = bill_month(terms, Workload([Footprint("small", 768, count=2)], instances=5000), {"small": "Small"})

    assert bill.lines == [
        ("Plan Team", 1000),
        ("2 clusters: Small", 730 * 7),
        ("1.5 GiB of disk", 15),
        ("5,000 started instances", 0),
        ("Discount of 10 %", -613),
        ("Rest of the monthly minimum", 9000 - 6125 + 613),
    ]
    assert bill.total == 9000


def test_a_narrowed_list_names_each_given_size_and_no_other():
    narrowed = narrow_prices(PriceList(uuid4(), "", TIERS), ["large"])

    assert narrowed.tiers == {(Meter.RUNNING_TIME, "large"): (Tier(0, 11),), (Meter.STORAGE, ""): (Tier(0, 10, 730),)}


def test_an_increase_concerns_only_buyers_of_its_size():
    dearer = TIERS | {(Meter.RUNNING_TIME, "large"): (Tier(0, 12),)}
    change = PriceChange(PriceList(uuid4(), "", TIERS), PriceList(uuid4(), "", dearer), "EUR")

    assert narrow_change(change, ["large"]).is_increase
    assert not narrow_change(change, ["small"]).is_increase
