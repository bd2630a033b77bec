"""Writes a delivery in its webhook's format."""

from __future__ import annotations

import json
from typing import Any

from django.conf import settings

from flowplane_shared.notices import SERVICES, TEST, TEST_ENDED, Notice, describe_end, describe_test, encode_notice
from tenants import tokens
from tenants.models import Webhook, WebhookDelivery
from tenants.services.webhooks.outbox import ENDS, INCIDENT_ENDED, PROBE, Event


def read_headers(webhook: Webhook) -> dict[str, str]:
    """Return the secret headers. Raises `InvalidToken`."""
    if webhook.headers_sealed:
        return dict(json.loads(tokens.decrypt(webhook.headers_sealed)))
    return {}


def encode_message(webhook: Webhook, delivery: WebhookDelivery) -> bytes:
    """Return the request's body. Raises `InvalidToken`."""
    if webhook.kind not in SERVICES:
        sender = {"organization": {"id": webhook.organization_id}, "webhook": {"id": webhook.pk, "name": webhook.name}}
        message = {"type": delivery.event, "timestamp": _format_time(delivery), "data": sender | delivery.data}
        return json.dumps(message, default=str).encode()
    notice = describe_delivery(webhook, delivery)
    key = ""
    if webhook.routing_key_sealed:
        key = tokens.decrypt(webhook.routing_key_sealed)
    return encode_notice(webhook.kind, notice._replace(key=f"{notice.key}/{webhook.series}"), key)


def describe_delivery(webhook: Webhook, delivery: WebhookDelivery) -> Notice:
    """Return what a delivery tells people."""
    if delivery.event == INCIDENT_ENDED:
        return describe_end(delivery.data["key"])
    if delivery.event in (TEST, TEST_ENDED, PROBE):
        link = f"{settings.PUBLIC_URL}/webhooks/{webhook.pk}"
        return describe_test(delivery.event, str(webhook.pk), webhook.name, _format_time(delivery), link)
    return _describe(delivery.event, delivery.data, webhook.name, _format_time(delivery))


def _format_time(delivery: WebhookDelivery) -> str:
    return f"{delivery.created_at:%Y-%m-%dT%H:%M:%SZ}"


def _describe(event: str, data: dict[str, Any], source: str, time: str) -> Notice:
    subject, _, outcome = event.partition(".")
    if invoice := data.get("invoice"):
        subject = invoice["kind"]
        name = invoice["number"]
        key = invoice["id"]
        page = f"invoices/{invoice['id']}"
        facts = {"Due": invoice["due_on"]}
    else:
        cluster = data["cluster"]
        name = cluster["name"]
        key = f"{cluster['id']}/{subject}"
        facts = {"Stage": cluster["stage"]}
        page = f"clusters/{cluster['id']}{'/backups' if subject == 'backup' else ''}"
    if operation := data.get("operation"):
        # Only a success of the same kind ends a failure.
        key = f"{key}/{operation['kind']}"
        page = f"operations/{operation['id']}"
        facts |= {"Operation": operation["kind"].replace("_", " "), "Error": operation["error_code"]}
    return Notice(
        state="resolved" if event in ENDS else "info" if event == Event.INVOICE_ISSUED else "problem",
        key=f"flowplane/{key}",
        title=f"{subject.replace('_', ' ').capitalize()} {outcome}: {name}",
        source=source,
        time=time,
        link=f"{settings.PUBLIC_URL}/{page}",
        facts=tuple(facts.items()),
    )
