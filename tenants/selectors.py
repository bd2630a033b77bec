"""Queries for users, organizations and credentials, run on behalf of an actor."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from allauth.account.models import EmailAddress
from django.db.models import BooleanField, Count, Exists, F, Func, OuterRef, Prefetch, Q, QuerySet, Value
from django.db.models.expressions import RawSQL
from django.db.models.functions import Coalesce, Now
from django.utils import timezone

from common.errors import InvalidRequest, NotFound
from flowplane_shared.folding import fold
from tenants import tokens
from tenants.actor import Actor, PrincipalKind
from tenants.models import (
    AuditEvent,
    Credential,
    CredentialSecret,
    FormerAddress,
    Invitation,
    MemberGroup,
    Membership,
    Organization,
    User,
)
from tenants.paging import MAX_LIMIT, Page, Slice, slice_newest_first
from tenants.recovery import IS_LOST
from tenants.roles import Permission, Role, grantable_with

FIRST_PAGE = Page(limit=MAX_LIMIT)
# `second_factors_of` as text, because the ORM would compile a subquery again for each request.
_HAS_FACTOR = RawSQL(
    "EXISTS (SELECT FROM mfa_authenticator WHERE user_id = tenants_membership.user_id AND type <> 'recovery_codes')",
    (),
    output_field=BooleanField(),
)


class Unset:
    """Marks an omitted argument where None is a valid value."""


UNSET = Unset()


@dataclass(frozen=True, slots=True)
class OrganizationEntry:
    """An entry in a user's list of organizations."""

    id: UUID
    name: str
    role: str
    created_at: datetime


@dataclass(frozen=True, slots=True)
class InvitationDetail:
    """An invitation as shown to the holder of its link."""

    organization_name: str
    email: str
    role: str
    state: str
    expires_at: datetime


def organizations_of(actor: Actor, known: list[Membership] | None = None) -> list[OrganizationEntry]:
    """Return a user's organizations ordered by name, or a credential's only organization. One query, unless `known`."""
    without_membership = []
    if actor.kind is not PrincipalKind.PERSON:
        current = organization(actor)
        without_membership = [OrganizationEntry(current.pk, current.name, "", current.created_at)]
        # With support access, an operator can still switch to their own organizations.
        if actor.kind is not PrincipalKind.OPERATOR:
            return without_membership
    memberships = Membership.objects.filter(user_id=actor.principal_id).select_related("organization")
    memberships = memberships.filter(
        Q(user__closes_at=None) | Q(organization__closes_at__isnull=False, role=Role.OWNER)
    )
    if actor.is_confined:
        memberships = memberships.filter(organization_id=actor.organization)
    return without_membership + [
        OrganizationEntry(
            membership.organization_id,
            membership.organization.name,
            membership.role,
            membership.organization.created_at,
        )
        for membership in known or memberships.order_by("organization__name", "organization_id")
    ]


def page_of_organizations(actor: Actor, page: Page) -> Slice[OrganizationEntry]:
    """Return a page of `organizations_of`. The list is short, so the cursor is the next id. One query."""
    entries = [entry for entry in organizations_of(actor) if page.filters.get("name") in (None, entry.name)]
    ids = [str(entry.id) for entry in entries]
    if page.cursor and page.cursor not in ids:
        raise InvalidRequest("This cursor is no longer valid. Start again without it.", field="cursor")
    start = ids.index(page.cursor) if page.cursor else 0
    end = start + page.limit
    return Slice(entries[start:end], ids[end] if end < len(ids) else "")


def organization(actor: Actor) -> Organization:
    """Return the actor's current organization. One query."""
    actor.require(Permission.ORGANIZATION_READ)
    row = Organization.objects.filter(pk=actor.organization).first()
    if row is None:
        raise NotFound("There is no such organization.")
    return row


