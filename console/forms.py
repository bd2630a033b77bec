"""Console forms. They only parse arguments for the services, which own the validation rules."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, ClassVar

from django import forms
from django.utils.html import format_html

from console.labels import (
    ROLE_DESCRIPTIONS,
    STAGE_LABELS,
    format_day_interval,
    format_days,
    format_hour_interval,
    label_for,
)
from console.times import UnreadableTime, parse_time, zone_named
from provisioning import policy
from provisioning.selectors import BackupDetail, PointInTime, downgrades_of
from provisioning.spec import ClusterRequest, version_order
from tenants.naming import MAX_NAME_LENGTH
from tenants.roles import Permission, Role

# Longer than any valid name, so that users see the service's length error instead of Django's.
_MAX_INPUT_LENGTH = 10 * MAX_NAME_LENGTH


def name_field(label: str = "Name", help_text: str = "", placeholder: str = "") -> forms.CharField:
    """Return a field for a raw name, which `tenants.naming` validates later."""
    widget = forms.TextInput(attrs={"autocomplete": "off", "placeholder": placeholder})
    return forms.CharField(
        label=label,
        max_length=_MAX_INPUT_LENGTH,
        help_text=help_text,
        strip=False,
        widget=widget,
        error_messages={"required": "Enter a name."},
    )


class OrganizationForm(forms.Form):
    """The name of an organization."""

    name = name_field("Organization name", "Your company or team. Visible to members. You can change it later.")


@dataclass(frozen=True, slots=True)
class CopySource:
    """The data that a new cluster starts with. `hidden` has the form fields that name it."""

    cluster: Any
    release: str
    partitions: int
    hidden: dict[str, Any]

    @classmethod
    def of(cls, origin: BackupDetail | PointInTime) -> CopySource:
        """Describe a backup or a point in time."""
        if isinstance(origin, BackupDetail):
            row = origin.row
            return cls(row.cluster, row.release_id, row.partitions, {"from_backup": row.pk})
        cluster = origin.source.row
        hidden = {"from_cluster": cluster.pk, "as_of": policy.format_instant(origin.as_of)}
        return cls(cluster, origin.release, origin.partitions, hidden)


class ClusterForm(forms.Form):
    """A new cluster. Choices come from the catalogue, limited to compatible ones when it is a copy."""

    name = name_field(help_text=f"Up to {MAX_NAME_LENGTH} characters. You can change it later.", placeholder="orders")
    stage = forms.ChoiceField(widget=forms.RadioSelect, choices=list(STAGE_LABELS.items()), initial="dev")
    plan_type = forms.ChoiceField(
        label="Size",
        widget=forms.RadioSelect,
        help_text="The number of partitions is fixed when a cluster is created.",
    )
    release = forms.ChoiceField(label="Engine release", help_text="")
    region = forms.ChoiceField(required=False)
    from_backup = forms.UUIDField(required=False, widget=forms.HiddenInput)
    from_cluster = forms.UUIDField(required=False, widget=forms.HiddenInput)
    as_of = forms.CharField(required=False, widget=forms.HiddenInput)

    def __init__(self, *args: Any, catalogue: Any, source: CopySource | None = None, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        compatible = _SourceFilter(source)
        self._set_choices("region", _region_choices(catalogue.regions))
        self._set_choices("plan_type", size_choices(filter(compatible.size, catalogue.sizes)))
        self._set_choices("release", list(_release_choices(catalogue.channels, compatible)))
        for name, value in compatible.initial.items():
            options = [option for option, _ in getattr(self.fields[name], "choices", ())]
            if value in options or not options:
                self.initial[name] = value

    def to_request(self) -> ClusterRequest:
        """Build the cluster request from validated data."""
        data = self.cleaned_data
        channel, release = data["release"].split("/")
        # An empty value means any region. A value with an equals sign is a region label.
        region, label = ("", data["region"]) if "=" in data["region"] else (data["region"], "")
        return ClusterRequest(
            data["name"],
            data["stage"],
            region,
            data["plan_type"],
            channel,
            release,
            data["from_backup"],
            labels=(label,) if label else (),
        )

    @property
    def size(self) -> forms.BoundField:
        """The field for the size, which has the REST API's name."""
        return self["plan_type"]

    @property
    def lacks_choice(self) -> bool:
        """Whether region, size or release has no available option."""
        names = ("region", "plan_type", "release")
        return not all(getattr(self.fields[name], "choices", ()) for name in names)

    def _set_choices(self, name: str, choices: list[tuple[str, str]]) -> None:
        field = self.fields[name]
        assert isinstance(field, forms.ChoiceField)
        field.choices = choices
        field.initial = field.initial or (choices[0][0] if choices else None)


