"""The checkbox with which people accept the terms of service, and the sign-up form that has it."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest
from django.utils.html import format_html

from billing.selectors.service import find_rules
from billing.services.terms_of_service import accept_for_account
from console.chosen_plan import remember_at_sign_up
from tenants.auth import actor_for
from tenants.auth.forms import RestrictedSignupForm

_LABEL = (
    '<span>I accept the <a href="{}" target="_blank" rel="noreferrer">terms</a> (version {}), and have read the '
    '<a href="{}" target="_blank" rel="noreferrer">privacy notice</a>.</span>'
)


class _VersionCheckbox(forms.CheckboxInput):
    """Sends the version that it was shown for, so that nobody accepts terms that appeared in the meantime."""

    def value_from_datadict(self, data: Any, files: Any, name: str) -> bool:
        return bool(data.get(name) == self.attrs["value"])


class TermsField(forms.BooleanField):
    """A required checkbox, whose cleaned value is the accepted version."""

    def __init__(self, rules: Any) -> None:
        super().__init__(
            label=format_html(_LABEL, rules.terms_url, rules.terms_version, rules.privacy_url),
            widget=_VersionCheckbox({"value": rules.terms_version}),
            error_messages={"required": "Accept this version of the terms to continue."},
        )

    def clean(self, value: Any) -> str:
        """Return the version."""
        super().clean(value)
        return str(self.widget.attrs["value"])


class TermsSignupForm(RestrictedSignupForm):
    """Asks for the terms while the service rules are on."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if rules := find_rules():
            self.fields["terms_version"] = TermsField(rules)

    def custom_signup(self, request: HttpRequest, user: Any) -> None:
        """Record the new user's acceptance, and the plan that they came for."""
        actor = actor_for(request, user)
        remember_at_sign_up(request, actor)
        if version := self.cleaned_data.get("terms_version"):
            accept_for_account(actor=actor, version=version)
