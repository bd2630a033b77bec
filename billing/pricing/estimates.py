"""Prices of what does not exist yet. The amounts come from `rating.rate`, like those of an invoice."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from billing.enums import Meter
from billing.pricing.descriptions import PriceRule, describe_coupon, describe_prices
from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, Terms, rate
from billing.pricing.usage import Usage

# The average month, so that a price does not depend on the month in which it is shown.
MONTH_HOURS = 730
_ANY_RESOURCE = UUID(int=0)


@dataclass(frozen=True, slots=True)
class Footprint:
    """What `count` equal resources cost just by existing: their disk, and their size while they run."""

    size: str
    disk_mib: int
    is_running: bool = True
    count: int = 1

    def use_for_a_month(self) -> Iterator[Usage]:
        """Yield the usage of an average month."""
        seconds = MONTH_HOURS * 3600 * self.count
        yield Usage(_ANY_RESOURCE, Meter.STORAGE, "", seconds * self.disk_mib)
        if self.is_running:
            yield Usage(_ANY_RESOURCE, Meter.RUNNING_TIME, self.size, seconds)


@dataclass(frozen=True, slots=True)
class CurrentPrices:
    """The prices that apply to an organization now. `terms` also has its trial and coupon."""

    currency: str
    prices: PriceList
    terms: Terms

    @property
    def rules(self) -> list[PriceRule]:
        """The whole price list."""
        return describe_prices(self.prices, self.currency)

    @property
    def coupon_benefit(self) -> str:
        """What the coupon gives, if there is one."""
        coupon = self.terms.coupon
        return describe_coupon(coupon.percent_off, coupon.amount_off, self.currency) if coupon else ""

    def estimate_month(self, footprint: Footprint | None, others: Sequence[Footprint]) -> int:
        """Return what a resource adds to a month of the others, which use up allowances and tiers first.

        The discount counts. A trial and a coupon end, and other usage may fill the minimum, so these do not.
        """
        return self._rate_month([*others, footprint]) - self._rate_month(others) if footprint else 0

    def _rate_month(self, footprints: Sequence[Footprint]) -> int:
        period = Period.at(self.terms.since)
        terms = Terms(period.since, period.until, self.terms.plan_name, replace(self.prices, commitment=0))
        usage = [used for footprint in footprints for used in footprint.use_for_a_month()]
        return sum(charge.amount for charge in rate(terms, usage, until=period.until))
