"""Numbers the revocations of a cluster's tokens, for `provisioning` to bring them to its engine (ADR 38)."""

from __future__ import annotations

from uuid import UUID

from django.db.models import CharField, F
from django.db.models.functions import Cast, Greatest, Now

from tenants.db_time import database_now
from tenants.models import Audience, Credential, CredentialSecret

# An engine keeps 1,000. One more makes it refuse all tokens that are older than these.
MAX_LISTED = 1001


def revoke_tokens(credential: Credential, secret_id: UUID | None = None) -> None:
    """Revoke the tokens that a cluster's credential has got so far, or for good those of one of its secrets.

    Needs a transaction: the audience's lock makes the numbers visible in their order.
    """
    if credential.audience_id is None:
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


def list_revocations(audience_id: UUID) -> list[tuple[str, int]]:
    """Return the newest revocations in their order: a token's `sub` or `sid`, and the number. One query."""
    credentials = Credential.objects.filter(audience=audience_id, revocation_number__gt=0)
    secrets = CredentialSecret.objects.filter(credential__audience=audience_id, revocation_number__gt=0)
    rows = credentials.values_list("client_id", "revocation_number").union(
        secrets.values_list(Cast("id", CharField()), "revocation_number")
    )
    return list(rows.order_by("-revocation_number")[:MAX_LISTED])[::-1]
