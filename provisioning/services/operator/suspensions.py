"""Suspend a cluster or an organization. The two are independent, and an engine runs only when neither applies."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from common.errors import Conflict
from provisioning.domain.enums import OperationKind
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.errors import TemporaryCluster, Unmanaged
from provisioning.models import Cluster, Operation, SanctionCase
from provisioning.policy.actions import DISCARDED_WORK
from provisioning.selectors.suspensions import (
    CLOSURE_SUSPENSION,
    DEBT_SUSPENSION,
    OPERATOR_SUSPENSION,
    runs_for_last_backup,
)
from provisioning.services.changes import lock_for_change, save_change
from provisioning.services.operator.run import ActionRun
from provisioning.services.rollouts import RolloutInterruption, plan_interruption
from provisioning.services.validating.validation import validate_resume, validate_suspend
from tenants.actor import Actor
from tenants.errors import DEBT_REASON
from tenants.models import Membership, Organization
from tenants.roles import Role
from tenants.services import set_audience_suspended
from tenants.services.organizations import lock_organization
from tenants.services.ownership_limit import set_managers_barred


def suspend_cluster(run: ActionRun, row: Cluster) -> None:
    """Stop a locked cluster, and keep its team from starting it or its backups. A repeat replaces the reason."""
    if not is_managed(row.release_id):
        raise Unmanaged.of(row.release_id)
    if row.drill_of_id:
        raise TemporaryCluster("This is a temporary copy for a restore test. Cancel its operation instead.")
    if row.suspension_reason == run.reason:
        raise Conflict("This cluster is already suspended for that reason.")
    row.suspension_reason = run.reason
    row.save(update_fields=["suspension_reason"])
    set_audience_suspended(row.audience_id, is_suspended=True)
    _stop_if_running(run, row)


def lift_cluster(run: ActionRun, row: Cluster) -> None:
    """Lift a locked cluster's own suspension."""
    if not row.suspension_reason:
        advice = " Lift its organization’s suspension instead." if row.is_organization_suspended else ""
        raise Conflict(f"This cluster has no suspension by an operator of its own.{advice}")
    row.suspension_reason = ""
    row.save(update_fields=["suspension_reason"])
    set_audience_suspended(row.audience_id, is_suspended=False)
    _resume_if_free(run, row)


def suspend_organization(run: ActionRun, organization: Organization) -> None:
    """Stop a locked organization's clusters, and refuse its tokens and changes. A repeat replaces the reason."""
    if run.reason == DEBT_REASON:
        raise Conflict("This reason marks the suspensions that payment lifts. Use other words.")
    if organization.suspension_reason == run.reason:
        raise Conflict("This organization is already suspended for that reason.")
    for row in _set_suspension(organization, run.reason):
        _stop_if_running(run, row)
    owners = Membership.objects.filter(role=Role.OWNER)
    others = owners.filter(
        user__in=owners.filter(organization=organization).values("user"), organization__suspension_reason=""
    )
    for other in others.select_related("organization"):
        run.notes.append(
            f"Its owner also owns “{other.organization.name}” ({other.organization_id}), which is not suspended."
        )


def lift_organization(run: ActionRun, organization: Organization) -> None:
    """Lift a locked organization's suspension."""
    if not organization.suspension_reason:
        raise Conflict("This organization is not suspended.")
    debt = SanctionCase.objects.filter(organization=organization, cluster=None).first()
    if debt and debt.has_suspended:
        set_managers_barred(organization.pk, is_barred=False)
        _set_suspension(organization, DEBT_REASON)
        run.notes.append("It stays suspended for its debt, until it pays or you lift that suspension too.")
        return
    for row in _set_suspension(organization, ""):
        _resume_if_free(run, row)


def suspend_for_debt(run: ActionRun, organization: Organization) -> None:
    """Suspend a locked organization. An operator's own suspension stays in front of this one."""
    if not organization.suspension_reason:
        for row in _set_suspension(organization, DEBT_REASON):
            _stop_if_running(run, row, DEBT_SUSPENSION)


def lift_for_debt(run: ActionRun, organization: Organization) -> None:
    """Lift a locked organization's suspension for debt, and no other."""
    if organization.suspension_reason == DEBT_REASON:
        for row in _set_suspension(organization, ""):
            _resume_if_free(run, row, DEBT_SUSPENSION)


def follow_closure(run: ActionRun, organization: Organization) -> None:
    """Stop the clusters of a locked organization that is now closing, or resume them if it no longer is."""
    for row in _mark_clusters(organization):
        (_stop_if_running if organization.closes_at else _resume_if_free)(run, row, CLOSURE_SUSPENSION)


def is_held_by_operator(organization: Organization) -> bool:
    """Return whether an operator has suspended the organization or one of its clusters, which keeps their data."""
    clusters = Cluster.objects.for_organization(organization.pk)
    return organization.suspension_reason not in ("", DEBT_REASON) or clusters.exclude(suspension_reason="").exists()


