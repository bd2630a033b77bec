"""Streams an organization's audit trail as a table."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from django.db import transaction
from django.http import HttpResponse

from billing.documents.download import csv_response
from provisioning.selectors.audit_trail import audit_events_of
from tenants.actor import Actor
from tenants.paging import Page
from tenants.scoping import scope
from tenants.services.downloads import stream_while_permitted

PAGE_ROWS = 1000
_TEXTS = {
    "Action": "action",
    "Actor": "actor_label",
    "Actor kind": "actor_kind",
    "Actor ID": "actor_id",
    "Address": "source_address",
    "Target kind": "target_kind",
    "Target ID": "target_id",
    "Request ID": "request_id",
}


def download_audit_trail(actor: Actor, filters: Mapping[str, Any]) -> HttpResponse:
    """Return all events that match the filters of `audit_events_of`. Raises `InvalidRequest`, `NotPermitted`."""

    def authorize(reader: Actor) -> None:
        audit_events_of(reader, Page(1, "", filters))

    # Once the file has begun, an error can only cut it off.
    authorize(actor)
    rows = stream_while_permitted(actor=actor, parts=_read_rows(actor, filters), authorize=authorize)
    return csv_response("audit-events", ("Time", *_TEXTS, "Changes"), rows)


def _read_rows(actor: Actor, filters: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    cursor = ""
    while True:
        # The request's transaction has ended, and a slow reader must keep none open.
        with transaction.atomic():
            scope(organization_id=actor.organization)
            events = audit_events_of(actor, Page(PAGE_ROWS, cursor, filters))
        for event in events:
            texts = (getattr(event, name) for name in _TEXTS.values())
            yield event.at.isoformat(), *texts, json.dumps(event.changes, ensure_ascii=False)
        if not (cursor := events.next_cursor):
            return
