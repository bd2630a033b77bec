"""Factories for budgets and suspension schedules."""

from datetime import time

from billing.enums import BudgetAction, BudgetBasis
from billing.pricing.hours import WEEKDAYS, parse_hours
from billing.pricing.thresholds import BudgetRules, Threshold
from billing.services.budgets import arm_budget, save_budget
from provisioning.services.cluster.suspension_requests import save_schedule
from tenants.db_time import database_now

OFFICE_HOURS = {"weekdays": list(WEEKDAYS[:5]), "starts": "08:00", "ends": "19:00", "time_zone": "Europe/Berlin"}


def make_rules(*thresholds, amount=10_000, currency="EUR"):
    """Return rules with thresholds such as `80 spent tell`, and nights from 20:00 to 07:00 UTC."""
    parts = (text.split() for text in thresholds)
    rules = tuple(Threshold(int(percent), BudgetBasis(basis), BudgetAction(action)) for percent, basis, action in parts)
    return BudgetRules(amount, currency, rules, time(20), time(7), "UTC")


def make_budget(person, *thresholds, now, is_armed=False, **overrides):
    budget = save_budget(actor=person.actor, rules=make_rules(*thresholds, **overrides), now=now)
    if is_armed:
        arm_budget(actor=person.actor, revision=str(budget.revision), now=now)
    return budget


def make_question(person):
    """Create a budget that has an open question, and that can be armed."""
    now = database_now()
    budget = make_budget(person, "80 spent ask", "100 spent suspend", now=now)
    budget.thresholds.filter(action=BudgetAction.ASK).update(fired_at=now)
    return budget


def make_schedule(person, cluster, *, now=None, is_confirmed=False, **overrides):
    choices = {"hours": parse_hours(**OFFICE_HOURS | overrides), "is_confirmed": is_confirmed}
    return save_schedule(actor=person.actor, cluster_id=cluster.pk, now=now or database_now(), **choices)
