"""The notifications about money."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.urls import reverse
from django.utils import timezone

from billing.pricing.money import format_money
from billing.selectors.budgets import find_budget, list_open_questions
from billing.selectors.invoices import list_news
from billing.selectors.price_changes import list_increases
from billing.selectors.service import find_rules
from billing.selectors.status import get_status
from console.navigation import organization_url
from console.notifications.notification import SHOWN_FOR, Notification
from provisioning.selectors.cases import find_step_time
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


def fired_thresholds(actor: Actor) -> Iterator[Notification]:
    """Name the thresholds that have fired this month. One that asks lasts until it has its answer."""
    if (budget := find_budget(actor)) is None:
        return
    now = timezone.now()
    questions = list_open_questions(budget, now)
    for row in budget.thresholds.all():
        key, detail = f"threshold/{row.pk}/{row.fired_at}", f"{row.rule.condition} of {budget.rules.formatted_amount}"
        if row in questions:
            url = organization_url(actor, "budget_question")
            yield Notification(key, "The budget asks which clusters to suspend", "waits", url, detail)
        elif fired_at := row.find_firing(now):
            url = organization_url(actor, "budget")
            yield Notification(key, "The budget has reached a threshold", "waits", url, detail, fired_at)


def new_invoices(actor: Actor) -> Iterator[Notification]:
    """Name the invoices and credit notes of the last days. They have only a day of issue, and no time.

    A draft that waits for billing details is named until it has them.
    """
    for row in list_news(actor, (timezone.now() - SHOWN_FOR).date()):
        if row.holds:
            title, url = "An invoice needs billing details", reverse("console:invoice", args=[row.pk])
            yield Notification(f"held/{row.pk}", title, "waits", url, row.holds[0].message)
            continue
        title, url = f"{row.get_kind_display()} {row.number} was issued", reverse("console:invoice", args=[row.pk])
        detail = f"{format_money(row.total, row.currency)} for {row.month:%B %Y}"
        yield Notification(f"invoice/{row.pk}", title, "done", url, detail)


def price_increases(actor: Actor) -> Iterator[Notification]:
    """Name higher prices from their publication until some days after they begin."""
    for at, change in list_increases(actor.organization, timezone.now() - SHOWN_FOR):
        detail = " ".join(f"{title}: {new} instead of {old}." for title, old, new in change.differences)
        title, url = f"Higher prices from {at.day} {at:%B %Y}", organization_url(actor, "billing_prices")
        yield Notification(f"prices/{change.after.id}/{at:%Y%m%d}", title, "waits", url, detail)


def account_status(actor: Actor) -> Iterator[Notification]:
    """Say what every page says to every member. Only those who may open the page *Payment* get its link."""
    status = get_status(actor)
    if status.is_good:
        return
    may_pay = status.debt and Permission.BILLING_READ in actor.permissions
    url = organization_url(actor, "billing_payment") if may_pay else ""
    # Each stage is news. So is the same stage in a later month, when its debt is another one.
    step = status.next_step
    key = f"status/{status.state}/{status.debt}/{step and step.kind}/{step and step.at and f'{step.at:%Y%m}'}"
    yield Notification(key, status.title, status.mark, url, status.message)


def describe_new_terms(actor: Actor, rules: Any) -> Notification:
    """Ask the owner to accept the present terms."""
    url = organization_url(actor, "plan")
    detail = f"Version {rules.terms_version}"
    return Notification(f"terms/{rules.terms_version}", "Read and accept the terms of service", "waits", url, detail)


def describe_unused(_actor: Actor, case: Any) -> Notification:
    """Name a free cluster that will be suspended or deleted."""
    fate, remedy = ("deleted", "Resume") if case.has_suspended else ("suspended", "Use")
    title = f"The unused cluster “{case.cluster}” will be {fate}"
    url = reverse("console:cluster", args=[case.cluster_id])
    detail = f"{remedy} it to keep it."
    if (rules := find_rules()) and (at := find_step_time(case, rules, database_now())):
        detail = f"That does not happen before {at.day} {at:%B %Y}. {detail}"
    return Notification(f"unused/{case.pk}/{case.stage}", title, "waits", url, detail)
