"""Users and their operator tokens."""

from __future__ import annotations

import uuid
from typing import Any, ClassVar

from allauth.mfa.models import Authenticator
from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.contrib.auth.models import PermissionsMixin
from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Lower, Now

from tenants.naming import MAX_NAME_LENGTH
from tenants.roles import OperatorRole


def all_operator_roles() -> list[str]:
    """Return the roles of an operator whom no superuser has restricted."""
    return [role.value for role in OperatorRole if role is not OperatorRole.VIEWER]


def second_factors_of(user_id: Any) -> models.QuerySet[Authenticator]:
    """Return an account's authenticator app and keys. Recovery codes alone are no factor."""
    return Authenticator.objects.filter(user=user_id).exclude(type=Authenticator.Type.RECOVERY_CODES)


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
        "limit of free organizations", null=True, blank=True, help_text="Empty: the installation’s limit."
    )
    # Those that the user owned or administered when they were suspended. Leaving one does not change this.
    suspended_organization_ids = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)
    # These may have a new holder, although no `FormerAddress` says so. See `tenants.recovery`.
    lost_addresses = ArrayField(models.CharField(max_length=254), default=list, db_default=[], editable=False)
    # Those that may have given this account to a second person. It outlasts a membership, which a return would renew.
    unconfirmed_organization_ids = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)
    # Set while the account has a `Closure`, so that a request needs no query for that.
    closes_at = models.DateTimeField(null=True, editable=False)
    # The terms of service that the user has accepted last.
    terms_version = models.CharField(max_length=40, default="", db_default="", editable=False)
    terms_accepted_at = models.DateTimeField(null=True, editable=False)
    # The plan that the user chose as a visitor, until they have created an organization.
    chosen_plan = models.CharField(max_length=32, default="", db_default="", editable=False)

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
    pepper_id = models.CharField(max_length=8, default="", db_default="", editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    expires_at = models.DateTimeField()
    last_used_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.name
