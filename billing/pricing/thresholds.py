"""A budget's rules, and the times for which they suspend development clusters."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, time

from billing.enums import BudgetAction, BudgetBasis
from billing.pricing.hours import EVERY_DAY, WeeklyHours
from billing.pricing.money import format_money

_CONSEQUENCES = {
    BudgetAction.TELL: "send a mail",
    BudgetAction.ASK: "ask which clusters to suspend",
    BudgetAction.SUSPEND_AT_NIGHT: "suspend development clusters at night",
    BudgetAction.SUSPEND: "suspend development clusters",
}


@dataclass(frozen=True, slots=True, order=True)
class Threshold:
    """What happens when the amount spent or forecast reaches a percentage of the budget."""

    percent: int
    basis: BudgetBasis
    action: BudgetAction

    def is_reached(self, amount: int, *, spent: int, forecast: int) -> bool:
        """Return whether these figures reach it, for a budget of this amount."""
        return 100 * (spent if self.basis is BudgetBasis.SPENT else forecast) >= self.percent * amount

    @property
    def condition(self) -> str:
        """Such as `80 % spent`."""
        return f"{self.percent} % {self.basis}"

    @property
    def consequence(self) -> str:
        """Such as `send a mail`."""
        return describe_action(self.action)

    def __str__(self) -> str:
        return f"{self.condition}: {self.consequence}"


@dataclass(frozen=True, slots=True)
class BudgetRules:
    """All that a member chooses about a budget. The thresholds are sorted."""

    amount: int
    currency: str
    thresholds: tuple[Threshold, ...]
    night_starts: time
    night_ends: time
    time_zone: str

    @property
    def daytime(self) -> WeeklyHours:
        """The hours between the nights."""
        return WeeklyHours(EVERY_DAY, self.night_ends, self.night_starts, self.time_zone)

    @property
    def needs_arming(self) -> bool:
        """Whether a threshold suspends clusters without asking."""
        return any(threshold.action.needs_arming for threshold in self.thresholds)

    @property
    def formatted_amount(self) -> str:
        """The amount as people read it."""
        return format_money(self.amount, self.currency)

    @property
    def night(self) -> str:
        """Such as `20:00 to 07:00, Europe/Berlin`."""
        return f"{self.night_starts:%H:%M} to {self.night_ends:%H:%M}, {self.time_zone}"


@dataclass(frozen=True, slots=True)
class SuspensionOrder:
    """A time in which a budget's action suspends development clusters."""

    action: BudgetAction
    since: datetime
    until: datetime


def describe_action(action: BudgetAction) -> str:
    """Return what an action does, as a verb and its object."""
    return _CONSEQUENCES[action]


def list_orders(
    rules: BudgetRules, in_force: Iterable[tuple[BudgetAction, datetime]], *, now: datetime, month_ends: datetime
) -> list[SuspensionOrder]:
    """Return the present or next order of each action, given with the time from which it is in force."""
    orders = []
    for action, since in in_force:
        if action is BudgetAction.SUSPEND:
            orders.append(SuspensionOrder(action, since, month_ends))
        elif action is BudgetAction.SUSPEND_AT_NIGHT:
            evening, morning = rules.daytime.find_pause(now)
            orders.append(SuspensionOrder(action, max(since, evening), min(morning, month_ends)))
    return [order for order in orders if order.since < order.until]
