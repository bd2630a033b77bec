"""Forms that change or delete a cluster."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

from django import forms

from console.forms.names import MAX_INPUT_LENGTH, name_field
from console.forms.sizes import SizeWidget
from console.forms.tags import TagsField
from console.labels import (
    STAGE_LABELS,
)


class ClusterSettingsForm(forms.Form):
    """Cluster settings that do not restart the engine."""

    name = name_field()
    stage = forms.ChoiceField(widget=forms.RadioSelect, choices=list(STAGE_LABELS.items()))
    tags = TagsField()
    is_protected = forms.BooleanField(
        label="Protect against deletion",
        required=False,
        help_text="A protected cluster cannot be deleted until an admin turns protection off.",
    )
    asks_before_recovery = forms.BooleanField(
        label="Ask before recovering this cluster from a lost region",
        required=False,
        help_text="A recovery loses the latest work. Without point-in-time recovery, you are always asked.",
    )
    generation = forms.IntegerField(widget=forms.HiddenInput)


class ConfirmForm(forms.Form):
    """Confirms a change for the generation that its preview was based on."""

    generation = forms.IntegerField(widget=forms.HiddenInput)


class ChoiceForm(ConfirmForm):
    """Confirms a change that requires choosing one option. The list of options may be empty."""

    choice_field: ClassVar[str]

    def __init__(self, *args: Any, choices: Iterable[tuple[str, str]], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        field = self.fields[self.choice_field]
        assert isinstance(field, forms.ChoiceField)
        self.choices = field.choices = list(choices)
        field.initial = self.initial.get(self.choice_field, self.choices[0][0] if self.choices else None)

    def service_arguments(self) -> dict[str, Any]:
        """Return the service's extra arguments: the validated data, or the initial values of an unbound form."""
        values = self.cleaned_data if self.is_bound else {name: field.initial for name, field in self.fields.items()}
        return {name: value for name, value in values.items() if name != "generation"}


class ResizeForm(ChoiceForm):
    """The target size of a cluster."""

    choice_field = "plan_type"
    plan_type = forms.ChoiceField(label="Size", widget=SizeWidget)

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        slugs = [slug for slug, _ in self.choices]
        if slugs and self.initial.get("plan_type") not in slugs:
            self.initial["plan_type"] = self.fields["plan_type"].initial = slugs[0]

    def service_arguments(self) -> dict[str, Any]:
        """Pass the `plan_type` field as the service's `size` argument."""
        return {"size": super().service_arguments()["plan_type"]}


class TargetRegionForm(ChoiceForm):
    """The target region of a move or recovery."""

    choice_field = "region"
    region = forms.ChoiceField(widget=forms.RadioSelect)


class UpgradeForm(ChoiceForm):
    """The target release of an upgrade, and whether to skip the backup."""

    choice_field = "release"
    release = forms.ChoiceField(label="Engine release", widget=forms.RadioSelect)
    without_backup = forms.BooleanField(
        label="Skip the backup before upgrading",
        required=False,
        initial=False,
        help_text="You need this backup to later create a cluster with the previous release and the current data.",
    )


class DowngradeForm(UpgradeForm):
    """The target release of a downgrade, and whether to skip the backup."""

    without_backup = forms.BooleanField(label="Skip the backup before downgrading", required=False, initial=False)


class TypedNameForm(ConfirmForm):
    """Confirms an irreversible change by having the user type the cluster's name."""

    typed_name = forms.CharField(
        label="Type the cluster’s name to confirm",
        max_length=MAX_INPUT_LENGTH,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
        error_messages={"required": "Type the cluster’s name to confirm."},
    )
    purpose = "delete it"

    def __init__(self, *args: Any, expected_name: str, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._expected_name = expected_name

    def clean_typed_name(self) -> str:
        """Require the exact name."""
        typed: str = self.cleaned_data["typed_name"]
        if typed.strip() != self._expected_name:
            raise forms.ValidationError(f"The name does not match. Type “{self._expected_name}” to {self.purpose}.")
        return typed


class FormerDataForm(TypedNameForm):
    """Confirms deleting the data of a cluster's former engine."""

    purpose = "delete the old data"


class DeletionForm(TypedNameForm):
    """Confirms a deletion, optionally without the undo window."""

    purge = forms.BooleanField(
        label="Delete everything immediately, without an undo window",
        required=False,
        help_text="All backups and the log archive are deleted too. This cannot be undone.",
    )