def members_of(actor: Actor, page: Page = FIRST_PAGE) -> Slice[Membership]:
    """Return the organization's members with `.user`, newest first. One query."""
    actor.require(Permission.MEMBERS_READ)
    members = Membership.objects.for_organization(actor.organization).select_related("user")
    rows = members.annotate(has_second_factor=_HAS_FACTOR)  # type: ignore[no-redef]  # fills the cached property
    return slice_newest_first(rows, page)


def member(actor: Actor, membership_id: UUID) -> Membership:
    """Return one of `members_of`. Raises `NotFound`."""
    for row in members_of(actor, Page(filters={"pk": membership_id})):
        return row
    raise NotFound("There is no such member in this organization.")


def own_membership(actor: Actor) -> Membership:
    """Return the user's own membership with `.user`, which needs no permission. One query. Raises `NotFound`."""
    members = Membership.objects.for_organization(actor.organization).select_related("user")
    membership = members.filter(user_id=actor.principal_id).first() if actor.kind is PrincipalKind.PERSON else None
    if membership is None:
        raise NotFound("You are not a member of this organization.")
    return membership


class _WithoutAccents(Func):
    """A text as `fold` returns it, apart from its case."""

    template = r"regexp_replace(normalize(%(expressions)s, NFKD), '[\u0300-\u036f]', '', 'g')"


def search_members(actor: Actor, page: Page, text: str) -> Slice[Membership]:
    """Return those of `members_of` whose name or address contains the text, whatever its accents. One query."""
    is_like = Q(display_name__icontains=text) | Q(user__email__icontains=text) | Q(plain_name__icontains=fold(text))
    found = Membership.objects.alias(plain_name=_WithoutAccents("display_name")).filter(is_like)
    filters: dict[str, Any] = {**page.filters, "pk__in": found.for_organization(actor.organization)}
    return members_of(actor, Page(page.limit, page.cursor, filters) if text else page)


def count_members_without_factor(actor: Actor) -> int:
    """Return how many members have no second factor. One query."""
    actor.require(Permission.MEMBERS_READ)
    return Membership.objects.for_organization(actor.organization).exclude(_HAS_FACTOR).count()


def groups_of(actor: Actor, page: Page) -> Slice[MemberGroup]:
    """Return the organization's groups with `.member_count`, newest first. One query."""
    return slice_newest_first(_groups(actor), page)


def group(actor: Actor, group_id: UUID) -> MemberGroup:
    """Return a group with `.member_count`. One query. Raises `NotFound`."""
    if (row := _groups(actor).filter(pk=group_id).first()) is None:
        raise NotFound("There is no such group in this organization.")
    return row


def _groups(actor: Actor) -> QuerySet[MemberGroup]:
    actor.require(Permission.MEMBERS_READ)
    return MemberGroup.objects.for_organization(actor.organization).annotate(member_count=Count("places"))


def split_members(actor: Actor, group_id: UUID) -> tuple[list[Membership], list[Membership]]:
    """Return the members in a group and the others, with `.user` and ordered by address. Two queries."""
    actor.require(Permission.MEMBERS_READ)
    members = Membership.objects.for_organization(actor.organization).select_related("user").order_by("user__email")
    return list(members.filter(places__group=group_id)), list(members.exclude(places__group=group_id))


def member_addresses(actor: Actor) -> list[tuple[UUID, str]]:
    """Return each member's id and address, ordered by address. One query."""
    actor.require(Permission.MEMBERS_READ)
    members = Membership.objects.for_organization(actor.organization)
    return list(members.order_by("user__email").values_list("pk", "user__email"))


