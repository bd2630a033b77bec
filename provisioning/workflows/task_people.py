"""Tells a cluster which member calls a route about tasks, and checks who is to get one."""

from __future__ import annotations

import hashlib
from functools import cache
from urllib.parse import quote
from uuid import UUID

from allauth.account.models import EmailAddress
from django.db.models import F

from common.errors import InvalidRequest
from provisioning.selectors.clusters import is_within
from tenants.actor import Actor, PrincipalKind
from tenants.models import GroupMember, MemberGroup, Membership
from tenants.naming import fold_name
from tenants.roles import TASK_ROLES, Permission

# With the most groups that a member can have, a token stays within an engine's 8,192 characters.
MAX_ADDRESSES = 10
MAX_COLLEAGUES = 500


def identify(actor: Actor) -> list[str]:
    """Return the scopes that name a member's verified addresses and groups. Two queries."""
    if actor.kind is not PrincipalKind.PERSON:
        return []
    addresses = _list_addresses(actor.principal_id)
    groups = MemberGroup.objects.for_organization(actor.organization)
    names = groups.filter(places__membership__user=UUID(actor.principal_id)).values_list("name", flat=True)
    return [
        *(f"address:{quote(it, safe='@')}" for it in addresses[:1]),
        *(_digest("user", it) for it in addresses),
        *(_digest("group", it) for it in names),
    ]


def check_assignee(actor: Actor, cluster_id: UUID, address: str) -> str:
    """Return the address in lower case. Raises `InvalidRequest` if no member would see a task that has it."""
    address = fold_name(address)
    owner = EmailAddress.objects.filter(
        email__iexact=address,
        verified=True,
        user__is_active=True,
        user__closes_at=None,
        user__memberships__organization=actor.organization,
        user__memberships__role__in=TASK_ROLES,
    ).first()
    if owner is None or owner.email not in _list_addresses(owner.user_id):
        raise InvalidRequest("No member who can work on tasks has verified this e-mail address.", field="assignee")
    member = Membership.objects.for_organization(actor.organization).filter(user=owner.user_id).first()
    if member is None or not is_within(member.effective_limits, cluster_id):
        raise InvalidRequest("This member’s limits do not include this cluster.", field="assignee")
    return str(owner.email).lower()


def list_colleagues(actor: Actor, cluster_id: UUID) -> list[str]:
    """Return the addresses of the first members who can get a task. A task worker learns only their own groups'."""
    actor.require(Permission.TASKS_WORK)
    members = Membership.objects.for_organization(actor.organization).filter(
        role__in=TASK_ROLES,
        user__is_active=True,
        user__closes_at=None,
        user__emailaddress__email__iexact=F("user__email"),
        user__emailaddress__verified=True,
    )
    if Permission.MEMBERS_READ not in actor.permissions:
        if actor.kind is not PrincipalKind.PERSON:
            return []
        places = GroupMember.objects.for_organization(actor.organization)
        shared = places.filter(group__places__membership__user=UUID(actor.principal_id))
        members = members.filter(pk__in=shared.values("membership"))
    admits = cache(is_within)
    first = members.select_related("user").order_by("user__email")[:MAX_COLLEAGUES]
    return [it.user.email for it in first if admits(it.effective_limits, cluster_id)]


def _list_addresses(user_id: UUID | str) -> list[str]:
    verified = EmailAddress.objects.filter(user_id=user_id, verified=True).order_by("-primary", "pk")
    return list(verified.values_list("email", flat=True)[:MAX_ADDRESSES])


def _digest(kind: str, name: str) -> str:
    """The engine's `name_digest` computes the same."""
    return f"{kind}:{hashlib.sha256(fold_name(name).encode()).hexdigest()[:32]}"
