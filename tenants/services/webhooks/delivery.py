"""Delivers the outbox: each webhook's messages in order and at least once. Needs the system role.

Each request waits in a thread of its own, without a database connection.
"""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from queue import Empty, SimpleQueue
from typing import Any

from cryptography.fernet import InvalidToken
from django.db import transaction
from django.db.models import Case, Count, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.functions import Now

from flowplane_shared.notices import TEST
from flowplane_shared.retry_after import read_retry_after
from flowplane_shared.signatures import sign
from flowplane_shared.webhooks import (
    SLACK_PROBE_BODY,
    TEMPORARY_STATUSES,
    WEBHOOK_BACKOFF,
    rejects_only_probe_body,
    should_give_up,
)
from tenants import outbound, tokens
from tenants.models import Webhook, WebhookDelivery
from tenants.periodic import claim, isolating
from tenants.services.webhooks.messages import encode_message, read_headers
from tenants.services.webhooks.outbox import PROBE

TIMEOUT_SECONDS = 15
# Receivers that were slow last time get this many requests at once, and the other receivers get as many.
MAX_REQUESTS = 32
SLOW_SECONDS = 2.0
LEASE = timedelta(minutes=1)
MAX_DELAY = timedelta(seconds=WEBHOOK_BACKOFF.max_seconds)
MAX_DELIVERIES = 1000


@dataclass(slots=True, eq=False)
class _Attempt:
    webhook: Webhook
    delivery: WebhookDelivery
    started_at: datetime
    error: str = "Flowplane could not send the message."
    is_refused: bool = False
    is_slow: bool = False
    retry_after_seconds: float = 0


def deliver_due() -> None:
    """Send messages until none is due. Safe to run concurrently."""
    running: list[_Attempt] = []
    finished: SimpleQueue[_Attempt] = SimpleQueue()
    while True:
        for is_slow in (False, True):
            free_slots = MAX_REQUESTS - sum(attempt.webhook.is_slow == is_slow for attempt in running)
            for attempt in _claim(free_slots, is_slow=is_slow):
                running.append(attempt)
                threading.Thread(target=_send, args=(attempt, finished), name="webhook", daemon=True).start()
        if not running:
            return
        with suppress(Empty):
            for _ in range(max(1, finished.qsize())):
                attempt = finished.get(timeout=1)
                running.remove(attempt)
                with isolating(attempt.webhook):
                    _record(attempt)


def trim_logs() -> None:
    """Keep each webhook's newest deliveries."""
    counts = WebhookDelivery.objects.values("webhook").annotate(count=Count("*")).filter(count__gt=MAX_DELIVERIES)
    for webhook_id in counts.values_list("webhook", flat=True):
        rows = WebhookDelivery.objects.filter(webhook=webhook_id)
        # Finished ones go first.
        ordered = rows.order_by(Case(When(due_at=None, then=1), default=0), "-created_at")
        rows.filter(pk__in=ordered.values("pk")[MAX_DELIVERIES:]).delete()


def _pending() -> QuerySet[WebhookDelivery]:
    tests_first = Case(When(event__in=(TEST, PROBE), then=0), default=1)
    return WebhookDelivery.objects.filter(due_at__isnull=False).order_by(tests_first, "created_at", "pk")


def query_due() -> QuerySet[Any]:
    """Return the webhooks whose next message should be sent now."""
    first = _pending().filter(webhook=OuterRef("pk")).values("due_at")[:1]
    rows = Webhook.objects.filter(is_paused=False, pk__in=_pending().values("webhook")).alias(due_at=Subquery(first))
    return rows.filter(_has_passed("lease_expires_at"), _has_passed("due_at"))


def _has_passed(column: str) -> Q:
    """A time beyond the longest delay was written before the database's clock went back."""
    return Q(**{f"{column}__lte": Now()}) | Q(**{f"{column}__gt": Now() + 2 * MAX_DELAY})


