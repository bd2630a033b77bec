"""allauth's forms that take an address, with Flowplane's rules for it."""

from __future__ import annotations

from allauth.account.forms import AddEmailForm, ResetPasswordForm, SignupForm
from allauth.core import context
from django.core.exceptions import ValidationError

from tenants.auth import sign_up
from tenants.models import User
from tenants.recovery import may_recover


class RestrictedSignupForm(SignupForm):
    """Refuses an address that may not sign up. The message is the same whether or not it has an account."""

    def clean_email(self) -> str:
        """Apply the sign-up rules."""
        address = super().clean_email()
        if refusal := sign_up.form_refusal(context.request, address):
            raise ValidationError(refusal)
        return address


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
