"""One form for each kind of repair."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from typing import Any, ClassVar
from urllib.parse import parse_qsl

from django import forms
from django.http import QueryDict
from django.utils import timezone

from console.times import UnreadableTime, parse_time
from console.workflows.durations import DurationField
from console.workflows.page import Json
from console.workflows.typed_variables import refuse_ambiguous_json
from console.workflows.values import InexactNumber, parse_value
from provisioning.workflows.contract import members_of
from tenants.typed_numbers import WholeNumberField

_CODE = {"class": "mono", "autocomplete": "off", "spellcheck": "false"}
_NAME = {**_CODE, "list": "variable-names"}
_VALUE_HINT = 'JSON, such as 42, true, "Bonn" or {"city": "Bonn"}.'
# No element's id has this character.
WHOLE_TREE = "*"
_EXPRESSION_HINT = "To compute it for each instance, enter = and a FEEL expression, such as =number(amount)."


@dataclass(frozen=True, slots=True)
class RepairChoices:
    """What a form offers, as pairs of value and label."""

    sources: list[tuple[str, str]] = field(default_factory=list)
    targets: list[tuple[str, str]] = field(default_factory=list)
    versions: list[tuple[str, str]] = field(default_factory=list)


class RepairForm(forms.Form):
    """A repair's settings. In `title`, {} stands for the instances. It is only for those that match `waits_for`."""

    title: ClassVar[str]
    effect: ClassVar[str]
    needs_process: ClassVar[bool] = False
    waits_for: ClassVar[str] = ""

    # The repair takes the instances that had started when the page counted them, and no more than it has shown.
    counted_at = forms.DateTimeField(widget=forms.HiddenInput, required=False)
    shown_count = forms.IntegerField(widget=forms.HiddenInput, required=False)

    @property
    def is_edited(self) -> bool:
        """Whether the request only changes the form, and must not start the repair."""
        return False

    def offer(self, choices: RepairChoices) -> None:
        """Fill the form's lists."""
        lists = {"source": choices.sources, "target": choices.targets, "definition_key": choices.versions}
        for name, options in lists.items():
            if isinstance(choice := self.fields.get(name), forms.ChoiceField):
                choice.choices = options if len(options) == 1 else [("", "Choose one"), *options]

    def doubt_name(self, name: str, other_spelling: str) -> None:
        """Refuse a new variable that differs from another only in its case, unless the user has confirmed it."""
        if other_spelling and not self.data.get("is_new_name"):
            self.add_error("name", f"There is a variable “{other_spelling}”, and names are case-sensitive.")
            self.fields["is_new_name"] = forms.BooleanField(label=f"Add “{name}” beside it", required=False)
            self.order_fields(["name", "is_new_name"])

    def to_members(self) -> Json:
        """Return the members of the view's action."""
        return {
            name: value for name, value in self.cleaned_data.items() if value and name not in RepairForm.base_fields
        }

    def show_preview(self, preview: Json) -> None:
        """Note the instances that the page shows, also in a form that was refused."""
        self.remember(shown_count=preview["instance_count"])

    def remember(self, **values: object) -> None:
        """Give fields the values that the next request is to bring."""
        self.initial = {**self.initial, **values}
        if self.is_bound:
            self.data = {**(self.data.dict() if isinstance(self.data, QueryDict) else self.data), **values}


class VariableForm(RepairForm):
    """A repair that can set a variable. Its hidden fields say which change and which old values the page has shown."""

    shown_name = forms.CharField(widget=forms.HiddenInput, required=False)
    shown_change = forms.CharField(widget=forms.HiddenInput, required=False)
    shown_versions = forms.CharField(widget=forms.HiddenInput, required=False)
    _takes_expressions = False

    def offer_expressions(self) -> None:
        """Take a value that begins with = as an expression."""
        self._takes_expressions = True
        self.fields["value"].help_text = f"{_VALUE_HINT} {_EXPRESSION_HINT}"

    def to_members(self) -> Json:
        """See `RepairForm`."""
        return {name: value for name, value in super().to_members().items() if name not in VariableForm.base_fields}

    def clean_shown_versions(self) -> Json:
        """Return the version of each shown instance's old values, by the instance's key."""
        return dict(parse_qsl(self.cleaned_data["shown_versions"]))

    def clean_value(self) -> str:
        """Refuse a number that the person may mean otherwise, and an expression that the engine cannot evaluate."""
        text: str = self.cleaned_data["value"]
        refuse_ambiguous_json(text)
        if text.startswith("=") and not self._takes_expressions:
            raise forms.ValidationError("An expression needs the engine 1.8.0. Upgrade the cluster, or enter JSON.")
        return text

    def clean(self) -> dict[str, Any]:
        """Turn the name and the value into `variables` or `expressions`."""
        values = self.cleaned_data
        name, text = values.pop("name", ""), values.pop("value", "")
        if self.errors or not (name or text):
            return values
        if not name:
            self.add_error("name", "Enter the variable’s name.")
            return values
        if text.startswith("="):
            return values | {"expressions": {name: text}}
        try:
            values["variables"] = {name: parse_value(text)}
        except InexactNumber:
            self.add_error("value", "A number has more digits than the console can pass on. Round it to 15 digits.")
        except ValueError:
            self.add_error("value", "Enter the value as JSON. Text needs double quotes around it.")
        return values


