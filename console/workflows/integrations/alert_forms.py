"""A form for each kind of alert channel."""

from __future__ import annotations

from functools import partial
from typing import ClassVar

from django import forms

from console.forms.headers import HeadersField
from console.workflows.editing import SettingForm, url_field
from console.workflows.page import Json
from flowplane_shared.notices import PAGERDUTY_EU_URL, PAGERDUTY_URL, SERVICES
from provisioning.workflows.contract import max_length, members_of

REASONS = members_of("NewWebhook")["reasons"]["labels"]


_url = partial(url_field, "NewWebhook")


class AlertChannelForm(SettingForm):
    """What all kinds have."""

    title: ClassVar[str]
    purpose: ClassVar[str]
    default_url: ClassVar[str] = ""
    field_order = ("url", "routing_key", "headers")

    url = _url("HTTPS, with a public address. Afterwards only its host is shown.")
    name = forms.CharField(
        max_length=max_length("NewWebhook", "name"),
        required=False,
        help_text="Each alert includes this name, so that you can tell clusters apart.",
    )
    reasons = forms.MultipleChoiceField(
        label="Only for",
        choices=list(REASONS.items()),
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text="If you select none, the channel gets all of these.",
    )
    processes = forms.CharField(
        label="Only in these processes or monitors", required=False, help_text="IDs, separated by commas."
    )

    def clean_processes(self) -> list[str]:
        """Return the ids."""
        return str(self.cleaned_data["processes"]).replace(",", " ").split()


class WebhookForm(AlertChannelForm):
    """A plain webhook."""

    title = "Webhook"
    purpose = "A program of yours gets each alert as signed JSON. The secret is shown once, on the next page."

    headers = HeadersField()


class SlackForm(AlertChannelForm):
    """An incoming webhook."""

    title = SERVICES["slack"]
    purpose = "In a Slack app, turn on Incoming Webhooks, add one for your channel, and paste its URL here."


class TeamsForm(AlertChannelForm):
    """A workflow."""

    title = SERVICES["teams"]
    purpose = (
        "In the Workflows app of Teams, create a workflow that sends webhook alerts to a channel. "
        "Let anyone trigger it, and paste its URL here."
    )


class PagerDutyForm(AlertChannelForm):
    """An integration of a service."""

    title, default_url = SERVICES["pagerduty"], PAGERDUTY_URL
    purpose = (
        "Each alert triggers an incident, and resolves it when it closes. A test does both, and may page somebody."
    )

    url = _url(f"For an account in the EU, use {PAGERDUTY_EU_URL}.")
    routing_key = forms.CharField(
        max_length=max_length("NewWebhook", "routing_key"),
        help_text="The integration key of your service’s Events API v2 integration. It is not shown again.",
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
        error_messages={"required": "Enter the key."},
    )


FORMS: dict[str, type[AlertChannelForm]] = {
    "slack": SlackForm,
    "teams": TeamsForm,
    "pagerduty": PagerDutyForm,
    "webhook": WebhookForm,
}


def find_form(webhook: Json) -> type[AlertChannelForm]:
    """Return the form of a channel that exists. A plain webhook has no `kind`."""
    return FORMS.get(webhook.get("kind", ""), WebhookForm)
