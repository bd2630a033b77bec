"""Rating: worked examples, and what holds for any prices and usage."""

from dataclasses import replace
from datetime import date, timedelta
from fractions import Fraction
from itertools import accumulate
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from billing.enums import ChargeKind, Meter
from billing.pricing.descriptions import describe_charge
from billing.pricing.money import format_money
from billing.pricing.periods import Period
from billing.pricing.rating import RedeemedCoupon, Tier, rate, rate_month
from billing.pricing.usage import UNITS, Usage
from tests.billing.pricing.terms import whole
from tests.billing.rows import NOVEMBER

ORDERS = UUID(int=1)
SECOND = timedelta(seconds=1)


def hours(count):
    return [Usage(ORDERS, Meter.RUNNING_TIME, "small", count * 3600)]


def lines(terms, usage):
    return [(describe_charge(charge), charge.amount) for charge in rate(terms, usage, until=terms.until)]


def total(terms, usage):
    return sum(amount for _, amount in lines(terms, usage))


amounts = st.integers(0, 10**6)
percents = st.integers(0, 100)
periods = st.dates(date(2024, 1, 1), date(2104, 12, 31)).map(lambda day: Period(day.replace(day=1)))
flat_tiers = st.builds(Tier, st.just(0), amounts, st.integers(1, 1000)).map(lambda tier: (tier,))
usages = st.lists(
    st.builds(
        Usage, st.integers(1, 4).map(lambda n: UUID(int=n)), st.sampled_from(Meter), st.just(""), st.integers(0, 10**11)
    ),
    max_size=8,
)


@st.composite
def graduated_tiers(draw):
    bounds = accumulate(draw(st.lists(st.integers(1, 10**4), max_size=3)), initial=0)
    return tuple(Tier(above, draw(amounts), draw(st.integers(1, 1000))) for above in bounds)


def by_meter(tiers):
    return st.fixed_dictionaries({(meter, ""): tiers for meter in Meter})


