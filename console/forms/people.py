"""Forms for an organization, its members and their sessions."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms
from django.utils.html import format_html

from console.forms.limits import AccessLimitsForm
from console.forms.names import name_field
from console.labels import (
    ROLE_DESCRIPTIONS,
    label_for,
)
from tenants.roles import Role


class OrganizationForm(forms.Form):
    """The name of an organization."""

    name = name_field("Organization name", "Your company or team. Visible to members. You can change it later.")


class InvitationForm(AccessLimitsForm):
    """The address, role and limits of a new member."""

    email = forms.CharField(
        label="E-mail address",
        max_length=254,
        widget=forms.EmailInput(attrs={"autocomplete": "off", "placeholder": "name@example.com"}),
        error_messages={"required": "Enter an e-mail address."},
    )
    is_same_person = forms.BooleanField(
        label="This is a returning member",
        required=False,
        help_text="They get the account and the tasks of the member who last had this address.",
    )
    role = forms.ChoiceField(widget=forms.RadioSelect, initial=Role.DEVELOPER.value)

    def __init__(self, *args: Any, roles: Iterable[Role], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        field = self.fields["role"]
        assert isinstance(field, forms.ChoiceField)
        field.choices = [
            (
                role.value,
                format_html('{} <span class="quiet small">{}</span>', label_for(role).text, ROLE_DESCRIPTIONS[role]),
            )
            for role in Role
            if role in roles
        ]


class RoleForm(forms.Form):
    """A member's new role."""

    role = forms.ChoiceField(choices=[(role.value, label_for(role).text) for role in Role])


class SessionForm(forms.Form):
    """One of the user's sessions."""

    session = forms.IntegerField()
