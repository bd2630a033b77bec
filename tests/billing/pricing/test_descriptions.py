"""A price list in words."""

from uuid import uuid4

from billing.enums import Meter
from billing.pricing.descriptions import describe_coupon, describe_prices
from billing.pricing.rating import PriceList, Tier


def test_a_price_list_names_sizes_allowances_and_tiers():
    tiers = {
        (Meter.INSTANCES, ""): (Tier(0, 0), Tier(1000, 5, 100), Tier(9000, 4, 100)),
        (Meter.RUNNING_TIME, ""): (Tier(0, 3),),
        (Meter.RUNNING_TIME, "small"): (Tier(0, 7),),
    }
    small, other, instances = describe_prices(PriceList(uuid4(), "Team", tiers), "EUR")
    assert (small.title, small.text) == ("Running time, small", "€0.07 per hour")
    assert other.title == "Running time, any other size"
    assert instances.text == (
        "1,000 instances a month included, then €0.05 per 100 instances, "
        "then €0.04 per 100 instances beyond 9,000 a month"
    )


def test_a_coupon_gives_a_percentage_or_an_amount():
    assert (describe_coupon(20, 0, ""), describe_coupon(0, 500, "JPY")) == ("20 % off", "¥500 off a month")
