"""Forms for the credentials of clusters and of the REST API."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from django import forms

from console.forms.limits import AccessLimitsForm
from console.forms.names import name_field
from console.labels import (
    label_for,
)
from flowplane_shared.job_types import LIMITED_SCOPE
from tenants.cluster_scopes import KNOWN_SCOPES, WORKER_SCOPES
from tenants.roles import Permission

_LIFETIMES = [("", "Never"), ("30", "In 30 days"), ("90", "In 90 days"), ("365", "In a year")]


class Preset(NamedTuple):
    """The scopes that a usual kind of client needs."""

    label: str
    scopes: tuple[str, ...]


PRESETS = {
    "worker": Preset("Worker or application", WORKER_SCOPES),
    "job-types": Preset("Worker for some job types", (LIMITED_SCOPE,)),
    # Migrating several instances in one request is a batch operation.
    "camunda7": Preset("Camunda 7 application", (*WORKER_SCOPES, "workflows:write")),
}


class CredentialForm(forms.Form):
    """A credential for one cluster."""

    name = name_field(help_text="The client that will use it, such as “order workers”.", placeholder="order workers")
    lifetime_days = forms.ChoiceField(label="Expires", choices=_LIFETIMES, required=False)
    uses_trust_rule = forms.BooleanField(label="Use a trust rule instead of a secret", required=False)

    def expires_at(self) -> datetime | None:
        """Return the expiry time, counted from now."""
        days = self.cleaned_data["lifetime_days"]
        return datetime.now(UTC) + timedelta(days=int(days)) if days else None


class ClusterScopesForm(forms.Form):
    """The scopes of a cluster's credential."""

    def __init__(self, *args: Any, offered: Collection[str], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.fields["scopes"] = forms.MultipleChoiceField(
            label="Scopes",
            choices=[(name, scope.label) for name, scope in KNOWN_SCOPES.items() if name in offered],
            widget=forms.CheckboxSelectMultiple,
            help_text="Taking a scope away revokes the current tokens.",
            error_messages={"required": "Select at least one scope."},
        )


class ScopedCredentialForm(ClusterScopesForm, CredentialForm):
    """A credential for a cluster whose release enforces scopes."""

    def __init__(self, *args: Any, preset: str = "", **kwargs: Any) -> None:
        super().__init__(*args, initial={"scopes": PRESETS.get(preset, PRESETS["worker"]).scopes}, **kwargs)
        self.fields["scopes"].required = False
        self.fields["scopes"].help_text = (
            "The first six scopes are those that a worker needs. "
            "They suit most applications, and apply if you select none."
        )

    def clean_scopes(self) -> list[str]:
        """An empty list would make the credential unrestricted."""
        return list(self.cleaned_data["scopes"] or WORKER_SCOPES)


class ApiCredentialForm(AccessLimitsForm, CredentialForm):
    """A REST API credential and its scopes."""

    scopes = forms.MultipleChoiceField(
        label="Scopes",
        widget=forms.CheckboxSelectMultiple,
        help_text="With “Manage cluster credentials”, "
        "this credential can create credentials that deploy and delete models, start "
        "instances, and read the variables of jobs and tasks. It needs no other scope for that.",
        error_messages={"required": "Select at least one scope."},
    )

    def __init__(self, *args: Any, scopes: Iterable[Permission], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        field = self.fields["scopes"]
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(scope.value, label_for(scope).text) for scope in scopes]


class ExpiryForm(forms.Form):
    """A credential's new expiry date. An empty date means it never expires."""

    expires_on = forms.DateField(
        label="Expires on",
        required=False,
        widget=forms.DateInput(attrs={"type": "date"}, format="%Y-%m-%d"),
        help_text="Expires at the end of that day (UTC). Leave empty for no expiry.",
        error_messages={"invalid": "Enter a date such as 2030-12-31."},
    )

    def expires_at(self) -> datetime | None:
        """Return midnight UTC at the end of the chosen day."""
        day = self.cleaned_data["expires_on"]
        return datetime(day.year, day.month, day.day, tzinfo=UTC) + timedelta(days=1) if day else None
