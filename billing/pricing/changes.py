"""Compares two price lists."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from fractions import Fraction
from uuid import UUID

from billing.pricing.descriptions import METER_TITLES, describe_tiers
from billing.pricing.money import format_money
from billing.pricing.rating import PriceList, Tier

NO_PRICES = PriceList(UUID(int=0), "", {})


@dataclass(frozen=True, slots=True)
class PriceChange:
    """An organization's prices before and after a moment."""

    before: PriceList
    after: PriceList
    currency: str

    @property
    def differences(self) -> list[tuple[str, str, str]]:
        """The title, old value and new value of everything that changes."""
        return self.list_differences({})

    def list_differences(self, size_names: Mapping[str, str]) -> list[tuple[str, str, str]]:
        """Return the `differences`, with these names instead of the sizes' slugs."""
        old, new = self._describe(self.before, size_names), self._describe(self.after, size_names)
        return [(title, was, becomes) for (title, was), (_, becomes) in zip(old, new, strict=True) if was != becomes]

    @property
    def is_increase(self) -> bool:
        """Whether anything costs more, whatever else gets cheaper. A smaller allowance counts."""
        old, new = self.before, self.after
        return (
            new.monthly_fee > old.monthly_fee
            or new.commitment > old.commitment
            or new.discount_percent < old.discount_percent
            or any(_is_dearer(old.find_tiers(*key), new.find_tiers(*key)) for key in old.tiers | new.tiers)
        )

    def _describe(self, prices: PriceList, size_names: Mapping[str, str]) -> list[tuple[str, str]]:
        words = [
            ("Monthly fee", format_money(prices.monthly_fee, self.currency)),
            ("Monthly minimum", format_money(prices.commitment, self.currency)),
            ("Discount", f"{prices.discount_percent} %"),
        ]
        for meter, size in sorted(self.before.tiers | self.after.tiers):
            title = ", ".join(filter(None, (METER_TITLES[meter], size_names.get(size, size))))
            words.append((title, describe_tiers(meter, prices.find_tiers(meter, size), self.currency)))
        return words


def _is_dearer(old: tuple[Tier, ...], new: tuple[Tier, ...]) -> bool:
    return any(_unit_price(new, tier.above) > _unit_price(old, tier.above) for tier in (*old, *new))


def _unit_price(tiers: tuple[Tier, ...], units: int) -> Fraction:
    return next(Fraction(tier.price, tier.per) for tier in reversed(tiers) if tier.above <= units)
