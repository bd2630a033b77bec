"""The tokens of an organization's directory. To rotate one, create another and then delete the first."""

from __future__ import annotations

from datetime import timedelta
from types import EllipsisType
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from common import pools
from common.errors import Conflict, NotFound
from tenants import audit, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.errors import InvalidToken
from tenants.limits import Limits
from tenants.models import Organization, ScimToken
from tenants.naming import clean_name
from tenants.roles import Permission, Role, permissions_of
from tenants.scoping import scope
from tenants.services.limits import save_limits
from tenants.services.organizations import grantable_role, lock_organization

MAX_TOKENS = 5


def tokens_of(actor: Actor) -> QuerySet[ScimToken]:
    """Return the organization's tokens, newest first. Raises `NotPermitted`."""
    actor.for_revoking().require(Permission.SIGN_IN_WRITE)
    return ScimToken.objects.for_organization(actor.organization).order_by("-created_at")


def get_token(actor: Actor, token_id: UUID) -> ScimToken:
    """Return one of them. Raises `NotFound`, `NotPermitted`."""
    if (row := tokens_of(actor).filter(pk=token_id).first()) is None:
        raise NotFound("There is no such SCIM token in this organization.")
    return row


def limits_for_new_token(actor: Actor) -> Limits | None:
    """Return the limits of the newest token, or else of the last revoked one, so that no rotation lifts them."""
    if newest := tokens_of(actor).first():
        return Limits.from_json(newest.limits)
    return Limits.from_json(Organization.objects.get(pk=actor.organization).revoked_scim_limits)


@transaction.atomic
def create_token(
    *, actor: Actor, name: str, role: str = Role.VIEWER, limits: Limits | EllipsisType | None = ...
) -> tuple[ScimToken, str]:
    """Create a token, and return it with its secret. Raises `Conflict`, `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.SIGN_IN_WRITE)
    organization = lock_organization(actor.organization)
    if tokens_of(actor).count() >= MAX_TOKENS:
        raise Conflict(f"An organization can have {MAX_TOKENS} SCIM tokens. Revoke one first.")
    if isinstance(limits, EllipsisType):
        limits = limits_for_new_token(actor)
    secret = "fpscim_" + tokens.random_text(40)
    values = {"name": clean_name(name), "role": grantable_role(actor, role).value}
    row = ScimToken.objects.create(
        organization=organization, digest=tokens.digest(secret), pepper_id=tokens.current_pepper_id(), **values
    )
    changes = {"name": (None, row.name), "role": (None, row.role), **save_limits(row, limits)}
    audit.record(actor, action="scim_token.created", target=row, changes=changes)
    return row, secret


@transaction.atomic
def update_token(
    *,
    actor: Actor,
    token_id: UUID,
    name: str | None = None,
    role: str | None = None,
    limits: Limits | EllipsisType | None = ...,
) -> ScimToken:
    """Change the name, or the access of future members. Raises `InvalidRequest`, `NotFound`, `NotPermitted`."""
    actor.require(Permission.SIGN_IN_WRITE)
    lock_organization(actor.organization)
    row = get_token(actor, token_id)
    before = {"name": row.name, "role": row.role}
    row.name = row.name if name is None else clean_name(name)
    row.role = row.role if role is None else grantable_role(actor, role).value
    row.save(update_fields=list(before))
    changes = {} if isinstance(limits, EllipsisType) else save_limits(row, limits)
    changes.update({it: (old, getattr(row, it)) for it, old in before.items() if old != getattr(row, it)})
    if changes:
        audit.record(actor, action="scim_token.changed", target=row, changes=changes)
    return row


@transaction.atomic
def revoke_token(*, actor: Actor, token_id: UUID) -> None:
    """Delete a token. Members and groups stay. Raises `NotFound`, `NotPermitted`."""
    row = get_token(actor, token_id)
    Organization.objects.filter(pk=row.organization_id).update(revoked_scim_limits=row.limits)
    audit.record(actor, action="scim_token.revoked", target=row, changes={"name": (row.name, None)})
    row.delete()


def authenticate(secret: str, *, is_write: bool, source_address: str, request_id: str) -> tuple[Actor, ScimToken]:
    """Return a secret's actor and token, and set the database's scope. Raises `InvalidToken`.

    A write locks the organization. Directories send changes in parallel, and a PATCH reads what it changes.
    """
    if (row := tokens.find_presented(ScimToken.objects.all(), "digest", secret)) is None:
        raise InvalidToken("Send a SCIM token as “Authorization: Bearer”. The owner creates one under Access, SCIM.")
    scope(organization_id=row.organization_id)
    pools.admit(row.organization_id)
    organization = lock_organization(row.organization_id) if is_write else row.organization
    tokens.renew_digest(row, secret)
    stale = ScimToken.objects.filter(pk=row.pk).exclude(last_used_at__gt=Now() - timedelta(minutes=1))
    stale.update(last_used_at=Now())
    return Actor(
        PrincipalKind.CREDENTIAL,
        str(row.pk),
        f"SCIM: {row.name}",
        organization.pk,
        # It must be able to remove an admin.
        permissions_of(Role.ADMIN),
        source_address=source_address,
        request_id=request_id,
        suspension_reason=organization.suspension_reason,
        is_closing=organization.closes_at is not None,
    ), row
