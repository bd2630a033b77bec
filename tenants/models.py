"""Models for users, organizations, credentials and the audit trail."""

from __future__ import annotations

import uuid
from typing import Any, ClassVar, cast

from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.contrib.auth.models import PermissionsMixin
from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Lower, Now

from tenants.naming import MAX_GROUP_NAME_LENGTH, MAX_NAME_LENGTH, MAX_REASON_LENGTH
from tenants.roles import OperatorRole, Role
from tenants.scoping import OrganizationQuerySet


def all_operator_roles() -> list[str]:
    """Return the roles of an operator whom no superuser has restricted."""
    return [role.value for role in OperatorRole if role is not OperatorRole.VIEWER]


class UserManager(BaseUserManager["User"]):
    """Creates users, who sign in with their e-mail address."""

    def create_user(self, email: str, password: str | None = None, **fields: Any) -> User:
        """Create a user with a normalized address and a hashed password."""
        user = self.model(email=self.normalize_email(email).lower(), **fields)
        user.set_password(password)
        user.save(using=self._db)
        return user

    def create_superuser(self, email: str, password: str | None = None, **fields: Any) -> User:
        """Create an operator who is a superuser."""
        return self.create_user(email, password, is_staff=True, is_superuser=True, **fields)


class User(AbstractBaseUser, PermissionsMixin):
    """A user, who belongs to organizations through memberships. `is_staff` grants access to the operator site."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    email = models.EmailField(unique=True)
    is_active = models.BooleanField(default=True)
    is_staff = models.BooleanField(default=False, verbose_name="operator")
    operator_roles = ArrayField(
        models.CharField(max_length=16), default=all_operator_roles, db_default=all_operator_roles(), blank=True
    )
    date_joined = models.DateTimeField(db_default=Now(), editable=False)
    max_free_organizations = models.PositiveIntegerField(
        null=True, blank=True, help_text="Empty: the installation’s limit."
    )
    # Those that the user owned or administered when they were suspended. Leaving one does not change this.
    suspended_organization_ids = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)
    # Set while the account has a `Closure`, so that a request needs no query for that.
    closes_at = models.DateTimeField(null=True, editable=False)

    objects = UserManager()

    USERNAME_FIELD = "email"
    EMAIL_FIELD = "email"
    REQUIRED_FIELDS: ClassVar[list[str]] = []

    class Meta:
        constraints = [models.UniqueConstraint(Lower("email"), name="user_email_any_case")]

    def __str__(self) -> str:
        return self.email

    def save(self, *args: Any, **kwargs: Any) -> None:
        """With a new password, delete the operator tokens that an intruder may have created with the old one."""
        # Django leaves this unset when it only hashes the same password again.
        if self.is_staff and getattr(self, "_password", None) is not None:
            OperatorToken.objects.filter(owner=self.pk).delete()
        super().save(*args, **kwargs)

    @property
    def name(self) -> str:
        """What an operator's action calls the account."""
        return self.email

    @property
    def roles_in_force(self) -> frozenset[OperatorRole]:
        """The roles as an operator: all for a superuser, and none for other users."""
        if not (self.is_active and self.is_staff):
            return frozenset()
        given = {OperatorRole.VIEWER, *self.operator_roles}
        return frozenset(role for role in OperatorRole if self.is_superuser or role in given)


class OperatorToken(models.Model):
    """A token for the operator API, stored as a keyed HMAC. It has those of its roles that its owner still has."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    owner = models.ForeignKey(User, on_delete=models.CASCADE, related_name="+")
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    roles = ArrayField(models.CharField(max_length=16))
    digest = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    expires_at = models.DateTimeField()
    last_used_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.name


class Organization(models.Model):
    """A customer. Every customer-owned row references one."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    # Empty unless an operator has suspended it.
    suspension_reason = models.CharField(max_length=MAX_REASON_LENGTH, default="", db_default="", editable=False)
    support_until = models.DateTimeField(null=True, editable=False, verbose_name="support access until")
    support_sees_variables = models.BooleanField(default=False, db_default=False, editable=False)
    # Set by the first transfer of ownership. The organization keeps counting against this user's limit.
    first_owner_id = models.UUIDField(null=True, editable=False)
    # Set while it has a `Closure`, also a completed one. Nothing is charged after this time.
    closes_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        indexes = [models.Index(fields=["first_owner_id"], name="organization_first_owner")]

    def __str__(self) -> str:
        # For operators, who see organizations of the same name. Members read `name`.
        return f"{self.name} ({str(self.pk)[:6]})"


