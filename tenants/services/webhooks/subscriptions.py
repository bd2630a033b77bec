"""Reads, creates, changes and deletes webhooks."""

from __future__ import annotations

import json
from collections.abc import Iterable
from copy import copy
from datetime import timedelta
from typing import Any
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import OuterRef, QuerySet, Subquery
from django.db.models.functions import Now

from common.errors import Conflict, EntitlementExceeded, InvalidRequest, NotFound
from flowplane_shared import access, notices
from flowplane_shared.signatures import make_secret
from tenants import audit, outbound, tokens
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.errors import NameTaken
from tenants.models import Webhook, WebhookDelivery
from tenants.naming import clean_name
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission
from tenants.services.organizations import lock_organization
from tenants.services.webhooks import incidents
from tenants.services.webhooks.messages import read_headers
from tenants.services.webhooks.outbox import ENDS, INCIDENT_ENDED, PROBE, Event

KINDS = {"webhook": "Signed JSON", **notices.SERVICES}
MAX_WEBHOOKS = 10
# Both secrets sign for this long, so that a receiver can switch without refusing a message.
ROTATION_OVERLAP = timedelta(days=1)


def list_webhooks(actor: Actor, page: Page) -> Slice[Webhook]:
    """Return the webhooks with the `.last_error` of their latest attempt, newest first. One query."""
    actor.require(Permission.WEBHOOKS_READ)
    tried = WebhookDelivery.objects.filter(webhook=OuterRef("pk"), attempts__gt=0).order_by("-created_at")
    return slice_newest_first(_own(actor).annotate(last_error=Subquery(tried.values("error")[:1])), page)


def get_webhook(actor: Actor, webhook_id: UUID) -> Webhook:
    """Return one webhook. Raises `NotFound`, `NotPermitted`."""
    actor.require(Permission.WEBHOOKS_READ)
    return _find(_own(actor), webhook_id)


def list_deliveries(actor: Actor, webhook_id: UUID, page: Page) -> Slice[WebhookDelivery]:
    """Return a webhook's deliveries, newest first. Their data needs further permissions, and is not for display."""
    return slice_newest_first(get_webhook(actor, webhook_id).deliveries.defer("data"), page)


@transaction.atomic
def create_webhook(
    *,
    actor: Actor,
    name: str,
    url: str,
    events: Iterable[str],
    is_paused: bool = False,
    kind: str = "webhook",
    routing_key: str = "",
    headers: dict[str, str] | None = None,
) -> tuple[Webhook, str]:
    """Return a new webhook and its secret. Raises `EntitlementExceeded`, `InvalidRequest`, `NameTaken`."""
    actor.require(Permission.WEBHOOKS_WRITE)
    lock_organization(actor.organization)
    if _own(actor).count() >= MAX_WEBHOOKS:
        raise EntitlementExceeded(
            f"An organization can have {MAX_WEBHOOKS} webhooks. Delete one first.", limit=MAX_WEBHOOKS
        )
    if kind not in KINDS:
        raise InvalidRequest(f"Choose one of: {', '.join(KINDS)}.", field="kind")
    webhook = Webhook(organization_id=actor.organization, kind=kind)
    secret = make_secret()
    webhook.secret_sealed = tokens.encrypt(secret)
    fields = {"name": name, "url": url, "events": events, "is_paused": is_paused, "routing_key": routing_key}
    changes = _assign(actor, webhook, fields | {"headers": headers}) | {"kind": (None, kind)}
    webhook.save(force_insert=True)
    _queue_probe(webhook)
    audit.record(
        actor, action="webhook.created", target=webhook, changes={key: (None, it[1]) for key, it in changes.items()}
    )
    return webhook, secret


