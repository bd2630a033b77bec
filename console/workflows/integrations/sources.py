"""The Kafka topics that a cluster reads."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows import editing
from console.workflows.integrations.kafka import KafkaForm
from console.workflows.page import Json, ViewPage, find_item, view_page
from console.workflows.probes import redirect_with_probe, render_with_probe
from provisioning.domain.releases import Feature
from provisioning.errors import NoView
from provisioning.workflows.contract import max_length
from tenants.roles import Permission

_LIFETIMES = {60: "1 minute", 600: "10 minutes", 3600: "1 hour", 86_400: "1 day"}


def _start(initial: str) -> forms.ChoiceField:
    choices = {"earliest": "The oldest record", "latest": "The next record"}
    return forms.ChoiceField(label="Begin with", choices=choices, initial=initial, widget=forms.RadioSelect)


def _text(label: str, help_text: str) -> forms.CharField:
    widget = forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"})
    return forms.CharField(
        label=label, max_length=max_length("MessageRule", "name"), required=False, help_text=help_text, widget=widget
    )


class EventsForm(KafkaForm):
    """A source of events."""

    topics = forms.CharField(
        max_length=5000, help_text="One or more, separated by commas.", error_messages={"required": "Enter a topic."}
    )
    start = _start("earliest")

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        return {**super().read_initial(setting), **(setting["message"] or {}), "topics": ", ".join(setting["topics"])}

    def as_request(self) -> Json:
        """Return the body for the view."""
        data = self.cleaned_data
        kafka = {name: data[name] for name in KafkaForm.base_fields if name in data}
        return {"kind": "events", "kafka": kafka, "topics": [data["topics"]], "start": data["start"]}


class MessagesForm(EventsForm):
    """A source of messages."""

    requests = ("MessageRule",)

    start = _start("latest")
    name = _text("Message name", "If you leave it empty, a message is named after its CloudEvent’s type.")
    name_from = _text(
        "Or take the name from", "For a topic with several kinds of records: a path such as data.type, or header.NAME."
    )
    condition = forms.CharField(
        max_length=max_length("MessageRule", "condition"),
        required=False,
        help_text='Only records that meet it become messages. Write FEEL, such as data.type = "paid".',
        widget=forms.Textarea(attrs={"rows": 2, "class": "mono", "spellcheck": "false"}),
    )
    correlation_key = _text(
        "Correlation key",
        "Where a record has its correlation key: subject, key, header.NAME, or a path such as data.order.id. "
        "A message without one can only start an instance.",
    )
    time_to_live_seconds = forms.TypedChoiceField(
        label="Time to live",
        choices=_LIFETIMES,
        coerce=int,
        initial=600,
        help_text="A message waits this long for its instance, and a repeated one is ignored meanwhile.",
    )

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # A program may have set a time that the form does not offer.
        if seconds := self.initial.get("time_to_live_seconds"):
            field: Any = self.fields["time_to_live_seconds"]
            field.choices = sorted(({seconds: f"{seconds:,} s"} | _LIFETIMES).items())

    def as_request(self) -> Json:
        """Return the body for the view."""
        message = {name: self.cleaned_data[name] for name in ("name", "correlation_key", "time_to_live_seconds")}
        message |= {name: self.cleaned_data[name] for name in ("name_from", "condition") if name in self.changed_data}
        return super().as_request() | {"kind": "messages", "message": message}


@require_GET
@view_page()
def source_list(page: ViewPage) -> HttpResponse:
    """Show each source's state, or why the cluster cannot have one."""
    try:
        sources = page.query("sources")["items"]
    except NoView as error:
        return page.render("sources", {"problem": error.message})
    for rule in filter(None, (source["message"] for source in sources)):
        rule["time_to_live"] = _LIFETIMES.get(seconds := rule["time_to_live_seconds"], f"{seconds:,} s")
    return render_with_probe(page, "sources", {"sources": sources, "can_rewind": page.can_use(Feature.SOURCE_REWINDS)})


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def source_new(page: ViewPage) -> HttpResponse:
    """Add a source of events, or of messages."""
    kind = "messages" if page.request.GET.get("kind") == "messages" else "events"
    data = page.request.POST if page.request.method == "POST" else None
    form = MessagesForm(data) if kind == "messages" else EventsForm(data)
    form.fit_release(page.cluster.situation.release)
    if form.is_valid():
        try:
            source = page.change("create_source", body=form.as_request())
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return redirect_with_probe(page, page.url("sources"), source)
    return page.render("source_new", {"form": form, "kind": kind}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def source_edit(page: ViewPage, source_id: str) -> HttpResponse:
    """Change a source."""
    source = page.query("sources", source_id)
    form = MessagesForm if source["message"] else EventsForm
    return editing.edit(page, "source", source, form, source["kafka"]["bootstrap_servers"])


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def source_pause(page: ViewPage, source_id: str) -> HttpResponse:
    """Pause or resume a source."""
    return editing.set_paused(page, "source", source_id)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def source_delete(page: ViewPage, source_id: str) -> HttpResponse:
    """Confirm the removal of a source."""
    if page.request.method == "POST":
        page.change("delete_source", source_id)
        messages.success(page.request, "The source was removed.")
        return redirect(page.url("sources"))
    source = find_item(page.query("sources")["items"], source_id, "source")
    return page.render("source_delete", {"source": source})
