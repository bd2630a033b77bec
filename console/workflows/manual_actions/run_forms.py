"""The forms that start an instance, send a message or a signal, and continue a waiting step."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import uuid4

from django import forms

from common.errors import Conflict, ControlPlaneError
from console.workflows.page import Json, ViewPage
from console.workflows.typed_variables import CODE_INPUT, VariablesField
from provisioning.domain.releases import is_at_least
from provisioning.workflows.contract import max_length, members_of
from tenants.typed_numbers import WholeNumberField

_BUSINESS_KEY_HELP = "What people call this case, such as an order number."
_LIFETIMES = {0: "Not at all", 60: "1 minute", 3600: "1 hour", 86400: "1 day", 7 * 86400: "7 days"}


def _make_text(request: str, member: str, suggestions: str = "", **options: Any) -> forms.CharField:
    widget = forms.TextInput(CODE_INPUT | ({"list": suggestions} if suggestions else {}))
    return forms.CharField(max_length=max_length(request, member), widget=widget, **options)


class RunForm(forms.Form):
    """Its fields are the members of a request. With the id, a double click or a reload does nothing twice."""

    request_id = forms.CharField(widget=forms.HiddenInput, required=False, initial=lambda: uuid4().hex)

    def __init__(self, page: ViewPage, **initial: Any) -> None:
        super().__init__(page.request.POST if page.request.method == "POST" else None, initial=initial)
        self._page = page

    def suggest(self, names: Sequence[str]) -> None:
        """Offer these variables, if the form takes any."""
        if isinstance(field := self.fields.get("variables"), VariablesField):
            field.suggest(names)

    def allow_repeat(self, reason: str) -> None:
        """Show the form again after a request without an effect. The next click is a new request."""
        self.add_error(None, reason)
        self.data = {**self._page.request.POST.dict(), "request_id": uuid4().hex}

    def send(self, operation: str, key: object = "", /, **members: Any) -> Json | None:
        """Return the response, or None if the form must be shown."""
        if not self.is_valid():
            return None
        try:
            return self._page.change(operation, key, body=self.cleaned_data | members)
        except ControlPlaneError as error:
            # The view refuses an unconfirmed request's id for good. Only a start is always safe to repeat with its id.
            if isinstance(error, Conflict) and operation != "start_instance":
                self.allow_repeat(error.message)
            else:
                self.add_error(None, error.message)
            return None


class StepResultForm(RunForm):
    """Only variables."""

    variables = VariablesField()


class InstanceStartForm(RunForm):
    """Starts an instance."""

    form_data = forms.CharField(widget=forms.HiddenInput, required=False)
    business_key = _make_text("InstanceStart", "business_key", required=False, help_text=_BUSINESS_KEY_HELP)
    variables = VariablesField()


class SignalForm(RunForm):
    """Broadcasts a signal."""

    name = _make_text("SignalToBroadcast", "name", "awaited-names", strip=False)
    variables = VariablesField()

    def clean(self) -> Json:
        """Spaces around a pasted name or key are a slip, but those from a link are what an instance waits for."""
        values = self.cleaned_data
        for name in values.keys() & {"name", "correlation_key"}:
            if values[name] != self.initial.get(name):
                values[name] = values[name].strip()
        return values


class MessageForm(SignalForm):
    """Publishes a message."""

    field_order = ("name", "correlation_key")

    correlation_key = _make_text("MessageToPublish", "correlation_key", "awaited-keys", required=False, strip=False)
    time_to_live_seconds = forms.TypedChoiceField(label="Keep for later instances", choices=_LIFETIMES, coerce=int)


class MessageStartForm(RunForm):
    """Publishes the message of a start event."""

    correlation_key = _make_text(
        "MessageToPublish", "correlation_key", required=False, help_text="Only one instance runs for each key."
    )
    business_key = _make_text("MessageToPublish", "business_key", required=False, help_text=_BUSINESS_KEY_HELP)
    variables = VariablesField()

    def __init__(self, page: ViewPage, **initial: Any) -> None:
        super().__init__(page, **initial)
        since = members_of("MessageToPublish")["business_key"]["since"]
        if not is_at_least(page.cluster.situation.release, since):
            del self.fields["business_key"]


class JobFailureForm(RunForm):
    """Fails a job."""

    message = _make_text("StepFailure", "message", label="Error message", required=False)
    retries = WholeNumberField(
        label="Attempts left",
        initial=0,
        min_value=0,
        max_value=members_of("StepFailure")["retries"]["maximum"],
        help_text="With 0, the step gets an incident.",
    )


class JobErrorForm(RunForm):
    """Throws a BPMN error."""

    code = _make_text("StepError", "code", "error-codes", label="Error code")
    message = _make_text("StepError", "message", label="Error message", required=False)
    variables = VariablesField()
