"""The forms for a monitor and for its model."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterable, Mapping
from typing import Any

from django import forms

from console.workflows.page import Json
from provisioning.workflows.contract import max_length

_MAX_CHOICES = 40
_MAX_MODEL_BYTES = 1024 * 1024
_NO_MODEL = "Choose a BPMN file of at most 1 MiB."
# The lists that take patterns too, with the field in which they are typed.
_PATTERN_FIELDS = {"event_types": "type_patterns", "event_sources": "source_patterns"}


def _choices(label: str, help_text: str = "") -> forms.MultipleChoiceField:
    widget = forms.CheckboxSelectMultiple
    return forms.MultipleChoiceField(label=label, required=False, widget=widget, help_text=help_text)


def _code(label: str, help_text: str, example: str) -> forms.CharField:
    attributes = {"class": "mono", "autocomplete": "off", "spellcheck": "false", "placeholder": example}
    widget = forms.TextInput(attrs=attributes)
    return forms.CharField(label=label, max_length=2000, required=False, help_text=help_text, widget=widget)


class MonitorForm(forms.Form):
    """A monitor's definition."""

    name = forms.CharField(
        max_length=max_length("MonitorDefinition", "name"), error_messages={"required": "Enter a name."}
    )
    id = _code("ID", "Identifies the monitor in URLs and in the API. By default it is made from the name.", "")
    event_types = _choices("Types")
    type_patterns = _code("Types by pattern", "Separated by commas. A * matches any text.", "shop.*")
    event_sources = _choices("Only from these sources")
    source_patterns = _code("Sources by pattern", "Leave it empty to include events from every source.", "/shop/*")
    event_key = _code("Business key of an event", "An attribute, or a path such as data.order.id.", "subject")
    includes_own_events = forms.BooleanField(
        label="Include the events that this cluster has exported",
        required=False,
        help_text="Exported events repeat the steps of this cluster’s processes.",
    )
    processes = _choices("Deployed processes", "The processes that they call belong to the same case.")
    variable_key = _code(
        "Business key of an instance",
        "Required if you select a process. Enter a variable, or a path such as order.id.",
        "order.id",
    )
    end_activities = _choices(
        "A case is complete after",
        "If you select none, the monitor uses the ends of its processes, and guesses which outside events end a case.",
    )

    def __init__(self, data: Any, monitor: Json, seen: Mapping[str, Iterable[tuple[str, str]]]) -> None:
        """`seen` has the values and labels that the cluster offers for each list. `monitor` is empty for a new one."""
        super().__init__(data, initial=monitor)
        self.fields["variable_key"].widget.attrs["list"] = "variable-names"
        self.is_preview = "preview" in self.data
        for name, pairs in seen.items():
            labels, chosen = dict(pairs), monitor.get(name, [])
            # Only what can also be typed may be left out.
            values = dict.fromkeys([*chosen, *list(labels)[: _MAX_CHOICES if name in _PATTERN_FIELDS else None]])
            self.fields[name].choices = [(it, labels.get(it, it)) for it in values]  # type: ignore[attr-defined]

    def clean(self) -> None:
        """Add the patterns to their lists, and check that the monitor has something to follow."""
        data = self.cleaned_data
        if self.is_preview:
            self.errors.pop("name", None)
        for name, field in _PATTERN_FIELDS.items():
            typed = data.pop(field, "").replace(",", " ").split()
            data[name] = list(dict.fromkeys([*data.get(name, []), *typed]))
        if not any(data.get(name) for name in (*_PATTERN_FIELDS, "processes")):
            self.add_error(None, "Choose the events or the processes that the monitor follows.")
        if data.get("processes") and not data.get("variable_key"):
            self.add_error("variable_key", "Enter the variable in which an instance has its business key.")

    def as_request(self) -> Json:
        """Return the body for the view, which has the defaults for empty fields."""
        return {name: value for name, value in self.cleaned_data.items() if value}


class ModelForm(forms.Form):
    """The model that a monitor is compared with."""

    file = forms.FileField(
        label="BPMN file",
        max_length=200,
        widget=forms.FileInput(attrs={"accept": ".bpmn,.xml"}),
        error_messages={"required": _NO_MODEL},
    )

    def clean_file(self) -> Json:
        """Return the body for the view."""
        file = self.cleaned_data["file"]
        if file.size > _MAX_MODEL_BYTES:
            raise forms.ValidationError(_NO_MODEL)
        return {"file_name": file.name, "content_base64": b64encode(file.read()).decode()}
