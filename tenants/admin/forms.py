"""Fields and labels that several forms of the operator site share."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib.postgres.forms import SimpleArrayField
from django.utils.text import capfirst

from tenants.models import all_operator_roles
from tenants.naming import MAX_REASON_LENGTH

# How people write the words in the names of columns.
_SPELLINGS = {
    **{word: word.upper() for word in ("id", "url", "cpu", "vat", "iban", "bic")},
    "grpc": "gRPC",
    "mib": "in MiB",
}


def reword_labels(form: forms.ModelForm[Any]) -> None:
    """Word the labels that Django derives from a model as the console does: "ID" for "Id:"."""
    form.label_suffix = ""
    for bound in form:
        bound.label = _reword(str(bound.label))
    # Read-only rows take their labels from here. The admin builds the form's class for each request.
    labels = {it.name: _reword(str(it.verbose_name)) for it in form.instance._meta.fields}
    form._meta.labels = {**labels, **(form._meta.labels or {})}


def _reword(label: str) -> str:
    words = (label[:1].lower() + label[1:]).removeprefix("is ").split()
    return str(capfirst(" ".join(_SPELLINGS.get(word, word) for word in words)))


class ReasonForm(forms.Form):
    """Asks why an operator does something to an organization."""

    reason = forms.CharField(
        max_length=MAX_REASON_LENGTH,
        widget=forms.Textarea(attrs={"rows": 3}),
        help_text="The organization’s members read this. Quote no workflow data.",
    )


class RolesField(forms.MultipleChoiceField):
    """The roles beyond that of a viewer."""

    def __init__(self, *, help_text: str, show_hidden_initial: bool = False) -> None:
        super().__init__(
            choices=[(role, role.capitalize()) for role in all_operator_roles()],
            required=False,
            widget=forms.CheckboxSelectMultiple,
            help_text=help_text,
            show_hidden_initial=show_hidden_initial,
        )


class CommaListField(SimpleArrayField):
    """A list in which a spare comma does no harm."""

    def to_python(self, value: Any) -> Any:
        """Leave out the empty items."""
        return super().to_python([it for it in value.split(",") if it.strip()] if isinstance(value, str) else value)
