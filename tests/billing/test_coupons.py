"""Operators create coupons, and members redeem them in the console."""

from datetime import UTC, datetime

import pytest
from django.db import ProgrammingError, transaction

from billing.errors import CouponNotUsable
from billing.models import Coupon, Redemption
from billing.services.prices.coupons import add_months, redeem_coupon
from tenants.db_time import database_now
from tenants.scoping import scope
from tests.billing.rows import LONG_AGO, make_price_book
from tests.conftest import web_role
from tests.console.pages import page, text_of
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import add, change

__all__ = ["operator", "site"]

pytestmark = pytest.mark.django_db


def make_coupon(code="WELCOME20", **fields):
    return Coupon.objects.create(code=code, **{"percent_off": 20, "months": 3} | fields)


def test_an_operator_creates_a_coupon_and_changes_only_its_limits(site):
    good = {"code": "ten-euros", "percent_off": "", "amount_off": "10,50", "currency": "eur", "months": 3}
    for bad in ({"code": "short"}, {"currency": ""}, {"amount_off": ""}, {"percent_off": 5}, {"months": 0}):
        assert add(site, Coupon, **good | bad), bad
    assert "too large" in str(add(site, Coupon, **good | {"amount_off": "9" * 15}))
    assert not add(site, Coupon, **good)
    assert add(site, Coupon, **good).keys() == {"code"}
    no_rows = {"redemptions-TOTAL_FORMS": 0, "redemptions-INITIAL_FORMS": 0}
    assert not change(site, Coupon.objects.get(), max_redemptions=5, amount_off="99", **no_rows)
    assert Coupon.objects.values_list("code", "amount_off", "max_redemptions").get() == ("TENEUROS", 1050, 5)


def test_a_member_with_billing_write_redeems_a_code_as_typed(browser, alice, bob):
    make_price_book()
    make_coupon()
    url = page("billing_prices")
    assert "Redeem" not in text_of(browser(bob), url)
    assert browser(bob).post(url, {"code": "WELCOME20"}).status_code == 403
    session = browser(alice)
    assert "No coupon has this code." in session.post(url, {"code": "WELCOME21"}).content.decode()

    assert session.post(url, {"code": " welcome-20 "}).status_code == 302

    assert "Your coupon gives you 20 % off until" in text_of(session, url)
    redemption = Redemption.objects.get()
    assert (redemption.until, redemption.coupon.redemption_count) == (add_months(redemption.since, 3), 1)


def test_each_refusal_says_why(alice, charlie):
    make_coupon(max_redemptions=1)
    make_coupon("TOOLATE1", expires_at=LONG_AGO)
    make_coupon("INDOLLARS", percent_off=0, amount_off=500, currency="USD")
    make_coupon("ONEMORE1")
    redeem_coupon(actor=alice.actor, code="WELCOME20")
    for person, code, reason in (
        (alice, "WELCOME20", "already redeemed"),
        (alice, "ONEMORE1", "Another coupon"),
        (charlie, "WELCOME20", "as often as it allows"),
        (charlie, "TOOLATE1", "expired"),
        (charlie, "INDOLLARS", "billed in EUR"),
        (charlie, "WELCOME\0", "No coupon"),
    ):
        with pytest.raises(CouponNotUsable, match=reason):
            redeem_coupon(actor=person.actor, code=code)


def test_the_web_process_can_neither_list_codes_nor_change_what_they_give(alice, charlie):
    for code in ("WELCOME20", "FORBIRCH", "UNUSED01"):
        make_coupon(code)
    redeem_coupon(actor=charlie.actor, code="FORBIRCH")
    redeem_coupon(actor=alice.actor, code="WELCOME20")
    with web_role():
        scope(organization_id=alice.organization.pk, presented="")
        assert list(Coupon.objects.values_list("code", flat=True)) == ["WELCOME20"]
        with pytest.raises(ProgrammingError, match="permission denied"), transaction.atomic():
            Coupon.objects.update(percent_off=100)


def test_the_web_process_redeems_only_from_now_and_for_the_coupons_months(acorn):
    coupon, now = make_coupon(), database_now()
    with web_role():
        scope(organization_id=acorn.pk, presented="coupon:WELCOME20")
        for since, months in ((LONG_AGO, 3), (add_months(now, 1), 3), (now, 4)):
            with pytest.raises(ProgrammingError, match="row-level security"), transaction.atomic():
                Redemption.objects.create(
                    organization=acorn, coupon=coupon, since=since, until=add_months(since, months)
                )
        Redemption.objects.create(organization=acorn, coupon=coupon, since=now, until=add_months(now, 3))


@pytest.mark.parametrize(("months", "end"), [(1, (2027, 11, 30)), (2, (2027, 12, 31)), (4, (2028, 2, 29))])
def test_a_coupon_ends_on_the_same_day_or_the_last_of_a_shorter_month(months, end):
    assert add_months(datetime(2027, 10, 31, 9, tzinfo=UTC), months) == datetime(*end, 9, tzinfo=UTC)
