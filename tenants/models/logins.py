"""Logins, with which a member's own programs use the REST API."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Now

from tenants.models.organizations import Membership, OwnedByOrganization


class Login(OwnedByOrganization):
    """A device that a member has confirmed.

    The database deletes it with the membership, and when the account is deactivated, closed or gets a new password.
    All its refresh tokens begin with the same secret, the family. That is how a reused one is recognized.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    membership = models.ForeignKey(Membership, on_delete=models.DO_NOTHING, db_constraint=False, related_name="+")
    scopes = ArrayField(models.CharField(max_length=40))
    family_digest = models.CharField(max_length=64, unique=True)
    pepper_id = models.CharField(max_length=8, default="", db_default="", editable=False)
    # Empty until the device has fetched its first tokens.
    refresh_digest = models.CharField(max_length=64, blank=True)
    # The token before that. It works until its successor is used, because the device may never have got that.
    previous_digest = models.CharField(max_length=64, blank=True, default="", db_default="")
    # How the member had signed in: through the organization's provider, or with a factor that still exists.
    subject_digest = models.CharField(max_length=64, blank=True)
    factor = models.ForeignKey(
        "mfa.Authenticator", null=True, on_delete=models.DO_NOTHING, db_constraint=False, related_name="+"
    )
    source_address = models.CharField(max_length=45, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    refreshed_at = models.DateTimeField(db_default=Now())
    expires_at = models.DateTimeField()
