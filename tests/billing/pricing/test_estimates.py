"""An estimate is what a resource adds to an average month."""

from uuid import uuid4

from billing.enums import Meter
from billing.pricing.estimates import CurrentPrices, Footprint
from billing.pricing.rating import PriceList, Terms, Tier
from tests.billing.rows import NOVEMBER


def test_an_estimate_has_whole_allowances_and_no_fee_minimum_or_trial():
    tiers = {(Meter.RUNNING_TIME, ""): (Tier(0, 0), Tier(1000, 10)), (Meter.STORAGE, ""): (Tier(0, 1),)}
    prices = PriceList(uuid4(), "Team", tiers, monthly_fee=900, commitment=10**6)
    last_days = Terms(NOVEMBER.since.replace(day=28), NOVEMBER.until, "Team", prices, trial_until=NOVEMBER.until)
    estimate, small = CurrentPrices("EUR", prices, last_days).estimate_month, Footprint("small", 1024)
    assert estimate(small, []) == 730
    assert estimate(small, [small]) == 730 + (2 * 730 - 1000) * 10
    assert estimate(Footprint("small", 1024, is_running=False), [small]) == 730
