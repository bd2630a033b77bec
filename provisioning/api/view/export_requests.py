"""The request for each kind of export."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.api.view.kafka import KafkaConnection
from tenants.api.base import StrictSerializer

_AUTHORITY = "In PEM. It is trusted instead of the system's authorities."
_URL = "HTTPS with a public address, or HTTP within the networks that an operator has allowed."


def _optional(help_text: str, max_length: int = 2000, **options: Any) -> serializers.CharField:
    return serializers.CharField(
        required=False, allow_blank=True, max_length=max_length, help_text=help_text, **options
    )


def _filter(help_text: str) -> serializers.ListField:
    child = serializers.CharField(max_length=1000)
    return serializers.ListField(child=child, max_length=100, required=False, help_text=f"{help_text} All by default.")


class SearchDestination(StrictSerializer):
    """OpenSearch or Elasticsearch. Give either `username` and `password`, or `api_key`."""

    url = serializers.CharField(max_length=2000, help_text="An HTTPS URL with a public address.")
    username = _optional("For basic authentication.")
    password = _optional("For basic authentication.", trim_whitespace=False)
    api_key = _optional("Encoded, or as `ID:KEY`.")
    ca_certificate = _optional(_AUTHORITY, 20_000)
    index_prefix = serializers.CharField(
        max_length=100, required=False, help_text="`flowplane` by default. Each cluster needs its own."
    )


class NewSearchExport(StrictSerializer):
    """Keeps a document for each instance, element, incident and variable in a search server."""

    kind = serializers.CharField(help_text="`search`")
    destination = SearchDestination()
    includes_variables = serializers.BooleanField(required=False, help_text="Needs `variables:read`.")


class EventsDestination(StrictSerializer):
    """Give either a webhook's `url`, or `kafka` and `topic`."""

    url = _optional(_URL)
    ca_certificate = _optional(f"For the webhook. {_AUTHORITY}", 20_000)
    kafka = KafkaConnection(required=False)
    topic = _optional("Of that Kafka.")


class NewEventsExport(StrictSerializer):
    """Sends CloudEvents, at least once and in order for each instance."""

    kind = serializers.CharField(help_text="`events`")
    destination = EventsDestination()
    types = _filter("Such as `instance.completed` or `incident.*`.")
    processes = _filter("Their ids.")
    includes_history = serializers.BooleanField(required=False, help_text="Begin with what the view already has.")
    includes_variables = serializers.BooleanField(required=False, help_text="Needs `variables:read`.")


class TracesDestination(StrictSerializer):
    """A collector of spans."""

    url = serializers.CharField(max_length=2000, help_text=f"{_URL} Without a path, it gets the format's usual one.")
    format = serializers.CharField(max_length=100, required=False, help_text="`otlp`, the default, or `zipkin`.")
    headers = serializers.DictField(
        child=serializers.CharField(max_length=2000), required=False, help_text="For each request. They are secret."
    )
    ca_certificate = _optional(_AUTHORITY, 20_000)
    service_name = _optional("`flowplane-engine` by default.", 200)


class NewTracesExport(StrictSerializer):
    """Sends each sampled instance as a trace."""

    kind = serializers.CharField(help_text="`traces`")
    destination = TracesDestination()
    sampling = serializers.FloatField(
        min_value=0, max_value=1, required=False, help_text="The share of the instances that are traced. 1 by default."
    )


NEW_EXPORTS: dict[str, type[StrictSerializer]] = {
    "search": NewSearchExport,
    "events": NewEventsExport,
    "traces": NewTracesExport,
}


class ExportKind(StrictSerializer):
    """Tells which of the requests a body is."""

    kind = serializers.ChoiceField(list(NEW_EXPORTS))

    def get_fields(self) -> dict[str, serializers.Field[Any, Any, Any, Any]]:
        """Let the members of every kind pass, so that a misspelt `kind` is named as unknown."""
        names = (name for request in NEW_EXPORTS.values() for name in request().get_fields())
        return {name: serializers.JSONField(required=False, allow_null=True) for name in names} | super().get_fields()
