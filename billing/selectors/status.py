"""Finds an organization's account status: from its invoices, its case, its suspension and its closure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, Q

from billing.errors import InArrears
from billing.models import ServiceRules
from billing.pricing.status import AccountState, AccountStatus, Debt, Step, StepKind
from billing.providers import has_provider
from billing.selectors.arrears import is_in_arrears, load_arrears_notice, query_awaiting_details, query_warned
from billing.selectors.service import find_rules
from tenants.actor import Actor
from tenants.models import Closure, ClosureState, Organization
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class DebtStatus:
    """The part of a status that follows from a debt. `debt` is None if it is settled and its suspension still lasts."""

    state: AccountState
    debt: Debt | None
    step: Step | None = None
    has_indebted_owner: bool = False


@dataclass(frozen=True, slots=True)
class CaseSource:
    """The cases against debtors, which a higher layer keeps.

    Attributes:
        concerns: the condition that a case may concern an organization. It joins the one query that all pages need.
        describe: adds what the cases say to what the organization's invoices say.
    """

    concerns: Callable[[UUID], Any]
    describe: Callable[[UUID, ServiceRules | None, DebtStatus | None], DebtStatus | None]


# The layer that keeps the cases adds its source at startup.
CASE_SOURCES: list[CaseSource] = []


def get_status(actor: Actor) -> AccountStatus:
    """Return the status of the actor's organization. It needs no query where nobody can be in debt."""
    actor.require(Permission.ORGANIZATION_READ)
    if has_provider() or actor.suspension_reason or actor.is_closing:
        return load_status(actor.organization)
    return AccountStatus()


def load_status(organization_id: UUID) -> AccountStatus:
    """Return an organization's status as it is now. One query if it is good."""
    organization = Organization.objects.filter(_may_be_troubled(organization_id), pk=organization_id).first()
    if organization is None:
        return AccountStatus()
    rules = find_rules()
    debt = _read_invoices(organization_id, rules)
    for source in CASE_SOURCES:
        debt = source.describe(organization_id, rules, debt)
    states = [debt.state if debt else AccountState.GOOD_STANDING]
    steps = [debt.step] if debt and debt.step else []
    operator_reason = "" if organization.is_suspended_for_debt else organization.suspension_reason
    if organization.suspension_reason:
        states.append(AccountState.SUSPENDED_BY_OPERATOR if operator_reason else AccountState.SUSPENDED)
    closure = Closure.objects.filter(organization=organization).first()
    if closure and closure.state != ClosureState.SCHEDULED:
        states.append(AccountState.CLOSED)
        steps = []
    elif closure and not closure.is_for_debt:
        states.append(AccountState.CLOSING)
        steps = [step for step in steps if step.kind is not StepKind.CLOSURE]
        steps.append(Step(StepKind.CLOSURE, closure.undo_until))
    return AccountStatus(
        state=max(states, key=list(AccountState).index),
        debt=debt.debt if debt else None,
        steps=tuple(sorted(steps, key=lambda step: (step.at is None, step.at))),
        bars_all_costs=rules is not None,
        has_indebted_owner=debt is not None and debt.has_indebted_owner,
        operator_reason=operator_reason,
        support_email=rules.support_email if rules else "",
    )


def refuse_if_in_arrears(organization_id: UUID) -> None:
    """Raise `InArrears` if the organization may not create clusters."""
    if is_in_arrears(organization_id):
        raise refuse_for_debt(organization_id)


def refuse_for_debt(organization_id: UUID) -> InArrears:
    """Return the error for a request that a debt bars."""
    status = load_status(organization_id)
    pages = {Debt.BILLING_DETAILS: "Invoices", Debt.OVERDUE_INVOICE: "Payment"}
    who = "The owner can do that."
    if status.debt in pages:
        who = f"An owner, an admin or a member with the billing role can do that on the page “{pages[status.debt]}”."
    return InArrears(f"{status.message} {who} For more time, write to {status.support}.")


def _may_be_troubled(organization_id: UUID) -> Q:
    condition = ~Q(suspension_reason="") | Q(closes_at__isnull=False)
    if has_provider():
        condition |= Exists(query_warned(organization_id)) | Exists(query_awaiting_details(organization_id))
        for source in CASE_SOURCES:
            condition |= source.concerns(organization_id)
    return condition


def _read_invoices(organization_id: UUID, rules: ServiceRules | None) -> DebtStatus | None:
    notice = load_arrears_notice(organization_id)
    if notice is None:
        return None
    debt = Debt.BILLING_DETAILS if notice.lacks_details else Debt.OVERDUE_INVOICE
    if not notice.is_restricted:
        return DebtStatus(AccountState.OVERDUE, debt, Step(StepKind.RESTRICTION, notice.restricted_from))
    if rules is None or not rules.suspends_debtors:
        return DebtStatus(AccountState.RESTRICTED, debt)
    # Its case is about to begin, with two notices.
    suspended_from = notice.now + 2 * timedelta(days=rules.notice_days)
    return DebtStatus(AccountState.RESTRICTED, debt, Step(StepKind.SUSPENSION, suspended_from))
