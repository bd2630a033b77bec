"""What an organization's directory has sent by SCIM, and the tokens with which it does that."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F
from django.db.models.functions import Lower, Now

from tenants.models.organizations import OwnedByOrganization
from tenants.models.users import User
from tenants.naming import MAX_NAME_LENGTH


class ScimToken(OwnedByOrganization):
    """A token that opens only SCIM, stored as a keyed HMAC. The members whom it adds get `role` and `limits`."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    role = models.CharField(max_length=16)
    limits = models.JSONField(null=True, editable=False)
    digest = models.CharField(max_length=64, unique=True)
    pepper_id = models.CharField(max_length=8, default="", db_default="", editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    last_used_at = models.DateTimeField(null=True, editable=False)


class ScimUser(OwnedByOrganization):
    """A person in the directory. It outlives their membership, which a deactivation deletes."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user_name = models.CharField(max_length=254)
    attributes = models.JSONField(default=dict)
    # In a verified domain, or "" until the directory sends one.
    address = models.CharField(max_length=254, default="")
    # No constraint, so that an earlier release can still close the account.
    user = models.ForeignKey(User, null=True, on_delete=models.DO_NOTHING, db_constraint=False, related_name="+")
    is_active = models.BooleanField(default=False)
    # While there is no membership: the role and limits of the last one, and the groups of the next.
    former_access = models.JSONField(null=True)
    group_ids = ArrayField(models.UUIDField(), default=list)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    modified_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(F("organization"), Lower("user_name"), name="scim_user_name_once"),
            models.UniqueConstraint(fields=["organization", "user"], name="scim_user_account_once"),
        ]
