"""Resolves the incidents at PagerDuty that no later event will. A webhook's log tells which are open."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID, uuid4

from django.db import transaction

from tenants.models import Webhook, WebhookDelivery
from tenants.services.webhooks.messages import describe_delivery
from tenants.services.webhooks.outbox import ENDS, INCIDENT_ENDED

_MAX_RETIRED = 20
_ACCESS = (
    "organization_id",
    "kind",
    "origin",
    "series",
    "url_sealed",
    "routing_key_sealed",
    "headers_sealed",
    "secret_sealed",
)


@transaction.atomic(savepoint=False)
def end_for_cluster(organization_id: UUID, cluster_id: UUID) -> None:
    """Resolve the incidents of a cluster that is deleted."""
    pagers = Webhook.objects.for_organization(organization_id).filter(kind="pagerduty", is_retired=False)
    for webhook in pagers.order_by("pk").select_for_update(no_key=True):
        _end(webhook, (key for key in _find_open(webhook) if str(cluster_id) in key))


def follow_change(earlier: Webhook, webhook: Webhook) -> None:
    """Move the incidents to a new routing key, and resolve those whose event is no longer wanted."""
    problems = {key: it for key, it in _find_open(webhook).items() if it.event in ENDS.values()}
    if webhook.series != earlier.series:
        retire(earlier)
        for it in problems.values():
            if it.event in webhook.events and not it.due_at:
                webhook.deliveries.create(organization_id=webhook.organization_id, event=it.event, data=it.data)
    _end(webhook, (key for key, it in problems.items() if it.event not in webhook.events))


def retire(webhook: Webhook) -> None:
    """Unless the webhook is paused, keep a hidden copy of it. Only its routing key can resolve its incidents."""
    if not webhook.is_paused and (keys := _find_open(webhook)):
        access = {name: getattr(webhook, name) for name in _ACCESS}
        _end(Webhook.objects.create(name=uuid4().hex, events=[], is_retired=True, **access), keys)
        retired = Webhook.objects.for_organization(webhook.organization_id).filter(is_retired=True)
        retired.filter(pk__in=retired.order_by("-created_at").values("pk")[_MAX_RETIRED:]).delete()


def _find_open(webhook: Webhook) -> dict[str, WebhookDelivery]:
    """Return the latest delivery of each incident whose end has not arrived."""
    found: dict[str, WebhookDelivery] = {}
    for delivery in webhook.deliveries.order_by("created_at") if webhook.kind == "pagerduty" else ():
        notice = describe_delivery(webhook, delivery)
        was_open = found.pop(notice.key, None) is not None
        if notice.state != "resolved" or (was_open and delivery.state != "delivered"):
            found[notice.key] = delivery
    return found


def _end(webhook: Webhook, keys: Iterable[str]) -> None:
    own = {"organization_id": webhook.organization_id, "webhook": webhook, "event": INCIDENT_ENDED}
    WebhookDelivery.objects.bulk_create([WebhookDelivery(data={"key": key}, **own) for key in keys])
