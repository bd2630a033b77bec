"""What a case does to its organization or cluster, and how it takes that back. All need `lock_with_clusters`."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, SanctionCase, SuspensionState
from provisioning.selectors.suspensions import LAST_BACKUP, runs_for_last_backup
from provisioning.services.changes import save_change
from provisioning.services.cluster.clusters import suspend_cluster
from provisioning.services.operator import suspensions
from provisioning.services.operator.run import ActionRun, within
from provisioning.services.operator.sanctions import last_backups
from provisioning.services.rollouts import plan_interruption
from provisioning.services.validating.validation import validate_deletion, validate_resume, validate_undo_deletion
from tenants.actor import Actor, PrincipalKind
from tenants.errors import DEBT_REASON
from tenants.models import Closure, ClosureState
from tenants.services import closures

# The rules are an operator's standing order. The deletion limit would stop what the system requests by itself.
RULES = Actor(PrincipalKind.OPERATOR, "", "Service rules")
# A deletion without an undo window would take the backups along.
_MIN_UNDO_SECONDS = 3600


def suspend(case: SanctionCase) -> None:
    """Suspend the debtor, or the unused cluster. Its team can resume that one like any other."""
    run = _run_for(case)
    if case.cluster_id is None:
        suspensions.suspend_for_debt(run, case.organization)
        return
    suspend_cluster(actor=run.actor, cluster_id=case.cluster_id)
    # Otherwise its schedule would resume it.
    SuspensionState.objects.filter(cluster=case.cluster_id).update(reason="", since=None, until=None)


def would_discard_work(case: SanctionCase) -> bool:
    """Return whether a suspension would now roll back a restore or an upgrade that has accepted work."""
    return any(plan_interruption(row).warning for row in _list_clusters(case) if row.is_rolling_out)


def keep_running(case: SanctionCase) -> None:
    """Leave a cluster running that turns out to be in use at its last backup, unless its team had suspended it."""
    for row in _list_clusters(case):
        own = row.operations.filter(
            kind=OperationKind.SUSPEND, actor_label=RULES.label, created_at__gte=case.created_at
        )
        if runs_for_last_backup(row) and own.exclude(changes__has_key=LAST_BACKUP).exists():
            save_change(_run_for(case).actor, row, validate_resume(row))


def secure_backups(case: SanctionCase, now: datetime) -> str:
    """Work towards a tested backup of each cluster. Return what is awaited, or ""."""
    actor = _run_for(case).actor
    awaited = [last_backups.secure(actor, row, since=case.created_at, now=now) for row in _list_clusters(case)]
    return next(filter(None, awaited), "")


def interrupt_backups(case: SanctionCase, *, overdue_at: datetime | None = None) -> None:
    """Stop the clusters that run only for their backup: all, or those that have run too long at that time."""
    for row in _list_clusters(case):
        last_backups.interrupt(_run_for(case).actor, row, overdue_at)


def delete_clusters(case: SanctionCase) -> None:
    """Delete the clusters and keep their backups. The policy would refuse a suspended or protected one."""
    for row in _list_clusters(case):
        change = validate_deletion(purge=False, min_window_seconds=_MIN_UNDO_SECONDS)(row)
        save_change(_run_for(case).actor, row, change)


def undo_deletions(case: SanctionCase) -> bool:
    """Bring back, still suspended, the case's deleted clusters whose undo window is open. Return whether any was."""
    rows = Cluster.objects.for_organization(case.organization_id).live().filter(lifecycle=Lifecycle.DELETED)
    rows = rows.filter(pk=case.cluster_id) if case.cluster_id else rows.filter(drill_of=None)
    has_undone = False
    for row in rows.filter(delete_after__gt=Now()).annotate(now=Now()):
        if row.operations.filter(kind=OperationKind.DELETE).latest("created_at").actor_label == RULES.label:
            # If a smaller plan has no room for it any more, its backup remains.
            with suppress(ControlPlaneError):
                change = validate_undo_deletion(row)
                fields = {**change.fields, "resumes_when_lifted": row.resumes_when_lifted}
                save_change(_run_for(case).actor, row, replace(change, fields=fields))
                has_undone = True
    rows.update(resumes_when_lifted=False)
    return has_undone


def close(case: SanctionCase) -> None:
    """Schedule the debtor's closure, unless somebody else has."""
    if case.organization.closes_at is None:
        run = _run_for(case)
        closures.schedule(run.actor, case.organization, DEBT_REASON)
        suspensions.follow_closure(run, case.organization)
        set_closure_due(case, is_due=False)


def set_closure_due(case: SanctionCase, *, is_due: bool) -> None:
    """Let the case's own closure go ahead, or stop it. Not even the previous release runs one that is never due."""
    closure = closures.find_closure(case.organization)
    if closure and closure.is_for_debt and closure.state == ClosureState.SCHEDULED:
        due_at = Now() if is_due else None
        Closure.objects.filter(pk=closure.pk).update(due_at=due_at, expected_at=due_at)


def is_beyond_return(case: SanctionCase) -> bool:
    """Return whether the organization's closure has begun to delete its data."""
    closure = closures.find_closure(case.organization)
    return closure is not None and closure.state != ClosureState.SCHEDULED


def take_back(case: SanctionCase, run: ActionRun | None = None) -> None:
    """End a debtor's suspension and closure, as far as the case has caused them. An unused cluster stays suspended."""
    interrupt_backups(case)
    if case.cluster_id:
        return
    undo_deletions(case)
    run = run or _run_for(case)
    organization = case.organization
    closure = closures.find_closure(organization)
    if closure and closure.is_for_debt and closure.state == ClosureState.SCHEDULED:
        closures.undo(run.actor, organization)
        suspensions.follow_closure(run, organization)
    suspensions.lift_for_debt(run, organization)


def _list_clusters(case: SanctionCase) -> list[Cluster]:
    rows = Cluster.objects.for_organization(case.organization_id).named().annotate(now=Now())
    return list(rows.filter(pk=case.cluster_id) if case.cluster_id else rows.order_by("name"))


def _run_for(case: SanctionCase) -> ActionRun:
    return ActionRun(within(RULES, case.organization_id), DEBT_REASON, is_dry_run=False)
