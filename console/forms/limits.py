"""The fields with which a form limits access to clusters or stages."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any
from uuid import UUID

from django import forms

from console.labels import STAGE_LABELS
from flowplane_shared.folding import fold
from tenants.limits import Limits


class AccessLimitsForm(forms.Form):
    """Adds its fields after a subclass's, and cleans them into one value, `limits`."""

    def __init__(
        self, *args: Any, clusters: Iterable[tuple[UUID, str]], limits: Limits | None = None, **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        names = dict(sorted(clusters, key=lambda it: fold(it[1])))
        if limits:
            names |= {key: f"Deleted cluster {key}" for key in sorted(limits.clusters - names.keys())}
            self.initial = {**self.initial, "is_limited": True, **limits.to_json()}
        boxes: dict[str, Any] = {"required": False, "widget": forms.CheckboxSelectMultiple({"data-limit": True})}
        self.fields["is_limited"] = forms.BooleanField(
            label="Limit to some clusters",
            required=False,
            help_text="Limited access excludes billing, the audit trail and managing the organization.",
        )
        self.fields["stages"] = forms.MultipleChoiceField(
            label="All clusters of these stages", choices=list(STAGE_LABELS.items()), **boxes
        )
        if names:
            self.fields["clusters"] = forms.MultipleChoiceField(
                label="And these clusters", choices=list(names.items()), **boxes
            )

    def clean(self) -> dict[str, Any]:
        """Replace the three fields by `limits`."""
        data = self.cleaned_data
        chosen = Limits(frozenset(map(UUID, data.pop("clusters", ()))), frozenset(data.pop("stages", ())))
        data["limits"] = chosen if data.pop("is_limited") else None
        return data


class NewMemberLimitsForm(AccessLimitsForm):
    """The limits of the members whom an identity provider or a directory adds."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        field = self.fields["is_limited"]
        field.label = "Limit new members to some clusters"
        field.help_text = (
            "Otherwise a new member has all clusters until they are in a limited group. "
            "Select no stage and no cluster to give them only what their groups add."
        )
