"""A cluster's credentials, and the settings that clients need to connect.

The `tenants` package owns credentials and tokens, and knows nothing of clusters. This module binds them to a cluster.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings

from billing import entitlements
from common.errors import Temporary
from flowplane_shared.job_types import LIMITED_SCOPE
from provisioning import policy, selectors, trust
from provisioning.domain import envfile
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Endpoint
from provisioning.errors import NoEndpointYet
from provisioning.models import Cluster
from tenants import selectors as tenancy_read
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.models import Credential
from tenants.paging import Page, Slice
from tenants.services import NewSecret, credentials


def credentials_of(actor: Actor, cluster_id: UUID, page: Page) -> Slice[Credential]:
    """Return a cluster's unrevoked credentials, newest first. Raises `NotFound`."""
    row = selectors.cluster(actor, cluster_id).row
    return tenancy_read.credentials_of(actor, row.audience_id, page)


def credential_of(actor: Actor, cluster_id: UUID, credential_id: UUID) -> Credential:
    """Return one credential. Raises `NotFound`, also if it belongs to another cluster."""
    row = selectors.cluster(actor, cluster_id).row
    return tenancy_read.credential(actor, credential_id, row.audience_id)


def create_credential(
    *,
    actor: Actor,
    cluster_id: UUID,
    name: str,
    expires_at: datetime | None = None,
    scopes: Sequence[str] = (),
    has_secret: bool = True,
) -> NewSecret:
    """Create a credential for one cluster. Its first secret is returned only this once.

    Raises:
        NotFound: no such cluster.
        InvalidName: the name is not allowed.
        AlreadyDeleting: the cluster is being deleted.
        EntitlementExceeded: the plan's limit of credentials per cluster is reached.
        ScopesNotSupported, NotPermitted: the release cannot enforce the scopes, or the actor may not grant them.
    """
    target = _describe_audience(_get_accessible_cluster(actor, cluster_id), scopes)
    limit = entitlements.plan_of(actor.organization).max_credentials_per_cluster
    return tenancy.create_credential(
        actor=actor, name=name, scopes=scopes, expires_at=expires_at, limit=limit, has_secret=has_secret, **target
    )


def add_secret(*, actor: Actor, cluster_id: UUID, credential_id: UUID) -> NewSecret:
    """Add a second active secret, so that the first can be rotated without downtime."""
    target = _describe_audience(_get_accessible_cluster(actor, cluster_id))
    return tenancy.add_secret(actor=actor, credential_id=credential_id, **target)


def lock_for_granting(actor: Actor, cluster_id: UUID, credential_id: UUID) -> Credential:
    """Lock a credential after the checks of `add_secret`."""
    target = _describe_audience(_get_accessible_cluster(actor, cluster_id))
    return credentials.lock_for_granting(actor, credential_id, **target)


def revoke_secret(*, actor: Actor, cluster_id: UUID, credential_id: UUID, secret_id: UUID) -> None:
    """Revoke one secret of a credential, with its tokens."""
    row = selectors.cluster(actor, cluster_id).row
    tenancy.revoke_secret(actor=actor, credential_id=credential_id, secret_id=secret_id, audience_id=row.audience_id)


def update_credential(*, actor: Actor, cluster_id: UUID, credential_id: UUID, **changes: Any) -> Credential:
    """Change a credential; see `tenants.services.update_credential`."""
    target = _describe_audience(selectors.cluster(actor, cluster_id), changes.get("scopes", ()))
    return tenancy.update_credential(actor=actor, credential_id=credential_id, **target, **changes)


def revoke_credential(*, actor: Actor, cluster_id: UUID, credential_id: UUID) -> None:
    """Revoke a credential permanently, with its tokens."""
    row = selectors.cluster(actor, cluster_id).row
    tenancy.revoke_credential(actor=actor, credential_id=credential_id, audience_id=row.audience_id)


def connection(actor: Actor, cluster_id: UUID, *, client_id: str = "", client_secret: str = "") -> envfile.Access:
    """Return the values for a cluster's env files.

    Raises:
        NotFound: no such cluster.
        NoEndpointYet: its engine has not been placed, so its address is not known.
    """
    return connection_to(selectors.cluster(actor, cluster_id).row, client_id=client_id, client_secret=client_secret)


def connection_to(row: Cluster, *, client_id: str = "", client_secret: str = "") -> envfile.Access:
    """Return `connection` for a row that a selector has already read. No query."""
    if not row.endpoint_grpc:
        raise NoEndpointYet("This cluster has no address yet. Try again when it is healthy.")
    names = envfile.TrustPaths(trust.AUTHORITY, trust.BUNDLE, trust.TRUST_STORE)
    authority, published = trust.read_certificates(settings.CA_CERT_FILE), trust.published_folder(settings.CA_CERT_FILE)
    return envfile.Access(
        cluster_id=row.pk,
        region=row.region_id,
        endpoint=Endpoint(row.endpoint_grpc, row.endpoint_rest),
        token_url=settings.TOKEN_URL,
        authority=authority,
        local_paths=names.in_folder(str(published)) if published else _temporary_paths(names, authority),
        is_published=published is not None,
        downloads=names,
        download_url=f"{settings.PUBLIC_URL}/api/v1/trust",
        client_id=client_id,
        client_secret=client_secret,
        prefers_rest=bool(row.endpoint_rest) and is_managed(row.release_id),
    )


def trust_file(name: str) -> bytes:
    """Return one of the files in `trust`. Raises `Temporary` if this process cannot read the CA certificate."""
    if not (authority := trust.read_certificates(settings.CA_CERT_FILE)):
        raise Temporary(
            "Flowplane cannot read its authority’s certificate. Tell an operator.",
            internal="Check FLOWPLANE_CA_CERT_FILE.",
            retry_after_seconds=60,
        )
    return trust.build_files(authority)[name]


def _temporary_paths(names: envfile.TrustPaths, authority: str) -> envfile.TrustPaths:
    """Return the CA's own file, with a bundle in this process's temporary folder if it can write one."""
    folder = trust.provide_temporary_folder(authority) if authority else None
    paths = names.in_folder(str(folder)) if folder else envfile.TrustPaths("")
    return replace(paths, authority=str(settings.CA_CERT_FILE))


def _describe_audience(cluster: selectors.ClusterDetail, scopes: Sequence[str] = ()) -> dict[str, Any]:
    """Return what the services of `tenants` must know of a cluster. Raises `ScopesNotSupported`."""
    refusal = policy.scopes_refusal(cluster.situation)
    policy.enforce(refusal if scopes else None)
    if LIMITED_SCOPE in scopes:
        policy.enforce(policy.job_types_refusal(cluster.situation))
    return {"audience_id": cluster.row.audience_id, "enforces_scopes": refusal is None}


def _get_accessible_cluster(actor: Actor, cluster_id: UUID) -> selectors.ClusterDetail:
    detail = selectors.cluster(actor, cluster_id)
    policy.enforce(policy.change_refusal(policy.OtherChange.GRANT_ACCESS, detail.situation))
    return detail
