"""Trust rules, by which a credential accepts another issuer's tokens."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from tenants.models.credentials import CredentialSecret
from tenants.models.organizations import OwnedByOrganization


class TrustRule(OwnedByOrganization):
    """A `CredentialSecret` without a digest stands in for each rule, so its tokens are revoked like a secret's."""

    stand_in = models.OneToOneField(CredentialSecret, primary_key=True, on_delete=models.CASCADE, related_name="rule")
    issuer = models.TextField()
    audience = models.TextField()
    claims = models.JSONField()
    # Null: fetched from the issuer.
    jwks = models.JSONField(null=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    @property
    def claim_lines(self) -> list[str]:
        """The claims as people write them."""
        return [f"{name}={value}" for name, value in self.claims.items()]