def actor_names(actor: Actor, principal_ids: Iterable[str]) -> dict[str, str]:
    """Return the addresses of members and the names of credentials, as far as the actor may list them. One query.

    A credential is found by its id, or by its client id.
    """
    wanted = set(principal_ids)
    ids = [it for it in wanted if re.fullmatch("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", it)]
    client_ids = [it for it in wanted if re.fullmatch(r"[\w-]+", it, re.ASCII)]
    members = Membership.objects.for_organization(actor.organization).filter(
        user_id__in=ids if Permission.MEMBERS_READ in actor.permissions else ()
    )
    credentials = _credentials(actor).filter(Q(pk__in=ids) | Q(client_id__in=client_ids))
    if Permission.CREDENTIALS_READ not in actor.permissions:
        credentials = credentials.none()
    rows = members.values_list("user_id", "user__email", Value("")).union(
        credentials.values_list("pk", "name", "client_id")
    )
    names = {}
    for pk, name, client_id in rows:
        for principal_id in wanted & {str(pk), client_id}:
            names[principal_id] = f"{name} (credential)" if client_id else name
    return names


def read_notifications(actor: Actor, known: list[Membership] | None = None) -> set[UUID]:
    """Return the ids of the notifications that the user has read in this organization. One query, unless `known`."""
    if known:
        return {key for row in known if row.organization_id == actor.organization for key in row.read_notifications}
    own = Membership.objects.for_organization(actor.organization).filter(user_id=actor.principal_id)
    return set(own.values_list("read_notifications", flat=True).first() or ())


def grantable_roles(actor: Actor) -> list[Role]:
    """Return the roles that the actor may grant, most privileged first. No query."""
    allowed = grantable_with(actor.permissions)
    return [role for role in Role if role in allowed]


def invitations_of(actor: Actor, page: Page = FIRST_PAGE) -> Slice[Invitation]:
    """Return open invitations, newest first, including expired ones until they are replaced. One query."""
    actor.require(Permission.MEMBERS_READ)
    invitations = Invitation.objects.for_organization(actor.organization)
    return slice_newest_first(invitations.filter(accepted_at=None, revoked_at=None), page)


def invitation(actor: Actor, invitation_id: UUID) -> Invitation:
    """Return one of `invitations_of`. Raises `NotFound`."""
    for row in invitations_of(actor, Page(filters={"pk": invitation_id})):
        return row
    raise NotFound("There is no such open invitation. It may have been accepted or revoked.")


def presented_invitation(token: str) -> InvitationDetail:
    """Return the invitation for a token, without requiring sign-in. Two statements, scoped to only that row.

    Raises:
        NotFound: no such invitation.
    """
    row = tokens.find_presented(Invitation.objects.select_related("organization"), "token_digest", token)
    if row is None:
        raise NotFound("There is no such invitation. Use the newest link that was mailed to you.")
    return InvitationDetail(row.organization.name, row.email, row.role, invitation_state(row), row.expires_at)


def invitation_tokens_of(actor: Actor, *, has_link: bool = False) -> list[str]:
    """Return the tokens of pending invitations to the user's confirmed addresses, newest first. One query."""
    addresses = EmailAddress.objects.filter(user_id=actor.principal_id, verified=True).values("email")
    pending = Invitation.objects.filter(email__in=addresses, accepted_at=None, revoked_at=None, expires_at__gt=Now())
    if not has_link:
        # A former member's address may have a new holder, so only the mail reveals such an invitation.
        former = FormerAddress.objects.filter(account_id=actor.principal_id, address=OuterRef("email"))
        pending = pending.exclude(Exists(former.filter(IS_LOST | Q(organization=OuterRef("organization")))))
        blocked = User.objects.filter(pk=actor.principal_id, lost_addresses__contains=[OuterRef("email")])
        pending = pending.exclude(Exists(blocked))
    # An invitation whose pepper was removed has no valid token.
    return [tokens.token_of(row) for row in pending.order_by("-created_at") if tokens.find_invitation_pepper(row)]


def invitation_state(invitation: Invitation) -> str:
    """Return `pending`, `accepted`, `revoked` or `expired`. No query."""
    if invitation.accepted_at:
        return "accepted"
    if invitation.revoked_at:
        return "revoked"
    return "pending" if invitation.expires_at > timezone.now() else "expired"


