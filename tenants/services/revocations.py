"""Numbers the revocations of a cluster's tokens, for `provisioning` to bring them to its engine (ADR 38)."""

from __future__ import annotations

from datetime import UTC
from uuid import UUID

from django.db import transaction
from django.db.models import CharField, F, QuerySet
from django.db.models.functions import Cast, Extract, Greatest, Now

from tenants.db_time import database_now
from tenants.models import Audience, Credential, CredentialSecret

# An engine keeps 1,000. One more makes it refuse all tokens that are older than these.
MAX_LISTED = 1001


def revoke_tokens(credential: Credential, secret_id: UUID | None = None) -> None:
    """Revoke the tokens that a cluster's credential has got so far, or only those of one of its secrets.

    Needs a transaction: the audience's lock makes the numbers visible in their order.
    """
    if credential.audience_id is None:
        if secret_id:  # the REST API reads this row for each request
            credential.secrets.filter(pk=secret_id).update(revocation_number=F("revocation_number") + 1)
        return
    audience = Audience.objects.filter(pk=credential.audience_id)
    # As a time, it is also higher than the numbers that a restored database has forgotten.
    now_ms = int(database_now().timestamp() * 1000)
    audience.update(revocation_number=Greatest(F("revocation_number") + 1, now_ms), delivery_due_at=Now())
    number = audience.values_list("revocation_number", flat=True).get()
    if secret_id:
        credential.secrets.filter(pk=secret_id).update(revocation_number=number)
    else:
        Credential.objects.filter(pk=credential.pk).update(revocation_number=number)


def _newly_expired() -> QuerySet[Credential]:
    expired = Credential.objects.filter(audience__isnull=False, revoked_at=None, expires_at__lte=Now())
    return expired.filter(revocation_number__lte=Extract("expires_at", "epoch", tzinfo=UTC) * 1000 - 1)


def has_expired() -> bool:
    """Return whether `revoke_expired` has work."""
    return _newly_expired().exists()


def revoke_expired() -> None:
    """End what outlasts a credential's expiry: its streams, and its tokens from before that was shortened."""
    for credential_id in list(_newly_expired().values_list("pk", flat=True)):
        with transaction.atomic():
            if credential := _newly_expired().select_for_update().filter(pk=credential_id).first():
                revoke_tokens(credential)


def list_revocations(audience_id: UUID) -> list[tuple[str, int]]:
    """Return the newest revocations in their order: a token's `sub` or `sid`, and the number. One query."""
    credentials = Credential.objects.filter(audience=audience_id, revocation_number__gt=0)
    secrets = CredentialSecret.objects.filter(credential__audience=audience_id, revocation_number__gt=0)
    rows = credentials.values_list("client_id", "revocation_number").union(
        secrets.values_list(Cast("id", CharField()), "revocation_number")
    )
    return list(rows.order_by("-revocation_number")[:MAX_LISTED])[::-1]
