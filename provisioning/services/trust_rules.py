"""Who may read and change trust rules. `cluster_id` is None for a credential of the REST API.

A rule lets somebody in, so adding or changing one needs the right to a new secret.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db import transaction

from provisioning import selectors
from provisioning.services import access
from tenants import selectors as tenancy_read
from tenants.actor import Actor
from tenants.models import Credential, TrustRule
from tenants.paging import Page, Slice, slice_newest_first
from tenants.services import credentials, trust_rules


def list_rules(actor: Actor, page: Page, credential_id: UUID, cluster_id: UUID | None = None) -> Slice[TrustRule]:
    """Return a credential's rules, newest first."""
    credential = tenancy_read.credential(actor, credential_id, _audience_of(actor, cluster_id))
    return slice_newest_first(trust_rules.rules_of(credential), page)


def get_rule(actor: Actor, credential_id: UUID, rule_id: UUID, cluster_id: UUID | None = None) -> TrustRule:
    """Return one rule."""
    return trust_rules.find_rule(
        tenancy_read.credential(actor, credential_id, _audience_of(actor, cluster_id)), rule_id
    )


@transaction.atomic
def add_rule(*, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None, **fields: Any) -> TrustRule:
    """Add a rule."""
    return trust_rules.add_rule(actor=actor, credential=_lock_for_granting(actor, credential_id, cluster_id), **fields)


@transaction.atomic
def change_rule(
    *, actor: Actor, credential_id: UUID, rule_id: UUID, cluster_id: UUID | None = None, **fields: Any
) -> TrustRule:
    """Change a rule."""
    credential = _lock_for_granting(actor, credential_id, cluster_id)
    return trust_rules.change_rule(actor=actor, credential=credential, rule_id=rule_id, **fields)


@transaction.atomic
def delete_rule(*, actor: Actor, credential_id: UUID, rule_id: UUID, cluster_id: UUID | None = None) -> None:
    """Delete a rule."""
    credential = credentials.lock_for_revoking(actor, credential_id, _audience_of(actor, cluster_id))
    trust_rules.delete_rule(actor=actor, credential=credential, rule_id=rule_id)


def _audience_of(actor: Actor, cluster_id: UUID | None) -> UUID | None:
    return selectors.cluster(actor, cluster_id).row.audience_id if cluster_id else None


def _lock_for_granting(actor: Actor, credential_id: UUID, cluster_id: UUID | None) -> Credential:
    if cluster_id:
        return access.lock_for_granting(actor, cluster_id, credential_id)
    return credentials.lock_for_granting(actor, credential_id, None)
