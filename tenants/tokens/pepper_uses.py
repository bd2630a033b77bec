"""Which credentials still need an earlier pepper. Needs the system role."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.db.models import QuerySet
from django.db.models.functions import Now

from tenants.models import CredentialSecret, FirstPepper, Invitation, Login, OperatorToken, ScimToken
from tenants.tokens.fingerprints import fingerprint_of
from tenants.tokens.peppers import current_pepper_id, find_invitation_pepper, list_peppers


def list_pepper_uses() -> Iterator[tuple[str, str]]:
    """Yield the fingerprint of each one's pepper, or "" if that is unknown, and the credential's description."""
    current = current_pepper_id()
    first = FirstPepper.objects.values_list("fingerprint", flat=True).first() or fingerprint_of(list_peppers()[-1])
    # Rows from before release 0.5.0 name no pepper.
    up_to_date = [current, ""] if first == current else [current]
    # An expired or disabled credential counts, because its team can bring it back.
    secrets = CredentialSecret.objects.filter(
        revoked_at=None, credential__revoked_at=None, credential__audience__closed_at=None
    )
    kinds: list[tuple[str, QuerySet[Any], str, str]] = [
        ("Credential {} of organization {}", secrets.exclude(digest=""), "credential__client_id", "organization"),
        ("SCIM token {} of organization {}", ScimToken.objects.all(), "pk", "organization"),
        ("Login {} of organization {}", Login.objects.filter(expires_at__gt=Now()), "pk", "organization"),
        ("Operator token {} of {}", OperatorToken.objects.filter(expires_at__gt=Now()), "name", "owner__email"),
    ]
    for text, rows, *fields in kinds:
        for pepper_id, *names in rows.exclude(pepper_id__in=up_to_date).values_list("pepper_id", *fields):
            yield pepper_id or first, f"{text.format(*names)}, until it is used or revoked."
    for row in Invitation.objects.filter(accepted_at=None, revoked_at=None, expires_at__gt=Now()):
        pepper = find_invitation_pepper(row)
        if pepper != list_peppers()[0]:
            text = f"Invitation {row.pk} of organization {row.organization_id}, until it ends or is sent again."
            yield pepper and fingerprint_of(pepper), text
