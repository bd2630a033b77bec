"""Records in the regions the rights that have changed lately, and lowers them again in a database that has more.

A lost grant is not repeated. Whoever misses it will ask for it, while nobody reports a right too many.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db import transaction
from django.db.models import OuterRef, QuerySet
from django.db.models.functions import Now

from common.errors import Conflict, ControlPlaneError
from provisioning.services.operator.recent_changes import RecentChanges
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.cluster_scopes import CLUSTER_SCOPES
from tenants.db_time import database_now
from tenants.limits import Limits
from tenants.models import (
    Audience,
    AuditEvent,
    Credential,
    GroupMember,
    Invitation,
    MemberGroup,
    Membership,
    OperatorToken,
    ScimToken,
    User,
)
from tenants.models.records import CHANGES_OF_RIGHTS
from tenants.roles import Permission, Role, permissions_of
from tenants.services import groups
from tenants.services.credentials import update_credential
from tenants.services.federation import scim_tokens
from tenants.services.invitations import revoke_invitation
from tenants.services.limits import limit_group, limit_member
from tenants.services.operator import operator_tokens
from tenants.services.organizations import change_role

_Rights = Mapping[str, Any]
_USER_FLAGS = ("is_active", "is_staff", "is_superuser")


def list_rights(span: timedelta, *, limit: int) -> tuple[dict[str, Mapping[str, _Rights | None]], list[list[str]]]:
    """Return the present rights of what the latest changes concern, by kind and id. What has ended has None.

    Also return the report of the changes beyond the limit.
    """
    events = AuditEvent.objects.filter(action__in=CHANGES_OF_RIGHTS, at__gt=Now() - span)
    changes = RecentChanges("changes of rights", events, "at", ("organization", "action"))
    recorded = list(changes.order_fairly().values_list("action", "target_id", "changes__email")[:limit])
    ids: dict[str, set[str]] = defaultdict(set)
    addresses: set[str] = set()
    for action, target_id, pair in recorded:
        ids[action.split(".")[-2]].add(target_id)
        # An event of a group names its member only by the address.
        addresses.update(filter(None, pair or ()))
    places = GroupMember.objects.filter(membership=OuterRef("pk")).values("group")
    members: QuerySet[Any] = Membership.objects.annotate(group_ids=ArraySubquery(places))
    changed_members = [*members.filter(pk__in=ids["member"]), *members.filter(user__email__in=addresses)]
    changed_groups = MemberGroup.objects.filter(pk__in=ids["group"])
    credentials = Credential.objects.filter(pk__in=ids["credential"], revoked_at=None)
    users = User.objects.filter(pk__in=ids["user"])
    rights: dict[str, Mapping[str, _Rights | None]] = {
        **{kind: dict.fromkeys(ids[kind]) for kind in ("invitation", "scim_token", "operatortoken")},
        "user": {str(it.pk): {name: getattr(it, name) for name in (*_USER_FLAGS, "operator_roles")} for it in users},
        "group": dict.fromkeys(ids["group"])
        | {str(it.pk): {"role": it.role, "limits": it.limits} for it in changed_groups},
        "member": {
            str(it.pk): {"role": it.role, "limits": [it.limits, it.group_limits], "groups": [*map(str, it.group_ids)]}
            for it in changed_members
        },
        "credential": {
            str(it.pk): {"scopes": it.scopes, "limits": it.limits, "expires_at": str(it.expires_at or "")}
            for it in credentials
        },
    }
    return rights, changes.report_omitted(limit) if len(recorded) == limit else []


def repeat_restrictions(rights: Mapping[str, Mapping[str, Any]]) -> list[list[str]]:
    """Lower the rights that exceed these. Return the kind, the id and the obstacle of each that needs a person."""
    # Groups come first, because they decide on their members' roles and limits.
    steps: list[tuple[str, QuerySet[Any], Callable[[Actor, Any, Any], None]]] = [
        ("group", MemberGroup.objects.all(), _restrict_group),
        ("member", Membership.objects.all(), _leave_groups),
        ("member", Membership.objects.all(), _lower_role),
        ("member", Membership.objects.all(), _limit_member),
        ("credential", Credential.objects.filter(revoked_at=None).order_by("-created_at"), _restrict_credential),
        ("user", User.objects.all(), _restrict_user),
        ("invitation", Invitation.objects.filter(accepted_at=None, revoked_at=None), _revoke_invitation),
        ("scim_token", ScimToken.objects.all(), _revoke_scim_token),
        ("operatortoken", OperatorToken.objects.all(), _revoke_operator_token),
    ]
    failures = []
    for kind, rows, restrict in steps:
        for row in rows.filter(pk__in=list(rights.get(kind, ()))):
            actor = SYSTEM if isinstance(row, User | OperatorToken) else act_in(row.organization_id)
            try:
                with transaction.atomic():
                    restrict(actor, row, rights[kind][str(row.pk)])
            except ControlPlaneError as error:
                failures.append([kind, str(row.pk), error.message])
    return failures


def act_in(organization_id: UUID) -> Actor:
    """Return Flowplane itself, with all rights in an organization."""
    return replace(SYSTEM, organization_id=organization_id, permissions=frozenset(Permission))


def _has_further_rights(role: str, recorded: str) -> bool:
    return bool(permissions_of(Role(role)) - permissions_of(Role(recorded)))


def _narrow(actor: Actor, present: Limits | None, recorded: Limits | None) -> Limits | None:
    """Return what both admit, or None if the present limits can stay."""
    if recorded is None or recorded.includes(present):
        return None
    # Limits cannot name a cluster that was created after the copy.
    known = Audience.objects.for_organization(actor.organization).filter(pk__in=recorded.clusters)
    return replace(recorded, clusters=frozenset(known.values_list("pk", flat=True))).within(present)


def _restrict_group(actor: Actor, group: MemberGroup, rights: _Rights | None) -> None:
    if rights is None:
        groups.delete_group(actor=actor, group_id=group.pk)
        return
    if group.role and (not rights["role"] or _has_further_rights(group.role, rights["role"])):
        groups.set_group_role(actor=actor, group_id=group.pk, role=rights["role"])
    if limits := _narrow(actor, Limits.from_json(group.limits), Limits.from_json(rights["limits"])):
        limit_group(actor=actor, group_id=group.pk, limits=limits)


def _leave_groups(actor: Actor, member: Membership, rights: _Rights) -> None:
    for place in member.places.exclude(group__in=rights["groups"]):
        groups.remove_from_group(actor=actor, group_id=place.group_id, membership_id=member.pk)


def _lower_role(actor: Actor, member: Membership, rights: _Rights) -> None:
    if _has_further_rights(member.role, rights["role"]):
        change_role(actor=actor, membership_id=member.pk, role=rights["role"])


def _limit_member(actor: Actor, member: Membership, rights: _Rights) -> None:
    """The member's own limits also stand in for those of a group that they joined after the copy."""
    recorded = None if rights["role"] == Role.OWNER else Limits.from_json(*rights["limits"])
    if limits := _narrow(actor, member.effective_limits, recorded):
        limited = limit_member(actor=actor, membership_id=member.pk, limits=limits)
        if not limits.includes(limited.effective_limits):
            raise Conflict("A group gives this member clusters that they had lost. Check the limits of their groups.")