class OwnedByOrganization(models.Model):
    """Base of customer-owned models: an organization, and a query set that filters by it."""

    organization = models.ForeignKey(Organization, on_delete=models.PROTECT, related_name="+")

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        abstract = True


class Membership(OwnedByOrganization):
    """A user's role in an organization."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="memberships")
    role = models.CharField(max_length=16, choices=[(role.value, role.value) for role in Role])
    created_at = models.DateTimeField(db_default=Now(), editable=False)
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


class MemberGroup(OwnedByOrganization):
    """A group of members. Models name it as a candidate group, and everything else refers to its id."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_GROUP_NAME_LENGTH)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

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
    token_digest = models.CharField(max_length=64, unique=True)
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


class Audience(OwnedByOrganization):
    """The target of a cluster's tokens. Each cluster has one, with the same id.

    A token's `aud` is `<id>/<token_version>`. After the version is incremented, a restarted engine rejects all earlier
    tokens. Clients keep requesting the unchanged id.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    token_version = models.PositiveIntegerField(default=1, db_column="epoch")
    # By an operator. The engine may still run, because its stop can wait for its region.
    is_suspended = models.BooleanField(default=False, db_default=False, editable=False)
    closed_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"Cluster {self.id}"

    @property
    def value(self) -> str:
        """The `aud` claim of tokens for this audience."""
        return f"{self.id}/{self.token_version}"


class Credential(OwnedByOrganization):
    """An OAuth client for one cluster, or for the REST API if `audience` is null."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    audience = models.ForeignKey(Audience, null=True, blank=True, on_delete=models.PROTECT, related_name="credentials")
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    client_id = models.CharField(max_length=40, unique=True)
    scopes = ArrayField(models.CharField(max_length=40), default=list)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    created_by = models.CharField(max_length=254)
    expires_at = models.DateTimeField(null=True, blank=True)
    disabled_at = models.DateTimeField(null=True, blank=True)
    revoked_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)
    last_used_address = models.CharField(max_length=45, blank=True)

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


class CredentialSecret(OwnedByOrganization):
    """A credential's secret, stored as a keyed HMAC. At most two are active."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    credential = models.ForeignKey(Credential, on_delete=models.CASCADE, related_name="secrets")
    prefix = models.CharField(max_length=12)
    digest = models.CharField(max_length=64)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    revoked_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.prefix}…"


class ClosureState(models.TextChoices):
    """How far a closure is. Only a scheduled one can be undone, which deletes its row."""

    SCHEDULED = "scheduled"
    DELETING = "deleting", "Deleting clusters and backups"
    SETTLING = "settling", "Settling invoices"
    COMPLETED = "completed"


class Closure(models.Model):
    """The closing of an organization or an account, and then its report. The id opens that report without sign-in."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organization = models.OneToOneField(Organization, null=True, on_delete=models.PROTECT, related_name="+")
    # No foreign key, because the report outlives the user's row.
    account_id = models.UUIDField(null=True, unique=True)
    state = models.CharField(max_length=12, choices=ClosureState.choices, default=ClosureState.SCHEDULED)
    requester_id = models.CharField(max_length=64)
    is_by_operator = models.BooleanField(verbose_name="by an operator")
    reason = models.CharField(max_length=MAX_REASON_LENGTH, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False, db_index=True)
    undo_until = models.DateTimeField()
    due_at = models.DateTimeField(null=True, db_index=True, verbose_name="next check")
    waits_for = models.TextField(blank=True)
    expected_at = models.DateTimeField(null=True, verbose_name="should go on by")
    completed_at = models.DateTimeField(null=True)
    # `removed` and `kept`: sentences with counts, and never a name.
    report = models.JSONField(default=dict)

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(organization=None, account_id__isnull=False)
                | Q(organization__isnull=False, account_id=None),
                name="closure_of_one",
            )
        ]

    def __str__(self) -> str:
        return f"Closure of {self.kind} {str(self.subject_id)[:6]}"

    @property
    def kind(self) -> str:
        """What it closes."""
        return "organization" if self.organization_id else "account"

    @property
    def subject_id(self) -> uuid.UUID:
        """The id of the organization or the user."""
        return cast(uuid.UUID, self.organization_id or self.account_id)

    @property
    def report_path(self) -> str:
        """The page with its progress and its report."""
        return f"/closures/{self.pk}"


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


