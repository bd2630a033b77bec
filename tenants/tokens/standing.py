"""Queries for whether a credential and its organization may have tokens now."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Case, OuterRef, Q, QuerySet, Value, When
from django.db.models.functions import Now

from tenants.models import CredentialSecret, Organization

# Stands for the reason of a suspension, which never has a line break.
CLOSING = "closing\n"


def live_secrets(client_id: str) -> QuerySet[CredentialSecret]:
    """Return the secrets with which the client can authenticate now."""
    live = Q(credential__expires_at=None) | Q(credential__expires_at__gt=Now())
    return CredentialSecret.objects.select_related("credential").filter(
        live,
        revoked_at=None,
        credential__client_id=client_id,
        credential__revoked_at=None,
        credential__disabled_at=None,
    )


def suspension_of(organization_id: UUID | OuterRef) -> QuerySet[Organization, str]:
    """Select why the organization is suspended, `CLOSING`, or an empty text."""
    reason = Case(When(closes_at=None, then="suspension_reason"), default=Value(CLOSING))
    return Organization.objects.filter(Q(pk=organization_id)).values_list(reason, flat=True)