def _restrict_credential(actor: Actor, credential: Credential, rights: _Rights) -> None:
    changes: dict[str, Any] = {}
    if limits := _narrow(actor, Limits.from_json(credential.limits), Limits.from_json(rights["limits"])):
        changes["limits"] = limits
    scopes = set(credential.scopes or CLUSTER_SCOPES)
    if rights["scopes"] and not scopes.issubset(rights["scopes"]):
        kept = scopes.intersection(rights["scopes"])
        changes |= {"scopes": kept} if kept else {"is_disabled": True}
    if rights["expires_at"]:
        expires_at = datetime.fromisoformat(rights["expires_at"])
        if credential.expires_at is None or expires_at < credential.expires_at:
            changes |= {"expires_at": expires_at} if expires_at > database_now() else {"is_disabled": True}
    if changes:
        update_credential(actor=actor, credential_id=credential.pk, **changes)


def _restrict_user(actor: Actor, user: User, rights: _Rights) -> None:
    kept: dict[str, Any] = {name: getattr(user, name) and rights[name] for name in _USER_FLAGS}
    kept["operator_roles"] = [it for it in user.operator_roles if it in rights["operator_roles"]]
    changes = {name: (getattr(user, name), value) for name, value in kept.items() if value != getattr(user, name)}
    if not changes:
        return
    others = User.objects.filter(is_active=True, is_staff=True, is_superuser=True).exclude(pk=user.pk)
    if user.is_staff and not others.exists():
        raise Conflict("This operator had lost rights, but no other superuser is left. Appoint one first.")
    User.objects.filter(pk=user.pk).update(**kept)
    user.refresh_from_db()
    if not user.roles_in_force:
        operator_tokens.delete_tokens(user=user)
    audit.record(actor, action="operator.user.changed", target=user, changes=changes)


def _revoke_invitation(actor: Actor, invitation: Invitation, _: None) -> None:
    revoke_invitation(actor=actor, invitation_id=invitation.pk)


def _revoke_scim_token(actor: Actor, token: ScimToken, _: None) -> None:
    scim_tokens.revoke_token(actor=actor, token_id=token.pk)


def _revoke_operator_token(actor: Actor, token: OperatorToken, _: None) -> None:
    audit.record(actor, action="operator.operatortoken.removed", target=token, changes={"name": (str(token), None)})
    token.delete()
