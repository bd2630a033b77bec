"""Idempotent requests: the first response is stored and replayed for retries.

The key's row is inserted in the same transaction as the change. A second request with the same key blocks on the unique
index until the first finishes. It then finds the stored response, or a free key if the first request failed. Only
successful changes are stored, so a failed request can be corrected and resent with the same key.
"""

from __future__ import annotations

import hashlib
import json
import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models.functions import Now

from common.errors import InvalidRequest
from tenants.actor import Actor
from tenants.errors import IdempotencyMismatch
from tenants.models import IdempotencyRecord

MAX_KEY_LENGTH = 255
_QUOTED = re.compile(r'"((?:[^"\\]|\\["\\])*)"')

# Longer than any client keeps retrying. Stripe, which has similar clients, keeps keys for a day.
KEEP_FOR = timedelta(days=2)


@dataclass(frozen=True, slots=True)
class StoredResponse:
    """A response stored for replay, with secrets removed from its body."""

    status: int
    body: str
    headers: Mapping[str, str] = field(default_factory=dict)


def fingerprint(method: str, path: str, body: Any) -> str:
    """Return a hash of the method, the path with its query, and the body regardless of its formatting."""
    content = json.loads(json.dumps(body), parse_float=_read_number)
    canonical = json.dumps([method, path, content], sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(canonical.encode()).hexdigest()


def _read_number(text: str) -> float:
    """JSON libraries write the same number as 3 or as 3.0."""
    number = float(text)
    return int(number) if number.is_integer() else number


def parse_key(header: str) -> str:
    """Return the key from a bare or quoted header value (RFC 8941). Raises `InvalidRequest`."""
    key = re.sub(r"\\(.)", r"\1", quoted[1]) if (quoted := _QUOTED.fullmatch(header)) else header
    if not (0 < len(key) <= MAX_KEY_LENGTH and key.isascii() and key.isprintable()):
        raise InvalidRequest(
            f"An idempotency key must have 1 to {MAX_KEY_LENGTH} printable ASCII characters.", field="Idempotency-Key"
        )
    return key


def begin(*, actor: Actor, key: str, fingerprint: str) -> UUID | StoredResponse:
    """Reserve the key, or return its stored response. Blocks while another request holds the key.

    One statement, or two if the key was used. The reservation commits or rolls back with the caller's transaction.

    Raises:
        InvalidRequest: the key is empty, too long, or not printable ASCII.
        IdempotencyMismatch: the key was used for a different request.
    """
    lookup: dict[str, Any] = {"organization_id": actor.organization_id, "principal_id": actor.principal_id, "key": key}
    # The previous release stored a quoted key with its quotes, and a retry may span the upgrade.
    if (plain := parse_key(key)) != key and not IdempotencyRecord.objects.filter(**lookup).exists():
        lookup["key"] = plain
    reservation = IdempotencyRecord(id=uuid.uuid4(), fingerprint=fingerprint, **lookup)
    IdempotencyRecord.objects.bulk_create([reservation], ignore_conflicts=True)
    stored = IdempotencyRecord.objects.get(**lookup)
    if stored.pk == reservation.pk:
        return reservation.pk
    if stored.fingerprint != fingerprint or stored.status is None:
        raise IdempotencyMismatch(
            "This idempotency key was already used for a different request. Use a new key for each new request."
        )
    return StoredResponse(stored.status, stored.body or "", stored.headers)


def finish(record_id: UUID, response: StoredResponse) -> None:
    """Store the response under the reserved key."""
    IdempotencyRecord.objects.filter(pk=record_id).update(
        status=response.status, body=response.body, headers=dict(response.headers)
    )


def release(record_id: UUID) -> None:
    """Free a reserved key, for a refusal that does not roll its transaction back."""
    IdempotencyRecord.objects.filter(pk=record_id).delete()


def delete_expired() -> int:
    """Delete expired keys and return their number. The clock process runs this as the system role."""
    return IdempotencyRecord.objects.filter(created_at__lt=Now() - KEEP_FOR).delete()[0]