class _SourceFilter:
    """Selects the sizes and releases that are compatible with a copy's data. Without any, all available ones match."""

    def __init__(self, source: CopySource | None) -> None:
        self._source = source
        self._downgrades = downgrades_of(source.release) if source else []

    @property
    def initial(self) -> dict[str, Any]:
        if self._source is None:
            return {}
        original = self._source.cluster
        return {
            "name": f"{original.name[: MAX_NAME_LENGTH - 5]} copy",
            "stage": original.stage,
            "plan_type": original.size_id,
            "release": f"{original.channel_id}/{self._source.release}",
            "region": original.region_id,
            **self._source.hidden,
        }

    def size(self, size: Any) -> bool:
        return self._source is None or size.partitions == self._source.partitions

    def release(self, release: Any) -> bool:
        if self._source is None or release.version in self._downgrades:
            return bool(release.is_offered)
        return release.is_offered and self._source.release in (release.version, *release.upgrades_from)

    def note(self, release: Any) -> str:
        if self._source is None or release.version == self._source.release:
            return ""
        return ", to test the downgrade" if release.version in self._downgrades else ", to test the upgrade"


def _region_choices(regions: Sequence[Any]) -> list[tuple[str, str]]:
    """Return the region choices. With several regions, also offer automatic placement and placement by label."""
    named = [(row.slug, f"{row.name}{_region_notice(row)}") for row in regions]
    if len(regions) < 2:
        return named
    labels = sorted({label for row in regions for label in row.labels})
    return [("", "Automatic (most free capacity)"), *((label, f"Any region with {label}") for label in labels), *named]


def _region_notice(region: Any) -> str:
    if region.maintenance_since is not None:
        return " (in maintenance: creation is queued)"
    return " (unreachable: creation is queued)" if region.unreachable_since is not None else ""


class SizeLabel(str):
    """The label of a choice of size. It carries the size, so that the page can show the choices as a table."""

    size: Any


def size_choices(sizes: Iterable[Any]) -> list[tuple[str, str]]:
    """Return size choices in ascending order: single nodes first, then by memory."""
    ordered = sorted(sizes, key=lambda row: (row.nodes > 1, row.nodes * row.memory_mib, row.partitions, row.slug))
    return [(row.slug, size_label(row)) for row in ordered]


def size_label(row: Any) -> SizeLabel:
    """Return the label of a size."""
    label = SizeLabel(row.name)
    label.size = row
    return label


def _release_choices(channels: Iterable[Any], compatible: _SourceFilter) -> Iterable[tuple[str, str]]:
    """Yield channel and release as one choice: each channel's default first, then newest to oldest."""
    for position, channel in enumerate(channels):
        default = channel.default_release_id
        releases = filter(compatible.release, channel.releases.all())
        for release in sorted(
            releases, key=lambda row: (row.version == default, version_order(row.version)), reverse=True
        ):
            note = compatible.note(release)
            if position == 0 and release.version == default:
                note = f" (default){note}"
            elif version_order(release.version) < version_order(default):
                note = f" (older){note}"
            yield f"{channel.slug}/{release.version}", f"{channel.name}: {release.version}{note}"


