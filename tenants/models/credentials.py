"""Credentials, and the audiences and keys of their tokens."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from flowplane_shared.job_types import LIMITED_SCOPE
from tenants.models.organizations import (
    OwnedByOrganization,
)
from tenants.naming import MAX_NAME_LENGTH

# A token names at most this many of the oldest and of the newest versions, because engines limit its length.
_VERSIONS_AT_EACH_END = 10


class Audience(OwnedByOrganization):
    """The target of a cluster's tokens. Each cluster has one, with the same id.

    A token's `aud` is `<id>/<token_version>`. An engine that has learned of a higher version rejects all earlier
    tokens. Clients keep requesting the unchanged id.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    token_version = models.PositiveIntegerField(default=1, db_column="epoch")
    # By an operator. The engine may still run, because its stop can wait for its region.
    is_suspended = models.BooleanField(default=False, db_default=False, editable=False)
    closed_at = models.DateTimeField(null=True, blank=True)
    # The last of `services.revocations`, and when to send it to the engine.
    revocation_number = models.BigIntegerField(default=0, db_default=0, editable=False)
    delivery_due_at = models.DateTimeField(null=True, editable=False)
    # The version that began when all tokens were last revoked, and the number of that revocation.
    revoked_below_version = models.IntegerField(default=0, db_default=0, editable=False)
    version_revocation_number = models.BigIntegerField(default=0, db_default=0, editable=False)
    # Set while a node may still expect an earlier version.
    oldest_running_version = models.IntegerField(null=True, editable=False)

    def __str__(self) -> str:
        return f"Cluster {self.id}"

    @property
    def value(self) -> str:
        """The audience that a node is started with."""
        return f"{self.id}/{self.token_version}"

    def list_values(self, suffix: str = "") -> list[str]:
        """Return the `aud` claim of a new token, which also opens the nodes that still expect an earlier version."""
        oldest = self.oldest_running_version or self.token_version
        versions = range(oldest, self.token_version + 1)
        named = {*versions[:_VERSIONS_AT_EACH_END], *versions[-_VERSIONS_AT_EACH_END:]}
        return [f"{self.id}/{version}{suffix}" for version in sorted(named, reverse=True)]


class Credential(OwnedByOrganization):
    """An OAuth client for one cluster, or for the REST API if `audience` is null."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    audience = models.ForeignKey(Audience, null=True, blank=True, on_delete=models.PROTECT, related_name="credentials")
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    client_id = models.CharField(max_length=40, unique=True)
    scopes = ArrayField(models.CharField(max_length=40), default=list)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    limits = models.JSONField(null=True, editable=False)
    created_by = models.CharField(max_length=254)
    # The API credential that created this one, which ends with it.
    parent_id = models.UUIDField(null=True, blank=True, editable=False)
    expires_at = models.DateTimeField(null=True, blank=True)
    disabled_at = models.DateTimeField(null=True, blank=True)
    revoked_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)
    last_used_address = models.CharField(max_length=45, blank=True)
    revocation_number = models.BigIntegerField(default=0, db_default=0, editable=False)
    # Only its cluster has a credential's list of job types. A list from before this time in milliseconds is revoked.
    job_types_revision = models.BigIntegerField(default=0, db_default=0, editable=False)
    job_types_revocation_number = models.BigIntegerField(default=0, db_default=0, editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organization", "audience", "name"],
                condition=Q(revoked_at=None),
                nulls_distinct=False,
                name="credential_name_once",
            )
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def is_limited_to_job_types(self) -> bool:
        """Whether it gets only the jobs of the types that its cluster lists for it."""
        return LIMITED_SCOPE in self.scopes


class CredentialSecret(OwnedByOrganization):
    """A credential's secret, stored as a keyed HMAC. At most two are active. A `TrustRule` has one without digest."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    credential = models.ForeignKey(Credential, on_delete=models.CASCADE, related_name="secrets")
    prefix = models.CharField(max_length=12)
    # In capitals for a cluster's credential with narrow scopes. Release 0.2.0 would give it unrestricted tokens after a
    # rollback, and this way finds no match.
    digest = models.CharField(max_length=64)
    # The fingerprint of the digest's pepper; "" for the `FirstPepper`.
    pepper_id = models.CharField(max_length=8, default="", db_default="", editable=False)
    revocation_number = models.BigIntegerField(default=0, db_default=0, editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    revoked_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.prefix}…"


class SigningKey(models.Model):
    """A key pair that signs access tokens. The private key is encrypted with the installation's master key.

    The public key is published from creation, in the JWKS and in every region. The key signs from `activates_at`, or
    earlier if the database's clock is behind every key's activation. It stays published until `retires_at`, when the
    last token it signed has expired.
    """

    kid = models.CharField(max_length=40, primary_key=True)
    public_jwk = models.JSONField()
    private_sealed = models.BinaryField()
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    activates_at = models.DateTimeField()
    retires_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.kid


class FirstPepper(models.Model):
    """The installation's first pepper, encrypted with a master key. There is one row.

    Former members' addresses exist only as hashes, so they could never change to another pepper.
    """

    id = models.PositiveSmallIntegerField(primary_key=True)
    fingerprint = models.CharField(max_length=8)
    value_sealed = models.BinaryField()

    def __str__(self) -> str:
        return self.fingerprint
