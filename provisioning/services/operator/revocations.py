"""Revoke credentials, together with the tokens that clients already have."""

from __future__ import annotations

from django.db.models import QuerySet

from common.errors import Conflict
from provisioning.models import Cluster
from provisioning.services.clusters import revoke_access
from provisioning.services.operator.run import ActionRun
from tenants import services as tenancy
from tenants.models import Credential, Organization


def revoke_one(run: ActionRun, row: Credential) -> None:
    """Revoke a credential. An engine cannot reject single tokens, so its other clients need new ones too."""
    if row.revoked_at:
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
        try:
            run.change(revoke_access, cluster)
        except Conflict as error:
            # A leaked secret must not stay valid for that.
            run.notes.append(f"The tokens already issued for “{cluster.name}” stay valid. {error.message}")
    for credential in credentials.filter(revoked_at=None, audience__closed_at=None).order_by("name"):
        tenancy.revoke_credential(actor=run.actor, credential_id=credential.pk)
        run.notes.append(f"The credential “{credential.name}” ({credential.client_id}) is revoked permanently.")
