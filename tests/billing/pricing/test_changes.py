"""What counts as a price increase."""

from dataclasses import replace

import pytest

from billing.enums import Meter
from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.rating import Tier

ANY, SMALL = (Meter.RUNNING_TIME, ""), (Meter.RUNNING_TIME, "small")
TIERS = {ANY: (Tier(0, 28),), SMALL: (Tier(0, 0), Tier(100, 7, 2))}
PRICES = replace(NO_PRICES, tiers=TIERS, discount_percent=10)


@pytest.mark.parametrize(
    ("dearer", "title"),
    [
        ({"monthly_fee": 1}, "Monthly fee"),
        ({"commitment": 1}, "Monthly minimum"),
        ({"discount_percent": 9}, "Discount"),
        ({"tiers": {ANY: TIERS[ANY]}}, "Running time, small"),
        ({"tiers": TIERS | {SMALL: (Tier(0, 0), Tier(99, 7, 2))}}, "Running time, small"),
        ({"tiers": TIERS | {SMALL: (Tier(0, 0), Tier(100, 4))}}, "Running time, small"),
        ({"tiers": TIERS | {(Meter.STORAGE, ""): (Tier(0, 1),)}}, "Storage"),
    ],
)
def test_an_increase_is_named_and_its_opposite_is_none(dearer, title):
    change = PriceChange(PRICES, replace(PRICES, **dearer), "EUR")

    assert (change.is_increase, [row[0] for row in change.differences]) == (True, [title])
    assert not PriceChange(change.after, change.before, "EUR").is_increase
