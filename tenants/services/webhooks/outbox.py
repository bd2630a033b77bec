"""Queues events for the webhooks that subscribe to them, in the transaction that causes them."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any
from uuid import UUID

from django.db import connection

from tenants.roles import Permission

# Deliveries that nobody subscribes to. The first tries a saved webhook, and notifies nobody.
PROBE = "webhook.probe"
INCIDENT_ENDED = "webhook.incident_ended"

# The lock keeps a webhook's concurrent deletion from failing the caller's transaction.
_QUEUE = """
INSERT INTO tenants_webhookdelivery (id, organization_id, webhook_id, event, data)
SELECT gen_random_uuid(), w.organization_id, w.id, %(event)s::text, e.data
FROM jsonb_to_recordset(%(rows)s::jsonb) AS e (organization uuid, data jsonb)
JOIN tenants_webhook w ON w.organization_id = e.organization
    AND (%(event)s::text = ANY (w.events) OR w.kind = 'pagerduty' AND %(problem)s::text = ANY (w.events))
FOR KEY SHARE OF w"""


class Event(StrEnum):
    """What a webhook can subscribe to."""

    OPERATION_SUCCEEDED = "operation.succeeded"
    OPERATION_FAILED = "operation.failed"
    CLUSTER_UNHEALTHY = "cluster.unhealthy"
    CLUSTER_HEALTHY = "cluster.healthy"
    BACKUP_COMPLETED = "backup.completed"
    BACKUP_FAILED = "backup.failed"
    INVOICE_ISSUED = "invoice.issued"
    INVOICE_OVERDUE = "invoice.overdue"

    @property
    def permission(self) -> Permission:
        """The permission to read this event's data."""
        if self.startswith("invoice."):
            return Permission.BILLING_READ
        return Permission.CLUSTERS_READ


# The problem that each event ends. PagerDuty gets the end of every problem that it subscribes to.
ENDS: dict[str, str] = {
    Event.OPERATION_SUCCEEDED: Event.OPERATION_FAILED,
    Event.CLUSTER_HEALTHY: Event.CLUSTER_UNHEALTHY,
    Event.BACKUP_COMPLETED: Event.BACKUP_FAILED,
}


def queue_events(event: Event, occurrences: Iterable[tuple[UUID, Mapping[str, Any]]]) -> None:
    """Queue each pair of an organization's id and data, which is never workflow state. At most one statement."""
    if rows := [{"organization": organization, "data": data} for organization, data in occurrences]:
        with connection.cursor() as cursor:
            cursor.execute(
                _QUEUE,
                {"event": event.value, "problem": str(ENDS.get(event, "")), "rows": json.dumps(rows, default=str)},
            )
