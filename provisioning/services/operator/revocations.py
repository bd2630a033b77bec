"""Revoke credentials, together with the tokens that clients already have."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from common.errors import Conflict
from provisioning.models import Cluster, Operation
from provisioning.policy.actions import DISCARDED_WORK
from provisioning.services.cluster.clusters import revoke_access
from provisioning.services.cluster.operation_requests import cancel_operation
from provisioning.services.operator.run import ActionRun
from provisioning.services.rollouts import RolloutInterruption, plan_interruption
from provisioning.services.validating.revocations import describe_revocation_limits
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.models import Credential, Organization


def revoke_one(run: ActionRun, row: Credential) -> None:
    """Revoke a credential. Engines before 1.7.0 cannot reject single tokens, so all clients get new ones."""
    if row.revoked_at and row.audience_id is None:
        raise Conflict("This credential is already revoked.")
    _revoke(run, Credential.objects.filter(pk=row.pk), Cluster.objects.filter(audience__credentials=row))


def revoke_of_cluster(run: ActionRun, row: Cluster) -> None:
    """Revoke all credentials of a cluster."""
    _revoke(run, Credential.objects.filter(audience=row.audience_id), Cluster.objects.filter(pk=row.pk))


def revoke_of_organization(run: ActionRun, row: Organization) -> None:
    """Revoke the organization's API credentials, and those of all its clusters."""
    _revoke(run, Credential.objects.for_organization(row.pk), Cluster.objects.for_organization(row.pk))


def _revoke(run: ActionRun, credentials: QuerySet[Credential], clusters: QuerySet[Cluster]) -> None:
    # This locks the audiences, so no credential is added to them after the list below is read.
    for cluster in clusters.filter(deleted_at=None, drill_of=None).order_by("name"):
        # Only an older engine has to restart for a revocation.
        interruption = plan_interruption(cluster) if describe_revocation_limits(cluster) else RolloutInterruption({})
        try:
            run.change(_revoke_tokens, cluster, rollout=interruption.rolled_back)
        except Conflict as error:
            # A leaked secret must not stay valid for that.
            run.notes.append(
                f"The tokens already issued for “{cluster.name}” stay valid. {error.message} "
                "Its sender keys and links to documents stay valid too. You can repeat this revocation later."
            )
        else:
            if interruption.rolled_back:
                run.notes.append(f"The change of release or restore of “{cluster.name}” is cancelled and rolled back.")
            if interruption.warning:
                run.notes.append(DISCARDED_WORK)
    # Those with a parent come first, because the parent's revocation would take them along.
    for credential in credentials.filter(revoked_at=None, audience__closed_at=None).order_by("parent_id", "name"):
        tenancy.revoke_credential(actor=run.actor, credential_id=credential.pk)
        run.notes.append(f"The credential “{credential.name}” ({credential.client_id}) is revoked permanently.")


@transaction.atomic
def _revoke_tokens(*, actor: Actor, cluster_id: UUID, rollout: Operation | None) -> Operation:
    """Cancel a rollout first, or an intruder could delay that restart by starting one."""
    if rollout:
        cancel_operation(actor=actor, operation_id=rollout.pk)
    return revoke_access(actor=actor, cluster_id=cluster_id)