class RetryForm(VariableForm):
    """Resolves incidents."""

    title = "Retry {}"
    effect = "The step of each incident runs again. If the cause is a variable, set it here first."

    element = forms.CharField(widget=forms.HiddenInput, required=False)
    name = forms.CharField(label="Variable", required=False, widget=forms.TextInput(_NAME))
    value = forms.CharField(required=False, help_text=_VALUE_HINT, widget=forms.Textarea({**_CODE, "rows": 2}))
    retries = WholeNumberField(
        label="Attempts",
        required=False,
        min_value=1,
        max_value=members_of("RepairAction")["retries"]["maximum"],
        help_text="For a failed job. The default is 1.",
    )


class SetVariableForm(VariableForm):
    """Adds or changes a variable."""

    title = "Set a variable of {}"
    effect = "The value replaces an earlier one of this name. Incidents stay open until you retry them."

    scope_key = forms.CharField(widget=forms.HiddenInput, required=False)
    name = forms.CharField(label="Variable", widget=forms.TextInput(_NAME))
    value = forms.CharField(help_text=_VALUE_HINT, widget=forms.Textarea({**_CODE, "rows": 8}))


class CancelForm(RepairForm):
    """Cancels instances."""

    title = "Cancel {}"
    effect = "All open steps, jobs and called instances end at once. Nothing is compensated, and you cannot undo this."


class SuspendForm(RepairForm):
    """Suspends instances."""

    title = "Suspend {}"
    effect = (
        "A suspended instance stands still, together with its callers and all that they have called. Its messages and "
        "signals are kept up to a limit. Results of jobs and tasks are refused, so a job that a worker has now may run "
        "again later. Timers keep their due times, and fire after you resume it."
    )


class ResumeForm(RepairForm):
    """Ends suspensions."""

    title = "Resume {}"
    effect = (
        "A resumed instance takes its kept messages and signals and its overdue timers in the order of their times."
    )
    waits_for = "resumption"

    def offer_shift(self) -> None:
        """Offer to give the timers back the time for which they were suspended."""
        self.fields["shift_timers"] = forms.BooleanField(
            label="Shift the timers by the length of the suspension",
            help_text="Each timer gets the time that it had left. A date that is still ahead stays as it is.",
            required=False,
        )


class RetryNowForm(RepairForm):
    """Ends the wait after a failure."""

    title = "Retry {} now"
    effect = "Workers can take the failed jobs now, instead of at their next attempt. Each keeps its remaining retries."
    waits_for = "retry"

    element = forms.CharField(widget=forms.HiddenInput, required=False)
    job_type = forms.CharField(widget=forms.HiddenInput, required=False, strip=False)
    wait_key = forms.CharField(widget=forms.HiddenInput, required=False)


class MoveTimerForm(RepairForm):
    """Gives timers another due time."""

    title = "Move a timer of {}"
    effect = "The timer fires at its new time, or at once if that has passed. Fill in one of the three times."
    waits_for = "timer"

    wait_key = forms.CharField(widget=forms.HiddenInput, required=False)
    shown_move = forms.CharField(widget=forms.HiddenInput, required=False)
    timer = forms.ChoiceField(label="Timer")
    later = DurationField(label="Later by", required=False, help_text="Such as 90 s, 2 h 30 min or 3 days.")
    earlier = DurationField(label="Earlier by", required=False)
    due_at = forms.CharField(label="New due time", required=False, widget=forms.TextInput({"type": "datetime-local"}))
    _zone: tzinfo = UTC

    def offer_timers(self, timers: list[Json], zone: tzinfo, *, offers_tree: bool) -> None:
        """Offer the elements of these timers, and read a due time in the reader's zone."""
        self._zone = zone
        self.fields["due_at"].help_text = f"In the time zone {zone}."
        names = {timer["element_id"]: timer["element_name"] for timer in timers}
        uses = list(names.values())
        options = [(it, name if uses.count(name) == 1 else f"{name} ({it})") for it, name in names.items()]
        choice = self.fields["timer"]
        assert isinstance(choice, forms.ChoiceField)
        choices = options if len(options) == 1 else [("", "Choose one"), *options]
        if offers_tree:
            choices.append((WHOLE_TREE, "The whole tree: all timers, also of callers and called instances"))
        choice.choices = choices

    def to_members(self) -> Json:
        """See `RepairForm`."""
        return {name: value for name, value in super().to_members().items() if name != "shown_move"}

    def clean_due_at(self) -> str:
        """Give the time its offset."""
        text = self.cleaned_data["due_at"]
        try:
            return parse_time(text, timezone.now(), self._zone).isoformat() if text else ""
        except UnreadableTime as error:
            raise forms.ValidationError(str(error)) from None

    def clean(self) -> dict[str, Any]:
        """Turn the fields into the members of the action."""
        values = self.cleaned_data
        later, earlier = values.pop("later", None) or 0, values.pop("earlier", None) or 0
        if not self.errors and sum(map(bool, (later, earlier, values["due_at"]))) != 1:
            self.add_error(None, "Fill in exactly one of “Later by”, “Earlier by” and “New due time”.")
        values["element"] = values.pop("timer", "")
        if values["element"] == WHOLE_TREE:
            values |= {"element": "", "wait_key": "", "whole_tree": True}
        return values | {"by_ms": later - earlier}


