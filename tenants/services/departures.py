"""Records what a member leaves behind, and tells the admins."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from common.errors import NotFound
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.models import (
    AddressLoss,
    AuditEvent,
    Credential,
    Departure,
    FormerAddress,
    MailKind,
    Membership,
    ScimToken,
    Webhook,
)
from tenants.models.organizations import IS_UNLIMITED
from tenants.roles import Permission, Role
from tenants.services.accounts import find_owner
from tenants.services.former_addresses import addresses_of, former_addresses, record_loss
from tenants.services.mails import queue_member_mail

Item = Credential | Webhook | ScimToken
# Whoever has done one of these knows a secret, or has chosen who gets access or data.
REVEALING = (
    *("credential.created", "credential.secret_added", "credential.trust_rule_added", "credential.trust_rule_changed"),
    *("webhook.created", "webhook.changed", "webhook.secret_rotated", "scim_token.created"),
)
# The same for what a cluster stores. Such an event has the setting's id under the name of its kind.
SETTING_KINDS = ("export", "webhook", "source", "sender_key")
REVEALING_SETTINGS = (
    *("cluster.export_created", "cluster.export_changed", "cluster.export_secret_rotated"),
    *("cluster.webhook_created", "cluster.webhook_changed", "cluster.webhook_secret_rotated"),
    *("cluster.source_created", "cluster.source_changed", "cluster.sender_key_created"),
)
HANDED_OVER = "departure.item_handed_over"


def departures_of(actor: Actor) -> QuerySet[Departure]:
    """Return the departures that no admin has settled. Raises `NotPermitted`."""
    actor.for_revoking().require(Permission.MEMBERS_WRITE)
    return Departure.objects.for_organization(actor.organization).filter(settled_at=None)


def settled_after(organization_id: UUID, moment: datetime) -> QuerySet[Departure]:
    """Return the departures whose settlement is missing from a cluster's data of this time."""
    return Departure.objects.for_organization(organization_id).filter(settled_at__gt=moment)


def reopen_departures(organization_id: UUID, restored_time: datetime) -> None:
    """Reopen the departures whose tasks and settings a restore may bring back."""
    for departure in settled_after(organization_id, restored_time):
        with transaction.atomic():
            Departure.objects.filter(pk=departure.pk).update(settled_at=None, reopened_at=Now())
            changes = {"email": (None, departure.email)}
            audit.record(SYSTEM, action="departure.reopened", target=departure, changes=changes)


def get_departure(actor: Actor, departure_id: UUID) -> Departure:
    """Return one of them. Raises `NotFound`, `NotPermitted`."""
    if (row := departures_of(actor).filter(pk=departure_id).first()) is None:
        raise NotFound("There is no such former member. An admin may have settled the departure.")
    return row


def list_items(organization_id: UUID, ids: Collection[UUID | str]) -> list[Item]:
    """Return those of these credentials, webhooks and SCIM tokens that still exist."""
    own = Q(organization=organization_id, pk__in=ids)
    return [
        *Credential.objects.filter(own, revoked_at=None, audience__closed_at=None).order_by("name"),
        *Webhook.objects.filter(own, is_retired=False).order_by("name"),
        *ScimToken.objects.filter(own).order_by("name"),
    ]


def record_departure(member: Membership) -> None:
    """Record a membership that is about to be deleted."""
    organization_id = member.organization_id
    for address in addresses_of(member):
        record_loss(member, address, AddressLoss.LEFT)
    earlier = former_addresses(organization_id).filter(membership_id=member.pk).values_list("account_id", flat=True)
    accounts = [str(it) for it in {member.user_id, *earlier}]
    departure = _create_departure(organization_id, member.pk, member.user.email, accounts)
    if departure.item_ids or departure.setting_ids:
        admins = Membership.objects.for_organization(organization_id).filter(
            IS_UNLIMITED, role__in=(Role.OWNER, Role.ADMIN), user__is_active=True
        )
        for admin in admins.exclude(pk=member.pk).select_related("user"):
            queue_member_mail(kind=MailKind.DEPARTURE, member=admin, subject_id=str(member.pk))


def recall_departure(organization_id: UUID, address: str) -> None:
    """Record the departure of a member whom an earlier release has removed, which left only an audit event."""
    user = find_owner(address=address)
    if user is None or former_addresses(organization_id).filter(address=address, account_id=user.pk).exists():
        return
    removals = AuditEvent.objects.for_organization(organization_id).filter(action="member.removed")
    removal = removals.filter(changes__email__0=address, at__gte=user.date_joined).order_by("at").last()
    if removal is None or Membership.objects.for_organization(organization_id).filter(user=user).exists():
        return
    if not Departure.objects.filter(pk=removal.target_id).exists():
        _create_departure(organization_id, UUID(removal.target_id), address, [str(user.pk)])
    FormerAddress.objects.create(
        organization_id=organization_id,
        membership_id=removal.target_id,
        account_id=user.pk,
        address=address,
        reason=AddressLoss.LEFT,
    )


def _create_departure(organization_id: UUID, membership_id: UUID, email: str, accounts: list[str]) -> Departure:
    events = AuditEvent.objects.for_organization(organization_id).filter(
        Q(action__in=REVEALING + REVEALING_SETTINGS, actor_id__in=accounts)
        | Q(action=HANDED_OVER, changes__account__1__in=accounts)
    )
    items = list_items(organization_id, set(events.values_list("target_id", flat=True)))
    changes = events.filter(changes__has_any_keys=SETTING_KINDS).values_list("changes", flat=True)
    setting_ids = sorted({it[kind][1] for it in changes for kind in SETTING_KINDS if kind in it})
    return Departure.objects.create(
        pk=membership_id,
        organization_id=organization_id,
        email=email,
        item_ids=[it.pk for it in items],
        setting_ids=setting_ids,
    )
