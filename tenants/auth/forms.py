"""allauth's forms that take a new address, with the sign-up rules."""

from __future__ import annotations

from allauth.account.forms import AddEmailForm, SignupForm
from allauth.core import context
from django.core.exceptions import ValidationError

from tenants.auth import sign_up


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
