"""Operators draft and publish price books. The database guards them from then on."""

from datetime import timedelta

import pytest
from django.core.management import call_command
from django.db import IntegrityError, transaction
from django.urls import reverse

from billing.enums import Meter
from billing.models import Plan, Price, PriceBook
from billing.pricing.estimates import Footprint
from billing.selectors.accounts import find_account
from billing.selectors.prices import get_prices
from billing.services.accounts import store_default_currency
from billing.services.prices.price_books import draft_next_version, preview_publication, publish_book
from common.errors import Conflict, InvalidRequest
from provisioning.domain.catalogue import SIZES
from tenants.actor import SYSTEM
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tenants.scoping import scope
from tests.billing.rows import LONG_AGO, make_price_book
from tests.conftest import web_role
from tests.factories import make_person
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import initial_form_data, submit
from tests.provisioning.conftest import fake_local_region, region

__all__ = ["fake_local_region", "operator", "region", "site"]

pytestmark = pytest.mark.django_db


def draft(site, *prices, **fields):
    """Send the form of a new book, with the prices of a small cluster's hour unless they say otherwise."""
    data = {"plan": "free", "currency": "EUR", "discount_percent": 0, **fields}
    data |= {"prices-TOTAL_FORMS": len(prices), "prices-INITIAL_FORMS": 0}
    for number, price in enumerate(prices):
        row = {"meter": "running_time", "size": "small", "above": 0, "price": "1", "per": 1, **price}
        data |= {f"prices-{number}-{name}": value for name, value in row.items()}
    return site.post(reverse("admin:billing_pricebook_add"), data)


def act(site, action, book):
    return submit(site, reverse(f"admin:billing_pricebook_{action}", args=[book.pk]), follow=True).content.decode()


def test_an_operator_drafts_publishes_and_copies_a_book(site, alice, settings):
    settings.BILLING_NOTICE_DAYS = 0
    assert draft(site, {"price": "0,07", "above": 10}, currency=" eur", monthly_fee="1,200.50").status_code == 302
    first = PriceBook.objects.get()
    assert get_prices(alice.actor).current is None
    assert 'value="1200.50"' in site.get(page_of(first)).content.decode()

    published = act(site, "publish", first)
    assert "10 hours a month included, then €0.07 per hour" in published
    assert "€1,200.50" in published
    assert site.post(page_of(first), {}).status_code == 403
    assert get_prices(alice.actor).current.prices.title == "Free EUR, version 1"

    act(site, "copy", first)
    second = PriceBook.objects.get(version=None)
    price = {"id": second.prices.get().pk, "meter": "running_time", "size": "", "above": 0, "price": "2", "per": 1}
    data = initial_form_data(site, page_of(second)) | {"prices-TOTAL_FORMS": 1, "prices-INITIAL_FORMS": 1}
    assert site.post(page_of(second), data | {f"prices-0-{key}": price[key] for key in price}).status_code == 302
    act(site, "publish", second)
    current = get_prices(alice.actor).current
    assert (current.prices.title, current.prices.monthly_fee) == ("Free EUR, version 2", 120050)
    assert [rule.text for rule in current.rules] == ["€2.00 per hour"]
    assert AuditEvent.objects.filter(action="operator.pricebook.published").count() == 2


def test_a_preview_compares_with_a_book_of_the_same_second(acorn, monkeypatch):
    now = database_now().replace(microsecond=0)
    monkeypatch.setattr("billing.services.prices.price_books.database_now", lambda: now)
    second = draft_next_version(actor=SYSTEM, book_id=make_price_book(valid_from=now).pk)

    assert preview_publication(second.pk)[0][acorn.pk].before.title == "Free EUR, version 1"


@pytest.mark.parametrize(("currency", "typed", "stored"), [("JPY", "1 200", 1200), ("KWD", "0.125", 125)])
def test_amounts_are_typed_in_major_units(site, currency, typed, stored):
    draft(site, {"price": typed}, currency=currency, commitment=typed)
    assert Price.objects.values_list("price", "book__commitment").get() == (stored, stored)


