"""Prices of what does not exist yet. The amounts come from `rating.rate`, like those of an invoice."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from billing.enums import Meter
from billing.pricing.descriptions import PriceRule, describe_coupon, describe_prices
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, PriceList, Terms, rate
from billing.pricing.usage import MONTH_HOURS, Usage

_ANY_RESOURCE = UUID(int=0)


@dataclass(frozen=True, slots=True)
class Footprint:
    """What `count` equal resources cost just by existing: their disk, and their size while they run."""

    size: str
    disk_mib: int
    is_running: bool = True
    count: int = 1
    resource_id: UUID = _ANY_RESOURCE

    def use_for_a_month(self) -> Iterator[Usage]:
        """Yield the usage of an average month."""
        seconds = MONTH_HOURS * 3600 * self.count
        yield Usage(self.resource_id, Meter.STORAGE, "", seconds * self.disk_mib)
        if self.is_running:
            yield Usage(self.resource_id, Meter.RUNNING_TIME, self.size, seconds)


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
    def has_only_allowances(self) -> bool:
        """Whether the plan costs nothing by itself and includes some use, so that people may take all for free."""
        has_allowance = any(len(tiers) > 1 and not tiers[0].price for tiers in self.prices.tiers.values())
        return has_allowance and not (self.prices.monthly_fee or self.prices.commitment)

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
        return sum(charge.amount for charge in self.list_charges(footprints))

    def list_charges(self, footprints: Sequence[Footprint]) -> list[Charge]:
        """Return the charges for an average month of these resources."""
        period = Period.at(self.terms.since)
        terms = Terms(period.since, period.until, self.terms.plan_name, replace(self.prices, commitment=0))
        usage = [used for footprint in footprints for used in footprint.use_for_a_month()]
        return list(rate(terms, usage, until=period.until))