class AuditEvent(models.Model):
    """An audit event, written in the same transaction as its change. Never deleted; only a closure pseudonymizes it.

    `changes` maps a field name to `[before, after]`. It never contains secrets or workflow data.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    at = models.DateTimeField(db_default=Now(), editable=False)
    organization = models.ForeignKey(Organization, null=True, on_delete=models.PROTECT, related_name="+")
    actor_kind = models.CharField(max_length=12)
    actor_id = models.CharField(max_length=64, blank=True)
    actor_label = models.CharField(max_length=254)
    source_address = models.CharField(max_length=45, blank=True)
    request_id = models.CharField(max_length=64, blank=True)
    action = models.CharField(max_length=64)
    target_kind = models.CharField(max_length=32)
    target_id = models.CharField(max_length=64)
    changes = models.JSONField(default=dict)

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        indexes = [
            models.Index(fields=["organization", "-at", "-id"], name="audit_newest_first"),
            models.Index(fields=["at"], name="audit_at"),
        ]

    def __str__(self) -> str:
        return f"{self.action} by {self.actor_label}"


class IdempotencyRecord(models.Model):
    """The first response to a request with an idempotency key. `body` omits secrets."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organization = models.ForeignKey(Organization, null=True, on_delete=models.CASCADE, related_name="+")
    principal_id = models.CharField(max_length=64)
    key = models.CharField(max_length=255)
    fingerprint = models.CharField(max_length=64)
    status = models.PositiveSmallIntegerField(null=True)
    body = models.JSONField(null=True)
    headers = models.JSONField(default=dict)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organization", "principal_id", "key"], nulls_distinct=False, name="idempotency_key_once"
            )
        ]
        indexes = [models.Index(fields=["created_at"], name="idempotency_oldest")]


class MailKind(models.TextChoices):
    """The type of a mail. Its text is rendered at send time."""

    CONFIRM_ADDRESS = "confirm_address"
    ALREADY_REGISTERED = "already_registered"
    RESET_PASSWORD = "reset_password"  # noqa: S105 - the kind of a mail
    UNKNOWN_ACCOUNT = "unknown_account"
    INVITATION = "invitation"
    SECURITY_NOTICE = "security_notice"
    NEEDS_ATTENTION = "needs_attention"
    WELL_AGAIN = "well_again"
    MAINTENANCE = "maintenance"
    BUDGET_THRESHOLD = "budget_threshold"
    INVOICE_ISSUED = "invoice_issued"
    INVOICE_OVERDUE = "invoice_overdue"
    PRICES_RAISED = "prices_raised"
    SERVICE_NOTICE = "service_notice"
    CHARGE_FAILED = "charge_failed"
    OPERATOR_ACTION = "operator_action"
    CLOSURE = "closure"


class OutgoingMail(models.Model):
    """A queued mail. It stores only ids, so links and bodies never appear in the database or the broker.

    `due_at` is null once the mail is sent or abandoned. The clock process polls for due rows, so a lost task message
    does not lose the mail.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=24, choices=MailKind.choices)
    user = models.ForeignKey(User, null=True, on_delete=models.CASCADE, related_name="+")
    address = models.EmailField()
    invitation = models.ForeignKey(Invitation, null=True, on_delete=models.CASCADE, related_name="+")
    subject_id = models.CharField(max_length=64, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    due_at = models.DateTimeField(null=True, db_default=Now())
    attempts = models.PositiveSmallIntegerField(default=0)
    sent_at = models.DateTimeField(null=True, blank=True)
    # Set if the last attempt reached a working server that refused this one mail.
    refused_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        indexes = [models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="mail_due")]

    def __str__(self) -> str:
        return f"{self.get_kind_display()} to {self.address}"


class CacheEntry(models.Model):
    """The table of `tenants.cache`, where allauth keeps sign-in limits and used one-time codes.

    A request writes here in its own transaction. Requests that count against the same limit therefore wait for each
    other, in whichever process they run. A wrong password or code is a normal response, so its count is committed.
    """

    cache_key = models.CharField(max_length=255, primary_key=True)
    value = models.TextField()
    expires = models.DateTimeField()
