"""What an operator's change does to organizations. The operator confirms it before it applies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.forms import ChoiceField, Field, ModelChoiceField, ModelForm
from django.http import HttpRequest
from django.utils.text import capfirst

from tenants.admin.display import page_of
from tenants.models import Organization

CONFIRMATION_FIELD = "_confirmed"
MAX_LISTED = 50

# What changes, its old value and its new value.
Difference = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class Impact:
    """The organizations that a change reaches. Those with an entry in `effects` are listed first, in its order."""

    organizations: QuerySet[Organization]
    notes: Sequence[str] = ()
    effects: Mapping[UUID, str] = field(default_factory=dict)
    differences: Sequence[Difference] = ()

    @property
    def token(self) -> str:
        """A digest of the old and new values. If they change meanwhile, the operator is asked again."""
        return sha256(repr(list(self.differences)).encode()).hexdigest()

    @property
    def listed(self) -> list[tuple[Organization, str, str]]:
        """The first organizations, each with its page and its effect."""
        first = list(self.effects)[:MAX_LISTED]
        rows = sorted(self.organizations.filter(pk__in=first), key=lambda row: first.index(row.pk))
        rows += self.organizations.exclude(pk__in=first).order_by("name", "pk")[: MAX_LISTED - len(rows)]
        return [(row, page_of(row), self.effects.get(row.pk, "")) for row in rows]

    def is_confirmed(self, request: HttpRequest) -> bool:
        """Return whether the request comes from the page that showed these values."""
        return request.POST.get(CONFIRMATION_FIELD) == self.token


def on_everyone(*notes: str) -> Impact:
    """Return the impact of a change that reaches all organizations."""
    return Impact(Organization.objects.all(), notes)


def on_one(organization_id: UUID, *notes: str) -> Impact:
    """Return the impact of a change for one organization."""
    return Impact(Organization.objects.filter(pk=organization_id), notes)


def differences_of(form: ModelForm[Any]) -> list[Difference]:
    """Return what a valid form changes, in the words of its page."""
    is_new = form.instance._state.adding
    found = []
    for name in form.fields if is_new else form.changed_data:
        values = None if is_new else form.initial.get(name), form.cleaned_data.get(name)
        old, new = (_show(form.fields[name], value) for value in values)
        found.append((str(capfirst(form[name].label)), old, new))
    return [difference for difference in found if difference[1] != difference[2]]


def _show(field: Field, value: Any) -> str:
    if isinstance(value, QuerySet | list):
        return ", ".join(sorted(map(str, value))) or "None"
    if value is None or value == "":
        return "None"
    if isinstance(value, bool):
        return "Yes" if value else "No"
    if isinstance(field, ModelChoiceField):
        return str(field.to_python(value))
    if isinstance(field, ChoiceField):
        return str(dict(field.widget.choices).get(value, value))
    return f"{value:,}" if isinstance(value, int) else str(value)
