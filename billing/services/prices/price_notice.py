"""The notice of price increases. Whatever changes an organization's prices runs inside `giving_notice`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.db import connection, transaction

from billing.pricing.schedule import PriceSchedule
from billing.selectors.price_changes import load_schedules
from billing.services.prices.price_mails import PriceNotice, announce
from common.errors import InvalidRequest
from tenants.db_time import database_now


@contextmanager
def giving_notice(
    organization_ids: Iterable[UUID], *, is_waived: bool, advice: str = ""
) -> Iterator[list[PriceNotice]]:
    """Compare the prices before and after the block, and announce each increase that is new, changed or gone.

    The yielded list has the announcements after the block.

    Raises:
        InvalidRequest: the notice is too short and not waived. The block is rolled back. The message ends in `advice`.
    """
    with transaction.atomic():
        with connection.cursor() as cursor:
            # Two changes that are harmless alone may raise prices together.
            cursor.execute("SELECT pg_advisory_xact_lock(hashtext('flowplane.prices'))")
        keys, now = list(organization_ids), database_now().replace(microsecond=0)
        # An increase in this very second needs the prices before it.
        since = now - timedelta(seconds=1)
        before = load_schedules(keys, since)
        announcements: list[PriceNotice] = []
        yield announcements
        after, days = load_schedules(keys, since), settings.BILLING_NOTICE_DAYS
        until = now + timedelta(days=days)
        if (
            days
            and not is_waived
            and any(after[it].breaks_notice(before[it], now=now, notice_until=until) for it in keys)
        ):
            raise InvalidRequest(
                f"This raises prices without the notice of {days} days (BILLING_NOTICE_DAYS), "
                f"which would end on {until:%Y-%m-%d at %H:%M} UTC. {advice}"
            )
        announcements.extend(it for key in keys for it in _compare(key, before[key], after[key], now))
        announce(announcements)


def _compare(key: UUID, before: PriceSchedule, after: PriceSchedule, now: datetime) -> Iterator[PriceNotice]:
    old, new = before.list_increases(), after.list_increases()
    yield from (PriceNotice(key, at, is_cancelled=True) for at in old if at > now and at not in new)
    yield from (PriceNotice(key, at) for at in new if new[at] != old.get(at))
