"""Tells a cluster which member calls a route about tasks, and checks who is to get one."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache
from urllib.parse import quote
from uuid import UUID

from allauth.account.models import EmailAddress
from django.db.models import F, Q

from common.errors import InvalidRequest
from provisioning.selectors.clusters import is_within
from provisioning.workflows.contract import Json
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import AddressLoss, FormerAddress, GroupMember, MemberGroup, Membership
from tenants.naming import fold_name
from tenants.roles import TASK_ROLES, Permission
from tenants.selectors import actor_names
from tenants.services.former_addresses import former_addresses

# With the most groups that a member can have, a token stays within an engine's 8,192 characters.
MAX_ADDRESSES = 10
MAX_FORMER_ADDRESSES = 5
MAX_COLLEAGUES = 500

# `TaskMover.clear` for the cluster in question.
Clear = Callable[[Sequence[FormerAddress]], list[FormerAddress]]


def identify(actor: Actor, clear: Clear = list) -> list[str]:
    """Return the scopes that name a member's present and former addresses, and their groups. Usually three queries."""
    if actor.kind is not PrincipalKind.PERSON:
        return []
    present, former = _find_addresses(actor.organization, UUID(actor.principal_id), clear)
    groups = MemberGroup.objects.for_organization(actor.organization)
    names = groups.filter(places__membership__user=UUID(actor.principal_id)).values_list("name", flat=True)
    return [
        *(f"address:{quote(it, safe='@')}" for it in present[:1]),
        *(digest_of("user", it) for it in [*present, *former]),
        *(digest_of("group", it) for it in names),
    ]


def check_assignee(actor: Actor, cluster_id: UUID, address: str, clear: Clear) -> str:
    """Return the address in lower case. Raises `InvalidRequest` if no member would see a task that has it."""
    address = fold_name(address)
    owners = EmailAddress.objects.filter(email__iexact=address, verified=True).values("user")
    members = Membership.objects.for_organization(actor.organization).filter(
        Q(user__in=owners) | Q(awaited_address=address), role__in=TASK_ROLES, user__is_active=True, user__closes_at=None
    )
    member = members.order_by("-awaited_address").first() if address else None
    if member is None or address not in _find_addresses(actor.organization, member.user_id, clear)[0]:
        raise InvalidRequest("No member who can work on tasks has verified this e-mail address.", field="assignee")
    if not is_within(member.effective_limits, cluster_id):
        raise InvalidRequest(f"The limits of {address} do not include this cluster.", field="assignee")
    return address


def placeholder_of(row: FormerAddress) -> str:
    """Return the assignee of a person's tasks once their former address has gone to another member."""
    return f"{row.address[:200]} (earlier holder {row.pk.hex[:6]})"


def without_inherited(actor: Actor, tasks: list[Json]) -> list[Json]:
    """Leave out the tasks that an earlier holder of the member's address has done. Those cannot be moved."""
    done = [it for it in tasks if it["is_mine"] and it["ended_at"]]
    if not done or Permission.TASKS_MANAGE in actor.permissions:
        return tasks
    rows = former_addresses(actor.organization).filter(address__in={fold_name(it["assignee"]) for it in done})
    reused = {row.address: row.reused_at for row in rows if row.reused_at}
    inherited = {
        it["key"]
        for it in done
        if (since := reused.get(fold_name(it["assignee"]))) and datetime.fromisoformat(it["ended_at"]) < since
    }
    return [it for it in tasks if it["key"] not in inherited]


def name_authors(actor: Actor, notes: list[Json]) -> None:
    """Add the `author` to a task's comments and draft. Whoever sees a task learns who has written on it."""
    if ids := {it["actor_id"] for it in notes if it["actor_id"]}:
        permissions = actor.permissions | {Permission.MEMBERS_READ, Permission.CREDENTIALS_READ}
        names = actor_names(replace(actor, permissions=permissions, limits=None), ids)
        for note in notes:
            if note["actor_id"] in names:
                note["author"] = names[note["actor_id"]]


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


def _find_addresses(organization_id: UUID, user_id: UUID, clear: Clear) -> tuple[list[str], list[str]]:
    """Return a member's present addresses, and the other assignees that stand for the member."""
    member = Membership.objects.for_organization(organization_id).filter(user=user_id)
    found = list(
        member.filter(user__emailaddress__verified=True)
        .order_by("-user__emailaddress__primary", "user__emailaddress__pk")
        .values_list("pk", "awaited_address", "user__emailaddress__email")
    )
    if not found:
        return [], []
    member_id, awaited, _ = found[0]
    present = [it.lower() for it in (awaited, *(address for *_, address in found)) if it][:MAX_ADDRESSES]
    known = former_addresses(organization_id)
    had = known.filter(membership_id=member_id).values("address")
    rows = list(known.filter(Q(address__in=present) | Q(address__in=had)))
    own = [row for row in rows if row.membership_id == member_id]
    # A member can also gain an address by confirming it in their account.
    gained = set(present) - {row.address for row in own}
    for row in rows:
        if row.address in gained and not row.reused_at and row.account_id != user_id:
            row.reused_at = database_now()
            row.save(update_fields=["reused_at"])
    withheld = {row.address for row in clear([row for row in rows if row.reused_at])}
    # The account may still have an address that is another member's by now.
    withheld |= {row.address for row in own if row.reused_at and row.reason == AddressLoss.RENAMED}
    former = [placeholder_of(row) if row.reused_at else row.address for row in own[-MAX_FORMER_ADDRESSES:]]
    return [it for it in present if it not in withheld], [it for it in former if it not in withheld]


def digest_of(kind: str, name: str) -> str:
    """Return a name's scope. The engine's `name_digest` computes the same."""
    return f"{kind}:{hashlib.sha256(fold_name(name).encode()).hexdigest()[:32]}"
