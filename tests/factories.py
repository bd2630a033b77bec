"""Factories for test rows. Keyword arguments override the defaults."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import uuid4

from allauth.account.models import EmailAddress
from allauth.mfa.models import Authenticator
from allauth.mfa.totp.internal.auth import TOTP, generate_totp_secret
from allauth.usersessions.models import UserSession
from django.test import Client
from django.utils import timezone

from tenants import services, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.auth.second_factor import ADDED_FACTOR_KEY
from tenants.models import Audience, Closure, Credential, Invitation, Membership, Organization, User
from tenants.roles import Role, permissions_of
from tenants.services import NewSecret


@dataclass(frozen=True)
class Person:
    """A user with a membership in an organization."""

    user: User
    organization: Organization
    membership: Membership

    @property
    def actor(self) -> Actor:
        """The actor that services receive for this person."""
        return make_actor(self.membership)


def unique(word: str) -> str:
    """Return the word with a random suffix."""
    return f"{word}-{uuid4().hex[:8]}"


def make_user(**overrides: Any) -> User:
    """Create a user with a confirmed address. Hashing is slow, so there is no password unless one is given."""
    is_verified = overrides.pop("is_verified", True)
    fields = {"email": f"{unique('person')}@example.com", **overrides}
    user = User.objects.create_user(**fields)
    EmailAddress.objects.create(user=user, email=user.email, verified=is_verified, primary=True)
    return user


def make_organization(**overrides: Any) -> Organization:
    """Create an organization without members."""
    return Organization.objects.create(**{"name": unique("Organization"), **overrides})


def make_membership(organization: Organization, /, **overrides: Any) -> Membership:
    """Create a membership, by default as a developer."""
    if "user" not in overrides:
        overrides["user"] = make_user()
    return Membership.objects.create(**{"organization": organization, "role": Role.DEVELOPER.value, **overrides})


def make_person(organization: Organization | None = None, /, **overrides: Any) -> Person:
    """Create a developer in the given organization, or the owner of a new one. `role` overrides the role."""
    role = overrides.pop("role", Role.DEVELOPER if organization else Role.OWNER)
    tenant = organization or make_organization()
    user = make_user(**overrides)
    return Person(user, tenant, make_membership(tenant, user=user, role=Role(role).value))


def make_actor(membership: Membership, /, **overrides: Any) -> Actor:
    """Return the actor for a member's requests."""
    fields: dict[str, Any] = {
        "kind": PrincipalKind.PERSON,
        "principal_id": str(membership.user_id),
        "label": membership.user.email,
        "organization_id": membership.organization_id,
        "permissions": permissions_of(Role(membership.role)),
        "limits": membership.effective_limits,
        "source_address": "192.0.2.1",
        "request_id": "test",
    }
    return Actor(**{**fields, **overrides})


def make_invitation(organization: Organization, /, **overrides: Any) -> tuple[Invitation, str]:
    """Create a pending invitation and return it with its token."""
    fields: dict[str, Any] = {
        "id": uuid4(),
        "email": f"{unique('guest')}@example.com",
        "role": Role.DEVELOPER.value,
        "expires_at": timezone.now() + timedelta(days=1),
        **overrides,
    }
    token = tokens.invitation_token(fields["id"], fields["expires_at"])
    digest = tokens.digest(token)
    return Invitation.objects.create(organization=organization, token_digest=digest, **fields), token


def make_audience(organization: Organization, /, **overrides: Any) -> Audience:
    """Create a token audience, like the one that each cluster has."""
    return Audience.objects.create(**{"organization": organization, **overrides})


def make_credential(person: Person, /, **overrides: Any) -> NewSecret:
    """Create a credential with one secret: for the REST API, or with `audience_id=...` for a cluster."""
    fields: dict[str, Any] = {"name": unique("credential"), "audience_id": None, "limit": None, **overrides}
    if fields["audience_id"] is None:
        fields.setdefault("scopes", ("organization:read",))
    return services.create_credential(actor=person.actor, **fields)


def expire(credential: Credential) -> None:
    """Move the credential's expiry into the past."""
    Credential.objects.filter(pk=credential.pk).update(expires_at=timezone.now() - timedelta(seconds=1))


def sign_in_with_factor(client: Client, user: User) -> None:
    """Sign in as if the user had just set up an authenticator app in this browser."""
    client.force_login(user)
    app = Authenticator.objects.filter(user=user).first() or TOTP.activate(user, generate_totp_secret()).instance
    session = client.session
    session[ADDED_FACTOR_KEY] = app.pk
    session.save()


def record_session(client: Client, user: User) -> None:
    """List the client's session, as a real sign-in does. Otherwise every request that is rolled back would do so."""
    key = client.session.session_key
    assert key
    UserSession.objects.create(user=user, session_key=key, ip="127.0.0.1")


def make_closure(**overrides: Any) -> Closure:
    """Create the closure of an account that is gone."""
    return Closure.objects.create(account_id=uuid4(), is_by_operator=False, undo_until=timezone.now(), **overrides)
