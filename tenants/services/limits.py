"""Sets limits. These changes need permissions that no limited actor has, so nobody can hand out more than they have."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from common.errors import InvalidRequest
from tenants import audit, selectors
from tenants.actor import Actor, PrincipalKind
from tenants.errors import InvalidMember
from tenants.limits import KEPT_WHILE_LIMITED, MAX_CLUSTERS, STAGES, Limits, StoredLimits, summarize
from tenants.models import Audience, AuditEvent, Credential, Invitation, MemberGroup, Membership, ScimToken, User
from tenants.roles import Permission, Role
from tenants.services.delegation import require_rights_of, require_rights_over
from tenants.services.grants import end_lapsed_grants
from tenants.services.organizations import lock_member, lock_organization


@transaction.atomic
def limit_member(*, actor: Actor, membership_id: UUID, limits: Limits | None) -> Membership:
    """Replace a member's own limits. Raises `InvalidRequest`, `NotFound`, `NotPermitted`."""
    actor.require(Permission.MEMBERS_WRITE)
    member = lock_member(actor, membership_id)
    require_rights_of(actor, member.role)
    if member.role == Role.OWNER and limits is not None:
        raise InvalidMember("The owner always has all clusters, and cannot be limited.", field="limits")
    if changes := save_limits(member, limits):
        refuse_lockout(actor)
        end_lapsed_grants(actor.organization)
        changes["email"] = (None, member.user.email)
        audit.record(actor, action="member.limits_changed", target=member, changes=changes)
    return member


@transaction.atomic
def limit_group(*, actor: Actor, group_id: UUID, limits: Limits | None) -> MemberGroup:
    """Replace a group's limits. Raises `InvalidRequest`, `NotFound`, `NotPermitted`."""
    actor.require(Permission.MEMBERS_WRITE)
    lock_organization(actor.organization)
    group = selectors.group(actor, group_id)
    if changes := save_limits(group, limits):
        require_rights_over(actor, group)
        # The database computes the column again. None tells it that lifting a member's last limits is intended.
        Membership.objects.filter(places__group=group).update(group_limits=None)
        refuse_lockout(actor)
        end_lapsed_grants(actor.organization)
        changes["group"] = (None, group.name)
        audit.record(actor, action="group.limits_changed", target=group, changes=changes)
    return group


def refuse_lockout(actor: Actor) -> None:
    """Raise `InvalidRequest` if the caller's transaction has limited the acting member, who could not undo that."""
    if actor.kind is PrincipalKind.PERSON and selectors.own_membership(actor).effective_limits:
        raise InvalidRequest(
            "This would limit your own access, and you could not undo it. Ask the owner or another admin.",
            field="limits",
        )


def save_limits(
    row: Membership | MemberGroup | Invitation | Credential | ScimToken, limits: Limits | None
) -> dict[str, tuple[object, object]]:
    """Validate and write a row's limits in the caller's transaction, and return the change for its audit event."""
    if limits is not None:
        validate_limits(row.organization_id, limits)
        if isinstance(row, Credential):
            _validate_credential(row)
    if (before := Limits.from_json(row.limits)) == limits:
        return {}
    row.limits = limits.to_json() if limits else None
    row.save(update_fields=["limits"])
    return {"limits": (summarize(before), summarize(limits))}


def starting_limits(organization_id: UUID, user_id: UUID, default: StoredLimits | None) -> StoredLimits | None:
    """Return the limits of a member whom a provider or a directory admits, which are at most its `default`.

    Neither leaving the organization nor ignoring an invitation lifts any limits.
    """
    removals = AuditEvent.objects.for_organization(organization_id).filter(action="member.removed")
    invitations = Invitation.objects.for_organization(organization_id).filter(accepted_at=None, limits__isnull=False)
    invitation = invitations.filter(email__iexact=User.objects.get(pk=user_id).email).order_by("created_at").last()
    if invitation and not invitation.revoked_at and (offered := Limits.from_json(invitation.limits)):
        return offered.within(Limits.from_json(default)).to_json()
    was_limited = invitation or removals.filter(changes__limited_account__0=str(user_id)).exists()
    return Limits().to_json() if was_limited else default


def validate_limits(organization_id: UUID, limits: Limits, *, field: str = "limits") -> None:
    """Raise `InvalidRequest` unless the limits name only known stages and the organization's own clusters."""
    if unknown := limits.stages - set(STAGES):
        raise InvalidRequest(f"Unknown stage “{min(unknown)}”. Choose from: {', '.join(STAGES)}.", field=field)
    if len(limits.clusters) > MAX_CLUSTERS:
        raise InvalidRequest(f"Limits can name {MAX_CLUSTERS} clusters. Choose a stage instead.", field=field)
    # A deleted cluster counts too, because its backups outlive it.
    own = Audience.objects.for_organization(organization_id).filter(pk__in=limits.clusters)
    if missing := limits.clusters - set(own.values_list("pk", flat=True)):
        raise InvalidRequest(f"There is no cluster {min(missing)} in this organization.", field=field)


def _validate_credential(credential: Credential) -> None:
    if credential.audience_id:
        raise InvalidRequest("A cluster credential opens only its own cluster. Omit the limits.", field="limits")
    if wide := set(credential.scopes) - KEPT_WHILE_LIMITED:
        raise InvalidRequest(
            f"The scope “{min(wide)}” covers the whole organization, so a credential with it cannot be limited. "
            "Use a separate credential for that scope.",
            field="limits",
        )
