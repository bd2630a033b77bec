"""Console forms. They only parse arguments for the services, which own the validation rules."""

from __future__ import annotations

from console.forms.backups import ArchiveForm, RestoreForm, ScheduleForm, TimeForm, archive_choices
from console.forms.changes import (
    ChoiceForm,
    ClusterSettingsForm,
    ConfirmForm,
    DeletionForm,
    DowngradeForm,
    FormerDataForm,
    ResizeForm,
    TargetRegionForm,
    TypedNameForm,
    UpgradeForm,
)
from console.forms.credentials import ApiCredentialForm, CredentialForm, ExpiryForm
from console.forms.names import name_field
from console.forms.new_cluster import ClusterForm, CopySource
from console.forms.people import InvitationForm, OrganizationForm, RoleForm, SessionForm
from console.forms.sizes import size_choices

__all__ = [
    "ApiCredentialForm",
    "ArchiveForm",
    "ChoiceForm",
    "ClusterForm",
    "ClusterSettingsForm",
    "ConfirmForm",
    "CopySource",
    "CredentialForm",
    "DeletionForm",
    "DowngradeForm",
    "ExpiryForm",
    "FormerDataForm",
    "InvitationForm",
    "OrganizationForm",
    "ResizeForm",
    "RestoreForm",
    "RoleForm",
    "ScheduleForm",
    "SessionForm",
    "TargetRegionForm",
    "TimeForm",
    "TypedNameForm",
    "UpgradeForm",
    "archive_choices",
    "name_field",
    "size_choices",
]
