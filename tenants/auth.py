"""Authentication: turns user sessions and API tokens into an `Actor`, and sets the row-level security scope."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Any, cast
from uuid import UUID

from allauth.account.adapter import DefaultAccountAdapter
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.core.exceptions import ImmediateHttpResponse
from allauth.mfa.models import Authenticator
from allauth.mfa.signals import authenticator_added
from django.contrib.auth.base_user import AbstractBaseUser
from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import AnonymousUser
from django.core.exceptions import ValidationError
from django.db import IntegrityError, transaction
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse
from rest_framework.authentication import BaseAuthentication, SessionAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.permissions import BasePermission
from rest_framework.request import Request

from common.errors import NotFound
from tenants import selectors, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.errors import InvalidToken, SignInNeeded
from tenants.mail import INVITATION_PATH
from tenants.models import MailKind, Membership, User
from tenants.roles import Role, permissions_of
from tenants.scoping import scope
from tenants.services import queue_mail, record_account_change

if TYPE_CHECKING:
    # REST framework's views import this module by name, through the settings.
    from rest_framework.views import APIView

log = logging.getLogger(__name__)

ORGANIZATION_KEY = "organization_id"
ORGANIZATION_HEADER = "X-Organization"
MAX_ADDRESS_LENGTH = 254
REQUEST_ORGANIZATION_KEY = "flowplane.organization_id"
REQUEST_ID_KEY = "flowplane.request_id"


# --- Requests ---------------------------------------------------------------------------------------------------------


def actor_of(request: HttpRequest | Request) -> Actor:
    """Return the request's actor and set its database scope.

    For a REST request this is the authenticated actor, otherwise the session's user. A user acts in the organization
    selected in the session, or else in the first one they joined, if any. Needs a transaction. At most three
    statements.

    Raises:
        SignInNeeded: no user is signed in.
    """
    authenticated = getattr(request, "auth", None)
    if isinstance(authenticated, Actor):
        return authenticated
    return _user_actor(request, request.META.get(REQUEST_ORGANIZATION_KEY) or request.session.get(ORGANIZATION_KEY, ""))


def act_in(request: HttpRequest, organization: UUID | str) -> Actor:
    """Switch only this request to another of the user's organizations. Raises `NotFound`, `SignInNeeded`."""
    actor = _user_actor(request, str(organization), is_strict=True)
    request.META[REQUEST_ORGANIZATION_KEY] = str(organization)
    return actor


def switch_organization(request: HttpRequest, organization_id: UUID) -> None:
    """Switch the session to another of the user's organizations. Raises `NotFound`, `SignInNeeded`."""
    _user_actor(request, str(organization_id), is_strict=True)
    request.session[ORGANIZATION_KEY] = str(organization_id)


def source_address_of(request: HttpRequest | Request) -> str:
    """Return the client's IP address."""
    return str(request.META.get("REMOTE_ADDR", ""))


def request_id_of(request: HttpRequest | Request) -> str:
    """Return the id that correlates this request's audit events and log lines. The middleware sets it."""
    return str(request.META.get(REQUEST_ID_KEY, ""))


def _user_actor(request: HttpRequest | Request, organization: str, *, is_strict: bool = False) -> Actor:
    user = request.user
    if not isinstance(user, User) or not user.is_active:
        raise SignInNeeded("Sign in first.")
    scope(user_id=user.pk)
    membership = _membership(user, organization, is_strict=is_strict)
    if membership is None:
        return _actor(request, user)
    scope(organization_id=membership.organization_id)
    return _actor(request, user, membership)


def _membership(user: User, organization: str, *, is_strict: bool) -> Membership | None:
    """Return the user's membership in the requested organization, or their oldest one if none was requested.

    A user who was removed from the session's organization has none until they choose one. A change meant for one
    organization must never be written to another.
    """
    memberships = list(Membership.objects.filter(user_id=user.pk).order_by("created_at", "pk"))
    for membership in memberships:
        if str(membership.organization_id) == organization.lower():
            return membership
    if is_strict:
        raise NotFound("You are not a member of this organization, or it does not exist.")
    return memberships[0] if memberships and not organization else None


def _actor(request: HttpRequest | Request, user: User, membership: Membership | None = None) -> Actor:
    return Actor(
        kind=PrincipalKind.PERSON,
        principal_id=str(user.pk),
        label=user.email,
        organization_id=membership.organization_id if membership else None,
        permissions=permissions_of(Role(membership.role)) if membership else frozenset(),
        source_address=source_address_of(request),
        request_id=request_id_of(request),
    )


# --- REST API ---------------------------------------------------------------------------------------------------------


class BearerAuthentication(BaseAuthentication):
    """Authenticates an API credential's access token and sets `request.auth` to its actor."""

    def authenticate(self, request: Request) -> tuple[AnonymousUser, Actor] | None:
        """Return the credential's actor, or None if no token was sent."""
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer":
            return None
        try:
            actor = tokens.verify_api_token(
                token.strip(), source_address=source_address_of(request), request_id=request_id_of(request)
            )
        except InvalidToken as error:
            raise AuthenticationFailed(error.message, code=error.code) from error
        return AnonymousUser(), actor

    def authenticate_header(self, request: Request) -> str:
        """Return the WWW-Authenticate header for a 401 response."""
        return 'Bearer realm="Flowplane"'


class ConsoleSessionAuthentication(SessionAuthentication):
    """Authenticates a console session with its CSRF token and sets `request.auth` to the user's actor."""

    def authenticate(self, request: Request) -> tuple[User, Actor] | None:
        """Return the user's actor in the organization from the header or session, or None without a session."""
        user = getattr(request._request, "user", None)
        if not isinstance(user, User) or not user.is_active:
            return None
        self.enforce_csrf(request)
        requested = request.headers.get(ORGANIZATION_HEADER, "")
        chosen = requested or request._request.session.get(ORGANIZATION_KEY, "")
        return user, _user_actor(request._request, chosen, is_strict=bool(requested))


