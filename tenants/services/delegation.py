"""Keeps a token from passing on more rights than it has, or for longer than it has them."""

from __future__ import annotations

from datetime import datetime

from common.errors import InvalidRequest, NotPermitted
from tenants.actor import Actor, PrincipalKind
from tenants.models import Credential, MemberGroup
from tenants.roles import API_SCOPES, Role, permissions_of


def require_rights_of(actor: Actor, role: str) -> None:
    """Raise `NotPermitted` unless the actor has the rights of a role. For the owner's, an admin's are enough."""
    if missing := sorted((permissions_of(Role(role)) & API_SCOPES) - actor.for_revoking().permissions):
        raise NotPermitted(
            f"Managing a member with the role “{role}” needs that role’s rights. Missing: {', '.join(missing)}.",
            permission=str(missing[0]),
        )


def require_rights_over(actor: Actor, group: MemberGroup) -> None:
    """Raise `NotPermitted` unless the actor may manage each member. The group decides on their tasks and clusters."""
    if group.role:
        require_rights_of(actor, group.role)
    for role in group.places.order_by("membership__role").values_list("membership__role", flat=True).distinct():
        require_rights_of(actor, role)


def lock_acting_credential(actor: Actor) -> Credential | None:
    """Return the credential that acts, if one does. The lock makes its revocation wait for what it creates."""
    if actor.kind is not PrincipalKind.CREDENTIAL:
        return None
    active = Credential.objects.for_organization(actor.organization).filter(revoked_at=None, disabled_at=None)
    if (row := active.select_for_update(no_key=True).filter(pk=actor.principal_id).first()) is None:
        raise NotPermitted("This token’s credential was revoked or disabled.")
    return row


def require_control(actor: Actor, credential: Credential) -> None:
    """Raise `NotPermitted` unless the actor may change this API credential, which includes getting a secret for it."""
    if actor.kind is not PrincipalKind.CREDENTIAL and actor.login_scopes is None:
        return
    if actor.kind is PrincipalKind.CREDENTIAL and str(credential.parent_id) != actor.principal_id:
        raise NotPermitted("A credential can change only the API credentials that it has created. Use the console.")
    actor.require_all(frozenset(scope for scope in API_SCOPES if scope in credential.scopes))


def refuse_login(actor: Actor) -> None:
    """Raise `NotPermitted` for a member's login, which a new or extended API credential would outlive."""
    if actor.login_scopes is not None:
        raise NotPermitted(
            "A login can revoke API credentials, but not create or extend them. Use the console, or an API credential "
            "with the scope “api_credentials:write”."
        )


def outlives(expires_at: datetime | None, parent: Credential) -> bool:
    """Return whether a credential with this expiry would work for longer than `parent`."""
    return parent.expires_at is not None and (expires_at is None or expires_at > parent.expires_at)


def require_expiry_within(parent: Credential | None, expires_at: datetime | None) -> None:
    """Raise `InvalidRequest` if a credential with this expiry would outlive the one that creates or changes it."""
    if parent and parent.expires_at and outlives(expires_at, parent):
        raise InvalidRequest(
            f"This token’s credential expires at {parent.expires_at.isoformat()}. Give that time or an earlier one.",
            field="expires_at",
        )
