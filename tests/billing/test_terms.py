"""Terms follow an organization's plan, price book, trial and coupon to the second."""

from datetime import timedelta

import pytest

from billing.models import Coupon, PastSubscription, Plan, PriceBook, Redemption, Subscription
from billing.pricing.periods import Period
from billing.pricing.rating import rate
from billing.selectors.terms import load_terms
from tenants.db_time import database_now
from tenants.models import Organization
from tests.billing.rows import LONG_AGO, NOVEMBER, backdate, make_price_book

pytestmark = pytest.mark.django_db


def day(number, seconds=0):
    return NOVEMBER.since + timedelta(days=number - 1, seconds=seconds)


def terms_of(organization, period=NOVEMBER, currency="EUR"):
    return load_terms({organization.pk: currency}, period)[organization.pk]


def books_of(organization):
    return [(terms.since, terms.prices and terms.prices.id) for terms in terms_of(organization)]


def test_every_writer_of_a_subscription_leaves_its_history(acorn):
    before = database_now().replace(microsecond=0)
    subscription = Subscription.objects.create(organization=acorn, plan_id="team", created_at=day(10, 1.5))
    subscription.save()
    Subscription.objects.update(trial_until=day(20))
    Subscription.objects.all().delete()

    first, second, third = PastSubscription.objects.order_by("pk").values_list("plan", "trial_until", "until")
    assert (first, second[:2], third[:2]) == ((None, None, day(10, 1)), ("team", None), ("team", day(20)))
    assert before <= second[2] <= third[2] <= database_now()
    # The trial was granted later, so it does not reach back.
    assert [(terms.since, terms.until, terms.plan_name, terms.trial_until) for terms in terms_of(acorn)] == [
        (day(1), day(10, 1), "Free", None),
        (day(10, 1), NOVEMBER.until, "Team", None),
    ]
    assert [terms.plan_name for terms in terms_of(acorn, Period.at(database_now()).next)] == ["Free"]


def test_a_former_plan_without_prices_can_be_deleted(acorn):
    Subscription.objects.create(organization=acorn, plan_id="team", created_at=LONG_AGO).delete()
    Plan.objects.get(pk="team").delete()
    assert [(terms.plan_name, terms.prices) for terms in terms_of(acorn)] == [("team", None)]


def test_the_highest_version_that_has_begun_applies(acorn):
    first = make_price_book(valid_from=day(3))
    make_price_book(version=2, valid_from=day(20))
    third = make_price_book(version=3, valid_from=day(12, 7))
    make_price_book(currency="JPY", version=4, valid_from=day(25))
    PriceBook.objects.create(plan_id="free", currency="EUR", valid_from=day(26))
    assert books_of(acorn) == [(day(1), None), (day(3), first.pk), (day(12, 7), third.pk)]


def test_an_organizations_own_book_applies_to_it_alone_until_it_ends(acorn, birch):
    common = make_price_book()
    first = make_price_book(organization=acorn, valid_from=day(5))
    second = make_price_book(organization=acorn, version=2, valid_from=day(7), valid_until=day(9))
    assert books_of(acorn) == [(day(1), common.pk), (day(5), first.pk), (day(7), second.pk), (day(9), common.pk)]
    assert books_of(birch) == [(day(1), common.pk)]


def test_trials_and_coupons_cut_the_terms(acorn):
    Subscription.objects.create(organization=acorn, plan_id="team", created_at=LONG_AGO, trial_until=day(8, 0.5))
    coupon = Coupon.objects.create(code="WELCOME1", amount_off=500, currency="EUR", months=1)
    Redemption.objects.create(organization=acorn, coupon=coupon, since=day(15), until=day(45))
    assert [(terms.since, terms.trial_until, bool(terms.coupon)) for terms in terms_of(acorn)] == [
        (day(1), day(8), False),
        (day(8), None, False),
        (day(15), None, True),
    ]
    assert not any(terms.coupon for terms in terms_of(acorn, currency="JPY"))


def test_nothing_is_due_for_the_time_before_an_organization_existed(acorn):
    make_price_book(monthly_fee=3000, commitment=6000)
    backdate(acorn, day(21))

    def amounts(period):
        return [charge.amount for terms in terms_of(acorn, period) for charge in rate(terms, [], until=period.until)]

    assert (amounts(NOVEMBER.previous), amounts(NOVEMBER), amounts(NOVEMBER.next)) == ([], [1000, 1000], [3000, 3000])


def test_a_thousand_organizations_take_one_query(plans, django_assert_num_queries):
    organizations = Organization.objects.bulk_create(Organization(name=f"Team {number}") for number in range(1000))
    Subscription.objects.bulk_create(
        Subscription(organization=organization, plan_id="team", created_at=day(9)) for organization in organizations
    )
    make_price_book("team")
    make_price_book("team", organization=organizations[0])
    with django_assert_num_queries(1):
        terms = load_terms({organization.pk: "EUR" for organization in organizations}, NOVEMBER)
    assert [len(parts) for parts in terms.values()] == [2] * 1000
