"""Flowplane's hooks into allauth's sign-up, sign-in and account pages."""

from __future__ import annotations

import logging
from http import HTTPStatus
from typing import Any, cast

from allauth.account.adapter import DefaultAccountAdapter
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.core.exceptions import ImmediateHttpResponse
from allauth.mfa.models import Authenticator
from allauth.mfa.signals import authenticator_added
from django.conf import settings
from django.contrib.auth.base_user import AbstractBaseUser
from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import AnonymousUser
from django.core.exceptions import ValidationError
from django.db import IntegrityError, transaction
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse

from tenants import selectors
from tenants.auth import actor_for, actor_of, second_factor, sign_up
from tenants.federation.claims import MAX_ADDRESS_LENGTH
from tenants.models import MailKind, User
from tenants.services import queue_mail, record_account_change

log = logging.getLogger(__name__)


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

    def is_open_for_signup(self, request: HttpRequest) -> bool:
        """Return whether this visitor gets the sign-up form. The form then checks the address."""
        return not sign_up.form_refusal(request)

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
        if sign_up.invited_address(request) == saved.email:
            self.stash_verified_email(request, saved.email)
            self._record(request, saved, "account.address_confirmed", email=(None, saved.email))
        return saved

    def confirm_email(self, request: HttpRequest, email_address: EmailAddress) -> bool:
        """Mark an address as confirmed, if the sign-up rules still allow it."""
        if refusal := sign_up.confirmation_refusal(request, email_address):
            raise ImmediateHttpResponse(refusal_page(request, "This address cannot be confirmed", refusal))
        is_confirmed: bool = super().confirm_email(request, email_address)
        if is_confirmed:
            self._record(request, email_address.user, "account.address_confirmed", email=(None, email_address.email))
        return is_confirmed

    def pre_login(self, request: HttpRequest, user: AbstractBaseUser, **kwargs: Any) -> HttpResponse | None:
        """Refuse passwords, passkeys and confirmation links if only company sign-in is allowed."""
        oidc = settings.SIGN_IN.oidc
        is_from_provider = "sociallogin" in (kwargs["signal_kwargs"] or {})
        if oidc and oidc.is_only and not is_from_provider and not cast(User, user).is_staff:
            explanation = f"Only operators use a password or passkey here. Sign in with {oidc.name} instead."
            return refusal_page(request, "Use company sign-in", explanation, target=kwargs["redirect_url"])
        return super().pre_login(request, user, **kwargs)

    def login(self, request: HttpRequest, user: AbstractBaseUser) -> None:
        """Start a session."""
        super().login(request, user)
        self._record(request, cast(User, user), "account.signed_in")

    def get_login_redirect_url(self, request: HttpRequest) -> str:
        """Send an operator who has no organization and no invitation to the operator site."""
        if request.user.is_staff:
            with transaction.atomic():
                actor = actor_of(request)
                if actor.organization_id is None and not selectors.invitation_tokens_of(actor):
                    return reverse("admin:index")
        return super().get_login_redirect_url(request)

    def is_reauthentication_required(self, *, app: str, **kwargs: Any) -> bool:
        """Ask nothing of an account with only company sign-in, which could otherwise never add a second factor."""
        if not super().get_reauthentication_methods(self.request.user):
            return False
        return bool(super().is_reauthentication_required(app=app, **kwargs))

    def get_reauthentication_methods(self, user: AbstractBaseUser | AnonymousUser) -> list[dict[str, Any]]:
        """Leave out the password while a session has to show the second factor."""
        methods: list[dict[str, Any]] = super().get_reauthentication_methods(user)
        if second_factor.can_be_shown(self.request) or second_factor.is_owed_to_organization(self.request):
            return [method for method in methods if method["id"] != "reauthenticate"]
        return methods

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
        record_account_change(actor=actor_for(request, user), user=user, action=action, changes=changes)


@receiver(authenticator_added)
def _spend_activation_code(request: HttpRequest, authenticator: Authenticator, **_: Any) -> None:
    """Mark the code that activated an app as used. RFC 6238, 5.2 requires this, but allauth does not do it."""
    if authenticator.type == Authenticator.Type.TOTP:
        authenticator.wrap().validate_code(request.POST["code"].strip())  # type: ignore[no-untyped-call]


def refusal_page(
    request: HttpRequest, heading: str, explanation: str, *, status: int = HTTPStatus.FORBIDDEN, target: str | None = ""
) -> HttpResponse:
    """Explain why the visitor is not signed in. A new attempt continues to `target`."""
    context = {"heading": heading, "explanation": explanation, "next": target}
    return render(request, "account/refused.html", context, status=status)