class IsAuthenticatedActor(BasePermission):
    """Requires an authenticated actor. Services and selectors check its permissions."""

    def has_permission(self, request: Request, view: APIView) -> bool:
        """Return whether the request has an actor."""
        return isinstance(request.auth, Actor)


# --- allauth ----------------------------------------------------------------------------------------------------------


class AccountAdapter(DefaultAccountAdapter):
    """Hooks into allauth to queue mails by id and to audit every account change."""

    error_messages = DefaultAccountAdapter.error_messages | {
        "email_password_mismatch": "The address or the password is not correct. Try again, or reset your password.",
        "enter_current_password": "This is not your current password. Try again, or reset it.",
        "incorrect_password": "This password is not correct. Try again.",
        "too_many_login_attempts": "Too many attempts have failed. Wait five minutes, then try again.",
    }

    def clean_email(self, email: str) -> str:
        """Validate an address. An overlong one would be truncated and could become another user's address."""
        if len(email) > MAX_ADDRESS_LENGTH:
            raise ValidationError(f"This address has {len(email)} characters. The maximum is {MAX_ADDRESS_LENGTH}.")
        cleaned: str = super().clean_email(email)
        return cleaned

    def save_user(self, request: HttpRequest, user: AbstractBaseUser, form: Any, commit: bool = True) -> User:
        """Create the user who is signing up.

        If two sign-ups race for one address, the loser sees the usual page and the winner's mail is sent.
        """
        try:
            with transaction.atomic():
                saved = cast(User, super().save_user(request, user, form, commit))
        except IntegrityError as error:
            response = cast(HttpResponse, self.respond_email_verification_sent(request, None))
            raise ImmediateHttpResponse(response) from error
        self._record(request, saved, "account.created", email=(None, saved.email))
        if _is_invited(request, saved.email):
            self.stash_verified_email(request, saved.email)
            self._record(request, saved, "account.address_confirmed", email=(None, saved.email))
        return saved

    def confirm_email(self, request: HttpRequest, email_address: EmailAddress) -> bool:
        """Mark an address as confirmed."""
        is_confirmed: bool = super().confirm_email(request, email_address)
        if is_confirmed:
            self._record(request, email_address.user, "account.address_confirmed", email=(None, email_address.email))
        return is_confirmed

    def login(self, request: HttpRequest, user: AbstractBaseUser) -> None:
        """Start a session."""
        super().login(request, user)
        self._record(request, cast(User, user), "account.signed_in")

    def send_confirmation_mail(
        self, request: HttpRequest, emailconfirmation: EmailConfirmationHMAC, signup: bool
    ) -> None:
        """Queue the mail with the confirmation link."""
        address = emailconfirmation.email_address
        queue_mail(kind=MailKind.CONFIRM_ADDRESS, address=address.email, user=address.user, subject_id=str(address.pk))

    def send_account_already_exists_mail(self, email: str) -> None:
        """Notify the address by mail only, so that neither the page nor its timing reveals the account.

        A new sign-up spends its time hashing the password, so this computes a hash too.
        """
        make_password(email)
        queue_mail(kind=MailKind.ALREADY_REGISTERED, address=email)

    def send_password_reset_mail(self, user: AbstractBaseUser, email: str, context: dict[str, Any]) -> None:
        """Queue the mail with the reset link."""
        queue_mail(kind=MailKind.RESET_PASSWORD, address=email, user=cast(User, user))

    # allauth calls this from on-commit hooks too, after the request's transaction and its scope have ended.
    @transaction.atomic
    def send_notification_mail(
        self,
        template_prefix: str,
        user: AbstractBaseUser,
        context: dict[str, Any] | None = None,
        email: str | None = None,
    ) -> None:
        """Audit a change to a user's sign-in methods and queue a security notice."""
        person, notice = cast(User, user), template_prefix.rpartition("/")[2]
        self._record(self.request, person, f"account.{notice}")
        queue_mail(kind=MailKind.SECURITY_NOTICE, address=email or person.email, user=person, subject_id=notice)

    def send_mail(self, template_prefix: str, email: str, context: dict[str, Any]) -> None:
        """Queue the mail for a password reset of an unknown address.

        Any other mail belongs to a disabled allauth feature, so it is dropped and logged.
        """
        if template_prefix.endswith("unknown_account"):
            queue_mail(kind=MailKind.UNKNOWN_ACCOUNT, address=email)
        else:
            log.error("mail %s is not sent: it has no template", template_prefix)

    def _record(self, request: HttpRequest, user: User, action: str, **changes: tuple[Any, Any]) -> None:
        record_account_change(actor=_actor(request, user), user=user, action=action, changes=changes)


@receiver(authenticator_added)
def _spend_activation_code(request: HttpRequest, authenticator: Authenticator, **_: Any) -> None:
    """Mark the code that activated an app as used. RFC 6238, 5.2 requires this, but allauth does not do it."""
    if authenticator.type == Authenticator.Type.TOTP:
        authenticator.wrap().validate_code(request.POST["code"].strip())  # type: ignore[no-untyped-call]


def _is_invited(request: HttpRequest, address: str) -> bool:
    """Return whether a sign-up came from a pending invitation to this address, which proves ownership of it."""
    path = request.POST.get("next") or request.GET.get("next", "")
    if not path.startswith(INVITATION_PATH):
        return False
    try:
        invitation = selectors.presented_invitation(path.removeprefix(INVITATION_PATH))
    except NotFound:
        return False
    return invitation.state == "pending" and invitation.email == address.lower()
