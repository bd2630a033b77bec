"""Each way to raise an organization's prices needs notice or its agreement, and is announced."""

from datetime import datetime, timedelta

import pytest
from django.urls import reverse

from billing.models import BillingAccount, PriceBook, Subscription
from tenants import mail
from tenants.db_time import database_now
from tenants.models import AuditEvent, MailKind, Organization, OutgoingMail
from tests.billing.rows import make_price_book
from tests.operator_site.pages import add, change, submit

pytestmark = pytest.mark.django_db

REFUSED = "without the notice of 30 days"


@pytest.fixture(autouse=True)
def prices(plans):
    make_price_book(prices=(), monthly_fee=100)


def in_days(days):
    return database_now().replace(microsecond=0) + timedelta(days=days)


def draft_url(fee, **fields):
    book = PriceBook.objects.create(**{"plan_id": "free", "currency": "EUR", "monthly_fee": fee} | fields)
    return reverse("admin:billing_pricebook_publish", args=[book.pk])


def publish(site, fee, **fields):
    return submit(site, draft_url(fee, **fields), follow=True).text


def take_mails(person):
    rows = OutgoingMail.objects.filter(kind=MailKind.PRICES_RAISED, address=person.user.email)
    texts = [f"{sent.subject} {sent.body}" for sent in map(mail.render, rows) if sent]
    rows.delete()
    return texts


def test_an_increase_waits_is_shown_reaches_new_organizations_and_can_be_cancelled(site, alice, bearer, browser):
    rest, console, start = bearer(alice, "billing:read"), browser(alice), in_days(31)
    assert REFUSED in publish(site, 200, is_agreed=True)
    assert REFUSED in publish(site, 200, valid_from=in_days(29))
    assert not take_mails(alice)

    publish(site, 200, valid_from=start)
    (increase,) = rest.get("/api/v1/billing/prices").json()["increases"]
    assert (datetime.fromisoformat(increase["starts_at"]), increase["monthly_fee"]) == (start, 200)
    assert "<td>€1.00</td><td>€2.00</td>" in console.get("/billing/prices").text
    assert len(take_mails(alice)) == 1

    console.post(reverse("console:organization_new"), {"name": "Late"})
    assert ["“Late” rise" in text for text in take_mails(alice)] == [True]
    late = {"organization": Organization.objects.get(name="Late").pk}
    assert "Higher prices" in console.get(reverse("console:notifications"), late, follow=True).text

    url = draft_url(100)
    assert "This cancels the increase" in site.get(url).text
    submit(site, url)
    assert ["is cancelled" in text for text in take_mails(alice)] == [True, True]
    assert rest.get("/api/v1/billing/prices").json()["increases"] == []


def test_own_prices_end_early_only_by_agreement_and_a_later_rise_behind_them_is_told(site, alice, acorn):
    publish(site, 100, organization=acorn, valid_until=in_days(90))
    publish(site, 200, valid_from=in_days(40))
    assert ["new: €2.00" in text for text in take_mails(alice)] == [True]

    publish(site, 50, organization=acorn)
    assert REFUSED in publish(site, 50, organization=acorn, valid_until=in_days(5))
    assert "is published" in publish(site, 50, organization=acorn, valid_until=in_days(5), is_agreed=True)


def test_a_dearer_plan_and_a_shorter_trial_need_an_agreement(site, alice, acorn):
    make_price_book("team", prices=(), monthly_fee=4900)
    publish(site, 5900, plan_id="team", valid_from=in_days(40))
    assert REFUSED in str(add(site, Subscription, organization=acorn.pk, plan="team"))
    assert not add(site, Subscription, organization=acorn.pk, plan="team", is_agreed="on")
    assert sorted("new: €59.00" in text for text in take_mails(alice)) == [False, True]
    assert "is_agreed" in AuditEvent.objects.get(action="operator.subscription.added").changes

    row, end = Subscription.objects.get(organization=acorn), in_days(90)
    Subscription.objects.filter(pk=row.pk).update(trial_until=end)
    shown = {"initial-trial_until_0": f"{end:%F}", "initial-trial_until_1": f"{end:%T}"}
    deletion = reverse("admin:billing_subscription_delete", args=[row.pk])
    assert REFUSED in site.post(deletion, {"post": "yes"}, follow=True).text
    assert REFUSED in str(change(site, row, **shown))
    assert not change(site, row, **shown, is_agreed="on")


def test_own_prices_give_notice_of_a_dearer_plan(site, alice, acorn):
    make_price_book("team", prices=(), monthly_fee=4900)
    publish(site, 100, plan_id="team", organization=acorn, valid_until=in_days(31))

    assert not add(site, Subscription, organization=acorn.pk, plan="team")
    assert ["new: €49.00" in text for text in take_mails(alice)] == [True]


def test_another_currency_needs_an_agreement_and_brings_its_increases(site, alice, acorn):
    make_price_book(prices=(), currency="JPY", monthly_fee=500)
    publish(site, 600, currency="JPY", valid_from=in_days(40))

    assert "is_agreed" in add(site, BillingAccount, organization=acorn.pk, currency="JPY")
    assert not add(site, BillingAccount, organization=acorn.pk, currency="JPY", is_agreed="on")
    assert ["new: ¥600" in text for text in take_mails(alice)] == [True]


@pytest.mark.parametrize(("closes_in_days", "mails"), [(3, 1), (-3, 0)])
def test_an_organization_is_told_while_it_can_undo_its_closure(site, alice, closes_in_days, mails):
    Organization.objects.filter(pk=alice.organization.pk).update(closes_at=in_days(closes_in_days))
    publish(site, 200, valid_from=in_days(40))
    assert len(take_mails(alice)) == mails
