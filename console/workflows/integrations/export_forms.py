"""A form for each destination of an export, with all that the pages say about it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from itertools import groupby
from typing import Any, ClassVar, NamedTuple

from django import forms
from django.utils.html import format_html

from console.forms.headers import HeadersField
from console.workflows.editing import SettingForm, url_field
from console.workflows.integrations.kafka import KafkaForm
from console.workflows.page import Json
from provisioning.workflows.contract import max_length
from tenants.typed_numbers import is_misread, refuse_misread_fraction

# Browsers would otherwise fill in the member's own password.
_SECRET = {"autocomplete": "new-password"}
_EVENT_FORMATS = {"single": "Single events", "batch": "Batches"}
EVENT_TYPES = {
    "flowplane.instance.started": "Instance started",
    "flowplane.instance.completed": "Instance completed",
    "flowplane.instance.canceled": "Instance cancelled",
    "flowplane.instance.ended": "Instance ended with an unknown outcome",
    "flowplane.element.started": "Step started",
    "flowplane.element.completed": "Step completed",
    "flowplane.element.terminated": "Step terminated",
    "flowplane.incident.raised": "Incident raised",
    "flowplane.incident.resolved": "Incident resolved",
}


_url = partial(url_field, "EventsDestination")


def _certificate() -> forms.CharField:
    return forms.CharField(
        label="CA certificate",
        max_length=max_length("EventsDestination", "ca_certificate"),
        required=False,
        help_text="In PEM, if no public authority has signed the server’s certificate.",
        widget=forms.Textarea(attrs={"rows": 3, "spellcheck": "false"}),
    )


class Setting(NamedTuple):
    """A property in the list of exports."""

    label: str
    value: str
    is_code: bool = False
    is_wide: bool = False


def _list_headers(export: Json) -> Iterator[Setting]:
    if names := export["destination"].get("header_names"):
        yield Setting("Headers", ", ".join(names), is_code=True)


def _include_business_key() -> forms.BooleanField:
    help_text = "The business id, or the variable that you have chosen for a process. It may name a person."
    return forms.BooleanField(label="Include business keys", required=False, help_text=help_text)


def _list_context(export: Json) -> Iterator[Setting]:
    return (Setting(label, "Included") for name, label in _CONTEXT.items() if export.get(name))


_CONTEXT = {"includes_business_key": "Business keys", "includes_trace_context": "Trace context"}
FORMS: dict[str, type[ExportForm]] = {}


class ExportForm(SettingForm):
    """An export. All fields but its `options` describe the destination. A subclass with a `name` is offered.

    Attributes:
        unit: what the export counts.
        is_single: a cluster can have only one of this kind.
        address_member: the member of a response's `destination` that tells this form from others of its kind.
        note: stands below the export's settings.
    """

    kind: ClassVar[str]
    title: ClassVar[str]
    purpose: ClassVar[str]
    options: ClassVar[tuple[str, ...]] = ()
    unit = "record"
    is_single = True
    address_member = "origin"
    rejected_label = "Rejected"
    note = ""
    secrets_note = "The credentials are stored in the cluster’s own data, and are never shown again."

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if name := vars(cls).get("name"):
            FORMS[name] = cls

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        return {**super().read_initial(setting), **setting["destination"]}

    @classmethod
    def read_address(cls, export: Json) -> str:
        """Return where an export goes."""
        return str(export["destination"][cls.address_member])

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        """Yield what the list shows of an export besides its address and progress."""
        yield Setting("Variables", "Included" if export["includes_variables"] else "Left out")

    def as_request(self) -> Json:
        """Return the body for the view."""
        destination = dict(self.cleaned_data)
        options = {name: destination.pop(name) for name in self.options}
        # These are sent only if they are used, because a node of an earlier release may still answer.
        for name in _CONTEXT.keys() & destination.keys():
            if destination.pop(name) or name in self.changed_data:
                options[name] = self.cleaned_data[name]
        return {"kind": self.kind, "destination": destination, **options}


def _aws(name: str, label: str, help_text: str = "", *, is_secret: bool = False) -> forms.CharField:
    widget = forms.PasswordInput(_SECRET) if is_secret else forms.TextInput({"autocomplete": "off"})
    limit = max_length("SearchDestination", name)
    return forms.CharField(label=label, max_length=limit, required=False, help_text=help_text, widget=widget)


class SearchForm(ExportForm):
    """Documents in a search server."""

    name, kind, title, options = "search", "search", "Search server", ("includes_variables",)
    purpose = "Instances, steps and incidents in your OpenSearch or Elasticsearch, for full-text search and dashboards."
    note = (
        "The export deletes completed instances from these indices after 30 days, and those that were cancelled or had "
        "an incident after 90. It deletes them sooner beyond four times the cluster’s disk size."
    )

    url = _url("The public HTTPS address of your OpenSearch or Elasticsearch.")
    username = forms.CharField(
        label="User name",
        max_length=max_length("SearchDestination", "username"),
        required=False,
        help_text="Give a user name with its password, an API key, or an AWS key.",
        widget=forms.TextInput(attrs={"autocomplete": "off"}),
    )
    password = forms.CharField(
        max_length=max_length("SearchDestination", "password"),
        required=False,
        strip=False,
        widget=forms.PasswordInput(_SECRET),
    )
    api_key = forms.CharField(
        label="API key",
        max_length=max_length("SearchDestination", "api_key"),
        required=False,
        widget=forms.PasswordInput(_SECRET),
    )
    aws_access_key_id = _aws(
        "aws_access_key_id", "Access key ID", "The key’s policy must allow es:ESHttp* on the domain."
    )
    aws_secret_access_key = _aws("aws_secret_access_key", "Secret access key", is_secret=True)
    aws_session_token = _aws("aws_session_token", "Session token", "Only for a temporary key.", is_secret=True)
    aws_region = _aws("aws_region", "AWS region", "By default the region in the URL.")
    ca_certificate = _certificate()
    index_prefix = forms.CharField(
        max_length=max_length("SearchDestination", "index_prefix"),
        help_text="Each cluster needs its own prefix. An index is named PREFIX.YEAR-MONTH-DAY.",
        error_messages={"required": "Enter a prefix."},
    )
    includes_variables = forms.BooleanField(
        label="Include variables",
        required=False,
        help_text="Everyone who can read these indices then sees the variables.",
    )

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        destination = export["destination"]
        yield Setting("Indices", f"{destination['index_prefix']}.*", is_code=True)
        ways = {"api_key": "An API key", "aws": "An AWS key"}
        yield Setting("Signs in with", ways.get(destination["authentication"], "A password"))
        yield from super().list_settings(export)

    def clean(self) -> Json:
        """Leave out an AWS key that is not given, because release 1.6.0 refuses even empty members of it."""
        super().clean()
        unused = {name for name in self.fields if name.startswith("aws_")} - {*self.changed_data}
        return {name: it for name, it in self.cleaned_data.items() if name not in unused}

    def sections(self) -> list[tuple[str, bool, list[forms.BoundField]]]:
        """Return each run of fields with its title, if it folds, and whether it is open."""
        is_typed = any(it.data for it in self if it.name.startswith("aws_"))
        is_open = is_typed or self.initial.get("authentication") == "aws"
        groups = groupby(self.visible_fields(), lambda it: it.name.startswith("aws_"))
        return [("AWS key for Amazon OpenSearch" if is_aws else "", is_open, list(it)) for is_aws, it in groups]


class _EventsForm(ExportForm):
    kind, options = "events", ("types", "processes", "includes_history", "includes_variables")
    unit, is_single, rejected_label = "event", False, "Shortened"
    requests: ClassVar[tuple[str, ...]] = ("EventsExport",)

    types = forms.MultipleChoiceField(
        label="Only these events",
        choices=list(EVENT_TYPES.items()),
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text="If you select none, the export sends all of these.",
    )
    processes = forms.CharField(label="Only in these processes", required=False, help_text="IDs, separated by commas.")
    includes_history = forms.BooleanField(
        label="Begin with the history", required=False, help_text="Otherwise the export sends what happens from now on."
    )
    includes_variables = forms.BooleanField(
        label="Include variables",
        required=False,
        help_text="Everyone who can read these events then sees the variables.",
    )
    includes_business_key = _include_business_key()
    includes_trace_context = forms.BooleanField(
        label="Include trace context", required=False, help_text="Receivers can then join each instance’s trace."
    )

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.order_fields([name for name in self.fields if name not in (*self.options, *_CONTEXT)])

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        return super().read_initial(setting) | {"types": [it for it in setting["types"] if it in EVENT_TYPES]}

    def clean_processes(self) -> list[str]:
        return str(self.cleaned_data["processes"]).replace(",", " ").split()

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        events = ", ".join(EVENT_TYPES.get(it, "Variable set") for it in export["types"]) or "All"
        if export["processes"]:
            events = format_html('{} in <span class="mono">{}</span>', events, ", ".join(export["processes"]))
        yield Setting("Events", events, is_wide=bool(export["types"] or export["processes"]))
        yield Setting("History", "Included" if export["includes_history"] else "Left out")
        yield from _list_context(export)
        yield from super().list_settings(export)


class TopicForm(_EventsForm, KafkaForm):
    """Events in a Kafka topic."""

    name, title, address_member = "kafka", "Events to Kafka", "kafka"
    purpose = "What happens to each instance, as CloudEvents in a topic of yours, in order and at least once."

    topic = forms.CharField(max_length=249, error_messages={"required": "Enter a topic."})

    def as_request(self) -> Json:
        """Return the body for the view."""
        request = super().as_request()
        return request | {
            "destination": {"topic": request["destination"].pop("topic"), "kafka": request["destination"]}
        }

    @classmethod
    def read_address(cls, export: Json) -> str:
        return str(export["destination"]["kafka"]["bootstrap_servers"])

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        yield Setting("Topic", export["destination"]["topic"], is_code=True)
        if expires_at := export["destination"]["kafka"].get("client_certificate_expires_at"):
            yield Setting("Client certificate", f"Valid until {expires_at[:10]}")
        yield from super().list_settings(export)


class ReceiverForm(_EventsForm):
    """Events for a webhook."""

    name, title = "webhook", "Events to a webhook"
    secrets_note = "The secret that signs the requests is shown once, on the next page."
    purpose = "What happens to each instance, as CloudEvents in signed requests, in order and at least once."

    url = _url("HTTPS, with a public address. Afterwards only its host is shown.")
    format = forms.ChoiceField(
        choices=_EVENT_FORMATS,
        initial="single",
        widget=forms.RadioSelect,
        help_text="Any CloudEvents receiver takes single events. Batches are much faster, if yours can read them.",
    )
    headers = HeadersField()
    handshake_origin = forms.CharField(
        max_length=max_length("EventsDestination", "handshake_origin"),
        required=False,
        help_text="Only if the receiver wants the CloudEvents handshake: the DNS name that it allows as a sender.",
    )
    ca_certificate = _certificate()

    requests = ("EventsExport", "EventsDestination")

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        yield Setting("Format", _EVENT_FORMATS[export["destination"].get("format", "batch")])
        yield from _list_headers(export)
        if origin := export["destination"].get("handshake_origin"):
            yield Setting("Handshake origin", origin, is_code=True)
        yield from super().list_settings(export)


class _ShareField(forms.CharField):
    """Reads a percentage as a share from 0 to 1."""

    @staticmethod
    def write(share: float) -> str:
        """Return the percentage without trailing zeros, unless it would look like thousands."""
        text = f"{share * 100:.10f}".rstrip("0").rstrip(".")
        return f"{text}0" if is_misread(text, as_fraction=True) else text

    def clean(self, value: Any) -> Any:
        """Return the share."""
        typed = super().clean(value).removesuffix("%").strip()
        refuse_misread_fraction(typed)
        text = typed.replace(",", ".")
        if not re.fullmatch(r"[0-9]*\.?[0-9]+", text) or (share := float(text) / 100) > 1:
            raise forms.ValidationError("Enter a percentage from 0 to 100.")
        return round(share, 12)


class TracesForm(ExportForm):
    """Spans for a collector."""

    name, kind, title, options, unit = "traces", "traces", "Traces", ("sampling",), "span"
    purpose = "Each instance as a trace in your OpenTelemetry collector or Zipkin, joined with its caller and workers."
    requests = ("TracesExport",)

    url = _url("HTTPS, with a public address. The format’s usual path is added where it is missing.")
    format = forms.ChoiceField(
        choices=[("otlp", "OTLP over HTTP"), ("zipkin", "Zipkin")], initial="otlp", widget=forms.RadioSelect
    )
    headers = HeadersField()
    ca_certificate = _certificate()
    service_name = forms.CharField(
        max_length=max_length("TracesDestination", "service_name"),
        required=False,
        help_text="The default is flowplane-engine.",
    )
    sampling = _ShareField(
        label="Sampling in %",
        initial="100",
        help_text="The share of the instances that are traced, unless their caller decides.",
        widget=forms.TextInput(attrs={"inputmode": "decimal"}),
        error_messages={"required": "Enter a percentage."},
    )
    includes_business_key = _include_business_key()

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        return super().read_initial(setting) | {"sampling": _ShareField.write(setting["sampling"])}

    @classmethod
    def list_settings(cls, export: Json) -> Iterator[Setting]:
        yield Setting("Format", "Zipkin" if export["destination"]["format"] == "zipkin" else "OTLP")
        yield from _list_headers(export)
        yield Setting("Service name", export["destination"]["service_name"], is_code=True)
        yield Setting("Sampling", f"{export['sampling'] * 100:g} %")
        yield from _list_context(export)