@transaction.atomic
def update_webhook(*, actor: Actor, webhook_id: UUID, **fields: Any) -> Webhook:
    """Change some of the fields of `create_webhook`. Pending deliveries are tried again at once."""
    actor.require(Permission.WEBHOOKS_WRITE)
    lock_organization(actor.organization)
    webhook = _lock(actor, webhook_id)
    earlier = copy(webhook)
    if changes := _assign(actor, webhook, fields):
        webhook.save()
        incidents.follow_change(earlier, webhook)
        if changes.keys() & {"url", "routing_key", "headers"}:
            _queue_probe(webhook)
        pending = webhook.deliveries.exclude(due_at=None)
        ends = ENDS if webhook.kind == "pagerduty" else {}
        # Whoever changes the URL next need not have the right to read these.
        pending.exclude(
            event__in=[*webhook.events, *ends, notices.TEST, notices.TEST_ENDED, PROBE, INCIDENT_ENDED]
        ).delete()
        pending.update(due_at=Now())
        audit.record(actor, action="webhook.changed", target=webhook, changes=changes)
    return webhook


@transaction.atomic
def rotate_secret(*, actor: Actor, webhook_id: UUID) -> tuple[Webhook, str]:
    """Return the webhook and its new secret."""
    webhook = _lock(actor, webhook_id)
    secret = make_secret()
    webhook.previous_secret_sealed = webhook.secret_sealed
    webhook.secret_sealed = tokens.encrypt(secret)
    webhook.overlap_ends_at = database_now() + ROTATION_OVERLAP
    webhook.save()
    audit.record(actor, action="webhook.secret_rotated", target=webhook)
    return webhook, secret


@transaction.atomic
def send_test(*, actor: Actor, webhook_id: UUID) -> WebhookDelivery:
    """Queue a test, unless one is pending. Raises `Conflict` while the webhook is paused."""
    webhook = _lock(actor, webhook_id)
    if webhook.is_paused:
        raise Conflict("This webhook is paused. Resume it first.")
    audit.record(actor, action="webhook.tested", target=webhook)
    pending = webhook.deliveries.exclude(due_at=None)
    if waiting := pending.filter(event=notices.TEST).first():
        return waiting
    test = webhook.deliveries.create(organization_id=actor.organization, event=notices.TEST)
    if webhook.kind == "pagerduty":
        # An earlier end may be in flight, so it is replaced.
        pending.filter(event=notices.TEST_ENDED).delete()
        webhook.deliveries.create(organization_id=actor.organization, event=notices.TEST_ENDED)
    return test


@transaction.atomic
def delete_webhook(*, actor: Actor, webhook_id: UUID) -> None:
    """Delete a webhook with its deliveries."""
    actor.for_revoking().require(Permission.WEBHOOKS_WRITE)
    webhook = _find(_own(actor).select_for_update(), webhook_id)
    audit.record(actor, action="webhook.deleted", target=webhook, changes={"name": (webhook.name, None)})
    incidents.retire(webhook)
    webhook.delete()


def _queue_probe(webhook: Webhook) -> None:
    """The request holds the organization's lock, so it must not wait for a receiver."""
    webhook.deliveries.filter(event=PROBE).delete()
    webhook.deliveries.create(organization_id=webhook.organization_id, event=PROBE)


def _own(actor: Actor) -> QuerySet[Webhook]:
    return Webhook.objects.for_organization(actor.organization).filter(is_retired=False)


def _find(rows: QuerySet[Webhook], webhook_id: UUID) -> Webhook:
    if (webhook := rows.filter(pk=webhook_id).first()) is None:
        raise NotFound("There is no such webhook.")
    return webhook


def _lock(actor: Actor, webhook_id: UUID) -> Webhook:
    actor.require(Permission.WEBHOOKS_WRITE)
    webhook = _find(_own(actor).select_for_update(no_key=True), webhook_id)
    _clean_events(actor, webhook.events)
    return webhook


