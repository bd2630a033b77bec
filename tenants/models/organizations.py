"""Organizations, with their members, groups and invitations."""

from __future__ import annotations

import uuid
from functools import cached_property

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Lower, Now

from tenants.errors import DEBT_REASON
from tenants.limits import Limits
from tenants.models.users import User, second_factors_of
from tenants.naming import MAX_GROUP_NAME_LENGTH, MAX_MEMBER_NAME_LENGTH, MAX_NAME_LENGTH, MAX_REASON_LENGTH
from tenants.roles import Role
from tenants.scoping import OrganizationQuerySet


class Organization(models.Model):
    """A customer. Every customer-owned row references one."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    # Empty unless it is suspended: by an operator, or with `DEBT_REASON` for its debt.
    suspension_reason = models.CharField(max_length=MAX_REASON_LENGTH, default="", db_default="", editable=False)
    support_until = models.DateTimeField(null=True, editable=False, verbose_name="support access until")
    support_sees_variables = models.BooleanField(default=False, db_default=False, editable=False)
    # A setting of its `IdentityProvider`. It is here so that a request needs no query for it.
    requires_provider = models.BooleanField(default=False, db_default=False, editable=False)
    # Set by the first transfer of ownership. The organization keeps counting against this user's limit.
    first_owner_id = models.UUIDField(null=True, editable=False)
    # Set while it has a `Closure`, also a completed one. Nothing is charged after this time.
    closes_at = models.DateTimeField(null=True, editable=False)
    requires_second_factor = models.BooleanField(default=False, db_default=False, editable=False)
    # The limits of the SCIM token that was revoked last. A new token gets them if no other token is left.
    revoked_scim_limits = models.JSONField(null=True, editable=False)

    class Meta:
        indexes = [models.Index(fields=["first_owner_id"], name="organization_first_owner")]

    def __str__(self) -> str:
        # For operators, who see organizations of the same name. Members read `name`.
        return f"{self.name} ({str(self.pk)[:6]})"

    @property
    def is_suspended_for_debt(self) -> bool:
        """Whether paying would lift its suspension."""
        return self.suspension_reason == DEBT_REASON


class OwnedByOrganization(models.Model):
    """Base of customer-owned models: an organization, and a query set that filters by it."""

    organization = models.ForeignKey(Organization, on_delete=models.PROTECT, related_name="+")

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        abstract = True


# Members whose `effective_limits` are None.
IS_UNLIMITED = Q(role=Role.OWNER.value) | Q(limits__isnull=True, group_limits__isnull=True)
# Members for whom `is_account_unconfirmed` is true.
IS_ACCOUNT_UNCONFIRMED = Q(user__unconfirmed_organization_ids__contains=[F("organization")])


class Membership(OwnedByOrganization):
    """A user's role in an organization."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="memberships")
    role = models.CharField(max_length=16, choices=[(role.value, role.value) for role in Role])
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    # Who this is at the organization's identity provider, from the first sign-in on.
    subject_digest = models.CharField(max_length=64, default="", db_default="", editable=False)
    # That subject in lower case, if it is a name that may pass to another person. See `federation.links`.
    name_digest = models.CharField(max_length=64, default="", db_default="", editable=False)
    # A lasting id that the provider sends beside the subject. It counts for more than the subject.
    object_digest = models.CharField(max_length=64, default="", db_default="", editable=False)
    # The address that the provider sent last.
    provider_address = models.CharField(max_length=254, default="", db_default="", editable=False)
    # The member's address in the directory, while their account cannot have it. See `federation.addresses`.
    awaited_address = models.CharField(max_length=254, default="", db_default="", editable=False)
    # Set while groups decide on `role`: the role that the member returns to.
    own_role = models.CharField(max_length=16, default="", db_default="", editable=False)
    limits = models.JSONField(null=True, editable=False)
    # The union of the limits of the member's groups. Triggers keep it; see the migration `limits`.
    group_limits = models.JSONField(null=True, editable=False)
    # Not the account's, because an organization's provider sets it.
    display_name = models.CharField(max_length=MAX_MEMBER_NAME_LENGTH, default="", db_default="", editable=False)
    # The latest first.
    read_notifications = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organization", "user"], name="membership_once"),
            models.UniqueConstraint(
                fields=["organization"], condition=Q(role=Role.OWNER.value), name="membership_one_owner"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.user} in {self.organization}"

    @cached_property
    def has_second_factor(self) -> bool:
        """Whether the account has one. `selectors.members_of` reads it for a whole list."""
        return second_factors_of(self.user_id).exists()

    @property
    def is_account_unconfirmed(self) -> bool:
        """Whether an earlier holder of the member's address may be able to sign in to the account."""
        return self.organization_id in self.user.unconfirmed_organization_ids

    @property
    def effective_limits(self) -> Limits | None:
        """What the member's own limits and those of their groups admit together."""
        return None if self.role == Role.OWNER else Limits.from_json(self.limits, self.group_limits)


class MemberGroup(OwnedByOrganization):
    """A group of members. Models name it as a candidate group, and everything else refers to its id."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_GROUP_NAME_LENGTH)
    # Its id in the directory that keeps it by SCIM.
    external_id = models.CharField(max_length=255, default="", db_default="", editable=False)
    limits = models.JSONField(null=True, editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    modified_at = models.DateTimeField(db_default=Now(), editable=False)
    role = models.CharField(max_length=16, null=True, editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(F("organization"), Lower("name"), name="group_name_once")]

    def __str__(self) -> str:
        return self.name


class GroupMember(OwnedByOrganization):
    """A member's place in a group."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    group = models.ForeignKey(MemberGroup, on_delete=models.CASCADE, related_name="places")
    # The database deletes these with the member, also for an earlier release that does not know this table.
    membership = models.ForeignKey(Membership, on_delete=models.DO_NOTHING, db_constraint=False, related_name="places")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["group", "membership"], name="group_member_once")]


class Invitation(OwnedByOrganization):
    """An invitation for one e-mail address. The token appears only in the mail."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    email = models.EmailField()
    role = models.CharField(max_length=16, choices=[(role.value, role.value) for role in Role])
    limits = models.JSONField(null=True, editable=False)
    token_digest = models.CharField(max_length=64, unique=True)
    # The sender has stated that this is the member who had the address last.
    is_same_person = models.BooleanField(default=False, db_default=False, editable=False)
    invited_by = models.CharField(max_length=254, blank=True, db_default="")
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    expires_at = models.DateTimeField()
    accepted_at = models.DateTimeField(null=True, blank=True)
    revoked_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                F("organization"),
                Lower("email"),
                condition=Q(accepted_at=None, revoked_at=None),
                name="invitation_pending_once",
            )
        ]

    def __str__(self) -> str:
        return f"Invitation for {self.email}"

    @property
    def role_name(self) -> str:
        """The role, as a sentence has it."""
        return self.role.replace("_", " ")