@st.composite
def moments_in(draw, period):
    return period.since + draw(st.integers(1, (period.until - period.since) // SECOND - 1)) * SECOND


@st.composite
def any_terms(draw):
    period = draw(periods)
    book = {"monthly_fee": draw(amounts), "commitment": draw(amounts), "discount_percent": draw(percents)}
    coupon = RedeemedCoupon("WELCOME20", period.until)
    coupons = [None, replace(coupon, percent_off=draw(percents)), replace(coupon, amount_off=draw(amounts) ** 2)]
    return replace(
        whole(period, draw(by_meter(graduated_tiers())), **book),
        since=draw(st.just(period.since) | moments_in(period)),
        trial_until=draw(st.sampled_from([None, None, period.until])),
        coupon=draw(st.sampled_from(coupons)),
    )


@given(any_terms(), usages)
def test_shares_add_up_to_their_line_and_to_each_resources_usage(terms, usage):
    charges = [charge for charge in rate(terms, usage, until=terms.until) if charge.meter]
    for charge in charges:
        assert sum(share.amount for share in charge.shares) == charge.amount
        assert sum(share.quantity for share in charge.shares) == charge.quantity
    for key in {(used.meter, used.resource_id) for used in usage}:
        rated = [share.quantity for each in charges for share in each.shares if (each.meter, share.resource_id) == key]
        assert sum(rated) == sum(used.quantity for used in usage if (used.meter, used.resource_id) == key)


@given(any_terms(), usages)
def test_a_line_is_rounded_once_and_half_up(terms, usage):
    for charge in rate(terms, usage, until=terms.until):
        if charge.tier:
            exact = Fraction(charge.quantity * charge.tier.price, UNITS[charge.meter].quantity * charge.tier.per)
            assert -Fraction(1, 2) < charge.amount - exact <= Fraction(1, 2)


@given(any_terms(), usages)
def test_reductions_leave_the_shares_and_never_go_below_zero(terms, usage):
    plain = replace(
        terms, prices=replace(terms.prices, commitment=0, discount_percent=0), trial_until=None, coupon=None
    )

    def shares(terms):
        return [charge.shares for charge in rate(terms, usage, until=terms.until) if charge.shares]

    assert shares(terms) == shares(plain)
    assert total(terms, usage) == 0 if terms.trial_until else total(terms, usage) >= 0


@given(st.data(), periods, by_meter(flat_tiers), amounts, percents, usages, usages)
def test_splitting_a_month_at_any_second_changes_only_rounding(data, period, tiers, fee, discount, early, late):
    terms, cut = whole(period, tiers, monthly_fee=fee, discount_percent=discount), data.draw(moments_in(period))
    split = total(replace(terms, until=cut), early) + total(replace(terms, since=cut), late)
    # Each of three ratings has at most a fee, a discount and a line for each meter. Each line is off by at most half.
    assert abs(split - total(terms, early + late)) <= 3 * (len(Meter) + 2) / 2


@pytest.mark.parametrize(("is_trial", "amounts"), [(False, [0, 0, 20]), (True, [0, 0])])
def test_a_change_of_terms_takes_no_allowance_away_and_a_trial_uses_none(is_trial, amounts):
    terms = whole(NOVEMBER, {(Meter.INSTANCES, ""): (Tier(0, 0), Tier(100, 1))})
    cut, used = terms.since + timedelta(minutes=8), [Usage(ORDERS, Meter.INSTANCES, "", 60)]
    parts = [
        (replace(terms, until=cut, trial_until=cut if is_trial else None), used),
        (replace(terms, since=cut), used),
    ]

    assert [charge.amount for charge in rate_month(parts, until=terms.until)] == amounts


def test_small_amounts_are_added_before_they_are_rounded():
    terms = whole(NOVEMBER, {(Meter.INSTANCES, ""): (Tier(0, 40, 1000),)})
    assert total(terms, [Usage(ORDERS, Meter.INSTANCES, "", 10)] * 12_500) == 5000


@pytest.mark.parametrize(("year", "days"), [(2027, 28), (2028, 29), (2100, 28)])
def test_february_has_its_own_length(year, days):
    terms = whole(Period(date(year, 2, 1)), monthly_fee=28 * 29)
    assert total(terms, []) == 28 * 29
    assert total(replace(terms, until=terms.since + timedelta(days=1)), []) == 28 * 29 // days


@pytest.mark.parametrize(("currency", "text"), [("JPY", "¥1,235"), ("EUR", "€12.35"), ("KWD", "KWD1.235")])
def test_amounts_are_rounded_to_the_currencys_minor_unit(currency, text):
    half_an_hour = [Usage(ORDERS, Meter.RUNNING_TIME, "small", 1800)]
    terms = whole(NOVEMBER, {(Meter.RUNNING_TIME, ""): (Tier(0, 2469),)})
    assert format_money(total(terms, half_an_hour), currency) == text


def test_the_discount_comes_first_then_the_minimum_then_the_coupon():
    terms = whole(NOVEMBER, monthly_fee=1000, discount_percent=10, commitment=5000)
    assert lines(replace(terms, coupon=RedeemedCoupon("WELCOME20", terms.until, percent_off=20)), hours(30)) == [
        ("Plan Team", 1000),
        ("Running time, small", 3000),
        ("Discount of 10 %", -400),
        ("Rest of the monthly minimum", 1400),
        ("Coupon WELCOME20", -1000),
    ]
    assert lines(replace(terms, trial_until=terms.until), hours(90))[2:] == [
        ("Discount of 10 %", -1000),
        ("Trial", -9000),
    ]


def test_the_minimum_and_a_coupons_amount_accrue_by_the_second():
    terms = replace(whole(NOVEMBER, commitment=3000), coupon=RedeemedCoupon("TENEUROS", NOVEMBER.until, amount_off=900))
    charges = rate(terms, [], until=NOVEMBER.since + timedelta(days=10))
    assert [(each.kind, each.amount) for each in charges] == [(ChargeKind.COMMITMENT, 1000), (ChargeKind.COUPON, -300)]