@transaction.atomic
def _claim(free_slots: int, *, is_slow: bool) -> list[_Attempt]:
    rows = query_due().filter(is_slow=is_slow).order_by("lease_expires_at")
    attempts = []
    for webhook in claim(rows, "lease_expires_at", LEASE, limit=free_slots):
        if first := _pending().filter(webhook=webhook).first():
            attempts.append(_Attempt(webhook, first, webhook.lease_expires_at - LEASE))
        else:
            # Another process has just sent the last message, and the next one must not wait for this lease.
            Webhook.objects.filter(pk=webhook.pk).update(lease_expires_at=Now())
    return attempts


def _send(attempt: _Attempt, finished: SimpleQueue[_Attempt]) -> None:
    started = time.monotonic()
    try:
        response = _probe(attempt) if attempt.delivery.event == PROBE else _post(attempt)
        if response is None:
            attempt.error = ""
            return
        status = response.status
        attempt.retry_after_seconds = read_retry_after(response.headers.get("retry-after", ""))
        attempt.error = "" if status in range(200, 300) else f"The receiver responded with status {status}."
        attempt.is_refused = bool(attempt.error) and status not in TEMPORARY_STATUSES
    except outbound.OutboundFailed as error:
        attempt.error = error.message
    except InvalidToken:
        attempt.error = (
            "No master key can decrypt this webhook’s settings. Ask an operator, or create the webhook again."
        )
    finally:
        attempt.is_slow = time.monotonic() - started > SLOW_SECONDS
        finished.put(attempt)


def _post(attempt: _Attempt, body: bytes = b"", max_bytes: int = 0) -> outbound.Response:
    webhook = attempt.webhook
    body = body or encode_message(webhook, attempt.delivery)
    url = tokens.decrypt(webhook.url_sealed)
    headers = read_headers(webhook) | _sign(attempt, body)
    return outbound.send("POST", url, headers=headers, body=body, seconds=TIMEOUT_SECONDS, max_bytes=max_bytes)


def _probe(attempt: _Attempt) -> outbound.Response | None:
    """Try a receiver in a way that nobody notices. Return the response if its status decides."""
    if attempt.webhook.kind == "pagerduty":
        return _post(attempt)
    if attempt.webhook.kind == "slack":
        response = _post(attempt, SLACK_PROBE_BODY, max_bytes=64 * 1024)
        if rejects_only_probe_body(response.status, response.body):
            return None
        return response
    # Other receivers may act on any request, so the probe only connects.
    outbound.send(None, tokens.decrypt(attempt.webhook.url_sealed), seconds=TIMEOUT_SECONDS)
    return None


def _sign(attempt: _Attempt, body: bytes) -> dict[str, str]:
    """Return the headers that Standard Webhooks defines."""
    webhook = attempt.webhook
    secret = tokens.decrypt(webhook.secret_sealed)
    previous_secret = ""
    if webhook.previous_secret_sealed and webhook.overlap_ends_at and webhook.overlap_ends_at > attempt.started_at:
        previous_secret = tokens.decrypt(webhook.previous_secret_sealed)
    signed = sign(secret, str(attempt.delivery.pk), int(time.time()), body, previous_secret=previous_secret)
    return {"content-type": "application/json", **signed}


@transaction.atomic
def _record(attempt: _Attempt) -> None:
    leased = Webhook.objects.filter(pk=attempt.webhook.pk, lease_expires_at=attempt.started_at + LEASE)
    if not leased.update(lease_expires_at=Now(), is_slow=attempt.is_slow):
        return
    delivery = attempt.delivery
    refusals = delivery.refusals + attempt.is_refused
    is_test = delivery.event == TEST
    is_once = is_test or delivery.event == PROBE
    is_last = is_once or should_give_up(refusals, (attempt.started_at - delivery.created_at).total_seconds())
    delay = timedelta(seconds=max(WEBHOOK_BACKOFF.after(delivery.attempts + 1), attempt.retry_after_seconds))
    WebhookDelivery.objects.filter(pk=delivery.pk).update(
        attempts=delivery.attempts + 1,
        refusals=refusals,
        error=attempt.error,
        due_at=Now() + delay if attempt.error and not is_last else None,
    )
    if attempt.webhook.is_retired and not _pending().filter(webhook=attempt.webhook).exists():
        attempt.webhook.delete()
    elif is_test and not attempt.error:
        _pending().filter(webhook=attempt.webhook, attempts__gt=0).order_by().update(due_at=Now())