def test_a_bad_draft_is_refused_with_a_sentence(site):
    for prices, fields, sentence in (
        ([{"price": "0.005"}], {}, "Enter an amount"),
        ([{"price": "-1"}], {}, "Enter an amount"),
        ([{"price": "9" * 30}], {}, "Enter an amount"),
        ([{"price": "10,000,000"}], {}, "Enter less than €10,000,000.00."),
        ([], {"monthly_fee": "9" * 15}, "Enter less than €10,000,000,000.00."),
        ([{"per": 0}], {}, "greater than or equal to 1"),
        ([{"size": "smal"}], {}, "Select a valid choice"),
        ([{"meter": "storage"}], {}, "Only running time has a price by size."),
        ([{}, {"price": "2"}], {}, "duplicate"),
        ([{}], {"currency": "EUX"}, "three letters"),
        ([], {"is_agreed": "on"}, "Only a price book for a single organization can be marked as agreed."),
        ([], {"discount_percent": 101}, "at most 100 percent"),
        ([], {"valid_until_0": "2999-01-01", "valid_until_1": "00:00"}, "Only a book for one organization can end."),
    ):
        assert sentence in draft(site, *prices, **fields).content.decode(), sentence
    assert not PriceBook.objects.exists()


def test_a_book_is_published_once_and_never_for_the_past(acorn):
    book = PriceBook.objects.create(plan_id="free", organization=acorn, currency="EUR", valid_from=LONG_AGO)
    rows, tomorrow = PriceBook.objects.all(), database_now() + timedelta(days=1)
    with pytest.raises(InvalidRequest, match="past"):
        publish_book(actor=SYSTEM, book_id=book.pk)
    with pytest.raises(IntegrityError, match="not_backdated"), transaction.atomic():
        rows.update(published_at=database_now(), version=1)
    rows.update(valid_from=tomorrow, valid_until=tomorrow)
    with pytest.raises(InvalidRequest, match="end before"):
        publish_book(actor=SYSTEM, book_id=book.pk)
    rows.update(valid_until=None)
    assert publish_book(actor=SYSTEM, book_id=book.pk).valid_from == tomorrow
    with pytest.raises(Conflict):
        publish_book(actor=SYSTEM, book_id=book.pk)


def test_the_database_refuses_any_change_of_a_published_book(plans):
    book, empty = make_price_book(), make_price_book("team", prices=())
    other = PriceBook.objects.create(plan_id="free", currency="EUR")
    Price.objects.create(book=other, meter=Meter.BACKUP_STORAGE, price=1)
    for change in (
        lambda: PriceBook.objects.filter(pk=book.pk).update(published_at=None),
        empty.delete,
        lambda: book.prices.update(price=1),
        lambda: book.prices.update(book=other),
        lambda: other.prices.update(book=book),
        book.prices.all().delete,
        lambda: Price.objects.create(book=book, meter=Meter.BACKUP_STORAGE, price=1),
    ):
        with pytest.raises(IntegrityError, match="cannot change"), transaction.atomic():
            change()
    assert other.delete()[0] == 2


def test_the_web_process_reads_neither_drafts_nor_another_organizations_prices(acorn, birch):
    visible = {make_price_book().pk, make_price_book(organization=acorn).pk}
    make_price_book(organization=birch)
    PriceBook.objects.create(plan_id="free", currency="EUR")
    with web_role():
        scope(organization_id=acorn.pk)
        assert set(PriceBook.objects.values_list("pk", flat=True)) == visible
        assert set(Price.objects.values_list("book", flat=True)) == visible


@pytest.mark.usefixtures("plans", "fake_local_region")
def test_only_a_new_installation_gets_starting_prices(settings, acorn):
    settings.BILLING_CURRENCY = "CHF"
    call_command("bootstrap")
    assert not PriceBook.objects.exists()

    Plan.objects.all().delete()
    call_command("bootstrap")
    call_command("bootstrap")

    assert sorted(map(str, PriceBook.objects.all())) == ["Free CHF, version 1", "Team CHF, version 1"]
    free, micro = get_prices(make_person().actor).current, Footprint("micro", 1024)
    assert {size.slug for size in SIZES} <= {rule.size for rule in free.rules}
    assert free.estimate_month(micro, others=[]) == 0
    assert free.estimate_month(micro, others=[micro]) > 0


@pytest.mark.usefixtures("plans")
@pytest.mark.parametrize(("first", "expected"), [("EUR", "EUR"), ("USD", "CHF")], ids=["priced", "without prices"])
def test_an_organization_keeps_a_default_currency_that_had_prices(settings, first, expected):
    make_price_book()
    organization = make_person().organization
    settings.BILLING_CURRENCY = first
    store_default_currency()

    settings.BILLING_CURRENCY = "CHF"

    assert find_account(organization.pk).currency == expected
