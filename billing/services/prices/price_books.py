"""Drafts and publishes price books."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import Max

from billing.models import Price, PriceBook
from billing.pricing.changes import PriceChange
from billing.selectors.price_changes import load_changes_by_book, load_prices, query_organizations_on
from billing.services.prices.price_mails import PriceNotice
from billing.services.prices.price_notice import giving_notice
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
def publish_book(*, actor: Actor, book_id: UUID, needs_notice: bool = True) -> PriceBook:
    """Give a draft the next version, and freeze it. Without a `valid_from`, it applies from this second.

    The organizations for which it adds or cancels an increase get a mail.

    Raises:
        Conflict: it is published already.
        InvalidRequest: its dates are in the past or in the wrong order, it raises prices too soon, or it is a
            discount on nothing.
    """
    book, _ = _publish(book_id, needs_notice=needs_notice)
    changes = {"version": (None, book.version), "valid_from": (None, book.valid_from)}
    audit.record(actor, action="operator.pricebook.published", target=book, changes=changes)
    return book


def preview_publication(book_id: UUID) -> tuple[dict[UUID, PriceChange], list[PriceNotice]]:
    """Return how a draft would change each organization's prices, and the mails. Raises like `publish_book`."""
    with transaction.atomic():
        book, announcements = _publish(book_id, needs_notice=True)
        changes = load_changes_by_book(book)
        transaction.set_rollback(True)
    if book.valid_from != book.published_at:
        return changes, announcements
    # The prices in force may have begun in this very second, and the confirmation must find the same ones.
    in_force = load_prices({key: change.currency for key, change in changes.items()}, database_now())
    return {key: replace(change, before=in_force[key]) for key, change in changes.items()}, announcements


def _publish(book_id: UUID, *, needs_notice: bool) -> tuple[PriceBook, list[PriceNotice]]:
    book = PriceBook.objects.select_for_update(no_key=True).get(pk=book_id)
    if book.published_at:
        raise Conflict("This price book is published already. To change a price, draft a new version.")
    reached, is_waived = query_organizations_on(book.plan_id), not needs_notice
    advice = "Give the draft a later “Valid from”."
    if book.organization_id:
        reached, is_waived = reached.filter(pk=book.organization_id), is_waived or book.is_agreed
        advice = "Give the draft later dates, or select “Agreed with the organization”."
    # Its lock also keeps two publications from taking the same version.
    with giving_notice(reached.values_list("pk", flat=True), is_waived=is_waived, advice=advice) as announcements:
        versions = PriceBook.objects.filter(plan=book.plan, organization=book.organization, currency=book.currency)
        book.version = versions.aggregate(last=Max("version", default=0))["last"] + 1
        book.published_at = database_now().replace(microsecond=0)
        book.valid_from = book.valid_from or book.published_at
        _require_dates(book.valid_from, book.valid_until, now=book.published_at)
        book.inherits_prices = is_only_discount(book)
        if book.inherits_prices:
            _require_plan_prices(book)
        book.save()
    return book, announcements


def is_only_discount(book: PriceBook) -> bool:
    """Return whether a book has a discount, but neither a fee nor a price to take it from."""
    return bool(book.discount_percent) and not book.monthly_fee and not book.prices.exists()


def _require_plan_prices(book: PriceBook) -> None:
    if not book.organization_id:
        raise InvalidRequest(
            "This book has a discount but no prices, so all would be free. Add prices, or name an organization."
        )
    of_plan = PriceBook.objects.filter(plan=book.plan, organization=None, currency=book.currency)
    if not of_plan.filter(published_at__isnull=False, valid_from__lte=book.valid_from).exists():
        raise InvalidRequest(
            f"The plan {book.plan} has no prices in {book.currency} when this discount begins, so all would be free. "
            "Publish them first, or add prices to this book."
        )


def _require_dates(valid_from: datetime, valid_until: datetime | None, *, now: datetime) -> None:
    if valid_from < now:
        raise InvalidRequest("Prices cannot apply to the past. Give the draft a later “Valid from”, or none.")
    if valid_until and valid_until <= valid_from:
        raise InvalidRequest("The prices would end before they begin. Give the draft a later “Valid until”, or none.")