def lock_with_clusters(organization_id: UUID) -> Organization:
    """Lock an organization after its clusters, which is the order of a resize."""
    list(Cluster.objects.for_organization(organization_id).order_by("pk").select_for_update(no_key=True).values("pk"))
    return lock_organization(organization_id)


def _set_suspension(organization: Organization, reason: str) -> list[Cluster]:
    organization.suspension_reason = reason
    organization.save(update_fields=["suspension_reason"])
    set_managers_barred(organization.pk, is_barred=bool(reason), spares_admins=reason == DEBT_REASON)
    return _mark_clusters(organization)


def _mark_clusters(organization: Organization) -> list[Cluster]:
    """Mark the organization's clusters, and return them. A restore test has no clients, and ends by itself."""
    clusters = Cluster.objects.for_organization(organization.pk).filter(drill_of=None)
    clusters.update(is_organization_suspended=bool(organization.suspension_reason or organization.closes_at))
    return list(clusters.live().select_related("region").order_by("name"))


def _stop_if_running(run: ActionRun, row: Cluster, cause: str = OPERATOR_SUSPENSION) -> None:
    if not is_managed(row.release_id):
        run.notes.append(
            f"“{row.name}” is on a former engine, which Flowplane cannot suspend before it has moved to the new one. "
            "Its clients work until their tokens expire."
        )
    elif row.lifecycle == Lifecycle.DELETED:
        run.notes.append(f"The deletion of “{row.name}” goes on. If it is undone, the cluster comes back suspended.")
    elif row.lifecycle == Lifecycle.SUSPENDED:
        run.notes.append(f"“{row.name}” is already suspended.")
    else:
        _stop_running(run, row, cause)
    if is_managed(row.release_id) and (awaited := _awaited_by(row)):
        run.notes.append(
            f"If the engine of “{row.name}” still runs, its stop waits until {awaited}. Its clients get no new tokens, "
            "but work until theirs expire."
        )


def _stop_running(run: ActionRun, row: Cluster, cause: str) -> None:
    interruption = plan_interruption(row)
    if interruption.rolled_back:
        run.notes.append(
            f"The change of release or restore of “{row.name}” is rolled back, as if it had been cancelled."
        )
    if cause == OPERATOR_SUSPENSION:
        how_to_undo = "Lift the suspension."
    else:
        how_to_undo = "Undo the closure in its undo window."
    if interruption.warning:
        run.notes.append(DISCARDED_WORK)
        how_to_undo += " That does not bring back the work that the rollback discards."
    else:
        how_to_undo += " The cluster’s data is kept."
    run.change(_stop, row, cause=cause, interruption=interruption, how_to_undo=how_to_undo)


def _awaited_by(row: Cluster) -> str:
    obstacles = {
        "an operator unpauses the cluster": row.pause_reason,
        "the region’s maintenance ends": row.region.maintenance_since,
        "the region is reachable": row.region.unreachable_since,
    }
    return " and ".join(text for text, applies in obstacles.items() if applies)


def _stop(*, actor: Actor, cluster_id: UUID, cause: str, interruption: RolloutInterruption) -> Operation:
    """Suspend a locked cluster without asking the policy, or a team could delay that with rollouts."""
    row = Cluster.objects.get(pk=cluster_id)
    change = validate_suspend(row)
    was_running = interruption.fields.get("lifecycle", row.lifecycle) == Lifecycle.RUNNING
    if runs_for_last_backup(row):
        was_running = row.resumes_when_lifted
    undone = {}
    if interruption.rolled_back:
        undone = {name: pair[::-1] for name, pair in interruption.rolled_back.changes.items()}
    fields = {**interruption.fields, **change.fields, "resumes_when_lifted": was_running}
    changes = {**undone, **change.changes, cause: [False, True]}
    return save_change(actor, row, replace(change, fields=fields, changes=changes, warning=interruption.warning))


def _resume(*, actor: Actor, cluster_id: UUID, cause: str) -> Operation:
    row, _ = lock_for_change(actor, cluster_id, None, OperationKind.RESUME)
    change = validate_resume(row)
    return save_change(actor, row, replace(change, changes={**change.changes, cause: [True, False]}))


def _resume_if_free(run: ActionRun, row: Cluster, cause: str = OPERATOR_SUSPENSION) -> None:
    if row.is_suspended_by_operator:
        run.notes.append(f"“{row.name}” keeps its {'own' if row.suspension_reason else 'organization’s'} suspension.")
    elif row.resumes_when_lifted:
        Cluster.objects.filter(pk=row.pk).update(resumes_when_lifted=False)
        run.change(_resume, row, cause=cause)
    elif row.lifecycle == Lifecycle.SUSPENDED:
        run.notes.append(f"“{row.name}” was not running before, so this does not start it.")
