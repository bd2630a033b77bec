"""Forms for backups, the log archive and restores."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime, tzinfo
from typing import Any

from django import forms

from console.forms.changes import ChoiceForm, ConfirmForm, TypedNameForm
from console.labels import (
    format_day_interval,
    format_days,
    format_hour_interval,
)
from console.times import UnreadableTime, parse_time, zone_named
from provisioning import policy
from tenants.typed_numbers import WholeNumberField

_HOURS = (0, 1, 6, 12, 24, 168)
_DAYS = (0, 1, 7, 30)


class ArchiveForm(ChoiceForm):
    """Whether a cluster's log is archived, and for how many days."""

    choice_field = "archive_days"
    archive_days = forms.TypedChoiceField(
        label="Keep the log for",
        coerce=int,
        help_text="Keeping fewer days permanently deletes the older part of the log archive. "
        "“Off” deletes the whole archive. Both need an admin. "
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
        help_text="You can also enter “yesterday 14:00” or “20 minutes ago”. "
        "For another zone, add “+01:00” or “Europe/Berlin”.",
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


class ScheduleForm(ConfirmForm):
    """A cluster's backup frequency, backup retention and restore test frequency."""

    backup_every_hours = forms.TypedChoiceField(label="Backup frequency", coerce=int)
    backups_kept = WholeNumberField(
        label="Backups to keep",
        help_text="Older scheduled backups are deleted, so keeping fewer needs an admin. Manual backups stay.",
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


class RestoreForm(TypedNameForm):
    """Confirms replacing a cluster's data with a backup or a point in time."""

    purpose = "replace its data"
