"""Reads and sets the job types to which a credential is limited. They are workflow state, so only its cluster has them.

Design: docs/design/access.md#credentials-for-some-job-types
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from http import HTTPStatus
from uuid import UUID

from common.errors import InvalidRequest
from flowplane_shared.job_types import LIMITED_SCOPE, MAX_JOB_TYPE_LENGTH, MAX_JOB_TYPES, WRITE_SCOPE
from provisioning import policy
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature
from provisioning.errors import OutcomeUnknown
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import ViewTokens, encode, send
from provisioning.workflows.changes import check_auditable
from provisioning.workflows.contract import ViewRoute
from tenants import audit, cluster_scopes, selectors, tokens
from tenants.actor import Actor
from tenants.models import Credential
from tenants.roles import Permission
from tenants.services import credentials

# The contract lacks these routes, because the API must not offer them without the change to the credential.
_READ = ViewRoute(
    id="get_job_type_list",
    method="GET",
    path="job-type-lists/{client_id}",
    summary="",
    description="",
    scopes=[Permission.WORKFLOWS_READ],
    since=FIRST_RELEASE_WITH[Feature.JOB_TYPE_LISTS],
    lack="cannot limit a credential to job types, and refuses one that is limited",
    needs_view=False,
    status=HTTPStatus.OK,
)
_STORE = replace(_READ, id="store_job_type_list", method="PUT", scopes=[])


def read_job_types(
    actor: Actor, cluster: ClusterDetail, credential: Credential, view_tokens: ViewTokens | None = None
) -> list[str] | None:
    """Return a credential's job types: None if it is not limited, and none if its cluster has no valid list.

    Raises as `query`.
    """
    actor.require(Permission.WORKFLOWS_READ)
    if not credential.is_limited_to_job_types:
        return None
    found = send(actor, cluster, _READ, _READ.fill(credential.client_id), view_tokens=view_tokens)
    # The change's response was lost. Whoever sees its list will not repeat it, and a restore must not undo it.
    if found["revision"] > credential.job_types_revision:
        credentials.record_list_revision(credential, int(found["revision"]))
    return list(found["job_types"]) if found["revision"] >= credential.job_types_revision else []


def set_job_types(
    actor: Actor,
    cluster: ClusterDetail,
    credential_id: UUID,
    job_types: Collection[str],
    scopes: Collection[str] | None = None,
) -> list[str]:
    """Limit a credential to job types, and return them. Without `scopes`, only its scope for jobs changes.

    Raises as `change`.
    """
    actor.require(Permission.CREDENTIALS_WRITE)
    credential = selectors.credential(actor, credential_id, cluster.row.audience_id)
    _check_job_types(job_types)
    if scopes is None:
        scopes = {*(credential.scopes or cluster_scopes.CLUSTER_SCOPES), LIMITED_SCOPE} - {"jobs:work"}
    scopes = cluster_scopes.clean_names(scopes)
    if LIMITED_SCOPE not in scopes:
        raise InvalidRequest(f"A credential with job types needs the scope “{LIMITED_SCOPE}”.", field="scopes")
    policy.enforce(policy.job_types_refusal(cluster.situation))
    body = {
        "job_types": list(job_types),
        "next_revision": credentials.choose_list_revision(credential),
        "other_client_ids": credentials.list_limited_clients(credential),
    }
    token = tokens.issue_view_token(actor, cluster.row.audience_id, [WRITE_SCOPE])
    changes: dict[str, tuple[object, object]] = {"count": (None, len(set(job_types)))}
    action = "credential.job_types_changed"
    check_auditable(actor, cluster, action)
    # The cluster comes first, so that the credential is not locked while it is slow, and never lacks its list.
    try:
        target = _STORE.fill(credential.client_id)
        stored = send(actor, cluster, _STORE, target, encode(body), is_change=True, token=token)
    except OutcomeUnknown:
        audit.record(actor, action=action, target=credential, changes=changes | {"confirmed": (None, False)})
        raise
    changes.update(credentials.confirm_job_types(actor, credential, scopes, int(stored["revision"])))
    audit.record(actor, action=action, target=credential, changes=changes)
    return list(stored["job_types"])


def _check_job_types(job_types: Collection[str]) -> None:
    if not 1 <= len(job_types) <= MAX_JOB_TYPES:
        raise InvalidRequest(f"Give 1 to {MAX_JOB_TYPES} job types.", field="job_types")
    if not all(1 <= len(job_type) <= MAX_JOB_TYPE_LENGTH for job_type in job_types):
        raise InvalidRequest(f"A job type has 1 to {MAX_JOB_TYPE_LENGTH} characters.", field="job_types")