def _assign(actor: Actor, webhook: Webhook, fields: dict[str, Any]) -> dict[str, tuple[Any, Any]]:
    """Validate and set the fields, and return the changes for the audit trail."""
    changes: dict[str, tuple[Any, Any]] = {}
    if fields.pop("kind", webhook.kind) != webhook.kind:
        raise InvalidRequest("A webhook’s kind cannot change. Create another webhook.", field="kind")
    routing_key = fields.pop("routing_key", "")
    is_pagerduty = webhook.kind == "pagerduty"
    if "name" in fields:
        fields["name"] = name = clean_name(fields["name"])
        if _own(actor).filter(name=name).exclude(pk=webhook.pk).exists():
            raise NameTaken(f"A webhook named “{name}” already exists. Choose another name.", field="name")
    if "events" in fields:
        fields["events"] = _clean_events(actor, fields["events"])
        subscribed_problems = {*ENDS.values()} & {*fields["events"]}
        if is_pagerduty and any(ENDS.get(event, event) not in subscribed_problems for event in fields["events"]):
            problems = ", ".join(ENDS.values())
            raise InvalidRequest(
                f"PagerDuty can receive only the events of problems that are later resolved: {problems}.",
                field="events",
            )
    url = fields.pop("url", None)
    headers = fields.pop("headers", None)
    if url is not None or headers is not None:
        changes |= _assign_access(webhook, url, headers)
    # A stored key never follows a new URL, where whoever chose that could read it.
    if routing_key or (is_pagerduty and "url" in changes):
        routing_key = _clean_routing_key(webhook, routing_key)
        encrypted = webhook.routing_key_sealed
        if "url" in changes or not encrypted or routing_key != tokens.decrypt(encrypted):
            webhook.routing_key_sealed = tokens.encrypt(routing_key)
            webhook.series = uuid4()
            changes["routing_key"] = (None, "set")
    for key, value in fields.items():
        if value != getattr(webhook, key):
            changes[key] = (getattr(webhook, key), value)
            setattr(webhook, key, value)
    return changes


def _assign_access(webhook: Webhook, url: str | None, headers: dict[str, str] | None) -> dict[str, tuple[Any, Any]]:
    """Set the URL and the secret headers. None keeps what is stored."""
    changes: dict[str, tuple[Any, Any]] = {}
    old_url = ""
    if webhook.origin:
        old_url = tokens.decrypt(webhook.url_sealed)
    old_headers = read_headers(webhook)
    if url is None:
        url = old_url
    kept = {name: it for name, it in old_headers.items() if name not in access.split_credentials(url)[1]}
    try:
        url, cleaned = access.clean_access(url, kept if headers is None else headers)
    except ValueError as error:
        raise InvalidRequest(str(error), field="headers") from None
    url = outbound.clean_url(url, allows_http=True)
    if webhook.kind == "pagerduty":
        url = notices.complete_pagerduty_url(url)
    origin = outbound.origin_of(url)
    if kept and headers is None and origin != webhook.origin:
        message = "Stored headers are not sent to a new address. Give them again, or remove them."
        raise InvalidRequest(message, field="headers")
    if url != old_url:
        changes["url"] = (webhook.origin, origin)
        webhook.origin = origin
        webhook.url_sealed = tokens.encrypt(url)
    if cleaned != old_headers:
        changes["headers"] = (None, "set" if cleaned else "removed")
        webhook.header_names = sorted(cleaned) or None
        webhook.headers_sealed = tokens.encrypt(json.dumps(cleaned)) if cleaned else None
    return changes


def _clean_routing_key(webhook: Webhook, text: str) -> str:
    if webhook.kind != "pagerduty":
        raise InvalidRequest("Only PagerDuty takes a routing key.", field="routing_key")
    try:
        return notices.clean_routing_key(text)
    except ValueError as error:
        raise InvalidRequest(str(error), field="routing_key") from None


def _clean_events(actor: Actor, events: Iterable[str]) -> list[str]:
    names = set(events)
    if not names or not names <= set(Event):
        raise InvalidRequest(f"Choose one or more of: {', '.join(Event)}.", field="events")
    for name in names:
        actor.require(Event(name).permission)
    return sorted(names)
