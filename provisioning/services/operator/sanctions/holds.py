"""What operators do about a case. Each function is an action on a locked organization or cluster."""

from __future__ import annotations

from django.db.models import QuerySet
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning.models import CaseStage, Cluster, SanctionCase
from provisioning.services.operator import closures, suspensions
from provisioning.services.operator.run import ActionRun
from provisioning.services.operator.sanctions import cases, measures
from tenants.errors import DEBT_REASON
from tenants.models import Organization
from tenants.services.closures import find_closure


def query_case(target: Organization | Cluster) -> QuerySet[SanctionCase]:
    """Select the case about an organization's debt, or about an unused cluster."""
    if isinstance(target, Cluster):
        return SanctionCase.objects.filter(cluster=target)
    return SanctionCase.objects.filter(organization=target, cluster=None)


def hold(run: ActionRun, target: Organization | Cluster) -> None:
    """Keep a case at its stage."""
    case = _lock_case(target)
    measures.interrupt_backups(case)
    if measures.is_beyond_return(case):
        run.notes.append("The closure has begun to delete the data. This only keeps invoices from being written off.")
    elif case.stage == CaseStage.CLOSED:
        case.stage = CaseStage.CLOSING
        measures.set_closure_due(case, is_due=False)
    elif case.stage == CaseStage.DELETED and measures.undo_deletions(case):
        case.stage = CaseStage.LAST_NOTICE
        run.notes.append("The deletions were still in their undo window, and are undone.")
    _save_hold(case, run.reason)


def release(run: ActionRun, target: Organization | Cluster) -> None:
    """Let a held case go on."""
    case = _lock_case(target)
    if not case.hold_reason:
        raise Conflict("This case is not held.")
    _save_hold(case, "")


def lift_organization(run: ActionRun, organization: Organization) -> None:
    """Lift the suspension that the organization's members see: an operator's, or else that for its debt."""
    if organization.suspension_reason == DEBT_REASON:
        _overrule(run, organization)
    else:
        suspensions.lift_organization(run, organization)


def reopen_organization(run: ActionRun, organization: Organization) -> None:
    """Undo a closure, whoever has begun it."""
    closure = find_closure(organization)
    closures.reopen_organization(run, organization)
    if closure and closure.is_for_debt:
        _overrule(run, organization)


def _overrule(run: ActionRun, organization: Organization) -> None:
    case = query_case(organization).select_for_update().get()
    if case.due_at is None:
        measures.take_back(case, run)
        case.delete()
        run.notes.append("Its former owner can create organizations and raise costs again.")
    else:
        cases.start_over(case, run)
        _save_hold(case, run.reason)
        run.notes.append("Its case is now held. If you release that, it begins again with the first notice.")


def _lock_case(target: Organization | Cluster) -> SanctionCase:
    if (case := query_case(target).exclude(due_at=None).select_for_update().first()) is None:
        raise Conflict("There is no open case about this.")
    return case


def _save_hold(case: SanctionCase, reason: str) -> None:
    # The date in the last notice no longer holds, so the stage gets a new one after the hold.
    SanctionCase.objects.filter(pk=case.pk).update(
        stage=case.stage,
        hold_reason=reason,
        notice_key="",
        noticed_at=None,
        waits_for="",
        waiting_since=None,
        due_at=Now(),
    )
