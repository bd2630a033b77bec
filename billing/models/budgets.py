"""What an organization means to spend."""

from __future__ import annotations

import uuid
from datetime import datetime

from django.db import models
from django.db.models.functions import Now

from billing.enums import BudgetAction, BudgetBasis, choices_of
from billing.pricing.periods import Period
from billing.pricing.thresholds import BudgetRules, Threshold
from tenants.models import OwnedByOrganization


class Budget(OwnedByOrganization):
    """An organization's `amount` for each month, without tax, and its latest evaluation."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    amount = models.PositiveBigIntegerField()
    currency = models.CharField(max_length=3)
    night_starts = models.TimeField()
    night_ends = models.TimeField()
    time_zone = models.CharField(max_length=64)
    # Each change makes a new one, so that a simulation stands for exactly one state of the budget.
    revision = models.UUIDField(default=uuid.uuid4)
    armed_at = models.DateTimeField(null=True, blank=True)

    due_at = models.DateTimeField(db_default=Now())
    evaluated_at = models.DateTimeField(null=True, blank=True)
    spent = models.BigIntegerField(default=0)
    forecast = models.BigIntegerField(default=0)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="budget_once")]
        indexes = [models.Index(fields=["due_at"], name="budget_due")]

    def __str__(self) -> str:
        return f"Budget of {self.organization}"

    @property
    def rules(self) -> BudgetRules:
        """What a member has chosen. One query, unless the thresholds are prefetched."""
        thresholds = tuple(sorted(row.rule for row in self.thresholds.all()))
        return BudgetRules(self.amount, self.currency, thresholds, self.night_starts, self.night_ends, self.time_zone)


class BudgetThreshold(OwnedByOrganization):
    """A share of a budget, and what happens when it is reached. It fires once a month."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    budget = models.ForeignKey(Budget, on_delete=models.CASCADE, related_name="thresholds")
    basis = models.CharField(max_length=8, choices=choices_of(BudgetBasis))
    percent = models.PositiveSmallIntegerField()
    action = models.CharField(max_length=16, choices=choices_of(BudgetAction))
    fired_at = models.DateTimeField(null=True, blank=True)
    # When a person confirmed or dismissed what the latest firing asked.
    answered_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        ordering = ["percent", "basis", "action"]

    def __str__(self) -> str:
        return str(self.rule)

    @property
    def rule(self) -> Threshold:
        """What a member has chosen."""
        return Threshold(self.percent, BudgetBasis(self.basis), BudgetAction(self.action))

    def find_firing(self, now: datetime) -> datetime | None:
        """Return when it fired in the month of `now`, if it has."""
        return self.fired_at if self.fired_at and self.fired_at >= Period.at(now).since else None
