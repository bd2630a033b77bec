"""An organization's present and coming prices, and which changes to them need notice."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise

from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.rating import PriceList, Terms


@dataclass(frozen=True, slots=True)
class PriceSchedule:
    """Terms in order, each with its currency. The last ones never end."""

    parts: Sequence[tuple[str, Terms]]

    def find(self, moment: datetime) -> tuple[str, Terms]:
        """Return the currency and the terms at a moment."""
        return next(part for part in self.parts if moment < part[1].until)

    def list_increases(self) -> dict[datetime, PriceChange]:
        """Return when and how a price book is followed by a dearer one. Two currencies cannot be compared."""
        changes = {
            new.since: PriceChange(old.prices or NO_PRICES, new.prices, currency)
            for (former_currency, old), (currency, new) in pairwise(self.parts)
            if former_currency == currency and new.prices and new.prices != old.prices
        }
        return {at: change for at, change in changes.items() if change.is_increase}

    def breaks_notice(self, promised: PriceSchedule, *, now: datetime, notice_until: datetime) -> bool:
        """Return whether replacing `promised` shortens a trial, or raises a price before `notice_until`.

        Keeping today's prices is no increase, even if lower ones were scheduled.
        """
        present_currency, present = promised.find(now)
        for at in {max(now, terms.since) for _, terms in (*promised.parts, *self.parts)}:
            (former_currency, old), (currency, new) = promised.find(at), self.find(at)
            if former_currency != currency or _charged(old) == _charged(new):
                continue
            accepted = [old, present] if present_currency == currency else [old]
            if (at < notice_until or old.trial_until) and all(
                PriceChange(_charged(terms), _charged(new), currency).is_increase for terms in accepted
            ):
                return True
        return False


def _charged(terms: Terms) -> PriceList:
    return terms.prices if terms.prices and not terms.trial_until else NO_PRICES
