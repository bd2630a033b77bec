"""Validate *Revoke access*, and say what it does on an older engine."""

from __future__ import annotations

from provisioning import forecast
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, OperationState, StepKind
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation
from provisioning.services.validating.validation import ValidatedChange
from tenants.services.revocations import revoke_all_tokens

_UPGRADE = f"From engine {FIRST_RELEASE_WITH[Feature.LIVE_REVOCATION]} on, revoking access needs no restart."
_ONLY_BY_RESTART = (
    "This cluster's engine rejects earlier tokens only after a restart. Its nodes restart even if that interrupts "
    f"the cluster. {_UPGRADE}"
)
_PARTLY_BY_RESTART = (
    "This cluster's engine rejects its credentials' earlier tokens within seconds, but ends sender keys and links to "
    "documents only with a restart. That restart waits while a node is down, so revoke a leaked sender key yourself. "
    f"{_UPGRADE}"
)


def validate_revoke_access(row: Cluster) -> ValidatedChange:
    """Validate revoking all tokens. This also writes the revocation to the database."""
    before = read.last_observed(row)
    has_older_nodes = not all(supports(release, Feature.LIVE_REVOCATION) for release in _list_possible_releases(row))
    row.audience = revoke_all_tokens(row.audience_id, names_credentials=has_older_nodes)
    version = row.audience.token_version
    steps = forecast.list_steps(read.desired_of(row, lifecycle=Lifecycle(row.lifecycle)), before)
    if row.lifecycle == Lifecycle.RUNNING:
        steps = (StepKind.DELIVER_REVOCATION, *(steps if has_older_nodes else ()))
    return ValidatedChange(OperationKind.REVOKE_ACCESS, {}, {"access_epoch": [version - 1, version]}, steps)


def describe_revocation_limits(row: Cluster) -> str:
    """Return what the users of an older engine must know about *Revoke access*, or ""."""
    if row.lifecycle != Lifecycle.RUNNING:
        return ""
    releases = _list_possible_releases(row)
    if not all(supports(release, Feature.SCOPES) for release in releases):
        return _ONLY_BY_RESTART
    if not all(supports(release, Feature.LIVE_REVOCATION) for release in releases):
        return _PARTLY_BY_RESTART
    return ""


def _list_possible_releases(row: Cluster) -> set[str]:
    """Return the releases that the nodes may run. During a rollback, only the operation names the abandoned one."""
    releases = {row.release_id, row.previous_release_id}
    last_change = Operation.objects.filter(cluster=row, changes__has_key="release").order_by("-created_at").first()
    if last_change and last_change.state != OperationState.SUCCEEDED:
        releases.update(last_change.changes["release"])
    return {release for release in releases if release}
