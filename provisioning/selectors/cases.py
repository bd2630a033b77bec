"""What a case does next, and when. The clock process acts on these answers, and customers are told them."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import BooleanField, Exists, Func, Q, QuerySet, Value

from billing.enums import GIVEN_UP, TOO_SMALL, PaymentMethod, PaymentOutcome
from billing.models import Approval, Payment, ServiceRules
from billing.pricing.status import AccountState, Debt, Step, StepKind
from billing.selectors.arrears import is_in_arrears
from billing.selectors.status import DebtStatus
from billing.selectors.uncovered import is_uncovered
from provisioning.models import CaseStage, SanctionCase
from tenants.db_time import database_now
from tenants.models import Organization
from tenants.services.closures import undo_window

# Nothing else limits how fast the charges of an organization without a card grow.
_UNCOVERED_NOTICE = timedelta(days=1)
# What each stage means for a debtor, and the step that its notice announces.
_MEANINGS = {
    CaseStage.ANNOUNCED: (AccountState.RESTRICTED, StepKind.SUSPENSION),
    CaseStage.WARNED: (AccountState.RESTRICTED, StepKind.SUSPENSION),
    CaseStage.SUSPENDED: (AccountState.SUSPENDED, StepKind.DELETION_NOTICE),
    CaseStage.LAST_NOTICE: (AccountState.SUSPENDED, StepKind.DELETION),
    CaseStage.DELETED: (AccountState.CLUSTERS_DELETED, StepKind.CLOSURE_NOTICE),
    CaseStage.CLOSING: (AccountState.CLUSTERS_DELETED, StepKind.CLOSURE),
    CaseStage.CLOSED: (AccountState.CLUSTERS_DELETED, StepKind.CLOSURE),
}


def query_given_up() -> QuerySet[Any]:
    """Select the ids of the organizations whose invoices were written off at their closure."""
    return Payment.objects.filter(method=PaymentMethod.WRITE_OFF, reference=GIVEN_UP).values("organization")


def is_overdue(case: SanctionCase) -> bool:
    """Return whether the time to pay has ended. Writing off a suspended organization's debt does not pay it."""
    return is_in_arrears(case.organization_id) or _is_written_off(case)


def _is_written_off(case: SanctionCase) -> bool:
    if not case.has_suspended:
        return False
    payments = Payment.objects.for_organization(case.organization_id).filter(
        outcome=PaymentOutcome.SUCCEEDED, created_at__gte=case.created_at
    )
    last = payments.exclude(reference=TOO_SMALL).order_by("created_at").last()
    is_written_off = last is not None and last.method == PaymentMethod.WRITE_OFF and last.amount > 0
    return is_written_off or query_given_up().filter(organization=case.organization_id).exists()


def choose_wait(case: SanctionCase, stage: CaseStage, rules: ServiceRules) -> timedelta:
    """Return the time that the notice of a stage promises."""
    notice = timedelta(days=rules.notice_days)
    if stage is CaseStage.CLOSED or (stage is CaseStage.DELETED and case.cluster_id):
        return timedelta(0)
    if stage in (CaseStage.SUSPENDED, CaseStage.DELETED):
        return timedelta(days=rules.return_days)
    if stage is CaseStage.CLOSING:
        return max(notice, undo_window())
    if not case.cluster_id and not is_overdue(case):
        notice = _UNCOVERED_NOTICE
    # The first notice has named the day of the suspension.
    return max(notice, case.wait) if stage is CaseStage.WARNED else notice


def find_step_time(case: SanctionCase, rules: ServiceRules, now: datetime) -> datetime | None:
    """Return the earliest time of the step that the stage's notice announces, or None while the case stands still."""
    if case.hold_reason or (case.waits_for and not case.notice_key):
        return None
    wait = case.wait if case.notice_key else choose_wait(case, CaseStage(case.stage), rules)
    # A stage's time counts from the delivery of its notice.
    stage_ends_at = (case.noticed_at or now) + wait
    if case.stage == CaseStage.ANNOUNCED:
        # The first notice announces the suspension, which a second one precedes.
        return max(stage_ends_at, now) + wait
    return stage_ends_at


def is_barred_by_owner(organization_id: UUID) -> bool:
    """Return whether the debt of another organization of the same owner keeps this one from raising its costs."""
    return Organization.objects.filter(_is_barred_by_owner(organization_id), pk=organization_id).exists()


def _is_barred_by_owner(organization_id: UUID) -> Q:
    has_debt = Func(Value(organization_id), function="provisioning_owner_has_debt", output_field=BooleanField())
    return Q(has_debt, ~Exists(Approval.objects.for_organization(organization_id)))


def _query_debt(organization_id: UUID) -> QuerySet[SanctionCase]:
    return SanctionCase.objects.for_organization(organization_id).filter(cluster=None)


def concerns(organization_id: UUID) -> Q:
    """Return the condition that the organization's own case, or one of its owner, may change its status."""
    return Q(Exists(_query_debt(organization_id))) | _is_barred_by_owner(organization_id)


def describe_debt(organization_id: UUID, rules: ServiceRules | None, invoices: DebtStatus | None) -> DebtStatus | None:
    """Return what the cases mean for an organization, given what its invoices mean."""
    case = _query_debt(organization_id).first()
    if case and rules and (debt := _find_cause(case, invoices)):
        state, kind = _MEANINGS[CaseStage(case.stage)]
        if rules.suspends_debtors or case.stage == CaseStage.CLOSED:
            return DebtStatus(state, debt, Step(kind, find_step_time(case, rules, database_now())))
        if not case.has_suspended:
            return DebtStatus(state, debt)
    if case and case.has_suspended:
        # The clock process has yet to end the case.
        return DebtStatus(_MEANINGS[CaseStage(case.stage)][0], None, Step(StepKind.REINSTATEMENT))
    if invoices and invoices.state is AccountState.RESTRICTED:
        return invoices
    if rules and is_barred_by_owner(organization_id):
        if invoices:
            # Its own invoice keeps its deadline, from which the further steps count.
            return DebtStatus(AccountState.RESTRICTED, invoices.debt, invoices.step, has_indebted_owner=True)
        return DebtStatus(AccountState.RESTRICTED, Debt.OTHER_ORGANIZATION)
    return invoices


def _find_cause(case: SanctionCase, invoices: DebtStatus | None) -> Debt | None:
    if invoices and invoices.state is AccountState.RESTRICTED:
        return invoices.debt
    if _is_written_off(case):
        return Debt.WRITTEN_OFF
    return Debt.UNCOVERED_USE if is_uncovered(case.organization_id, database_now()) else None