def credentials_of(actor: Actor, audience_id: UUID | None = None, page: Page = FIRST_PAGE) -> Slice[Credential]:
    """Return the unrevoked credentials of a cluster or the REST API (None), with `.active_secrets`. Two queries."""
    actor.require(Permission.CREDENTIALS_READ)
    live = _credentials(actor).filter(Q(audience_id=audience_id), revoked_at=None)
    return slice_newest_first(live.prefetch_related(_active_secrets()), page)


def last_used_credential(actor: Actor, audience_id: UUID | None) -> Credential | None:
    """Return the one of `credentials_of` that got a token last, or else the newest. One query."""
    actor.require(Permission.CREDENTIALS_READ)
    live = _credentials(actor).filter(Q(audience_id=audience_id), revoked_at=None)
    return live.order_by(F("last_used_at").desc(nulls_last=True), "-created_at").first()


def expiring_credentials(actor: Actor, *, ahead: timedelta, behind: timedelta) -> list[tuple[Credential, datetime]]:
    """Return the enabled credentials that expire around now, each with that time, the earliest first. One query."""
    actor.require(Permission.CREDENTIALS_READ)
    live = _credentials(actor).filter(revoked_at=None, disabled_at=None)
    rows = live.filter(audience__closed_at=None, expires_at__range=(Now() - behind, Now() + ahead))
    return [(row, row.expires_at) for row in rows.order_by("expires_at")[:MAX_LIMIT] if row.expires_at]


def credential(actor: Actor, credential_id: UUID, audience_id: UUID | Unset | None = UNSET) -> Credential:
    """Return a credential with `.active_secrets`. Two queries.

    If given, `audience_id` limits the lookup to a cluster or to the REST API (None).

    Raises:
        NotFound, NotPermitted.
    """
    actor.require(Permission.CREDENTIALS_READ)
    live = _credentials(actor).filter(revoked_at=None)
    if not isinstance(audience_id, Unset):
        live = live.filter(Q(audience_id=audience_id))
    row = live.prefetch_related(_active_secrets()).filter(pk=credential_id).first()
    if row is None:
        raise NotFound("There is no such credential.")
    return row


def _credentials(actor: Actor) -> QuerySet[Credential]:
    """API credentials belong to no cluster, so a limited actor finds none."""
    return Credential.objects.for_actor(actor, via="audience__cluster")


def _active_secrets() -> Prefetch[str, QuerySet[CredentialSecret], str]:
    secrets: QuerySet[CredentialSecret] = (
        CredentialSecret.objects.filter(revoked_at=None).exclude(digest="").order_by("created_at")
    )
    return Prefetch("secrets", queryset=secrets, to_attr="active_secrets")


def access_changed_within(span: timedelta, *, limit: int) -> list[dict[str, str]]:
    """Return recently created or revoked secrets, each with its prefix and cluster. One query.

    For system use. `revoked_at` is "" while the secret is active.
    """
    rows = _secrets().filter(Q(created_at__gt=Now() - span) | Q(ended_at__gt=Now() - span))
    return [
        {
            "client_id": row.credential.client_id,
            "secret": row.prefix,
            "name": row.credential.name,
            "organization": str(row.organization_id),
            "cluster": str(row.credential.audience_id or ""),
            "created_at": row.created_at.isoformat(),
            "revoked_at": row.ended_at.isoformat() if row.ended_at else "",
        }
        for row in rows.order_by("-created_at")[:limit]
    ]


def is_audited_since(moment: datetime) -> bool:
    """Return whether any audit event was recorded after `moment`. One query. For system use."""
    return AuditEvent.objects.filter(at__gt=moment).exists()


def secrets_of(client_ids: Iterable[str]) -> dict[tuple[str, str], bool]:
    """Map (client id, secret prefix) to whether the secret is active, for these clients. One query."""
    rows = _secrets().filter(credential__client_id__in=list(client_ids))
    return {(row.credential.client_id, row.prefix): row.ended_at is None for row in rows}


def _secrets() -> QuerySet[Any]:
    return CredentialSecret.objects.select_related("credential").annotate(
        ended_at=Coalesce("revoked_at", "credential__revoked_at")
    )