class ClusterSettingsForm(forms.Form):
    """Cluster settings that do not affect the engine."""

    name = name_field()
    stage = forms.ChoiceField(widget=forms.RadioSelect, choices=list(STAGE_LABELS.items()))
    is_protected = forms.BooleanField(
        label="Protect against deletion",
        required=False,
        help_text="A protected cluster cannot be deleted until protection is turned off.",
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
    plan_type = forms.ChoiceField(label="Size", widget=forms.RadioSelect)

    def service_arguments(self) -> dict[str, Any]:
        """Pass the `plan_type` field as the service's `size` argument."""
        return {"size": super().service_arguments()["plan_type"]}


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


class ArchiveForm(ChoiceForm):
    """Whether a cluster's log is archived, and for how many days."""

    choice_field = "archive_days"
    archive_days = forms.TypedChoiceField(
        label="Keep the log for",
        coerce=int,
        help_text="Fewer days delete the older times permanently. Off deletes the whole archive. Both need an admin. "
        "Backups are kept.",
    )


def archive_choices() -> list[tuple[str, str]]:
    """Return the choices for the days of a log archive."""
    days = range(1, policy.MAX_ARCHIVE_DAYS + 1)
    return [("0", "Off (no point-in-time recovery)"), *((str(count), format_days(count)) for count in days)]


class TimeForm(forms.Form):
    """A point in time. It is a text field, because a browser's date control names no zone and takes no pasted time.

    The form carries its zone, so its address means the same time for every reader.
    """

    at = forms.CharField(
        max_length=100,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
        help_text="Also “yesterday 14:00” or “20 minutes ago”. For another zone, add “+01:00” or “Europe/Berlin”.",
        error_messages={"required": "Enter a date and a time of day."},
    )

    def __init__(self, *args: Any, now: datetime, zone: tzinfo, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.zone = zone_named(self.data.get("zone", "")) if self.is_bound else zone
        self._now = now
        self.fields["at"].label = f"Date and time ({self.zone})"
        self.fields["at"].widget.attrs["placeholder"] = f"{now.astimezone(self.zone):%Y-%m-%d %H:%M}"

    def clean_at(self) -> datetime:
        """Return the time that the text means."""
        try:
            return parse_time(self.cleaned_data["at"], self._now, self.zone)
        except UnreadableTime as error:
            raise forms.ValidationError(str(error)) from error


_HOURS = (0, 1, 6, 12, 24, 168)
_DAYS = (0, 1, 7, 30)


class ScheduleForm(ConfirmForm):
    """A cluster's backup frequency, backup retention and restore test frequency."""

    backup_every_hours = forms.TypedChoiceField(label="Backup frequency", coerce=int)
    backups_kept = forms.IntegerField(
        label="Backups to keep",
        help_text="Older scheduled backups are deleted. Manual backups are not affected.",
        widget=forms.NumberInput(attrs={"inputmode": "numeric"}),
    )
    drill_every_days = forms.TypedChoiceField(
        label="Restore test frequency",
        coerce=int,
        help_text="Starts a temporary copy from the latest backup, times the recovery and deletes the copy.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._set_choices("backup_every_hours", _HOURS, format_hour_interval)
        self._set_choices("drill_every_days", _DAYS, format_day_interval)

    def _set_choices(self, name: str, presets: Iterable[int], describe: Callable[[int], str]) -> None:
        """Offer the preset intervals plus the current one, which may have been set through the REST API."""
        field = self.fields[name]
        assert isinstance(field, forms.ChoiceField)
        field.choices = [(count, describe(count)) for count in sorted({*presets, self.initial.get(name, 0)})]


class TypedNameForm(ConfirmForm):
    """Confirms an irreversible change by having the user type the cluster's name."""

    typed_name = forms.CharField(
        label="Type the cluster’s name to confirm",
        max_length=_MAX_INPUT_LENGTH,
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


class RestoreForm(TypedNameForm):
    """Confirms replacing a cluster's data with a backup or a point in time."""

    purpose = "replace its data"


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


_LIFETIMES = [("", "Never"), ("30", "In 30 days"), ("90", "In 90 days"), ("365", "In a year")]


class CredentialForm(forms.Form):
    """A credential for one cluster."""

    name = name_field(help_text="The client that will use it, such as “order workers”.", placeholder="order workers")
    lifetime_days = forms.ChoiceField(label="Expires", choices=_LIFETIMES, required=False)

    def expires_at(self) -> datetime | None:
        """Return the expiry time, counted from now."""
        days = self.cleaned_data["lifetime_days"]
        return datetime.now(UTC) + timedelta(days=int(days)) if days else None


class ApiCredentialForm(CredentialForm):
    """A REST API credential and its scopes."""

    scopes = forms.MultipleChoiceField(
        label="Scopes",
        widget=forms.CheckboxSelectMultiple,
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


class InvitationForm(forms.Form):
    """The address and role of a new member."""

    email = forms.CharField(
        label="E-mail address",
        max_length=254,
        widget=forms.EmailInput(attrs={"autocomplete": "off", "placeholder": "name@example.com"}),
        error_messages={"required": "Enter an e-mail address."},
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
