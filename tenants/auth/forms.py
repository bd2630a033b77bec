"""allauth's forms that take an address, with Flowplane's rules for it."""

from __future__ import annotations

from typing import Any

from allauth.account.forms import AddEmailForm, ResetPasswordForm, SignupForm
from allauth.core import context
from django.core.exceptions import ValidationError
from django.http import HttpRequest

from common.errors import ControlPlaneError
from tenants.auth import sign_up
from tenants.auth.accounts import refusal_page
from tenants.models import User
from tenants.recovery import may_recover
from tenants.services.invitations import create_next_holder


class RestrictedSignupForm(SignupForm):
    """Refuses an address that may not sign up. The message is the same whether or not it has an account."""

    def clean_email(self) -> str:
        """Apply the sign-up rules."""
        address = super().clean_email()
        if refusal := sign_up.form_refusal(context.request, address):
            raise ValidationError(refusal)
        return address

    def try_save(self, request: HttpRequest) -> Any:
        """Give the invited holder of a reused address an account, although another one still has the address."""
        address = self.cleaned_data["email"]
        token = sign_up.next_holders_token(sign_up.target_of(request), address)
        if not token:
            return super().try_save(request)
        try:
            user = create_next_holder(token=token)
        except ControlPlaneError as error:
            return None, refusal_page(request, "You cannot sign up", error.message)
        user.set_password(self.cleaned_data["password1"])
        user.save(update_fields=["password"])
        sign_up.record_creation(request, user)
        return user, None


class RestrictedAddEmailForm(AddEmailForm):
    """Refuses a further address outside the accepted domains."""

    def clean_email(self) -> str:
        """Apply the rule for domains."""
        address = super().clean_email()
        if refusal := sign_up.address_refusal(address):
            raise ValidationError(refusal)
        return address


class RestrictedResetPasswordForm(ResetPasswordForm):
    """Treats an address as unknown if it may reach somebody other than the account's user."""

    def clean_email(self) -> str:
        """Keep the accounts that this address may reset. The page is the same if none remains."""
        address = super().clean_email()
        self.users: list[User] = [user for user in self.users if may_recover(user, address)]
        return address
