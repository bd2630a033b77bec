"""Takes the exchange rates that drafts lack from the European Central Bank. It replaces no stored rate."""

from __future__ import annotations

import logging
from datetime import date
from decimal import Context, Decimal

from django.conf import settings
from django.db import transaction

from billing.models import ExchangeRate, Invoice
from billing.pricing.exchange import choose_tax_currency
from billing.pricing.periods import Period
from billing.providers import ecb
from billing.selectors.accounts import load_seller
from billing.selectors.holds import find_rate
from tenants import audit
from tenants.actor import SYSTEM
from tenants.outbound import OutboundFailed

logger = logging.getLogger(__name__)

# The bank publishes nothing for at most four days, at Easter. A file without any of a month's last five is outdated.
_LAST_DAYS = 5
_CROSS_RATE = Context(prec=8)


def list_due() -> list[tuple[str, str, Period]]:
    """Return the pairs of currencies and the months for which a draft lacks a rate that may be fetched."""
    return _list_missing() if settings.ECB_RATES_URL else []


def fetch_due() -> None:
    """Store the missing rates that the bank has. Calls its server, in no transaction."""
    if not (url := settings.ECB_RATES_URL) or not (missing := _list_missing()):
        return
    try:
        published = ecb.fetch_rates(url)
    except OutboundFailed as error:
        # A draft can wait for hours. Its rate stays due, which raises the job's alert if the outage lasts.
        logger.warning("fetching exchange rates failed: %s", error.message)
        return
    for one, other, period in missing:
        if days := [day for day in period.days[-_LAST_DAYS:] if published.get(day, {}).keys() >= {one, other}]:
            _store(one, other, days[-1], published[days[-1]])
        else:
            logger.warning("the ECB's file has no rate between %s and %s for the end of %s", one, other, period)


def _list_missing() -> list[tuple[str, str, Period]]:
    country = load_seller().country
    taxed = Invoice.objects.filter(number="", tax__gt=0).values_list("buyer__country", "currency", "month").distinct()
    needed = dict.fromkeys(
        (code, choose_tax_currency(country, buyer_country, code, Period(month)), Period(month))
        for buyer_country, code, month in taxed
    )
    return [(one, other, period) for one, other, period in needed if other and not find_rate(one, other, period)]


@transaction.atomic
def _store(one: str, other: str, day: date, per_euro: dict[str, Decimal]) -> None:
    # A rate of the euro stays as it was published. Any other is above 1, so that the column has all its digits.
    base, quote = sorted((one, other), key=lambda code: (code != "EUR", per_euro[code]))
    rate = _CROSS_RATE.divide(per_euro[quote], per_euro[base])
    row, is_new = ExchangeRate.objects.get_or_create(day=day, base=base, quote=quote, defaults={"rate": rate})
    if is_new:
        audit.record(SYSTEM, action="exchange_rate.fetched", target=row, changes={"name": (None, str(row))})