class MoveForm(RepairForm):
    """Moves tokens."""

    title = "Move {}"
    effect = "The first step is interrupted, and its tokens continue at the second. The steps between them do not run."
    needs_process = True

    source = forms.ChoiceField(label="From the step")
    target = forms.ChoiceField(label="To the step")


class MigrateForm(RepairForm):
    """Migrates instances to another version."""

    title = "Migrate {}"
    effect = "Tokens and variables stay where they are, and continue in the other version of the process."
    needs_process = True

    definition_key = forms.ChoiceField(label="To the version")
    # One mapping on each line, as old-id = new-id.
    elements = forms.CharField(widget=forms.HiddenInput, required=False)
    previewed_version = forms.CharField(widget=forms.HiddenInput, required=False)

    def __init__(self, data: QueryDict | None, initial: Json) -> None:
        """Apply what the page's buttons ask for. The page draws the controls for mappings and renewals itself."""
        super().__init__(data, initial=initial)
        self._renewed: list[str] = initial["renew"] if data is None else data.getlist("renew")
        if data is not None:
            self.remember(elements=_edit_mappings(data))

    @property
    def version_titles(self) -> dict[str, str]:
        """The versions to migrate to, by their keys."""
        return {key: title for key, title in self["definition_key"].field.widget.choices if key}

    @property
    def is_edited(self) -> bool:
        """Whether the request has a plan whose preview the user has not seen yet."""
        has_other_version = self.data.get("previewed_version") not in (None, self.data.get("definition_key"))
        return has_other_version or any(self.data.get(name) for name in ("edit", "unmap", "map_from", "map_to"))

    def offer(self, choices: RepairChoices) -> None:
        """Fill the list of versions, and choose the only one."""
        super().offer(choices)
        if len(choices.versions) == 1:
            self.initial = {**self.initial, "definition_key": choices.versions[0][0]}

    def to_members(self) -> Json:
        """Return the plan as far as it is valid. Earlier engines refuse even an empty `renew`."""
        version = self["definition_key"].value()
        members = {
            "definition_key": version if version in self.version_titles else "",
            "elements": self.cleaned_data.get("elements") if self.is_bound else None,
            "renew": sorted(set(self._renewed)),
        }
        return {name: value for name, value in members.items() if value}

    def clean(self) -> None:
        """Refuse half of a mapping."""
        is_mapping = self.data.get("edit") != "preview" and not self.data.get("unmap")
        if is_mapping and bool(self.data.get("map_from")) != bool(self.data.get("map_to")):
            self.add_error(None, "A mapping needs a step in each of the two versions. Choose both.")

    def clean_elements(self) -> dict[str, str]:
        """Return the new id for each old one."""
        lines = [line for line in self.cleaned_data["elements"].splitlines() if line.strip()]
        pairs = [[part.strip() for part in line.split("=")] for line in lines]
        if not all(len(pair) == 2 and all(pair) for pair in pairs):
            raise forms.ValidationError("Write each line as old-id = new-id.")
        if len({pair[0] for pair in pairs}) < len(pairs):
            raise forms.ValidationError("Give each old ID only once.")
        return {pair[0]: pair[1] for pair in pairs}


def _edit_mappings(data: QueryDict) -> str:
    """Return the mappings with one added, replaced or removed."""
    source = data.get("map_from", "").strip()
    target = data.get("map_to", "").strip()
    added = [f"{source} = {target}"] if source and target else []
    dropped = {data.get("unmap"), source if added else None}
    kept = [line for line in data.get("elements", "").splitlines() if line.partition("=")[0].strip() not in dropped]
    return "\n".join([*kept, *added])


FORMS: dict[str, type[RepairForm]] = {
    "retry": RetryForm,
    "set_variables": SetVariableForm,
    "cancel": CancelForm,
    "move": MoveForm,
    "migrate": MigrateForm,
    "suspend": SuspendForm,
    "resume": ResumeForm,
    "retry_now": RetryNowForm,
    "move_timer": MoveTimerForm,
}
