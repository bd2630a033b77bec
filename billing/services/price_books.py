"""Drafts and publishes price books."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import Max

from billing.models import Plan, Price, PriceBook
from billing.pricing.changes import PriceChange
from billing.selectors.price_changes import load_changes_by_book, load_price_changes, load_prices
from billing.services.price_mails import announce_increases
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now


@transaction.atomic
def draft_next_version(*, actor: Actor, book_id: UUID) -> PriceBook:
    """Return a new draft with a book's content, and without its dates."""
    source = PriceBook.objects.filter(pk=book_id)
    content = source.values("plan_id", "organization_id", "currency", "monthly_fee", "commitment", "discount_percent")
    draft = PriceBook.objects.create(**content.get())
    prices = Price.objects.filter(book_id=book_id).values("meter", "size", "above", "price", "per")
    Price.objects.bulk_create(Price(book=draft, **price) for price in prices)
    audit.record(actor, action="operator.pricebook.added", target=draft, changes={"copy_of": (None, book_id)})
    return draft


@transaction.atomic
def publish_book(*, actor: Actor, book_id: UUID) -> PriceBook:
    """Give a draft the next version, and freeze it. Without a `valid_from`, it applies from this second.

    The organizations whose prices rise when it begins or ends get a mail.

    Raises:
        Conflict: it is published already.
        InvalidRequest: its dates are in the past, or in the wrong order.
    """
    book = _freeze(book_id)
    assert book.valid_from is not None
    changes = {"version": (None, book.version), "valid_from": (None, book.valid_from)}
    audit.record(actor, action="operator.pricebook.published", target=book, changes=changes)
    announce_increases(load_changes_by_book(book), book.valid_from)
    if book.organization_id and book.valid_until:
        announce_increases(load_price_changes([book.organization_id], book.valid_until), book.valid_until)
    return book


def preview_publication(book_id: UUID) -> dict[UUID, PriceChange]:
    """Return how publishing a draft would change each organization's prices. Raises like `publish_book`."""
    with transaction.atomic():
        book = _freeze(book_id)
        changes = load_changes_by_book(book)
        transaction.set_rollback(True)
    if book.valid_from != book.published_at:
        return changes
    # The prices in force may have begun in this very second, and the confirmation must find the same ones.
    in_force = load_prices({key: change.currency for key, change in changes.items()}, database_now())
    return {key: replace(change, before=in_force[key]) for key, change in changes.items()}


def _freeze(book_id: UUID) -> PriceBook:
    book = PriceBook.objects.select_for_update(no_key=True).get(pk=book_id)
    if book.published_at:
        raise Conflict("This price book is published already. To change a price, draft a new version.")
    # The plan's lock keeps two publications from taking the same version.
    Plan.objects.select_for_update(no_key=True).get(pk=book.plan_id)
    versions = PriceBook.objects.filter(plan=book.plan, organization=book.organization, currency=book.currency)
    book.version = versions.aggregate(last=Max("version", default=0))["last"] + 1
    book.published_at = database_now().replace(microsecond=0)
    book.valid_from = book.valid_from or book.published_at
    _require_dates(book.valid_from, book.valid_until, now=book.published_at)
    book.save()
    return book


def _require_dates(valid_from: datetime, valid_until: datetime | None, *, now: datetime) -> None:
    if valid_from < now:
        raise InvalidRequest("Prices cannot apply to the past. Give the draft a later “Valid from”, or none.")
    if valid_until and valid_until <= valid_from:
        raise InvalidRequest("The prices would end before they begin. Give the draft a later “Valid until”, or none.")
